"""Compare the exports of both systems independently of medmost's mappings."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from support.e2e.processes import COLLECTIONS, Body, Systems
from support.field_tables import KEYS, Fields, read

DELETED = ("deletedAt", "удалено")
REJECTED = 5
"""The index of the visit status «Отклонена»."""


@dataclass
class Apart:
    """The differences in one collection between the two systems, by record ID."""

    only: dict[str, set[str]] = field(default_factory=lambda: {"gosuslugi": set(), "emias": set()})
    unreadable: dict[str, set[str]] = field(default_factory=lambda: {"gosuslugi": set(), "emias": set()})
    rejected: set[str] = field(default_factory=set)  # only in Gosuslugi, as expected
    differing: dict[tuple[str, str], list[str]] = field(default_factory=dict)  # (Gosuslugi, EMIAS) -> fields
    equal: int = 0


def compare(collection: str, gosuslugi: Mapping[str, Body], emias: Mapping[str, Body]) -> Apart:
    """Match records by natural key. If several share a key (a repeated booking), match equal ones first."""
    found = Apart()
    there = _by_key("gosuslugi", collection, gosuslugi, found)
    here = _by_key("emias", collection, emias, found)
    for key in there.keys() | here.keys():
        left, right = dict(there.get(key, {})), dict(here.get(key, {}))
        for ref, fields in list(left.items()):
            twin = next((other for other, theirs in right.items() if theirs == fields), None)
            if twin is not None:
                del left[ref], right[twin]
                found.equal += 1
        for ref in [
            ref for ref, fields in left.items() if collection == "visits" and fields["status"] == REJECTED
        ]:
            del left[ref]
            found.rejected.add(ref)
        while left and right:
            (one, mine), (two, theirs) = left.popitem(), right.popitem()
            found.differing[one, two] = sorted(name for name in mine if mine[name] != theirs[name])
        found.only["gosuslugi"] |= set(left)
        found.only["emias"] |= set(right)
    return found


def _by_key(
    system: str, collection: str, records: Mapping[str, Body], found: Apart
) -> dict[tuple[object, ...], dict[str, Fields]]:
    by_key: dict[tuple[object, ...], dict[str, Fields]] = {}
    for ref, body in records.items():
        if any(name in body for name in DELETED):
            continue
        try:
            fields = read(system, collection, body)
        except (ValueError, TypeError):
            found.unreadable[system].add(ref)
            continue
        by_key.setdefault(tuple(fields[name] for name in KEYS[collection]), {})[ref] = fields
    return by_key


async def compare_all(systems: Systems) -> dict[str, Apart]:
    """Compare the current contents of every collection."""
    return {
        collection: compare(
            collection,
            await systems.export("gosuslugi", collection),
            await systems.export("emias", collection),
        )
        for collection in COLLECTIONS
    }
