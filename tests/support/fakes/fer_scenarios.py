"""Randomized booking scenarios with faults.

In the end, every confirmed booking must exist, no rejected booking may exist, and no slot may have two
patients. No patient may have overlapping visits or, on odd days, two visits to one position.
  The hub books, retries, disconnects and cancels. EMIAS is slow, loses requests and responses, or is
unavailable. Processes crash during requests, while polling and delivery continue in the background.

To run more scenarios, use `make simulate-bookings ARGS="--days 500 --seed N"`. With `--workers 300`,
it instead runs two real workers on PostgreSQL for 300 seconds and kills them repeatedly
(`support/e2e/hub_workers.py`).
"""

import argparse
import asyncio
import random
import sys
import tempfile
from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from datetime import datetime
from itertools import combinations
from pathlib import Path
from typing import Any

import structlog

from medmost.domain.record import Side
from medmost.store.database import Database
from support.e2e import hub_workers
from support.fakes.fer_hub import CLINIC, HubCalls, HubResponse, at, booking_env, record
from support.fakes.fer_schema import slot_start
from support.memory.app import ManualClock, MemoryEnv

PATIENTS = [f"775641083420{number:04d}" for number in range(6)]
HOURS = 24
SURGEON = "11223344595"
SURGEON_HOURS = 6
"""The surgeon's slots start half an hour after the therapist's first ones, so each overlaps two of them."""
CLASHES = ("APPOINT_PATIENT_REGISTERED_SPECIALIST", "APPOINT_PATIENT_REGISTERED_OTHER_SPECIALIST")
WITHIN = 2.0
ROUNDS = (100, 30, 30, 30, 30, 30)
"""Concurrent calls per round. Later rounds run only if the machine was too busy to confirm a booking."""
LIVE = ("BOOKED", "ARRIVED")
OpenDatabases = Callable[[], AsyncIterator[Database]]


@dataclass
class ScenarioResult:
    """The events of a scenario and the invariant violations at its end."""

    # The last outcome that the hub received, by patient and slot.
    outcomes: dict[tuple[str, str], str] = field(default_factory=dict)
    bookings: dict[tuple[str, str], str] = field(default_factory=dict)
    # The patients who may have had a visit, because they have asked for it, with the slots.
    attempts: set[tuple[str, str]] = field(default_factory=set)
    one_per_position: bool = True
    history: list[str] = field(default_factory=list)
    killed: int = 0
    errors: list[str] = field(default_factory=list)


@asynccontextmanager
async def medmosts(
    clock: ManualClock, open_databases: Callable[[], AsyncIterator[Database]] | None, one_per_position: bool
) -> AsyncIterator[Any]:
    """Yield one medmost on SQLite, or one for each database connection. All use the same systems."""
    async with AsyncExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        if open_databases is None:
            env = booking_env(folder, clock, within=WITHIN, hours=HOURS, one_per_position=one_per_position)
            yield [await stack.enter_async_context(env)]
            return
        instances: list[tuple[MemoryEnv, HubCalls]] = []
        async for database in open_databases():
            systems = instances[0][0].systems if instances else None
            options = {"database": database, "writer": database.writer, "one_per_position": one_per_position}
            instances.append(
                await stack.enter_async_context(
                    booking_env(folder, clock, systems, 4 * WITHIN, HOURS, **options)
                )
            )
        yield instances


