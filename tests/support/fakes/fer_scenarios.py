"""Random days of booking: whatever fails, "yes" means booked, "no" leaves nothing,
and an hour has one patient.

`make booking ARGS="--days 500 --seed N"` plays as many days as one likes. The hub calls, repeats its calls,
hangs up and cancels; EMIAS is slow, loses requests and answers, or is away; processes die in the middle of a
call. Polling and delivering go on beside it. `--workers 300` plays 300 seconds with two real processes over
PostgreSQL instead, which are killed again and again (`support/e2e/hub_workers.py`).
"""

from __future__ import annotations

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
from pathlib import Path
from typing import Any

import structlog

from medmost.store.database import Database
from support.e2e import hub_workers
from support.fakes.fer_hub import E, G, HubCalls, Said, booking_town, record
from support.memory.app import HandClock, Town

PEOPLE = [f"775641083420{number:04d}" for number in range(6)]
HOURS, WITHIN = 24, 2.0
ROUNDS = (100, 30, 30, 30, 30, 30)
"""Concurrent calls per round. Later rounds run only if the machine was too busy to confirm a booking."""
LIVE = ("BOOKED", "ARRIVED")
OpenDatabases = Callable[[], AsyncIterator[Database]]


@dataclass
class Day:
    """What happened, and what is wrong with its end."""

    # patient and time -> what the hub heard last
    told: dict[tuple[str, str], str] = field(default_factory=dict)
    bookings: dict[tuple[str, str], str] = field(default_factory=dict)
    story: list[str] = field(default_factory=list)
    killed: int = 0
    wrong: list[str] = field(default_factory=list)


@asynccontextmanager
async def medmosts(
    clock: HandClock, open_databases: Callable[[], AsyncIterator[Database]] | None
) -> AsyncIterator[Any]:
    """One medmost over a file, or one for each database, with the same systems."""
    async with AsyncExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        if open_databases is None:
            yield [await stack.enter_async_context(booking_town(folder, clock, within=WITHIN, hours=HOURS))]
            return
        found: list[tuple[Town, HubCalls]] = []
        async for database in open_databases():
            systems = found[0][0].systems if found else None
            more = {"database": database, "writer": database.writer}
            found.append(
                await stack.enter_async_context(
                    booking_town(folder, clock, systems, 4 * WITHIN, HOURS, **more)
                )
            )
        yield found


async def play(seed: int, open_databases: OpenDatabases | None = None) -> Day:
    """Plays one day. `open_databases`: the state of several medmosts, opened once for each."""
    rnd, clock, day = random.Random(seed), HandClock(), Day()
    async with medmosts(clock, open_databases) as offices:
        here: Town = offices[0][0]
        for number, person in enumerate(PEOPLE):
            name = "Ан" + "абвгде"[number]
            here.emias.put("policy", record("policy", policy_number=person, snils=None, last_name=name))
        await here.settles()
        emias = _Emias(here, rnd)
        stop = asyncio.Event()
        beside = [asyncio.create_task(_goes_on(office, rnd, stop)) for office, _ in offices]
        for number, person in enumerate(PEOPLE):
            for _, hub in offices:
                await hub.knows(person, session=person, Last_Name="Ан" + "абвгде"[number])
        times = await offices[0][1].free_times(session=PEOPLE[0])
        busy: set[tuple[str, str]] = set()
        for calls in ROUNDS:
            await asyncio.gather(*(_citizen(day, offices, emias, rnd, times, busy) for _ in range(calls)))
            if day.bookings:
                break
            for _, hub in offices:  # every call timed out, which shows nothing about confirmed bookings
                await hub.door.close()
                hub.door._timeout_seconds *= 2
            emias.system.comes_back()
        for _, hub in offices:
            await hub.close()
        stop.set()
        await asyncio.gather(*beside)
        emias.works_again()
        clock.at += 60
        for _, hub in offices:
            await hub.bookings.sweep()
        await _quiet(clock, [office for office, _ in offices])
        _judge(day, [office for office, _ in offices], times)
        day.wrong += [
            f"states {states}" for states in [await here.states("visit")] if set(states) - {"level"}
        ]
    return day


