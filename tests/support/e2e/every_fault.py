"""Inject each simulator fault during user activity, and then several faults together.

The systems must converge after the faults are removed. For a longer run, use
`make chaos ARGS="--faults --seconds 60 --mixture 600"`.
"""

import argparse
import asyncio
import random
import sys
import tempfile
import time
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from medmost.domain.errors import MedmostError
from support.e2e.assert_in_sync import duplicate_writes, wait_until_in_sync
from support.e2e.processes import (
    SYSTEMS,
    Body,
    MedmostService,
    Systems,
    link_all_citizens,
    medmost,
    simulator_process,
    try_operation,
    until,
)

SETTINGS = {
    "MEDMOST_DELIVER__DEADLINE": "3",
    "MEDMOST_SYSTEMS__GOSUSLUGI__PAGE_SIZE": "5",  # so that even a small data set has several pages
    "MEDMOST_SYSTEMS__EMIAS__PAGE_SIZE": "5",
}
SYNC_TIMEOUT_SECONDS = 90.0
MAX_PERIODS = 10
"""The maximum number of periods for a fault that has not fired yet, because medmost may be backing off."""
BASE = {"gosuslugi": "/api/exchange/v1", "emias": "/api/v1"}
PHONE = {"gosuslugi": "Телефон", "emias": "phone"}
STATUS = {"gosuslugi": "Статус", "emias": "status"}

FAULT_PARAMETERS: dict[str, Body] = {
    "latency": {"ms": 400},
    "status": {"code": 503, "share": 0.5},
    "request-lost": {"share": 0.3},
    "answer-lost": {"share": 0.3},
    "truncated": {"share": 0.3},
    "html-200": {"share": 0.3},
    "slow-drip": {"ms": 5, "bytes": 64, "share": 0.3},
    "reset": {"share": 0.3},
    "webhook-duplicate": {"times": 5},
    "webhook-shuffle": {},
    "webhook-forged": {"share": 0.5},
    "webhook-lost": {"share": 0.7},
    "page-shift": {"rows": -1, "share": 0.5},
    "wrong-total": {"rows": 7},
    "etag-stale": {"share": 0.3},
    "token-expired": {"share": 0.2},
    "field-extra": {},
    "field-missing": {"collection": "policies", "field": PHONE},
    "enum-unknown": {"collection": "policies", "field": STATUS, "records": 0.3},
    "field-renamed": {"collection": "policies", "field": PHONE, "to": "tel"},
    "other-person": {"share": 0.1, "method": "GET"},
    "versions-back": {"share": 0.1},
    "empty-list": {"share": 0.5},
}
"""The parameters of each fault. A nested dictionary contains one value for each system.

`bulk-partial` is omitted, because only simultaneous changes are sent in one batch.
"""


NEEDS_OPERATOR = {"field-renamed", "field-missing", "other-person", "empty-list", "versions-back"}
"""Faults that require an operator's decision. They are excluded from the combined run."""
PLANTED = [1, 1]
"""The versions of a planted conflict. It stays open, while the simulated operator resolves all others.

A write based on a record with a renamed field restores that field after the rename is reverted.
"""
ALTERS_RECORDS = {"field-missing", "field-renamed", "enum-unknown"}
"""Faults that change the returned content of a record without changing its version."""
FULL_AUDIT_SECONDS = 15.0
"""The time after which the operator audits all kinds, if auditing the policies was not enough."""

HELD: dict[str, Body] = {"quarantined": {}, "refused": {}, "ambiguous": {"kind": "visit"}}
"""The states of the pairs that the simulated operator releases, with their filters.

Visits are ambiguous if EMIAS moved one to a time that the same patient had just booked in Gosuslugi.
"""


def rule(system: str, effect: str, seed: int) -> Body:
    """Return the rule that injects a fault into the exchange API of one system."""
    params = {
        name: value[system] if isinstance(value, dict) else value
        for name, value in FAULT_PARAMETERS[effect].items()
    }
    path = {} if effect.startswith("webhook-") else {"path": f"{BASE[system]}/*"}
    return {"effect": effect, "seed": seed, **path, **params}


@dataclass
class FaultResult:
    """The outcome of one fault or of a combination of faults."""

    name: str
    fired: int
    user_actions: int
    sync_seconds: float | None  # None if the next fault followed immediately
    released: list[str] = field(default_factory=list)  # the holds that the operator released

    def __str__(self) -> str:
        person = f"; an operator released {', '.join(self.released)}" if self.released else ""
        sync_note = "" if self.sync_seconds is None else f", in sync after {self.sync_seconds:.1f} s"
        return f"{self.name}: fired {self.fired}, {self.user_actions} user actions{sync_note}{person}"