async def run_scenario(seed: int, open_databases: OpenDatabases | None = None) -> ScenarioResult:
    """Run one scenario. `open_databases` yields a connection to a shared database for each medmost."""
    rng = random.Random(seed)
    clock = ManualClock()
    day = ScenarioResult(one_per_position=bool(seed % 2))
    async with medmosts(clock, open_databases, day.one_per_position) as instances:
        env: MemoryEnv = instances[0][0]
        for number, person in enumerate(PATIENTS):
            name = "Ан" + "абвгде"[number]
            env.emias.put("policy", record("policy", policy_number=person, snils=None, last_name=name))
        _add_surgeon(env, clock)
        await env.synchronize()
        emias = _Emias(env, rng)
        stop = asyncio.Event()
        background = [asyncio.create_task(_run_engine(instance, rng, stop)) for instance, _ in instances]
        for number, person in enumerate(PATIENTS):
            for _, hub in instances:
                await hub.identify(person, session=person, Last_Name="Ан" + "абвгде"[number])
        slots = await instances[0][1].free_times(session=PATIENTS[0])
        slots += await instances[0][1].free_times(doctor=SURGEON, session=PATIENTS[0])
        busy: set[tuple[str, str]] = set()
        for calls in ROUNDS:
            await asyncio.gather(*(_citizen(day, instances, emias, rng, slots, busy) for _ in range(calls)))
            if day.bookings:
                break
            for _, hub in instances:  # every call timed out, which shows nothing about confirmed bookings
                await hub.endpoint.close()
                hub.endpoint._timeout_seconds *= 2
            emias.system.end_outage()
        for _, hub in instances:
            await hub.close()
        stop.set()
        await asyncio.gather(*background)
        emias.remove_faults()
        clock.at += 60
        for _, hub in instances:
            await hub.bookings.sweep()
        await _run_idle(clock, [instance for instance, _ in instances])
        _check_invariants(day, [instance for instance, _ in instances], slots)
        day.errors += [
            f"states {states}" for states in [await env.states("visit")] if set(states) - {"level"}
        ]
    return day


def _add_surgeon(env: MemoryEnv, clock: ManualClock) -> None:
    schedule = {"schedule_id": "surgeon", "doctor_snils": SURGEON, "speciality_code": "3"}
    env.emias.put(
        "schedule", record("schedule", organization_oid=CLINIC, from_date=None, to_date=None, **schedule)
    )
    for hour in range(SURGEON_HOURS):
        times = {"starts_at": at(clock, 24.5 + hour), "ends_at": at(clock, 25.5 + hour)}
        env.emias.put("slot", record("slot", schedule_id="surgeon", **times))


def _clash(day: ScenarioResult, first: int, second: int) -> str | None:
    """Return the hub's code if a patient must not have both visits. A time identifies its doctor."""
    if day.one_per_position and (first - second) % 3600 == 0:
        return CLASHES[0]
    return CLASHES[1] if abs(first - second) < 3600 else None


class _Emias:
    """A fault injector for EMIAS, which adds delays, losses and outages and rejects occupied slots."""

    def __init__(self, env: MemoryEnv, rng: random.Random) -> None:
        self.system = env.emias
        self._rnd = rng
        self._write = env.emias.write
        self.system.reject_writes("visit", "SIM_SLOT_TAKEN", "Это время уже занято", self._is_occupied)
        self.system.write = self._slowly  # type: ignore[method-assign]

    def _is_occupied(self, doc: dict[str, Any]) -> bool:
        visits = [self.system.doc("visit", ref) for ref in self.system.refs("visit")]
        occupied = {visit["startTime"] for visit in visits if visit["status"] in LIVE}
        return "id" not in doc and doc["status"] == "BOOKED" and doc["startTime"] in occupied

    async def _slowly(self, write: Any) -> Any:
        await asyncio.sleep(self._rnd.choice([0, 0, 0, 0.002, 0.02, 0.06, 2.2]))
        response = await self._write(write)
        await asyncio.sleep(self._rnd.choice([0, 0, 0.002, 0.03]))
        return response

    def inject_faults(self) -> None:
        if self._rnd.random() < 0.1:
            lose = self.system.drop_responses if self._rnd.random() < 0.5 else self.system.drop_requests
            lose(1)
        if self._rnd.random() < 0.015:
            self.system.start_outage(2)

    def remove_faults(self) -> None:
        self.system.end_outage()
        self.system._lost_responses = self.system._lost_requests = 0
        self.system.write = self._write  # type: ignore[method-assign]


