"""Checks that the systems are in sync, except for planted differences, and that no write was duplicated.

They use only the simulator's exports and write log, not medmost's own reports.
"""

import asyncio
import time
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable

from support.e2e.compare_exports import DELETED, compare
from support.e2e.processes import COLLECTIONS, SYSTEMS, Body, MedmostService, ProgressTimeout, Systems
from support.field_tables import KEYS, read

OWNER = {"gosuslugi": "Номер полиса", "emias": "policyNumber"}
"""The top-level field that contains the policy number of a personal record."""
ORIGIN_FIELD = {"gosuslugi": "внешнийИд", "emias": "originId"}
PERSONAL = ("visits", "results", "vaccinations", "requests")
ENDED = (4, 5)
"""The indexes of the statuses «Отменена» and «Отклонена». Such a visit releases its natural key."""


async def exports(systems: Systems) -> dict[str, dict[str, dict[str, Body]]]:
    """Return all records, including tombstones, by system, collection and ID."""
    return {
        system: {collection: await systems.export(system, collection) for collection in COLLECTIONS}
        for system in SYSTEMS
    }


async def sync_differences(systems: Systems, linked: Collection[str]) -> list[str]:
    """Return a description of each unexpected difference between the systems.

    Three differences are expected: planted ones, a visit that EMIAS rejected and Gosuslugi marks as rejected,
    and a personal record in EMIAS whose policy is not in `linked`. An unlinked personal record in Gosuslugi
    is an error unless it was planted.
    """
    exported = await exports(systems)
    planted = {system: await systems.planted(system) for system in SYSTEMS}
    differences: list[str] = []
    for collection in COLLECTIONS:
        planted_refs = {system: _planted_refs(planted[system][collection]) for system in SYSTEMS}
        diff = compare(collection, exported["gosuslugi"][collection], exported["emias"][collection])
        for (g, e), fields in diff.differing.items():
            if g not in planted_refs["gosuslugi"] and e not in planted_refs["emias"]:
                records = (exported["gosuslugi"][collection][g], exported["emias"][collection][e])
                differences.append(f"{collection} {g} / {e}: {', '.join(fields)} differ in {records}")
        for system in SYSTEMS:
            unlinked = _unlinked_refs(system, collection, exported[system][collection], linked)
            emias_only = unlinked | _rescheduled_refs(exported, collection) if system == "emias" else set()
            differences += [
                f"{collection} {ref}: only at {system}"
                for ref in diff.only[system] - planted_refs[system] - emias_only
            ]
            differences += [
                f"{collection} {ref}: unreadable at {system}"
                for ref in diff.unreadable[system] - planted_refs[system]
            ]
            if system == "gosuslugi":
                differences += [
                    f"{collection} {ref}: sent without a link" for ref in unlinked - planted_refs[system]
                ]
    return differences


def _planted_refs(groups: Body) -> set[str]:
    return {str(ref) for name in ("conflict", "invalid", "foreign", "ambiguous") for ref in groups[name]}


def _unlinked_refs(
    system: str, collection: str, records: dict[str, Body], linked: Collection[str]
) -> set[str]:
    if collection not in PERSONAL:
        return set()
    live = {ref: body for ref, body in records.items() if not any(name in body for name in DELETED)}
    return {ref for ref, body in live.items() if body.get(OWNER[system]) not in linked}


def _rescheduled_refs(exported: dict[str, dict[str, dict[str, Body]]], collection: str) -> set[str]:
    """Return the visits that EMIAS rescheduled. Each is represented by its replacement."""
    records = exported["emias"][collection]
    return {ref for ref, body in records.items() if body.get("movedTo") in records}


async def wait_until_in_sync(
    systems: Systems, service: MedmostService, linked: Collection[str], within: float = 60.0
) -> float:
    """Wait until no work is pending and the exports match, and return the elapsed seconds.

    Raises:
        AssertionError: There was no progress for `within` seconds.
    """
    started_at = time.monotonic()
    deadline = ProgressTimeout(within)
    while True:
        status = await service.status()
        behind = {kind: counts["behind"] for kind, counts in status["kinds"].items() if counts["behind"]}
        pending = sum(status["deliveries"].values()) + sum(behind.values())
        await asyncio.sleep(0.3)  # a full export is expensive
        differences = [] if pending else await sync_differences(systems, linked)
        if not pending and not differences:
            return time.monotonic() - started_at
        await asyncio.sleep(min((time.monotonic() - started_at) / 16, 1.0))  # poll less often in a long wait
        if deadline.expired((pending, len(differences))):
            differences = await sync_differences(systems, linked)
            raise AssertionError(
                f"no progress in {within:g} s: {status['deliveries']}, behind {behind}, {differences}"
            )


async def duplicate_writes(systems: Systems) -> list[str]:
    """Return a description of each write that was applied twice.

    An idempotency key must have one write, an origin ID must have one record, and a record that medmost
    created must be the only live record with its natural key.
    """
    problems: list[str] = []
    exported = await exports(systems)
    for system in SYSTEMS:
        medmost_writes = [item for item in await systems.effects(system) if item["client"] != "person"]
        keys = Counter(str(item["key"]) for item in medmost_writes if item["key"])
        problems += [f"{system}: key {key} had {times} effects" for key, times in keys.items() if times > 1]
        for collection in COLLECTIONS:
            records = exported[system][collection].values()
            origin_counts = Counter(
                str(item[ORIGIN_FIELD[system]]) for item in records if item.get(ORIGIN_FIELD[system])
            )
            problems += [
                f"{system} {collection}: mark {origin_id} × {times}"
                for origin_id, times in origin_counts.items()
                if times > 1
            ]
            created_ids = {
                str(item["id"])
                for item in medmost_writes
                if item["collection"] == collection and item["method"] == "POST"
            }
            problems += [
                f"{system} {collection}: {', '.join(sorted(refs))} are duplicates"
                for refs in _same_key(system, collection, exported[system][collection])
                if refs & created_ids
            ]
    return problems


def _same_key(system: str, collection: str, records: dict[str, Body]) -> Iterable[set[str]]:
    """Return the groups of live records that share a natural key, ignoring canceled and rejected visits."""
    by_key: defaultdict[tuple[object, ...], set[str]] = defaultdict(set)
    for ref, body in records.items():
        if any(name in body for name in DELETED):
            continue
        try:
            parsed = read(system, collection, body)
        except ValueError, TypeError:
            continue
        if collection != "visits" or parsed["status"] not in ENDED:
            by_key[tuple(parsed[name] for name in KEYS[collection])].add(ref)
    return [refs for refs in by_key.values() if len(refs) > 1]