@dataclass(frozen=True)
class FaultEnv:
    """Both systems, the running medmost and the number of user actions per second."""

    systems: Systems
    running: MedmostService
    linked: Collection[str]
    life: float


async def inject_faults(
    env: FaultEnv, effects: list[str], seconds: float, seed: int, *, left: Collection[str] = ()
) -> FaultResult:
    """Inject faults during user activity, and then stop both.

    If `left` is not empty, wait until the systems have recovered from the faults that it lists.
    """
    systems = env.systems
    activity_rate = env.life
    before = {system: await systems.last_effect(system) for system in SYSTEMS}
    for system in SYSTEMS:
        await systems.faults(system, *(rule(system, effect, seed) for effect in effects))
        await systems.life(system, activity_rate / 2)
    fired = 0
    for _ in range(MAX_PERIODS):
        await asyncio.sleep(seconds)  # duration of the fault
        fired = sum([await systems.fired(system) for system in SYSTEMS])
        if fired:
            break
    for system in SYSTEMS:
        await systems.life(system, 0)
        await systems.faults(system)
    user_edits = sum([len(await systems.effects(system, before[system], "person")) for system in SYSTEMS])
    if not left:
        return FaultResult(" + ".join(effects), fired, user_edits, None)
    sync_seconds, reviewed = await wait_for_recovery(env, left)
    return FaultResult(" + ".join(effects), fired, user_edits, sync_seconds, reviewed)


async def wait_for_recovery(env: FaultEnv, effects: Collection[str]) -> tuple[float, list[str]]:
    """Wait until the systems are in sync. Return the elapsed seconds and the holds that were released."""
    systems = env.systems
    reviewed: list[str] = []
    person = asyncio.create_task(
        release_holds(systems, reviewed, audits=not ALTERS_RECORDS.isdisjoint(effects))
    )
    try:
        sync_seconds = await wait_until_in_sync(systems, env.running, env.linked, SYNC_TIMEOUT_SECONDS)
        await until(lambda: all_readable(systems), "all readable", SYNC_TIMEOUT_SECONDS)
    except AssertionError as error:
        if person.done():
            await person  # the operator's exception is more informative
        listings = [
            (await try_operation(systems, operation))[1]
            for operation in ("conflicts.list", "pairs.list", "brakes.list")
        ]
        raise AssertionError(
            f"{effects}: {error}; conflicts {listings[0]}, waiting {listings[1]}, brakes {listings[2]}"
        ) from None
    finally:
        person.cancel()
    return sync_seconds, sorted(set(reviewed))


async def release_holds(systems: Systems, reviewed: list[str], *, audits: bool) -> None:
    """Act as an operator who releases safety stops, schema drift and held pairs, until canceled.

    If `audits` is true, also run a repairing audit, as the runbook advises after a system has returned
    wrong data. Polling cannot repair such records, because their versions have not changed.
    """
    pause_seconds = 1.0
    started_at = time.monotonic()
    pending_audits: list[tuple[float, Body]] = (
        [(0, {"kind": "policy"}), (FULL_AUDIT_SECONDS, {})] if audits else []
    )
    while True:
        _, safety_stops = await try_operation(systems, "brakes.list")
        if safety_stops:
            reviewed += [str(item["code"]) for item in safety_stops]
            await operate_if_current(systems, "brakes.release", ids=[item["id"] for item in safety_stops])
        _, drifted = await try_operation(systems, "mapping.drift")
        breaking = [item for item in drifted["findings"] if item["risk"] == "breaking"]
        if breaking:
            reviewed += [
                f"MM-DRIFT-{item['what'].upper()} {item['system']} {item['field']}" for item in breaking
            ]
            await operate_if_current(systems, "mapping.drift.end", ids=[item["id"] for item in breaking])
        for state, filters in HELD.items():
            _, held_pairs = await try_operation(systems, "pairs.list", state=state, **filters)
            if state == "ambiguous":
                await cancel_visits(systems, gosuslugi_only_refs(held_pairs))
            for item in held_pairs:
                reviewed.append(state)
                await operate_if_current(systems, "pairs.release", pair=item["pair"])
        _, open_ = await try_operation(systems, "conflicts.list")
        for item in open_:
            if item["state"] == "open" and item["versions"] != PLANTED:
                reviewed.append(f"conflict {item['field']}")
                await operate_if_current(
                    systems, "conflicts.resolve", id=item["id"], take="emias", actor="duty"
                )
        for item in await unreadable(systems):
            reviewed.append("invalid")
            await operate_if_current(systems, "pairs.release", pair=item["pair"])
        if pending_audits and not breaking and time.monotonic() - started_at >= pending_audits[0][0]:
            _, audit_result = await try_operation(systems, "audit", repair=True, **pending_audits.pop(0)[1])
            reviewed += ["audit"] if audit_result.get("repaired") else []
        await asyncio.sleep(pause_seconds)
        pause_seconds = min(1.25 * pause_seconds, 3.0)


