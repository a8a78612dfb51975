"""Handle a withdrawn copy that a restore of Gosuslugi has brought back (rule: withdrawn-stays-withdrawn).

The stored pairs prove that the copy was deleted, so no statement by an operator is needed. The audit reports
the copy, and a repair does one of three things:

- If the reason for the withdrawal has ended, the copy replaces its successor, which the restore has lost.
- Otherwise, a copy that medmost created is deleted again, and so is a restricted or re-filed booking.
- Any other record is held as an orphan, so a booking is rejected and nothing is sent to the clinic.
"""

from typing import Final, NamedTuple

from medmost.domain.pairing import reset_side
from medmost.domain.reads.restores import compare_times
from medmost.domain.reasons import BLOCKING, WRONG_COPY, Reason, reasons_of
from medmost.domain.record import BOTH, Fields, Observation, Side, SideState
from medmost.domain.states import Hold, Presence
from medmost.domain.summaries import filled_details
from medmost.store.records.pairs import PairRow
from medmost.sync.matching.find_pair import is_for_other_patient
from medmost.sync.pairs.consents.authorization import visibility_of
from medmost.sync.pairs.consents.stored_values import was_refiled
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.replan import merge_halves, replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet

# Polling holds a pair as `surplus` if it lists the returned copy first, so that hold is no reason.
_LASTING_REASONS: Final = (BLOCKING | {Reason.REASSIGNED, Reason.DELETED}) - {Reason.SURPLUS}


class ReturnedCopy(NamedTuple):
    """A record at Gosuslugi that its pair has deleted or replaced.

    Attributes:
        previous: The pair that had the record.
        holder: The pair without a source that polling has made for the record since, if any.
        heir: The pair whose source the citizen may see again. It is None while the reason lasts.
        is_own: medmost created the record.
    """

    record: MappedObservation
    previous: PairRow
    holder: PairRow | None
    heir: PairRow | None
    is_own: bool

    @property
    def is_misplaced(self) -> bool:
        """Whether the record is restricted or is another person's, and not only outdated."""
        pair = self.previous.pair
        return was_refiled(pair) or not WRONG_COPY.isdisjoint(reasons_of(pair))


# ---------------------------------------------------------------- detection
def find_returned_copy(work: WorkingSet, record: MappedObservation) -> ReturnedCopy | None:
    """Return the details of a withdrawn copy that exists again, or None for any other record."""
    copy = record.observation
    kind = work.context.declared_kind(copy.kind)
    is_portal_record = copy.side is Side.GOSUSLUGI and kind.is_remote(copy.side)
    if record.reading is None or not (is_portal_record and kind.personal):
        return None
    bound = work.rows.get(work.alias(copy.kind, copy.side, copy.ref)[0] or 0)
    holder = bound if bound and not bound.pair.closed and bound.pair.gosuslugi.ref == copy.ref else None
    if holder is not None and not _is_idle_without_source(holder):
        return None
    former = None if holder else bound
    origin = work.context.cipher.parse_origin_id(copy.origin)
    if origin is not None:
        previous = _previous_pair_of_copy(work, record, former, origin)
    else:
        previous = former if former and _was_record_of(work, former, record) else None
    if previous is None or _is_new_request(work, previous, holder, copy):
        return None
    heir = _find_heir(work, previous, record)
    if heir is not None and _is_other_appointment(work, heir, record):
        return None
    returned = ReturnedCopy(record, previous, holder, heir, is_own=origin is not None)
    is_harmless = heir is None and previous.pair.closed and not returned.is_misplaced
    return None if is_harmless and _shows_only_ending(work, copy.kind, record.reading.fields) else returned


def _is_idle_without_source(row: PairRow) -> bool:
    pair = row.pair
    return pair.emias.presence == Presence.NEVER and all(pair.side(side).sent is None for side in BOTH)


