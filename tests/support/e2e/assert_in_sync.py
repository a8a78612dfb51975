"""Checks that the systems are in sync, except for planted differences, and that no write was duplicated.

They use only the simulator's exports and write log, not medmost's own reports.
"""

from __future__ import annotations

import asyncio
import time
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable

from support.e2e.comparing import DELETED, compare
from support.e2e.processes import COLLECTIONS, SYSTEMS, Body, Patience, Running, Systems
from support.field_tables import KEYS, read

OWNER = {"gosuslugi": "Номер полиса", "emias": "policyNumber"}
"""The top-level field that contains the policy number of a personal record."""
MARK = {"gosuslugi": "внешнийИд", "emias": "originId"}
PERSONAL = ("visits", "results", "vaccinations", "requests")
ENDED = (4, 5)
"""The indexes of the statuses «Отменена» and «Отклонена». Such a visit releases its natural key."""


async def exports(systems: Systems) -> dict[str, dict[str, dict[str, Body]]]:
    """Return all records, including tombstones, by system, collection and ID."""
    return {
        system: {collection: await systems.export(system, collection) for collection in COLLECTIONS}
        for system in SYSTEMS
    }


async def unlevel(systems: Systems, linked: Collection[str]) -> list[str]:
    """Return a description of each unexpected difference between the systems.

    Three differences are expected: planted ones, a visit that EMIAS rejected and Gosuslugi marks as rejected,
    and a personal record in EMIAS whose policy is not in `linked`. An unlinked personal record in Gosuslugi
    is an error unless it was planted.
    """
    there = await exports(systems)
    planted = {system: await systems.planted(system) for system in SYSTEMS}
    left: list[str] = []
    for collection in COLLECTIONS:
        sets = {system: _excused(planted[system][collection]) for system in SYSTEMS}
        apart = compare(collection, there["gosuslugi"][collection], there["emias"][collection])
        for (g, e), fields in apart.differing.items():
            if g not in sets["gosuslugi"] and e not in sets["emias"]:
                left.append(f"{collection} {g} / {e}: {', '.join(fields)} differ")
        for system in SYSTEMS:
            strangers = _strangers(system, collection, there[system][collection], linked)
            at_home = strangers | _moved_on(there, collection) if system == "emias" else set()
            left += [
                f"{collection} {ref}: only at {system}" for ref in apart.only[system] - sets[system] - at_home
            ]
            left += [
                f"{collection} {ref}: unreadable at {system}"
                for ref in apart.unreadable[system] - sets[system]
            ]
            if system == "gosuslugi":
                left += [f"{collection} {ref}: crossed without a link" for ref in strangers - sets[system]]
    return left


def _excused(sets: Body) -> set[str]:
    return {str(ref) for name in ("conflict", "invalid", "foreign", "ambiguous") for ref in sets[name]}


def _strangers(system: str, collection: str, records: dict[str, Body], linked: Collection[str]) -> set[str]:
    if collection not in PERSONAL:
        return set()
    live = {ref: body for ref, body in records.items() if not any(name in body for name in DELETED)}
    return {ref for ref, body in live.items() if body.get(OWNER[system]) not in linked}


def _moved_on(there: dict[str, dict[str, dict[str, Body]]], collection: str) -> set[str]:
    """Return the visits that EMIAS rescheduled. Each is represented by its replacement."""
    records = there["emias"][collection]
    return {ref for ref, body in records.items() if body.get("movedTo") in records}


async def comes_level(
    systems: Systems, running: Running, linked: Collection[str], within: float = 60.0
) -> float:
    """Wait until no work is pending and the exports match, and return the elapsed seconds.

    Raises:
        AssertionError: There was no progress for `within` seconds.
    """
    began, patience = time.monotonic(), Patience(within)
    while True:
        status = await running.status()
        behind = {kind: counts["behind"] for kind, counts in status["kinds"].items() if counts["behind"]}
        moving = sum(status["deliveries"].values()) + sum(behind.values())
        await asyncio.sleep(0.3)  # a full export is expensive
        apart = [] if moving else await unlevel(systems, linked)
        if not moving and not apart:
            return time.monotonic() - began
        if patience.ends((moving, len(apart))):
            apart = await unlevel(systems, linked)
            raise AssertionError(
                f"no progress in {within:g} s: {status['deliveries']}, behind {behind}, {apart}"
            )


async def doubled(systems: Systems) -> list[str]:
    """Return a description of each write that was applied twice.

    An idempotency key must have one write, an origin ID must have one record, and a record that medmost
    created must be the only live record with its natural key.
    """
    found: list[str] = []
    there = await exports(systems)
    for system in SYSTEMS:
        ours = [one for one in await systems.effects(system) if one["client"] != "person"]
        keys = Counter(str(one["key"]) for one in ours if one["key"])
        found += [f"{system}: key {key} had {times} effects" for key, times in keys.items() if times > 1]
        for collection in COLLECTIONS:
            records = there[system][collection].values()
            marks = Counter(str(one[MARK[system]]) for one in records if one.get(MARK[system]))
            found += [
                f"{system} {collection}: mark {mark} × {times}" for mark, times in marks.items() if times > 1
            ]
            made = {
                str(one["id"]) for one in ours if one["collection"] == collection and one["method"] == "POST"
            }
            found += [
                f"{system} {collection}: {', '.join(sorted(refs))} are duplicates"
                for refs in _same_key(system, collection, there[system][collection])
                if refs & made
            ]
    return found


def _same_key(system: str, collection: str, records: dict[str, Body]) -> Iterable[set[str]]:
    """Return the groups of live records that share a natural key, ignoring canceled and rejected visits."""
    by_key: defaultdict[tuple[object, ...], set[str]] = defaultdict(set)
    for ref, body in records.items():
        if any(name in body for name in DELETED):
            continue
        try:
            said = read(system, collection, body)
        except (ValueError, TypeError):
            continue
        if collection != "visits" or said["status"] not in ENDED:
            by_key[tuple(said[name] for name in KEYS[collection])].add(ref)
    return [refs for refs in by_key.values() if len(refs) > 1]
