"""Pair records again after pruning or an erasure has deleted their pair.

A search would miss a counterpart that was deleted, redated or moved to another patient. `restore` therefore
rebuilds the pair from the two stored IDs, and `resume` handles the first read of each record, in any order.
"""

from collections.abc import Collection

from medmost.domain.record import BOTH, Side, SideState
from medmost.domain.states import Hold, Presence
from medmost.store.records import counterparts
from medmost.store.records.counterparts import Counterpart
from medmost.store.records.pairs import PairRow
from medmost.store.records.reads import pending_reads
from medmost.sync.matching.erased_patients import block_if_erased
from medmost.sync.matching.find_pair import is_for_other_patient
from medmost.sync.matching.reassignment import reassign_record, separate_copy
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.patients.erased_pairs import is_erased
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork


def restore(work: UnitOfWork, record: MappedObservation, ref: str, counterpart: Counterpart) -> None:
    """Pair the ID `ref` with its previous counterpart, and request a read of that record.

    `ref` is the ID of `record`, or of the visit that was moved to it.
    """
    observation = record.observation
    kind = observation.kind
    side = observation.side
    pair_id, gone_version = work.alias(kind, side, ref)
    is_outdated = gone_version is not None and not observation.gone and observation.version <= gone_version
    if pair_id is not None or is_outdated or block_if_erased(work, record):
        return
    owner = work.rows.get(work.alias(kind, side.other, counterpart.other_ref)[0] or 0)
    refs = {side: ref}
    if owner is None:
        refs[side.other] = counterpart.other_ref
        work.request_read(kind, side.other, counterpart.other_ref)
    elif side is Side.EMIAS or not is_for_other_patient(work, owner, record):
        return
    row = work.new_pair(kind)
    for at, at_ref in refs.items():
        row.pair.put(at, SideState(ref=at_ref, presence=Presence.HERE))  # exists, but has not been read yet
        work.bind(kind, at, at_ref, row.pair.id)
    if owner is not None:  # the clinic moved the source to another patient while this patient was erased
        row.pair.emias.presence = Presence.GONE
        row.pair.holds.add(Hold.REASSIGNED)


def resume(work: UnitOfWork, row: PairRow, record: MappedObservation) -> PairRow | None:
    """Return the pair in which to store a record, or None if its patient is erased.

    The result differs from `row` only at the first read of a restored pair's record. If the two records name
    different patients, the clinic's record is correct and the copy is removed.
    """
    side = record.observation.side
    previous = _start_read(work, row, side)
    if previous is None and _is_quarantined_copy(work, row, record):
        row.pair.holds.discard(Hold.QUARANTINED)
    elif previous is None:
        return row
    pending_reads.finish(work.tx, side.value, [(row.pair.kind, record.observation.ref)])
    moved = is_for_other_patient(work, row, record)
    if side is Side.EMIAS:
        return reassign_record(work, row, record) if moved else row
    if block_if_erased(work, record):
        _drop_side(work, row, side)
        return None
    if moved:
        source = row
        row = separate_copy(work, row)
        replan(work, source)
    if is_erased(work, record.patient_index):
        # An earlier cancellation is no request, because staff may have reopened the visit since.
        row.pair.booking.is_settled = previous is not None and previous.version == record.observation.version
    elif record.reading and not record.reading.problems and _is_untouched(work, record, previous):
        for at in BOTH:  # every difference is the clinic's change
            row.pair.side(at).baseline = dict(record.reading.fields)
    return row


def drop_missing(work: UnitOfWork, side: Side, read: Collection[tuple[str, str]]) -> None:
    """Stop waiting for the records of restored pairs that a read did not find."""
    for kind in sorted({kind for kind, _ in read}):
        for ref in counterparts.find(work.tx, kind, side, [ref for other, ref in read if other == kind]):
            row = work.rows.get(work.alias(kind, side, ref)[0] or 0)
            if row is not None and row.pair.side(side).ref == ref and _start_read(work, row, side):
                if side is Side.EMIAS:  # the record may still exist (rule: absence-is-no-delete)
                    row.pair.holds.add(Hold.ORPHANED)
                _drop_side(work, row, side)


def _start_read(work: UnitOfWork, row: PairRow, side: Side) -> Counterpart | None:
    """Return the stored state of the copy if `row` was restored and its record on `side` is still unread.

    That state is deleted when the second record is read.
    """
    pair = row.pair
    copy_ref = row.pair.gosuslugi.ref
    if copy_ref is None or not _was_never_read(pair.side(side)):
        return None
    previous = counterparts.find(work.tx, pair.kind, Side.GOSUSLUGI, [copy_ref]).get(copy_ref)
    if previous is not None and not _was_never_read(pair.side(side.other)):
        counterparts.delete(work.tx, pair.kind, {Side.GOSUSLUGI: copy_ref, Side.EMIAS: previous.other_ref})
    return previous


def _is_quarantined_copy(work: UnitOfWork, row: PairRow, record: MappedObservation) -> bool:
    """Return whether a repair has read a deleted pair's copy that was quarantined when it met its source."""
    observation = record.observation
    pair = row.pair
    if not record.read_at or Hold.QUARANTINED not in pair.holds or observation.side is Side.EMIAS:
        return False
    origin = work.context.cipher.parse_origin_id(observation.origin)
    is_orphan = origin is not None and origin[0] not in work.rows
    return is_orphan and pair.gosuslugi.version < 0 and is_for_other_patient(work, row, record)


def _was_never_read(state: SideState) -> bool:
    return state.version < 0 and state.presence == Presence.HERE


def _is_untouched(work: UnitOfWork, copy: MappedObservation, previous: Counterpart | None) -> bool:
    """Return whether no user has edited a copy since it was last in sync."""
    observation = copy.observation
    if previous is not None and previous.in_sync and previous.version == observation.version:
        return True
    return observation.version == 1 and work.context.cipher.parse_origin_id(observation.origin) is not None


def _drop_side(work: UnitOfWork, row: PairRow, side: Side) -> None:
    work.bind(row.pair.kind, side, row.pair.side(side).ref or "", None)
    row.pair.put(side, SideState())
    row.pair.side(side.other).baseline = None
    replan(work, row)