async def _citizen(
    day: ScenarioResult, instances: Any, emias: _Emias, rng: random.Random, slots: list[str], busy: set[Any]
) -> None:
    """Book a slot, sometimes with two concurrent requests, and sometimes cancel it."""
    patient = rng.choice(PATIENTS)
    slot = rng.choice(slots)
    await asyncio.sleep(rng.random() * 0.5)
    if (patient, slot) in busy:
        return
    busy.add((patient, slot))
    try:
        emias.inject_faults()
        calls = [
            _book(day, rng.choice(instances)[1], rng, patient, slot) for _ in range(rng.choice([1, 1, 1, 2]))
        ]
        outcomes = await asyncio.gather(*calls)
        day.history.append(f"{patient[-1]} {slot[-6:]} books: {outcomes}")
        if booked := [booking for outcome, booking in outcomes if outcome == "yes"]:
            day.outcomes[patient, slot] = "yes"
            day.bookings[patient, slot] = booked[0]
        # Otherwise, a previous booking may remain.
        elif day.outcomes.get((patient, slot), "no") in ("no", "cancelled"):
            day.outcomes[patient, slot] = "nothing" if ("nothing", "") in outcomes else "no"
        if day.outcomes[patient, slot] == "yes" and rng.random() < 0.4:
            emias.inject_faults()
            call = asyncio.create_task(
                rng.choice(instances)[1].cancel(day.bookings[patient, slot], session=patient)
            )
            response = await _wait_for_response(call)
            day.history.append(f"{patient[-1]} {slot[-6:]} cancels: {response and response.code}")
            outcome = "cancelled" if response and response.code == "SUCCESS" else "not cancelled"
            day.outcomes[patient, slot] = outcome if response else "nothing"
    finally:
        busy.discard((patient, slot))


async def _book(
    day: ScenarioResult, hub: HubCalls, rng: random.Random, patient: str, slot: str
) -> tuple[str, str]:
    """Send a booking request, during which the hub may disconnect or the process may crash.

    Return the outcome ("yes", "no", or "nothing" after a crash) and the booking ID or error code.
    """
    day.attempts.add((patient, slot))
    disconnected = asyncio.Event()
    timeout_seconds = rng.choice([None] * 8 + [0.0, 0.005, 0.03])
    call = asyncio.create_task(hub.book(slot, session=patient, gone=disconnected))
    if rng.random() < 0.004:
        await asyncio.sleep(rng.random() * 0.05)
        if not call.done():
            day.killed += 1
            _kill(hub, call)
    if timeout_seconds is not None:
        await asyncio.wait({call}, timeout=timeout_seconds)
        if not call.done():
            disconnected.set()
    response = await _wait_for_response(call)
    if response is None:
        return "nothing", ""
    others = (slot_start(other) for person, other in day.attempts if person == patient and other != slot)
    if response.code in CLASHES and response.code not in (_clash(day, slot_start(slot), at) for at in others):
        day.errors.append(f"{patient[-1]} {slot[-6:]} rejected as {response.code} without such a visit")
    return ("yes", response.booking) if response.code == "SUCCESS" else ("no", response.code)


async def _wait_for_response(call: asyncio.Task[HubResponse]) -> HubResponse | None:
    """Wait for a request and return its response, or None if the process crashed."""
    await asyncio.wait({call})
    return None if call.cancelled() else call.result()


def _kill(hub: HubCalls, call: asyncio.Task[HubResponse]) -> None:
    """Simulate a crash by canceling all request tasks. Committed transactions are preserved."""
    for task in (call, *hub.endpoint._tasks, *hub.bookings._tasks):
        task.cancel()