def _previous_pair_of_copy(
    work: WorkingSet, record: MappedObservation, former: PairRow | None, origin: tuple[int, int]
) -> PairRow | None:
    """Return the pair that has given up a copy that medmost created. `former` is the last pair of its ID."""
    copy = record.observation
    if former is not None and former.pair.closed and former.pair.gosuslugi.origin == copy.origin:
        return former
    creator_id, incarnation = origin
    work.load([creator_id])
    creator = work.rows.get(creator_id)
    if creator is not None and creator.pair.kind != copy.kind:
        return None
    if creator is not None and not creator.pair.closed:
        state = creator.pair.gosuslugi
        is_replaced = incarnation < state.incarnation and state.origin != copy.origin
        return creator if is_replaced else None
    # Another pair may have taken the copy from its creator, for example after a rollback.
    return former if former and _was_record_of(work, former, record) else creator


def _was_record_of(work: WorkingSet, row: PairRow, record: MappedObservation) -> bool:
    """Return whether a record is the one that a pair had under this ID, and not a new one that reuses it."""
    copy = record.observation
    state = row.pair.gosuslugi
    if not work.same_patient(row.patient_index, record.patient_index):
        return False
    has_same_key = record.key_index is not None and record.key_index == row.key_index
    if state.ref != copy.ref:
        return has_same_key
    order = compare_times(state.modified_ms, copy.modified_ms)
    precedes_deletion = order < 0 or (order == 0 and has_same_key)
    return state.presence == Presence.GONE and copy.version < state.version and precedes_deletion


def _is_new_request(work: WorkingSet, previous: PairRow, holder: PairRow | None, copy: Observation) -> bool:
    """Return whether the citizen has saved a deleted record again, so it may be sent to the clinic."""
    is_held = holder is not None and Hold.ORPHANED in holder.pair.holds
    if is_held or not previous.pair.closed or Side.EMIAS not in work.context.kind(copy.kind).creates:
        return False
    return compare_times(previous.pair.gosuslugi.modified_ms, copy.modified_ms) > 0


def _shows_only_ending(work: WorkingSet, kind_name: str, fields: Fields) -> bool:
    """Return whether a record is a canceled visit without details, as a deleted visit leaves it."""
    kind = work.context.declared_kind(kind_name)
    return kind.is_appointment and kind.key_released(fields) and not filled_details(kind, fields)


def _find_heir(work: WorkingSet, previous: PairRow, record: MappedObservation) -> PairRow | None:
    """Return the same patient's pair that may show the record again, even if it was filed back since."""
    same_key = work.with_key(previous.pair.kind, record.key_index)
    for row in (previous, *(row for row in same_key if row.key_live)):
        has_source = not row.pair.closed and row.pair.emias.presence == Presence.HERE
        is_same_patient = work.same_patient(row.patient_index, record.patient_index)
        if has_source and is_same_patient and visibility_of(work, row).reasons.isdisjoint(_LASTING_REASONS):
            return row
    return None


def _is_other_appointment(work: WorkingSet, heir: PairRow, record: MappedObservation) -> bool:
    """Return whether a returned booking has another slot than its visit, or is canceled.

    The citizen may have acted on it, so `restored_records` leaves it to an operator.
    """
    kind = work.context.declared_kind(heir.pair.kind)
    is_ended = record.reading is not None and kind.key_released(record.reading.fields)
    return kind.is_appointment and (is_ended or record.key_index != heir.key_index)


def is_current_copy(work: WorkingSet, row: PairRow, record: MappedObservation) -> bool:
    """Return whether a read shows that a pair's copy still exists, and not a record that reuses its ID."""
    copy = record.observation
    state = row.pair.gosuslugi
    is_same_id = (copy.kind, copy.side, copy.ref) == (row.pair.kind, Side.GOSUSLUGI, state.ref)
    is_same_record = copy.origin == state.origin and not is_for_other_patient(work, row, record)
    return is_same_id and is_same_record and not copy.gone


def may_get_other_copy(work: WorkingSet, row: PairRow) -> bool:
    """Return whether a pair awaits the result of a request that may create or change its copy."""
    sent = row.pair.gosuslugi.sent
    return work.is_in_flight(row.pair.id, Side.GOSUSLUGI) or (sent is not None and sent.op == "create")


