"""Delete the values of a personal record that has no consent, or whose pair is closed (rule: linked-only)."""

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from medmost.domain.appointments.table import Phase
from medmost.domain.appointments.values import retained_baseline, value_of, writes_appointment
from medmost.domain.horizon import DAY_SECONDS, starts_at
from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.record import BOTH, Fields, Sent, Side
from medmost.domain.requests.progress import is_unfinished
from medmost.domain.retractions import was_synchronized
from medmost.domain.states import Hold, Presence
from medmost.domain.summaries import summary_of
from medmost.store.channels import citizen_reports
from medmost.store.controls import comparisons
from medmost.store.records.pairs import PairRow
from medmost.store.records.reads import rechecks
from medmost.sync.pairs.consents.authorization import is_without_consent
from medmost.sync.pairs.patients import erased_pairs
from medmost.sync.pairs.patients.owners import number_at
from medmost.sync.pairs.working_set import WorkingSet

TASK_RECHECK_SECONDS: Final = 3600.0


def erase_bodies(work: WorkingSet, row: PairRow, *, retracts: bool) -> None:
    """Erase the record data of an unlinked patient, leaving only refs, versions and blind indexes.

    If medmost has made a copy, the summaries remain too, so that the copy can still be retracted. So does
    the agreed slot of a booking, until the day on which it has passed. The summary of an unfinished request
    remains for its task.
    """
    pair = row.pair
    kind = work.context.declared_kind(row.pair.kind)
    needs_summary = retracts or was_synchronized(pair) or is_unfinished(pair)
    baselines = {
        side: retained_baseline(pair, kind, pair.side(side), work.now) if kind.is_appointment else None
        for side in BOTH
    }
    portal = value_of(kind, pair.gosuslugi) if kind.is_appointment else None
    is_agreed = portal is not None and portal.phase is Phase.BOOKED and portal == value_of(kind, pair.emias)
    for side in BOTH:
        state = pair.side(side)
        if needs_summary:
            summary = summary_of(kind, state)
            if summary and side is Side.EMIAS and state.current is not None:
                summary = replace(summary, findings=work.context.marks(pair.kind).findings_digest(state.doc))
            state.summary = summary and replace(summary, number=number_at(work, row, side))
        if is_agreed and state.summary is not None:
            state.summary = replace(state.summary, delivered_digest=state.summary.digest)
        state.sent = _retained_write(kind, state.sent)
    _keep_only(work, pair, baselines)
    if erased_pairs.outlasts_erasure(work, row):  # the pair itself ends as soon as it protects nobody
        erased_pairs.check_later(work, row)


def erase_closed(work: WorkingSet, row: PairRow) -> None:
    """Erase the values of a closed pair (rule: closed-pair-has-no-values).

    IDs, versions, times, digests and the correction mark remain, because they identify a record that returns
    after a restore or is entered again.
    """
    pair = row.pair
    kind = work.context.declared_kind(pair.kind)
    if not kind.personal:
        return
    if was_refiled(pair):  # the owner's withdrawal or erasure would not find these values
        comparisons.delete_values_of_pair(work.tx, pair.id, work.now)
        _keep_only(work, pair, {})
    elif is_kept_for_task(work, row):
        rechecks.add(work.tx, pair.id, work.now + TASK_RECHECK_SECONDS)
    elif not (pair.requested and kind.is_appointment):
        _keep_only(work, pair, _slots_of_unsent_deletion(work, row, kind))


def has_values(pair: Pair) -> bool:
    """Return whether a pair stores a field's value, or a text that may quote one."""
    states = (pair.gosuslugi, pair.emias)
    has_fields = any(
        state.has_doc or state.current or state.baseline or state.late_values for state in states
    )
    return has_fields or any(
        (
            pair.pending_decisions,
            pair.rejection,
            pair.booking.declined,
            pair.booking.note,
            pair.delivery.failures,
        )
    )


def was_refiled(pair: Pair) -> bool:
    """Return whether the pair has lost its record to another patient."""
    is_detached = any(state.presence == Presence.GONE and not state.ref for state in map(pair.side, BOTH))
    return is_detached or Hold.REASSIGNED in pair.holds


def is_kept_for_task(work: WorkingSet, row: PairRow) -> bool:
    """Return whether staff need a closed pair's values to answer a report or to review a comparison."""
    pair = row.pair
    if not (pair.closed and has_values(pair)) or is_without_consent(work, row.patient_index):
        return False
    return citizen_reports.has_open(work.tx, pair.id) or comparisons.awaits_review(work.tx, pair.id)


def _slots_of_unsent_deletion(work: WorkingSet, row: PairRow, kind: Kind) -> dict[Side, Fields]:
    """Return the agreed slots that are needed to send a citizen's deletion, if the clinic's visit returns."""
    slots = {}
    for side in BOTH if row.pair.reads.unsent_deletion else ():
        baseline = row.pair.side(side).baseline or {}
        is_upcoming = (starts_at(kind, baseline) or 0) > work.now
        if baseline and (is_upcoming or not is_without_consent(work, row.patient_index)):
            names = (*kind.slot_fields, kind.status_field)
            slots[side] = {name: baseline[name] for name in names if name in baseline}
    return slots


def _keep_only(work: WorkingSet, pair: Pair, slots: Mapping[Side, Fields | None]) -> None:
    """Erase all values except these slots, and plan the pair again when they have passed."""
    kind = work.context.declared_kind(pair.kind)
    for side in BOTH:
        state = pair.side(side)
        if state.current:
            state.details = work.context.detail_tags(pair.kind, state.current)
        state.doc = state.current = None
        state.baseline = slots.get(side)
        state.late_values = {}
        state.problems = ()
        state.omitted_fields = ()
        state.dropped_fields = ()
    pair.review_fields = []
    pair.pending_decisions = {}
    pair.rejection = None
    pair.booking.declined = pair.booking.note = None
    pair.delivery.failures = {}
    pair.request.end_tasks()
    pair.drift.unread_fields = ()
    pair.result.has_unseen_note = pair.result.has_unserved_file = False
    starts = [starts_at(kind, slot) or 0 for slot in (*slots.values(), pair.booking.notice) if slot]
    if starts and max(starts) > work.now:  # a past slot is erased when its pending write ends
        rechecks.add(work.tx, pair.id, (max(starts) // DAY_SECONDS + 1) * DAY_SECONDS)


def _retained_write(kind: Kind, sent: Sent | None) -> Sent | None:
    """Return what a read-back needs of an unconfirmed retraction or appointment, or None for other writes."""
    if sent is None or (sent.for_retraction and sent.doc is None):
        return sent
    if not (kind.is_appointment and writes_appointment(kind, sent)):
        return None
    names = (*kind.key, *kind.slot_fields, kind.status_field)
    fields, source = (
        {name: values[name] for name in names if name in values} for values in (sent.fields, sent.source)
    )
    return replace(sent, fields=fields, source=source, before={}, doc=None)
