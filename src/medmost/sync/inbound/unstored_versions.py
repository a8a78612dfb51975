"""Keeps the summary of a version whose values are not stored, if a retraction may depend on it."""

from __future__ import annotations

from msgspec.structs import replace

from medmost.domain.attribution import OPEN
from medmost.domain.horizon import starts_at
from medmost.domain.record import Side
from medmost.domain.retractions import was_synchronized
from medmost.domain.summaries import summarize
from medmost.store.records import patients
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.working_set import WorkingSet


def update_summary(work: WorkingSet, row: PairRow, record: MappedObservation, *, readable: bool) -> None:
    """Set or clear the summary of a side before a version is applied to it."""
    observation, reading = record.observation, record.reading
    kind, state = work.context.mappings[row.pair.kind].kind, row.pair.side(observation.side)
    if not kind.personal or observation.version < state.version:
        return
    if reading is None or (readable and not reading.problems):
        state.summary = None
        return
    if observation.origin or was_synchronized(row.pair) or is_linked_booking(work, record):
        state.summary = replace(
            summarize(kind, state, observation.version, reading), number=record.patient_index
        )


def is_linked_booking(work: WorkingSet, record: MappedObservation) -> bool:
    """Return whether a record is an upcoming appointment of a patient who has a link, or may have one."""
    kind, number = work.context.mappings[record.observation.kind].kind, record.patient_index
    return (
        kind.is_appointment
        and record.reading is not None
        and (starts_at(kind, record.reading.fields) or 0) > work.now
        and (work.linked(number) or _awaits_link(work, number) or _is_in_linked_account(work, record))
    )


def _awaits_link(work: WorkingSet, number: bytes | None) -> bool:
    """Return whether an operator has yet to decide if a policy is a linked patient's new one."""
    ids = patients.ambiguous_policies(work.tx, number) if number else []
    return any(row.pair.may_follow is not None for row in work.open_pairs(ids))


def _is_in_linked_account(work: WorkingSet, record: MappedObservation) -> bool:
    """Return whether the portal still showed a linked patient under a number that EMIAS has reassigned."""
    if record.observation.side is not Side.GOSUSLUGI:
        return False
    booked_at = record.observation.modified_ms or OPEN
    policies = {
        item.pair
        for item in work.numbers.history(record.patient_index)
        if item.side is Side.GOSUSLUGI and item.start <= booked_at <= item.end
    }
    return any(work.linked(row.patient_index) for row in work.open_pairs(policies))
