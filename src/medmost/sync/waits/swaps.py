"""Records that exchange or hand over a time slot or natural key (rule: swaps-make-way).

If two records swap places, each update is rejected because of the other. One copy at Gosuslugi is then
deleted and created again, which frees its place for the other. Records at EMIAS are never deleted for this.
"""

from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from medmost.domain.duplicates import are_different_pairs, may_share_key
from medmost.domain.kinds import Kind, Style
from medmost.domain.pair import Pair
from medmost.domain.patients.reassignment import detach_record
from medmost.domain.record import BOTH, Sent, Side
from medmost.domain.states import Hold, Presence
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.organizations.first_copies import has_had_copy
from medmost.sync.pairs.replan import merge_halves, release_key_duplicates, replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.waits import slot_waits

DUPLICATE: Final = "duplicate"
"""The meaning of a rejection because another record has the natural key."""
MAX_CYCLE_LENGTH: Final = 50


def is_replaceable(kind: Kind, side: Side) -> bool:
    """Return whether medmost may delete a record on this side in order to create it again."""
    is_copy = side is Side.GOSUSLUGI and side in kind.creates and kind.source is not side
    return is_copy and kind.personal and kind.is_remote(side)


def must_be_recreated(work: UnitOfWork, row: PairRow, side: Side, sent: Sent, means: str | None) -> bool:
    """Return whether a rejected update can succeed only by deleting the copy and creating it again."""
    kind = work.context.kind(row.pair.kind)
    if sent.op != "put" or not is_replaceable(kind, side):
        return False
    if means == slot_waits.SLOT_TAKEN:
        return True  # a waiting create occupies no slot, so no cycle of visits can block it
    if means == DUPLICATE:
        return _in_cycle(work, row, side)
    return _is_reversal(kind, sent)


def key_is_being_released(work: UnitOfWork, row: PairRow, means: str | None) -> bool:
    """Return whether a write was rejected because of a record that is moving to another natural key."""
    if means != DUPLICATE or not work.context.kind(row.pair.kind).personal:
        return False
    previous = work.with_previous_key(row.pair.kind, row.key_index)
    return previous is not None and previous is not row and previous.key_index != row.key_index


def _is_reversal(kind: Kind, sent: Sent) -> bool:
    """Return whether the update moves a status backward, as its owner or an operator has decided."""
    return any(
        field.style is Style.FORWARD
        and field.name in sent.fields
        and sent.fields[field.name] not in field.order.get(str(sent.before.get(field.name)), ())
        for field in kind.fields
    )


def _in_cycle(work: UnitOfWork, row: PairRow, side: Side) -> bool:
    """Return whether the holders of the needed keys lead back to `row`, and none is making way already."""
    current = _key_holder(work, row, side)
    if current is row:
        return False
    for _ in range(MAX_CYCLE_LENGTH):
        if current is None or current.pair.side(side).must_recreate:
            return False
        if current is row:
            return True
        current = _key_holder(work, current, side)
    return False


def _key_holder(work: UnitOfWork, row: PairRow, side: Side) -> PairRow | None:
    """Return the pair whose record on `side` still has the natural key that `row` needs."""
    holder = work.with_previous_key(row.pair.kind, row.key_index)
    fields = None if holder is None else holder.pair.side(side).current
    kind = work.context.kind(row.pair.kind)
    return holder if fields is not None and work.context.key_index(kind, fields) == row.key_index else None


def yield_key(work: UnitOfWork, row: PairRow, side: Side) -> None:
    """Release the key of a record that was deleted on `side`, so that another record can have it."""
    copied = work.context.cipher.parse_origin_id(row.pair.side(side.other).origin) is not None
    detach_record(row.pair, side, copied=copied)
    replan(work, row)


