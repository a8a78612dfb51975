"""Compare the exports of both systems independently of medmost's mappings."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from chaos.checker import without_declined_cancellation
from support.e2e.processes import COLLECTIONS, Body, Systems
from support.field_tables import CANCELED_RESULT, KEYS, Fields, read

DELETED = ("deletedAt", "удалено")
REJECTED = 5
"""The index of the visit status «Отклонена»."""


@dataclass
class Differences:
    """The differences in one collection between the two systems, by record ID."""

    only: dict[str, set[str]] = field(default_factory=lambda: {"gosuslugi": set(), "emias": set()})
    unreadable: dict[str, set[str]] = field(default_factory=lambda: {"gosuslugi": set(), "emias": set()})
    rejected: set[str] = field(default_factory=set)  # only in Gosuslugi, as expected
    differing: dict[tuple[str, str], list[str]] = field(default_factory=dict)  # (Gosuslugi, EMIAS) -> fields
    equal: int = 0
    recalled: set[str] = field(default_factory=set)  # canceled results that are only in EMIAS, as expected


def compare(collection: str, gosuslugi: Mapping[str, Body], emias: Mapping[str, Body]) -> Differences:
    """Match records by natural key. If several share a key (a repeated booking), match equal ones first."""
    diff = Differences()
    gosuslugi_by_key = _by_key("gosuslugi", collection, gosuslugi, diff)
    emias_by_key = _by_key("emias", collection, emias, diff)
    for key in gosuslugi_by_key.keys() | emias_by_key.keys():
        left = dict(gosuslugi_by_key.get(key, {}))
        right = dict(emias_by_key.get(key, {}))
        for ref, fields in list(left.items()):
            match = next((other for other, emias_fields in right.items() if emias_fields == fields), None)
            if match is not None:
                del left[ref], right[match]
                diff.equal += 1
        for ref in [
            ref for ref, fields in left.items() if collection == "visits" and fields["status"] == REJECTED
        ]:
            del left[ref]
            diff.rejected.add(ref)
        while left and right:
            (gosuslugi_ref, gosuslugi_fields) = left.popitem()
            (emias_ref, emias_fields) = right.popitem()
            diff.differing[gosuslugi_ref, emias_ref] = sorted(
                name for name in gosuslugi_fields if gosuslugi_fields[name] != emias_fields[name]
            )
        diff.only["gosuslugi"] |= set(left)
        diff.recalled |= {ref for ref, fields in right.items() if _is_canceled_result(collection, fields)}
        diff.only["emias"] |= set(right) - diff.recalled
    return diff


def _is_canceled_result(collection: str, fields: Fields) -> bool:
    return collection == "results" and fields["status"] == CANCELED_RESULT


def _by_key(
    system: str, collection: str, records: Mapping[str, Body], diff: Differences
) -> dict[tuple[object, ...], dict[str, Fields]]:
    by_key: dict[tuple[object, ...], dict[str, Fields]] = {}
    for ref, body in records.items():
        if any(name in body for name in DELETED):
            continue
        try:
            fields = read(system, collection, without_declined_cancellation(body))
        except ValueError, TypeError:
            diff.unreadable[system].add(ref)
            continue
        if system == "emias" and _is_canceled_result(collection, fields):  # its copy must have no values
            fields |= {"conclusion": None, "document_url": None, "observations": []}
        by_key.setdefault(tuple(fields[name] for name in KEYS[collection]), {})[ref] = fields
    return by_key


async def compare_all(systems: Systems) -> dict[str, Differences]:
    """Compare the current contents of every collection."""
    return {
        collection: compare(
            collection,
            await systems.export("gosuslugi", collection),
            await systems.export("emias", collection),
        )
        for collection in COLLECTIONS
    }
