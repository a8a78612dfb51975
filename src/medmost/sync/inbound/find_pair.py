"""Finds the pair of a record: by its id, our mark or its key; else makes one (rule: one-pair-per-record)."""

from __future__ import annotations

from medmost.domain import pairing
from medmost.domain.kinds import Kind
from medmost.domain.record import Observation, Pair, Reading, Side
from medmost.domain.states import Hold, Presence
from medmost.store.records.pairs import PairRow
from medmost.sync.guards import patient
from medmost.sync.inbound.erased_patients import is_kept_out
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.replan import merge_halves, replan
from medmost.sync.pairs.unit_of_work import UnitOfWork


def pair_of(work: UnitOfWork, seen: MappedObservation) -> PairRow | None:
    """Finds the pair of an observed record, or makes one.

    Returns None for a record that changes nothing (a tombstone, or an old page of a deleted record), for a
    second copy at this side, which a person has to look at, and for a record of a person who was erased.
    """
    o = seen.observation
    known, gone_version = work.holder(o.kind, o.side, o.ref)
    if known is not None:
        return work.rows.get(known)
    # Nobody has bound this id. Our mark in the record may still say whose it is.
    ours = _by_origin(work, o)
    if o.gone:
        return _tombstone_of_unknown(work, o, ours, gone_version)
    if gone_version is not None and gone_version >= o.version:
        return None  # an older page must not bring it back
    # The record is there and unbound. Where its pair has another record at this side already, one of them is
    # too many.
    if ours is not None and ours.pair.side(o.side).presence == Presence.HERE:
        work.bind(o.kind, o.side, o.ref, ours.pair.id)
        if replace_adopted(work, ours, o):
            return ours
        ours.pair.hold = Hold.SURPLUS
        replan(work, ours)
        return None
    # The place at this side is free, or there is no pair yet.
    row = _moved(work, seen) or match(work, seen, ours)
    if row is None:
        return None
    state = row.pair.side(o.side)
    state.ref = o.ref
    if ours is None:
        patient.check_same_person(work, row, seen)
    work.bind(o.kind, o.side, o.ref, row.pair.id)
    return row


def replace_adopted(work: UnitOfWork, row: PairRow, made: Observation) -> bool:
    """Gives our record its place in the pair; the system's own one that stood there gets a new pair.

    The two are mixed up when a person cancels the new visit and books its hour again, and we hear
    of the booking first. Returns False where we created both: then a person has to say which one stays.
    """
    side, before = made.side, row.pair.side(made.side)
    if work.context.cipher.marked(before.origin) is not None:
        return False
    assert before.ref is not None
    own = work.new_pair(row.pair.kind)
    own.pair.put(side, pairing.replace_adopted(row.pair, side, made.ref))
    if not work.context.kind(row.pair.kind).key_released(before.now):
        own.pair.hold = Hold.DUPLICATE  # until one of them gives up the natural key of both
    own.seen[side.value] = row.seen.get(side.value, work.now)
    work.bind(row.pair.kind, side, before.ref, own.pair.id)
    work.index_patient(own, row.patient_index)
    replan(work, own)
    return True


def _by_origin(work: UnitOfWork, o: Observation) -> PairRow | None:
    """Returns the pair that created this record, by the mark in it; None for the system's own records."""
    marked = work.context.cipher.marked(o.origin)
    if marked is None:
        return None
    work.load([marked[0]])
    row = work.rows.get(marked[0])
    if row is None or row.pair.kind != o.kind or row.pair.closed:
        return None
    if work.alias(o.kind, o.side, o.ref)[0] not in (None, row.pair.id):
        return None  # it was another patient's when its pair ended
    given_up = row.pair.hold == Hold.REASSIGNED and row.pair.side(o.side).presence == Presence.GONE
    return None if given_up else row  # our mark stays in a record that is another patient's by now


def _tombstone_of_unknown(
    work: UnitOfWork, o: Observation, ours: PairRow | None, known: int | None
) -> PairRow | None:
    """Takes the tombstone of a record that no pair has (rule: tombstones-stay).

    Returns the pair that had just created the record. Where no pair did, remembers
    the tombstone and returns None.
    """
    if ours is None or ours.pair.side(o.side).ref is not None:
        if known is None or known < o.version:
            work.bind(o.kind, o.side, o.ref, None, o.version)
        return None
    if ours.pair.side(o.side).sent is not None:  # our copy was made, and deleted before we heard of it
        pairing.settle_deleted_create(ours.pair, o.side)
    ours.pair.side(o.side).ref = o.ref
    work.bind(o.kind, o.side, o.ref, ours.pair.id)
    return ours


def match(work: UnitOfWork, seen: MappedObservation, ours: PairRow | None) -> PairRow | None:
    """Finds the pair of a record by its natural key, or makes one. A former record leaves its place.

    `ours` is the pair that created the record, if one did. Returns None for an erased person's record.
    """
    o, reading = seen.observation, seen.reading
    assert reading is not None  # tombstones are taken elsewhere
    kind = work.context.kind(o.kind)
    if ours is not None:
        _vacate(ours.pair, o.side)
        return ours
    twin = False
    for row in work.with_key(o.kind, seen.key_index):
        if row.pair.hold:
            continue
        state = row.pair.side(o.side)
        if seen.moved_to is None and not _same_life(kind, row.pair, o, reading):
            continue  # a moved record only looks ended
        if state.ref is None or state.presence == Presence.GONE:
            _vacate(row.pair, o.side)
            return row
        if row.key_live:
            twin = True
    known = _by_sent_key(work, seen) or _by_former_key(work, seen)
    if known is not None:
        return known
    if is_kept_out(work, seen):
        return None
    row = work.new_pair(o.kind)
    if _number_of_another(work, seen, reading):
        row.pair.hold = Hold.IDENTITY
    if twin and not kind.key_released(reading.fields):
        row.pair.hold = Hold.DUPLICATE
    return row