def hand_over_copies(work: UnitOfWork) -> None:
    """Give the copy of a deleted directory record to the record that is held as its duplicate.

    Staff have entered a schedule again under new IDs, and polling reads new records before deletions.
    """
    deleted: defaultdict[tuple[str, Side], list[PairRow]] = defaultdict(list)
    for row in [work.rows[id_] for id_ in sorted(work.dirty)]:
        kind = work.context.declared_kind(row.pair.kind)
        if kind.personal or kind.is_policy or kind.source is None:
            continue
        if row.key_live and row.pair.side(kind.source).presence == Presence.GONE:
            deleted[kind.name, kind.source].append(row)
    for (name, source), rows in deleted.items():
        work.preload_keys(name, [row.key_index for row in rows if row.key_index])
        for row in rows:
            _hand_over_copy(work, row, source)


def _hand_over_copy(work: UnitOfWork, row: PairRow, source: Side) -> None:
    for successor in work.with_key(row.pair.kind, row.key_index):
        if successor.pair.holds == {Hold.DUPLICATE}:
            successor.pair.holds.clear()
            if merge_halves(work, row, successor, except_side=source):
                work.count_change(successor.pair.id, source)
                return
            successor.pair.holds.add(Hold.DUPLICATE)


def release_handed_over_keys(work: UnitOfWork) -> None:
    """Resume records that were held as duplicates of a record which has changed or lost its key.

    `slot_waits` does the same for kinds that occupy time slots.
    """
    for row in [work.rows[id_] for id_ in sorted(work.dirty)]:
        kind = work.context.declared_kind(row.pair.kind)
        if kind.is_policy or kind.releases_key or row.stored is None:
            continue
        previous_key = work.key_at_load(row.pair.id)
        if previous_key not in (None, row.key_index):
            keys = sorted(filter(None, (previous_key, row.key_index)))
            work.preload_keys(kind.name, keys)
            for key in keys:
                release_key_duplicates(work, kind.name, key)
        for side in BOTH:
            if row.pair.side(side).presence == Presence.GONE and kind.source is not side.other:
                _release_successor(work, row, side)


def release_different_records(work: UnitOfWork, rows: Sequence[PairRow]) -> None:
    """Resume the duplicates that a read has shown to be different (rule: different-records-share-a-key).

    Staff have corrected a room, or the patient has linked an account, so that the values are known.
    """
    keys = {(row.pair.kind, row.key_index) for row in rows if row.key_index and may_share_key(row.pair)}
    for kind, key in sorted(keys):
        work.preload_keys(kind, [key])
        if any(Hold.DUPLICATE in row.pair.holds for row in work.with_key(kind, key)):
            release_key_duplicates(work, kind, key)


def _release_successor(work: UnitOfWork, row: PairRow, side: Side) -> None:
    """Resume one of the records that were held as duplicates of a record which was deleted on `side`."""
    if row.key_index is None or row.pair.holds - {Hold.DUPLICATE}:
        return
    kind = work.context.kind(row.pair.kind)
    if not kind.personal and row.key_live:
        return  # its copy is handed over or deleted first
    work.preload_keys(kind.name, [row.key_index])
    others = work.with_key(kind.name, row.key_index)
    remaining = [other for other in others if other.pair.side(side).presence == Presence.HERE]
    held = [other.pair for other in remaining if other.pair.holds]
    remaining = [other for other in remaining if not _only_shares_key(other.pair, held)]
    same_patient = not kind.personal or all(
        work.same_patient(row.patient_index, other.patient_index) for other in remaining
    )
    if not (remaining or row.pair.holds) or (same_patient and kind.source is not side):
        return
    if not row.pair.closed:
        yield_key(work, row, side)
    all_held = all(Hold.DUPLICATE in other.pair.holds for other in remaining)
    if remaining and all_held and (same_patient or len(remaining) == 1):
        remaining[0].pair.holds.discard(Hold.DUPLICATE)
        remaining[0].pair.first_copy.had_copy |= same_patient and has_had_copy(row.pair)
        replan(work, remaining[0])


def _only_shares_key(pair: Pair, held: list[Pair]) -> bool:
    """Return whether a pair is no reason for these holds (rule: different-records-share-a-key)."""
    return not pair.holds and may_share_key(pair) and all(are_different_pairs(pair, other) for other in held)