class _Emias:
    """EMIAS with a random day: one patient an hour, slow calls, lost ones, and times when it is away."""

    def __init__(self, here: Town, rnd: random.Random) -> None:
        self.system, self._rnd, self._write = here.emias, rnd, here.emias.write
        self.system.refuses("visit", "SIM_SLOT_TAKEN", "Это время уже занято", self._taken)
        self.system.write = self._slowly  # type: ignore[method-assign]

    def _taken(self, doc: dict[str, Any]) -> bool:
        there = [self.system.doc("visit", ref) for ref in self.system.refs("visit")]
        hours = {one["startTime"] for one in there if one["status"] in LIVE}
        return "id" not in doc and doc["status"] == "BOOKED" and doc["startTime"] in hours

    async def _slowly(self, write: Any) -> Any:
        await asyncio.sleep(self._rnd.choice([0, 0, 0, 0.002, 0.02, 0.06, 2.2]))
        answer = await self._write(write)
        await asyncio.sleep(self._rnd.choice([0, 0, 0.002, 0.03]))
        return answer

    def stumbles(self) -> None:
        if self._rnd.random() < 0.1:
            lose = self.system.loses_answers if self._rnd.random() < 0.5 else self.system.loses_requests
            lose(1)
        if self._rnd.random() < 0.015:
            self.system.goes_down(2)

    def works_again(self) -> None:
        self.system.comes_back()
        self.system._lost_answers = self.system._lost_requests = 0
        self.system.write = self._write  # type: ignore[method-assign]


async def _citizen(
    day: Day, offices: Any, emias: _Emias, rnd: random.Random, times: list[str], busy: set[Any]
) -> None:
    """Books a time, now and then twice at once, and perhaps cancels it."""
    who, slot = rnd.choice(PEOPLE), rnd.choice(times)
    await asyncio.sleep(rnd.random() * 0.5)
    if (who, slot) in busy:
        return
    busy.add((who, slot))
    try:
        emias.stumbles()
        calls = [_books(day, rnd.choice(offices)[1], rnd, who, slot) for _ in range(rnd.choice([1, 1, 1, 2]))]
        heard = await asyncio.gather(*calls)
        day.story.append(f"{who[-1]} {slot[-6:]} books: {heard}")
        if booked := [booking for word, booking in heard if word == "yes"]:
            day.told[who, slot], day.bookings[who, slot] = "yes", booked[0]
        elif day.told.get((who, slot), "no") in ("no", "cancelled"):  # else a former booking may stand
            day.told[who, slot] = "nothing" if ("nothing", "") in heard else "no"
        if day.told[who, slot] == "yes" and rnd.random() < 0.4:
            emias.stumbles()
            call = asyncio.create_task(rnd.choice(offices)[1].cancel(day.bookings[who, slot], session=who))
            answer = await _ended(call)
            day.story.append(f"{who[-1]} {slot[-6:]} cancels: {answer and answer.code}")
            word = "cancelled" if answer and answer.code == "SUCCESS" else "not cancelled"
            day.told[who, slot] = word if answer else "nothing"
    finally:
        busy.discard((who, slot))


async def _books(day: Day, hub: HubCalls, rnd: random.Random, who: str, slot: str) -> tuple[str, str]:
    """Makes a call, which may hang up or meet a process that dies.

    Returns what it heard, "nothing" where its process died, and the number of the booking.
    """
    gone, patience = asyncio.Event(), rnd.choice([None] * 8 + [0.0, 0.005, 0.03])
    call = asyncio.create_task(hub.book(slot, session=who, gone=gone))
    if rnd.random() < 0.004:
        await asyncio.sleep(rnd.random() * 0.05)
        if not call.done():
            day.killed += 1
            _kill(hub, call)
    if patience is not None:
        await asyncio.wait({call}, timeout=patience)
        if not call.done():
            gone.set()
    answer = await _ended(call)
    if answer is None:
        return "nothing", ""
    return ("yes", answer.booking) if answer.code == "SUCCESS" else ("no", answer.code)