def _moved(work: UnitOfWork, seen: MappedObservation) -> PairRow | None:
    """Returns the pair of the visit that was moved here (rule: moved-visit-stays-paired).

    The old record leaves its place.
    """
    o = seen.observation
    if seen.moved_from is None:
        return None
    known, _ = work.alias(o.kind, o.side, seen.moved_from)
    row = work.rows.get(known) if known is not None else None
    if row is None or row.pair.closed or row.pair.side(o.side).ref != seen.moved_from:
        return None
    _vacate(row.pair, o.side)
    return row


def follow_moved_visit(
    work: UnitOfWork, row: PairRow, o: Observation, successor: str, key: bytes | None
) -> bool:
    """Lets the pair of a moved visit go on with the successor that the old record names.

    The old record shows a cancellation that nobody meant. Returns False where the successor has a whole pair
    of its own: then the old record ends like any other.
    """
    if row.pair.side(o.side).ref != o.ref:
        return False
    other = work.alias(o.kind, o.side, successor)[0] or row.pair.id
    if other == row.pair.id:
        work.bind(o.kind, o.side, successor, row.pair.id)
        _vacate(row.pair, o.side, successor)
        state = row.pair.side(o.side)
        state.presence, state.now, state.doc = Presence.HERE, None, None  # it is there, and still to be read
    elif _is_empty(row.pair) or merge_halves(
        work, row, work.rows[other], but=o.side
    ):  # its successor was here first
        work.bind(o.kind, o.side, o.ref, other)
        state = row.pair.side(o.side)
        # a former record in the chain may have said that it is there
        state.ref, state.presence = None, Presence.NEVER
    else:
        return False
    if key is not None:
        work.former_key(row.pair.kind, key, other)
    replan(work, row)
    return True


def _is_empty(pair: Pair) -> bool:
    """Tells whether nothing is known of either side: the pair was made for the record just being looked at.

    A record known only because a moved visit has named it counts as unknown: it has no version yet.
    """
    return all(pair.side(side).version < 0 and pair.side(side).sent is None for side in Side)


def _by_sent_key(work: UnitOfWork, seen: MappedObservation) -> PairRow | None:
    """Returns the pair whose unanswered create has this key (rule: one-pair-per-record).

    The pair's own key may have changed since.
    """
    o = seen.observation
    row = work.with_former_key(o.kind, seen.key_index)
    if row is None:
        return None
    state = row.pair.side(o.side)
    if state.sent is None or state.presence == Presence.HERE:
        return None
    if work.context.key_index(work.context.kind(o.kind), state.sent.fields) != seen.key_index:
        return None
    _vacate(row.pair, o.side)
    return row


def _by_former_key(work: UnitOfWork, seen: MappedObservation) -> PairRow | None:
    """Returns the pair that had this key before, if nothing stands in its place at this side.

    One system hears later than the other that a visit was moved, or that a policy got a new number
    (rule: former-numbers-count). A visit deleted since is over, and this one is another.
    """
    o = seen.observation
    row = _former_holder(work, seen)
    if row is None:
        return None
    state = row.pair.side(o.side)
    free = state.presence == Presence.NEVER or (
        state.presence == Presence.GONE and work.context.is_person(work.context.kind(o.kind))
    )
    if not free or state.sent is not None:
        return None
    _vacate(row.pair, o.side)
    return row


def _former_holder(work: UnitOfWork, seen: MappedObservation) -> PairRow | None:
    """Returns the pair that had this key before its own changed; None where a person has to look at it."""
    row = work.with_former_key(seen.observation.kind, seen.key_index)
    return None if row is None or row.pair.hold else row


def _number_of_another(work: UnitOfWork, seen: MappedObservation, reading: Reading) -> bool:
    """Tells whether another record of the same person had this number before.

    A merger of two policies was undone, or the person has two.
    """
    o = seen.observation
    row = _former_holder(work, seen) if work.context.is_person(work.context.kind(o.kind)) else None
    if row is None or reading.problems:
        return False
    known = row.pair.side(o.side).now
    return known is not None and not patient.is_other_person(known, reading.fields)


def _vacate(pair: Pair, side: Side, ref: str | None = None) -> None:
    """Makes room in the pair for a new record at this side.

    Forgets an unanswered change of the former record. An unanswered create stays:
    it may have made the new one.
    """
    state = pair.side(side)
    state.ref, state.version = ref, -1
    if state.sent is not None and state.sent.op != "create":
        state.sent = None


def _same_life(kind: Kind, pair: Pair, o: Observation, reading: Reading) -> bool:
    """Tells whether this record may be the other half of the pair, though one of them has given up its key.

    A visit and its own cancellation are one visit; a cancelled visit and a new booking of the same hour are
    two. At first meeting only the times of change can tell: what was booked after the cancellation is another
    visit. A visit that has gone on from its first state is no new booking: the two disagree.
    """
    other = pair.side(o.side.other)
    if other.now is None:
        return True
    ended_here, ended_there = kind.key_released(reading.fields), kind.key_released(other.now)
    if ended_here == ended_there:
        return True
    if not kind.is_fresh(other.now if ended_here else reading.fields):
        return True
    if o.stamp is None or other.stamp is None:
        return False
    return (o.stamp > other.stamp) if ended_here else (o.stamp < other.stamp)
