"""Inject each simulator fault during user activity, and then several faults together.

The systems must converge after the faults are removed. For a longer run, use
`make chaos ARGS="--faults --seconds 60 --mixture 600"`.
"""

from __future__ import annotations

import argparse
import asyncio
import random
import sys
import tempfile
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from medmost.domain.errors import MedmostError
from support.e2e.assert_in_sync import comes_level, doubled
from support.e2e.processes import (
    SYSTEMS,
    Body,
    Running,
    Systems,
    answered,
    link_everyone,
    medmost,
    stand,
    until,
)

SETTINGS = {
    "MEDMOST_DELIVER__DEADLINE": "3",
    "MEDMOST_SYSTEMS__GOSUSLUGI__PAGE_SIZE": "5",  # so that even a small data set has several pages
    "MEDMOST_SYSTEMS__EMIAS__PAGE_SIZE": "5",
}
LEVEL_SECONDS = 90.0
LONGER = 10
"""The maximum number of periods for a fault that has not fired yet, because medmost may be backing off."""
BASE = {"gosuslugi": "/api/exchange/v1", "emias": "/api/v1"}
PHONE = {"gosuslugi": "Телефон", "emias": "phone"}
STATUS = {"gosuslugi": "Статус", "emias": "status"}

PLAYED: dict[str, Body] = {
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


ASKS_A_PERSON = {"field-renamed", "field-missing", "other-person", "empty-list", "versions-back"}
"""Faults that require an operator's decision. They are excluded from the combined run."""
PLANTED = [1, 1]
"""The versions of a planted conflict. It stays open, while the simulated operator resolves all others.

A write based on a record with a renamed field restores that field after the rename is reverted.
"""
SHOWN_OTHERWISE = {"field-missing", "field-renamed", "enum-unknown"}
"""Faults that change the returned content of a record without changing its version."""

HELD: dict[str, Body] = {"quarantined": {}, "refused": {}, "ambiguous": {"kind": "visit"}}
"""The states of the pairs that the simulated operator releases, with their filters.

Visits are ambiguous if EMIAS moved one to a time that the same patient had just booked in Gosuslugi.
"""


def rule(system: str, effect: str, seed: int) -> Body:
    """Return the rule that injects a fault into the exchange API of one system."""
    told = {
        name: value[system] if isinstance(value, dict) else value for name, value in PLAYED[effect].items()
    }
    path = {} if effect.startswith("webhook-") else {"path": f"{BASE[system]}/*"}
    return {"effect": effect, "seed": seed, **path, **told}


@dataclass
class Played:
    """The outcome of one fault or of a combination of faults."""

    name: str
    fired: int
    acts: int
    level_after: float | None  # None if the next fault followed immediately
    looked_at: list[str] = field(default_factory=list)  # the holds that the operator released

    def __str__(self) -> str:
        person = f"; a person released {', '.join(self.looked_at)}" if self.looked_at else ""
        level = "" if self.level_after is None else f", level after {self.level_after:.1f} s"
        return f"{self.name}: fired {self.fired}, {self.acts} acts{level}{person}"


@dataclass(frozen=True)
class Town:
    """Both systems, the running medmost and the number of user actions per second."""

    systems: Systems
    running: Running
    linked: Collection[str]
    life: float


async def play(
    town: Town, effects: list[str], seconds: float, seed: int, *, left: Collection[str] = ()
) -> Played:
    """Inject faults during user activity, and then stop both.

    If `left` is not empty, wait until the systems have recovered from the faults that it lists.
    """
    systems, life = town.systems, town.life
    before = {system: await systems.last_effect(system) for system in SYSTEMS}
    for system in SYSTEMS:
        await systems.faults(system, *(rule(system, effect, seed) for effect in effects))
        await systems.life(system, life / 2)
    fired = 0
    for _ in range(LONGER):
        await asyncio.sleep(seconds)  # duration of the fault
        fired = sum([await systems.fired(system) for system in SYSTEMS])
        if fired:
            break
    for system in SYSTEMS:
        await systems.life(system, 0)
        await systems.faults(system)
    acts = sum([len(await systems.effects(system, before[system], "person")) for system in SYSTEMS])
    if not left:
        return Played(" + ".join(effects), fired, acts, None)
    level_after, looked_at = await ends_level(town, left)
    return Played(" + ".join(effects), fired, acts, level_after, looked_at)


async def ends_level(town: Town, effects: Collection[str]) -> tuple[float, list[str]]:
    """Wait until the systems are in sync. Return the elapsed seconds and the holds that were released."""
    systems = town.systems
    looked_at: list[str] = []
    person = asyncio.create_task(
        release_what_is_held(systems, looked_at, audits=not SHOWN_OTHERWISE.isdisjoint(effects))
    )
    try:
        level_after = await comes_level(systems, town.running, town.linked, LEVEL_SECONDS)
        await until(lambda: all_readable(systems), "all readable", LEVEL_SECONDS)
    except AssertionError as error:
        if person.done():
            await person  # the operator's exception is more informative
        told = [
            (await answered(systems, what))[1] for what in ("conflicts.list", "pairs.list", "brakes.list")
        ]
        raise AssertionError(
            f"{effects}: {error}; conflicts {told[0]}, waiting {told[1]}, brakes {told[2]}"
        ) from None
    finally:
        person.cancel()
    return level_after, sorted(set(looked_at))


async def release_what_is_held(systems: Systems, looked_at: list[str], *, audits: bool) -> None:
    """Act as an operator who releases safety stops, schema drift and held pairs, until canceled.

    If `audits` is true, also run one repairing audit, as the runbook advises after a system has returned
    wrong data. Polling cannot repair such records, because their versions have not changed.
    """
    audited = not audits
    while True:
        _, brakes = await answered(systems, "brakes.list")
        if brakes:
            looked_at += [str(one["code"]) for one in brakes]
            await act(systems, "brakes.release", ids=[one["id"] for one in brakes])
        _, drifted = await answered(systems, "mapping.drift")
        over = [one for one in drifted["findings"] if one["risk"] == "breaking"]
        if over:
            looked_at += [f"MM-DRIFT-{one['what'].upper()} {one['system']} {one['field']}" for one in over]
            await act(systems, "mapping.drift.end", ids=[one["id"] for one in over])
        for state, which in HELD.items():
            _, held = await answered(systems, "pairs.list", state=state, **which)
            if state == "ambiguous":
                await call_off(systems, only_at_portal(held))
            for one in held:
                looked_at.append(state)
                await act(systems, "pairs.release", pair=one["pair"])
        _, open_ = await answered(systems, "conflicts.list")
        for one in open_:
            if one["state"] == "open" and one["versions"] != PLANTED:
                looked_at.append(f"conflict {one['field']}")
                await act(systems, "conflicts.resolve", id=one["id"], take="emias", actor="duty")
        for one in await unreadable(systems):
            looked_at.append("invalid")
            await act(systems, "pairs.release", pair=one["pair"])
        if not audited and not over:
            _, told = await answered(systems, "audit", repair=True)
            looked_at += ["audit"] if told.get("repaired") else []
            audited = True
        await asyncio.sleep(1)


async def act(systems: Systems, do: str, **args: Any) -> None:
    """Run an operation and ignore a rejection, because its target may have changed since it was listed."""
    with suppress(MedmostError):
        await answered(systems, do, **args)


async def ask_patients(systems: Systems) -> None:
    """Keep canceling the bookings for a time to which EMIAS has moved the same patient."""
    while True:
        _, held = await answered(systems, "pairs.list", state="ambiguous", kind="visit")
        await call_off(systems, only_at_portal(held))
        await asyncio.sleep(1)


def only_at_portal(pairs: Collection[Body]) -> list[str]:
    """Return the IDs of the bookings that do not exist in EMIAS."""
    return [one["gosuslugi"]["ref"] for one in pairs if one["emias"]["ref"] is None]


async def call_off(systems: Systems, refs: Collection[str]) -> None:
    """Cancel the given Gosuslugi bookings, so that the patient keeps only the visit in EMIAS."""
    for ref in refs:
        present = await systems.record("gosuslugi", "visits", ref)
        if present is not None and present["Статус записи"] == "Записан":
            told = {"Статус записи": "Отменена", "Причина отмены": "Записан дважды"}
            await systems.change("gosuslugi", "visits", ref, **told)


async def all_readable(systems: Systems) -> bool:
    """Return whether all records that a fault made invalid are valid again."""
    return not await unreadable(systems)


async def unreadable(systems: Systems) -> list[Any]:
    """Return the pairs that a fault made invalid. Planted invalid records exist in only one system."""
    _, listed = await answered(systems, "pairs.list", state="invalid")
    return [one for one in listed if all(one[system]["presence"] == "here" for system in SYSTEMS)]


async def every_fault(
    folder: Path,
    *,
    seconds: float,
    mixture: float,
    life: float,
    people: int,
    seed: int,
    together: int = 1,
    only: Collection[str] = tuple(PLAYED),
) -> list[Played]:
    """Inject each fault for `seconds`, and then six faults together for `mixture` seconds, unless it is 0.

    Convergence is checked after every `together` faults.

    Raises:
        AssertionError: The systems did not converge, or a write was duplicated.
    """
    rng = random.Random(seed)
    played: list[Played] = []
    async with stand(folder, people=people, seed=seed) as systems:
        linked = {str(one["policy_number"]) for one in await link_everyone(systems)}
        async with medmost(systems, poll=(2, 2), **SETTINGS) as running:
            town = Town(systems, running, linked, life)
            await comes_level(systems, running, linked)
            effects = list(only)
            for place, effect in enumerate(effects, 1):
                ends = place % together == 0 or place == len(effects)
                left = effects[(place - 1) // together * together : place] if ends else ()
                played.append(await play(town, [effect], seconds, rng.randrange(10**6), left=left))
                say(played[-1])
            if mixture:
                mixed = rng.sample(sorted(set(PLAYED) - ASKS_A_PERSON), 6)
                played.append(await play(town, mixed, mixture, rng.randrange(10**6), left=mixed))
                say(played[-1])
            twice = await doubled(systems)
            assert twice == [], twice
    return played


def say(one: Any) -> None:
    sys.stdout.write(f"{one}\n")
    sys.stdout.flush()


def main() -> None:
    asked = argparse.ArgumentParser(description=__doc__)
    asked.add_argument("--seconds", type=float, default=20.0)
    asked.add_argument("--mixture", type=float, default=300.0)
    asked.add_argument("--together", type=int, default=1)
    asked.add_argument("--life", type=float, default=10.0)
    asked.add_argument("--people", type=int, default=40)
    asked.add_argument("--only", nargs="+", choices=PLAYED, default=list(PLAYED))
    asked.add_argument("--seed", type=int, default=random.SystemRandom().randrange(10**6))
    given = vars(asked.parse_args())
    say(f"seed {given['seed']}")
    with tempfile.TemporaryDirectory() as folder:
        asyncio.run(every_fault(Path(folder), **given))


if __name__ == "__main__":
    main()
