"""The invariants of rule: clinic-decides. This module imports nothing from medmost."""

from collections.abc import Iterator

from simulation.documents import ENDED, REASON, TOOK_PLACE, Doc, natural_key, patient_of, slot_of, status_of
from simulation.retraction_oracle import RecordHistory
from simulation.system_model import Effect

MERGED_FIELDS = ("comment", "room", "doctor_name")
"""The fields that two writers can revert repeatedly, which needs an operator (rule: two-writers)."""


def check_clinic_write(history: RecordHistory, effect: Effect) -> Iterator[str]:
    """Check an update by medmost of a visit in EMIAS."""
    if (effect.by, effect.side, effect.collection, effect.op) != ("medmost", "emias", "visits", "put"):
        return
    before = effect.before or {}
    after = effect.after or {}
    if status_of("emias", before) in TOOK_PLACE:
        yield f"history: visits {effect.ref} was changed at emias after the patient's attendance"
    if (slot := slot_of("emias", after)[1:]) != slot_of("emias", before)[1:]:
        requests = [
            version
            for record in history.related(("emias", "visits", effect.ref))
            for version in history.versions[record]
            if (version.side, version.by) == ("gosuslugi", "person") and version.after
        ]
        if all(slot_of("gosuslugi", request.after or {})[1:] != slot for request in requests):
            yield f"not-asked: visits {effect.ref} was moved at emias to a slot that no citizen chose"


def is_move_at_clinic(effect: Effect) -> bool:
    """Return whether a write gives a visit in EMIAS another slot, which has its own room and doctor."""
    if (effect.side, effect.collection) != ("emias", "visits") or not (effect.before and effect.after):
        return False
    return slot_of("emias", effect.before)[1:] != slot_of("emias", effect.after)[1:]


def clinic_versions(history: RecordHistory, copy_ref: str) -> list[Effect]:
    """Return all versions of the clinic's records that correspond to a portal record."""
    related = history.related(("gosuslugi", "visits", copy_ref))
    return [version for record in related if record[0] == "emias" for version in history.versions[record]]


def is_last_resort(history: RecordHistory, effect: Effect, rejected_updates: list[Doc]) -> bool:
    """Return whether a booking that the clinic lacks is deleted after the portal refused to show why."""
    if (effect.side, effect.collection, effect.op) != ("gosuslugi", "visits", "delete"):
        return False
    slot = slot_of("gosuslugi", effect.before or {})
    visits = [
        history.versions[key][-1].after for key in history.with_key("visits", slot) if key[0] == "emias"
    ]
    is_at_clinic = any(doc and natural_key("emias", "visits", doc) == slot for doc in visits)
    was_ending_rejected = any(
        status_of("gosuslugi", doc) in ENDED and doc.get(REASON["gosuslugi"]) for doc in rejected_updates[-1:]
    )
    return (
        status_of("gosuslugi", effect.before or {}) == "booked" and was_ending_rejected and not is_at_clinic
    )


def was_overruled(history: RecordHistory, copy_ref: str) -> bool:
    """Return whether the clinic has moved, ended or attended a visit, so that it may decline a request."""
    return any(
        version.by == "person" and _state(version.before) != _state(version.after)
        for version in clinic_versions(history, copy_ref)
        if version.before or "movedFrom" in (version.after or {})
    ) or was_attended(history, copy_ref)


def was_attended(history: RecordHistory, copy_ref: str) -> bool:
    """Return whether the clinic has recorded an attendance, the only reason to decline a cancellation."""
    versions = clinic_versions(history, copy_ref)
    return any(status_of("emias", version.after) in TOOK_PLACE for version in versions if version.after)


def _state(doc: Doc | None) -> object:
    return doc and (slot_of("emias", doc), status_of("emias", doc))


def is_ordinary(history: RecordHistory, refs: set[tuple[str, str, str]]) -> bool:
    """Return whether a visit has not been reassigned, entered twice or deleted from the history."""
    related = refs.union(*map(history.related, refs))
    versions = [version for record in related for version in history.versions[record]]
    patients = {patient_of(version.side, "visits", version.after) for version in versions if version.after}
    entered = [
        v for v in versions if (v.op, v.by) == ("create", "person") and "movedFrom" not in (v.after or {})
    ]
    deletes_history = any(
        (v.side, v.by, v.op) == ("gosuslugi", "person", "delete")
        and status_of(v.side, v.before or {}) != "booked"
        for v in versions
    )
    return len(patients) == 1 and len(entered) == 1 and not deletes_history