# ---------------------------------------------------------------- repair
def repair_returned_copy(work: UnitOfWork, returned: ReturnedCopy) -> None:
    """Give a returned copy the pair that keeps, deletes or holds it. The caller then ingests the record.

    A repair reads the heir's current copy in the same batch. If that copy exists too, the two are duplicates,
    which an operator reviews.
    """
    heir = returned.heir
    if heir is None:
        _end_surplus(work, returned.previous)
        is_booking = work.context.kind(returned.previous.pair.kind).is_appointment
        if returned.is_own or (is_booking and returned.is_misplaced):
            _withdraw(work, returned)
        else:
            _hold_as_orphan(work, returned)
    elif not (
        may_get_other_copy(work, heir) or any(is_current_copy(work, heir, read) for read in work.batch)
    ):
        _adopt(work, returned, heir)


def hold_if_unbound(work: UnitOfWork, returned: ReturnedCopy) -> None:
    """Hold a returned record that polling would otherwise take for a new one and send to the clinic."""
    copy = returned.record.observation
    is_unbound = work.alias(copy.kind, copy.side, copy.ref)[0] is None
    may_be_sent = Side.EMIAS in work.context.kind(copy.kind).creates
    if is_unbound and may_be_sent and returned.heir is None:
        _hold_as_orphan(work, returned)


def _end_surplus(work: UnitOfWork, row: PairRow) -> None:
    """End the hold that the returned copy caused, if its pair has no other copy."""
    if Hold.SURPLUS in row.pair.holds and row.pair.gosuslugi.presence != Presence.HERE:
        row.pair.holds.discard(Hold.SURPLUS)
        replan(work, row)


def _separate_pair(work: UnitOfWork, returned: ReturnedCopy) -> PairRow:
    """Return the pair that has only the returned copy, and create it if necessary."""
    if returned.holder is not None:
        return returned.holder
    copy = returned.record.observation
    row = work.new_pair(copy.kind)
    row.pair.gosuslugi.ref = copy.ref
    work.bind(copy.kind, copy.side, copy.ref, row.pair.id)
    return row


def _hold_as_orphan(work: UnitOfWork, returned: ReturnedCopy) -> None:
    _separate_pair(work, returned).pair.holds.add(Hold.ORPHANED)


def _withdraw(work: UnitOfWork, returned: ReturnedCopy) -> None:
    """Delete a copy like that of a reassigned record, which needs no consent and claims no natural key."""
    row = _separate_pair(work, returned)
    row.pair.emias = SideState(presence=Presence.GONE)
    row.pair.holds = {Hold.REASSIGNED}
    if work.context.kind(row.pair.kind).source is None:
        row.pair.gosuslugi.baseline = _fields(returned)  # it has no edits that need a review
    if returned.holder is not None:
        replan(work, row)


def _adopt(work: UnitOfWork, returned: ReturnedCopy, heir: PairRow) -> None:
    """Replace the heir's lost copy with the returned one, which then receives the changes that it missed."""
    copy = returned.record.observation
    pair = heir.pair
    if (lost_ref := pair.gosuslugi.ref) is not None:  # the system can give this ID to a new record
        work.bind(pair.kind, Side.GOSUSLUGI, lost_ref, None)
    reset_side(pair, Side.GOSUSLUGI)
    work.drop_delivery(pair.id, Side.GOSUSLUGI)
    pair.holds.discard(Hold.SURPLUS)
    pair.emias.baseline = _fields(returned)
    if returned.holder is not None:
        returned.holder.pair.gosuslugi.baseline = _fields(returned)
        if not merge_halves(work, returned.holder, heir):
            pair.emias.baseline = None
            replan(work, heir)
        return
    pair.gosuslugi.ref = copy.ref
    pair.gosuslugi.baseline = _fields(returned)
    work.bind(pair.kind, Side.GOSUSLUGI, copy.ref, pair.id)


def _fields(returned: ReturnedCopy) -> Fields | None:
    reading = returned.record.reading
    return None if reading is None or reading.problems else dict(reading.fields)
