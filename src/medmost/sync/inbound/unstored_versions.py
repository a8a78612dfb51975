"""Keeps the summary of a version whose values are not stored, if a retraction may depend on it."""

from typing import Final

from msgspec.structs import replace

from medmost.domain.appointments.table import UnlinkedBookings
from medmost.domain.horizon import starts_at
from medmost.domain.patients.attribution import OPEN
from medmost.domain.record import Side
from medmost.domain.requests.progress import REQUEST, progress_in, progress_of
from medmost.domain.retractions import was_synchronized
from medmost.domain.states import Presence
from medmost.domain.summaries import summary_of
from medmost.store.controls import stages
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import patients
from medmost.store.records.reads import cursors
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.patients.erased_pairs import is_erased
from medmost.sync.pairs.results.rewording import summary_of_read
from medmost.sync.pairs.working_set import WorkingSet

MAX_AGE_AT_FIRST_READ_SECONDS: Final = 3600.0
"""An older booking without a link predates medmost, so another process was responsible for it."""


def update_summary(
    work: WorkingSet, row: PairRow, record: MappedObservation, *, readable: bool, is_reworded: bool = False
) -> None:
    """Set or clear the summary of a side before a version is applied to it."""
    observation = record.observation
    reading = record.reading
    kind = work.context.declared_kind(row.pair.kind)
    state = row.pair.side(observation.side)
    if observation.version < state.version:
        return
    is_only_remapped = (
        observation.side in row.pair.drift.remapped_sides and observation.version == state.version
    )
    row.pair.drift.remapped_sides = tuple(
        side for side in row.pair.drift.remapped_sides if side is not observation.side
    )
    if not kind.personal:
        return
    if reading is None or (readable and not reading.problems):
        state.summary = None
        return
    if is_only_remapped and readable:
        return  # the record has not changed, so its copy is not outdated
    is_at_clinic = observation.side is Side.EMIAS or row.pair.emias.presence != Presence.NEVER
    is_erased_visit = kind.is_appointment and is_at_clinic and is_erased(work, record.patient_index)
    is_copied = observation.origin or was_synchronized(row.pair)
    if is_copied or is_erased_visit or _is_open_order(record) or _is_answered_booking(work, row, record):
        summary = summary_of_read(work.context, row.pair, record, is_reworded=is_reworded)
        # A pair that was restored from its IDs has no agreed slot, so the clinic's stands for it.
        if is_erased_visit and observation.side is Side.EMIAS and state.is_unread and state.version < 0:
            summary = replace(summary, delivered_digest=summary.delivered_digest or summary.digest)
        state.summary = replace(summary, number=record.patient_index)


def lacks_summary(work: WorkingSet, row: PairRow, record: MappedObservation) -> bool:
    """Return whether a known version has no summary, although a decision or a task needs one."""
    kind = work.context.declared_kind(row.pair.kind)
    state = row.pair.side(record.observation.side)
    if kind.name == REQUEST and record.reading is not None and not state.problems:
        is_needed = _is_open_order(record) or was_synchronized(row.pair)
        is_stored_version = record.observation.version == state.version
        is_summarized = any(progress_of(state)) or not any(progress_in(REQUEST, record.reading.fields))
        return is_needed and is_stored_version and not is_summarized
    return kind.is_appointment and summary_of(kind, state) is None and _is_answered_booking(work, row, record)


def _is_open_order(record: MappedObservation) -> bool:
    observation = record.observation
    if observation.side is not Side.GOSUSLUGI or record.reading is None:
        return False
    return progress_in(observation.kind, record.reading.fields).is_open


def _is_answered_booking(work: WorkingSet, row: PairRow, record: MappedObservation) -> bool:
    """Return whether a record belongs to an appointment that medmost keeps true without storing it."""
    kind = work.context.declared_kind(record.observation.kind)
    number = record.patient_index
    if not kind.is_appointment or record.reading is None:
        return False
    if row.pair.gosuslugi.summary is not None or row.pair.emias.summary is not None:
        return True
    start = starts_at(kind, record.reading.fields)
    return (start is None or start > work.now) and (
        row.pair.requested
        or work.linked(number)
        or _awaits_link(work, number)
        or _is_in_linked_account(work, record)
        or _is_handled_without_link(work, row, record)
    )


def _is_handled_without_link(work: WorkingSet, row: PairRow, record: MappedObservation) -> bool:
    """Return whether `legal.unlinked_bookings` applies. Staff enter the bookings that a stage excludes."""
    observation = record.observation
    context = work.context
    if observation.side is not Side.GOSUSLUGI or context.unlinked_bookings is UnlinkedBookings.IGNORE:
        return False
    is_old = observation.stamp and work.now - observation.stamp.timestamp() > MAX_AGE_AT_FIRST_READ_SECONDS
    if is_old and cursors.cycle_finish_times(work.tx).get((observation.side.value, observation.kind)) is None:
        return False
    return stages.stages(work.tx)[observation.kind].stage.writes(row.bucket)


def _awaits_link(work: WorkingSet, number: bytes | None) -> bool:
    """Return whether an operator has yet to decide if a policy is a linked patient's new one."""
    ids = patients.ambiguous_policies(work.tx, number) if number else []
    return any(row.pair.ownership.may_follow is not None for row in work.open_pairs(ids))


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