async def operate_if_current(systems: Systems, operation: str, **args: Any) -> None:
    """Run an operation and ignore a rejection, because its target may have changed since it was listed."""
    with suppress(MedmostError):
        await try_operation(systems, operation, **args)


async def cancel_double_bookings(systems: Systems) -> None:
    """Keep canceling the bookings for a time to which EMIAS has moved the same patient."""
    while True:
        _, held_pairs = await try_operation(systems, "pairs.list", state="ambiguous", kind="visit")
        await cancel_visits(systems, gosuslugi_only_refs(held_pairs))
        await asyncio.sleep(1)


def gosuslugi_only_refs(pairs: Collection[Body]) -> list[str]:
    """Return the IDs of the bookings that do not exist in EMIAS."""
    return [pair["gosuslugi"]["ref"] for pair in pairs if pair["emias"]["ref"] is None]


async def cancel_visits(systems: Systems, refs: Collection[str]) -> None:
    """Cancel the given Gosuslugi bookings, so that the patient keeps only the visit in EMIAS."""
    for ref in refs:
        present = await systems.record("gosuslugi", "visits", ref)
        if present is not None and present["Статус записи"] == "Записан":
            cancellation = {"Статус записи": "Отменена", "Причина отмены": "Записан дважды"}
            await systems.change("gosuslugi", "visits", ref, **cancellation)


async def all_readable(systems: Systems) -> bool:
    """Return whether all records that a fault made invalid are valid again."""
    return not await unreadable(systems)


async def unreadable(systems: Systems) -> list[Any]:
    """Return the pairs that a fault made invalid. Planted invalid records exist in only one system."""
    _, listed = await try_operation(systems, "pairs.list", state="invalid")
    return [pair for pair in listed if all(pair[system]["presence"] == "here" for system in SYSTEMS)]


async def every_fault(
    folder: Path,
    *,
    seconds: float,
    mixture: float,
    life: float,
    people: int,
    seed: int,
    together: int = 1,
    only: Collection[str] = tuple(FAULT_PARAMETERS),
    environ: Mapping[str, str] | None = None,
) -> list[FaultResult]:
    """Inject each fault for `seconds`, and then six faults together for `mixture` seconds, unless it is 0.

    Convergence is checked after every `together` faults. `environ` is added to medmost's environment.

    Raises:
        AssertionError: The systems did not converge, or a write was duplicated.
    """
    rng = random.Random(seed)
    results: list[FaultResult] = []
    async with simulator_process(folder, people=people, seed=seed) as systems:
        linked = {str(citizen["policy_number"]) for citizen in await link_all_citizens(systems)}
        async with medmost(systems, poll=(2, 2), **SETTINGS, **(environ or {})) as service:
            env = FaultEnv(systems, service, linked, life)
            await wait_until_in_sync(systems, service, linked)
            effects = list(only)
            for position, effect in enumerate(effects, 1):
                ends_group = position % together == 0 or position == len(effects)
                recent_effects = (
                    effects[(position - 1) // together * together : position] if ends_group else ()
                )
                results.append(
                    await inject_faults(env, [effect], seconds, rng.randrange(10**6), left=recent_effects)
                )
                report(results[-1])
            if mixture:
                mixed = rng.sample(sorted(set(FAULT_PARAMETERS) - NEEDS_OPERATOR), 6)
                results.append(await inject_faults(env, mixed, mixture, rng.randrange(10**6), left=mixed))
                report(results[-1])
            duplicates = await duplicate_writes(systems)
            assert duplicates == [], duplicates
    return results


def report(result: Any) -> None:
    sys.stdout.write(f"{result}\n")
    sys.stdout.flush()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=20.0)
    parser.add_argument("--mixture", type=float, default=300.0)
    parser.add_argument("--together", type=int, default=1)
    parser.add_argument("--life", type=float, default=10.0)
    parser.add_argument("--people", type=int, default=40)
    parser.add_argument("--only", nargs="+", choices=FAULT_PARAMETERS, default=list(FAULT_PARAMETERS))
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(10**6))
    args = vars(parser.parse_args())
    report(f"seed {args['seed']}")
    with tempfile.TemporaryDirectory() as directory:
        asyncio.run(every_fault(Path(directory), **args))


if __name__ == "__main__":
    main()
