"""The invariants of `outcome_invariants` for runs in which a label identifies each visit and result.

They read only the two systems, so no hold can exempt a record. This module imports nothing from medmost.
"""

from collections import defaultdict
from collections.abc import Container, Iterator
from typing import Any

from simulation.documents import BOTH, slot_of, status_of
from simulation.system_model import Doc, SystemModel
from support.corrections import without_correction_mark

LABEL = {
    "visits": {"gosuslugi": "Врач", "emias": "doctorFio"},
    "results": {"gosuslugi": "Наименование", "emias": "title"},
}
"""The field that identifies a real visit or result. Users never edit it."""
CONCLUSION = {"gosuslugi": "Заключение", "emias": "conclusion"}


def records_by_label(systems: dict[str, SystemModel], collection: str) -> dict[str, dict[str, list[Doc]]]:
    """Return the existing records by label and system."""
    records: dict[str, dict[str, list[Doc]]] = defaultdict(lambda: {side: [] for side in BOTH})
    for side, system in systems.items():
        for ref in system.live_refs(collection):
            doc = system.doc(collection, ref)
            records[doc[LABEL[collection][side]]][side].append(doc)
    return records


def content_of(collection: str, side: str, doc: Doc) -> tuple[Any, ...]:
    return (
        (slot_of(side, doc)[3], status_of(side, doc))
        if collection == "visits"
        else (without_correction_mark(doc[CONCLUSION[side]]),)
    )


def check_copies(
    systems: dict[str, SystemModel],
    *,
    destroyed: Container[str] = (),
    lost_corrections: Container[tuple[str, tuple[Any, ...]]] = (),
) -> Iterator[str]:
    """Report results and bookings that the portal shows although the clinic does not have them.

    Args:
        destroyed: The labels of results that a restore of EMIAS removed. The clinic has not retracted them.
        lost_corrections: The label and content of corrections that such a restore undid, and that may stay.
    """
    portal = systems["gosuslugi"]
    for collection, names in LABEL.items():
        records = records_by_label(systems, collection)
        for ref in portal.live_refs(collection):
            doc = portal.doc(collection, ref)
            label = doc[names["gosuslugi"]]
            shown = content_of(collection, "gosuslugi", doc)
            if any(shown == content_of(collection, "emias", source) for source in records[label]["emias"]):
                continue
            if collection == "results" and label not in destroyed and (label, shown) not in lost_corrections:
                yield f"outdated: results {ref} ({label}) shows a retracted or superseded value"
            if collection == "visits" and "booked" in shown:
                yield f"not-booked: visits {ref} ({label}) is booked only at gosuslugi"


def not_shown(systems: dict[str, SystemModel]) -> dict[str, str]:
    """Return the labels of the clinic's records that the portal does not have, by their ID in EMIAS."""
    emias = systems["emias"]
    missing = {}
    for collection, names in LABEL.items():
        records = records_by_label(systems, collection)
        for ref in emias.live_refs(collection):
            if not records[label := emias.doc(collection, ref)[names["emias"]]]["gosuslugi"]:
                missing[ref] = label
    return missing