async def _run_engine(env: MemoryEnv, rng: random.Random, stop: asyncio.Event) -> None:
    """Poll and deliver in the background until `stop` is set."""
    while not stop.is_set():
        for side in (Side.EMIAS, Side.GOSUSLUGI):
            await env.engine.deliverers[side]._commit_and_dispatch()
        if rng.random() < 0.2:
            await env.engine.poll_once(["visit", "slot"])
        await asyncio.sleep(0.003)


async def _run_idle(clock: ManualClock, envs: list[MemoryEnv]) -> None:
    """Advance the clock by about half an hour without user activity, running all deliveries."""
    for _ in range(4):
        for env in envs:
            await env.engine.poll_once(["visit", "slot"])
        for _ in range(12):
            clock.at += 40
            for env in envs:
                for side in (Side.EMIAS, Side.GOSUSLUGI):
                    while await env.engine.deliverers[side]._run_once():
                        continue


def _check_invariants(day: ScenarioResult, envs: list[MemoryEnv], slots: list[str]) -> None:
    """Compare the reported outcomes with EMIAS. Any instance may have notified the hub of a cancellation."""
    env = envs[0]
    notifications = [entry for instance in envs for entry in _notifications(instance)]
    bookings = Counter[tuple[str, int]]()
    for ref in env.emias.refs("visit"):
        doc = env.emias.doc("visit", ref)
        if doc["status"] == "BOOKED":
            bookings[doc["policyNumber"], int(datetime.fromisoformat(doc["startTime"]).timestamp())] += 1
    for (patient, slot), outcome in day.outcomes.items():
        booked = bookings[patient, slot_start(slot)]
        if outcome == "not cancelled":  # either the visit exists, or the hub was notified of its cancellation
            ended = any(
                entry[0] == day.bookings[patient, slot] and entry[1] == "cancelled" for entry in notifications
            )
            if booked == ended:
                day.errors.append(f"{patient[-1]} {slot[-6:]} not cancelled: booked {booked}, ended {ended}")
        elif booked > 1 or (outcome != "nothing" and booked != (outcome == "yes")):
            day.errors.append(f"{patient[-1]} {slot[-6:]} reported as {outcome}: booked {booked}")
    for (patient, first), (other, second) in combinations(+bookings, 2):
        if patient == other and (code := _clash(day, first, second)):
            day.errors.append(f"{patient[-1]} has two visits despite {code}")
    for slot in slots:
        patients = sum(number for (_, at), number in bookings.items() if at == slot_start(slot))
        if patients > 1:
            day.errors.append(f"{slot[-6:]} has {patients} patients")


def _notifications(env: MemoryEnv) -> list[tuple[str, str, str]]:
    channel: Any = env.engine.systems[Side.GOSUSLUGI]
    return list(channel._channels["visit"]._hub.notifications)


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--days", type=int, default=100)
    parser.add_argument("--seed", type=int, default=0, help="the seed of the first scenario")
    parser.add_argument("--story", action="store_true", help="print the events of a failed scenario")
    parser.add_argument("--workers", type=float, metavar="SECONDS", help="two processes over PostgreSQL")
    options = parser.parse_args()
    if options.workers:
        return hub_workers.main(options.workers, options.seed, verbose=options.story)
    structlog.configure(processors=[_drop_log_event])
    outcomes = Counter[str]()
    failed = 0
    killed = 0
    for seed in range(options.seed, options.seed + options.days):
        day = asyncio.run(run_scenario(seed))
        outcomes.update(day.outcomes.values())
        killed += day.killed
        if day.errors:
            failed += 1
            sys.stdout.write(
                "\n".join([f"seed {seed}:", *day.errors, *(day.history if options.story else [])]) + "\n"
            )
    sys.stdout.write(f"{options.days} days, {failed} failed; {dict(outcomes)}, {killed} killed\n")
    return 1 if failed else 0


def _drop_log_event(*_: Any) -> Any:
    raise structlog.DropEvent


if __name__ == "__main__":
    sys.exit(main())
