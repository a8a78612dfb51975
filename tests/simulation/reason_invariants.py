"""A declined request and a removed booking need a reason. This module imports nothing from medmost."""

from collections.abc import Iterator

from simulation.appointment_oracle import clinic_versions
from simulation.documents import ENDED, REASON, patient_of, slot_of, status_of
from simulation.effect_log import EffectLog
from simulation.system_model import Effect, SystemModel


def check_reasons(log: EffectLog, systems: dict[str, SystemModel]) -> Iterator[str]:
    """Check every write by medmost of a booking at the portal. All bookings of a run are upcoming."""
    effects = [effect for effect in systems["gosuslugi"].effects if effect.collection == "visits"]
    writes = [effect for effect in effects if effect.by == "medmost"]
    for write in writes:
        if write.after is None:
            is_explained = _is_explained_removal(log, write, writes) or _leaves_twin(log, write, effects)
        elif status_of("gosuslugi", write.after) == "rejected":
            is_explained = bool(write.after.get(REASON["gosuslugi"]))
        else:
            is_explained = not _declines_move(log, write) or "[" in write.after.get("Комментарий", "")
        if not is_explained:
            yield f"no-reason: {write.op} of visits {write.ref} at gosuslugi tells the citizen nothing"


def _declines_move(log: EffectLog, write: Effect) -> bool:
    """Return whether a write replaces a slot that the citizen chose and that the clinic has never had."""
    if write.before is None or write.after is None or status_of("gosuslugi", write.after) in ENDED:
        return False
    requested = slot_of("gosuslugi", write.before)[1:]
    granted = {slot_of("emias", v.after)[1:] for v in clinic_versions(log.history, write.ref) if v.after}
    is_booked = status_of("gosuslugi", write.before) == "booked"
    return is_booked and requested not in {*granted, slot_of("gosuslugi", write.after)[1:]}


def _is_explained_removal(log: EffectLog, delete: Effect, writes: list[Effect]) -> bool:
    """Return whether a booking is replaced by another record, or may have been somebody else's."""
    history = log.history
    copy = delete.before or {}
    if status_of("gosuslugi", copy) != "booked" or delete.ref in log.last_resorts:
        return True
    record = ("gosuslugi", "visits", delete.ref)
    related = history.related(record)
    versions = [version for other in related for version in history.versions[other]]
    patients = {log.current_number(patient_of(v.side, "visits", v.after)) for v in versions if v.after}
    is_doubtful = (
        related & log.substituted_records or patient_of("gosuslugi", "visits", copy) in log.shared_numbers
    )
    slots = {slot_of(version.side, version.after)[1:] for version in versions if version.after}
    is_replaced = any(
        write.op == "create"
        and write.at >= delete.at
        and slot_of("gosuslugi", write.after or {})[1:] in slots
        for write in writes
    )
    return len(patients) > 1 or bool(is_doubtful) or is_replaced


def _leaves_twin(log: EffectLog, delete: Effect, effects: list[Effect]) -> bool:
    """Return whether a user has entered the clinic's current visit at the portal, which is then its copy."""
    versions = [v for v in clinic_versions(log.history, delete.ref) if v.at <= delete.at]
    moved = {v.ref for v in versions if v.after and v.after.get("movedTo")}  # their successors are current
    granted = [v.after for v in versions if v.ref not in moved]
    if not granted or granted[-1] is None:
        return False
    visit = (patient_of("emias", "visits", granted[-1]), slot_of("emias", granted[-1])[1:])
    remaining = {e.ref: e.after for e in effects if e.at <= delete.at or e.op == "create"}
    return visit in {
        (patient_of("gosuslugi", "visits", doc), slot_of("gosuslugi", doc)[1:])
        for doc in remaining.values()
        if doc
    }