async def _ended(call: asyncio.Task[Said]) -> Said | None:
    """Returns what a call has heard; None where its process died."""
    await asyncio.wait({call})
    return None if call.cancelled() else call.result()


def _kill(hub: HubCalls, call: asyncio.Task[Said]) -> None:
    """The process dies: all that it was doing for its calls ends anywhere,
    and what it had committed stays.
    """
    for task in (call, *hub.door._tasks, *hub.bookings._tasks):
        task.cancel()


async def _goes_on(here: Town, rnd: random.Random, stop: asyncio.Event) -> None:
    """Polls and delivers as ever."""
    while not stop.is_set():
        for side in (E, G):
            await here.engine.deliverers[side]._commit_and_dispatch()
        if rnd.random() < 0.2:
            await here.engine.poll_once(["visit", "slot"])
        await asyncio.sleep(0.003)


async def _quiet(clock: HandClock, towns: list[Town]) -> None:
    """Some hours in which nobody does anything."""
    for _ in range(4):
        for here in towns:
            await here.engine.poll_once(["visit", "slot"])
        for _ in range(12):
            clock.at += 40
            for here in towns:
                for side in (E, G):
                    while await here.engine.deliverers[side]._run_once():
                        continue


def _judge(day: Day, towns: list[Town], times: list[str]) -> None:
    """Compares what was told with what is there. Any of the medmosts may have told the hub of an end."""
    here, told_back = towns[0], [one for town in towns for one in _told_back(town)]
    there = Counter[tuple[str, int]]()
    for ref in here.emias.refs("visit"):
        doc = here.emias.doc("visit", ref)
        if doc["status"] == "BOOKED":
            there[doc["policyNumber"], int(datetime.fromisoformat(doc["startTime"]).timestamp())] += 1
    for (who, slot), told in day.told.items():
        booked = there[who, int(slot.rpartition(".")[2])]
        if told == "not cancelled":  # it stands, or the hub was told of its end
            ended = any(one[0] == day.bookings[who, slot] and one[1] == "cancelled" for one in told_back)
            if booked == ended:
                day.wrong.append(f"{who[-1]} {slot[-6:]} not cancelled: booked {booked}, ended {ended}")
        elif booked > 1 or (told != "nothing" and booked != (told == "yes")):
            day.wrong.append(f"{who[-1]} {slot[-6:]} told {told}: booked {booked}")
    for slot in times:
        patients = sum(number for (_, at), number in there.items() if at == int(slot.rpartition(".")[2]))
        if patients > 1:
            day.wrong.append(f"{slot[-6:]} has {patients} patients")


def _told_back(here: Town) -> list[tuple[str, str, str]]:
    channel: Any = here.engine.systems[G]
    return list(channel._channels["visit"]._hub.told)


def main() -> int:
    asked = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    asked.add_argument("--days", type=int, default=100)
    asked.add_argument("--seed", type=int, default=0, help="of the first day")
    asked.add_argument("--story", action="store_true", help="tell what happened on a wrong day")
    asked.add_argument("--workers", type=float, metavar="SECONDS", help="two processes over PostgreSQL")
    options = asked.parse_args()
    if options.workers:
        return hub_workers.main(options.workers, options.seed, tell=options.story)
    structlog.configure(processors=[_silent])
    told, wrong, killed = Counter[str](), 0, 0
    for seed in range(options.seed, options.seed + options.days):
        day = asyncio.run(play(seed))
        told.update(day.told.values())
        killed += day.killed
        if day.wrong:
            wrong += 1
            sys.stdout.write(
                "\n".join([f"seed {seed}:", *day.wrong, *(day.story if options.story else [])]) + "\n"
            )
    sys.stdout.write(f"{options.days} days, {wrong} wrong; {dict(told)}, {killed} killed\n")
    return 1 if wrong else 0


def _silent(*_: Any) -> Any:
    raise structlog.DropEvent


if __name__ == "__main__":
    sys.exit(main())
