"""After anything happened to a pair: merge it again and bring its delivery rows, conflicts and state in line.

A delivery row exists if and only if the merge says that the side is behind or an answer is missing
(rule: delivery-while-behind).
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from typing import Any

from medmost.domain.identity import doubtful
from medmost.domain.kinds import Kind
from medmost.domain.merge import Merged, merge, merge_newcomer, settle_level
from medmost.domain.pairing import field_visible_again, recreate_side
from medmost.domain.reassignment import to_be_taken_away
from medmost.domain.record import BOTH, Fields, Pair, Side, SideState
from medmost.domain.states import DeliveryState, Hold, PairState, Presence
from medmost.domain.wait_reasons import OF_DOCUMENTS
from medmost.store.controls import trials
from medmost.store.records.conflicts import Found
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import letter
from medmost.sync.pairs.unit_of_work import UnitOfWork


def replan(work: UnitOfWork, row: PairRow) -> None:
    """Recomputes everything that follows from a pair's two sides."""
    pair, kind = row.pair, work.context.kind(row.pair.kind)
    work.dirty.add(pair.id)
    if pair.closed:
        return
    if pair.hold == Hold.REASSIGNED and all(pair.side(side).presence != Presence.GONE for side in BOTH):
        pair.hold = None  # a person wants it to stay with this patient
    _show_indexes(work, row, kind)
    if _reunited(work, row) or _meets_another(work, row, kind):
        return
    for side in BOTH:
        if pair.side(side).unshown:
            field_visible_again(pair, kind, side)
    _put_back_ruled(pair, kind)
    merged = merge(pair, kind)
    settle_level(pair, merged)
    if merged.over:
        _close(work, row)
        return
    allowed = not kind.personal or pair.asked or work.linked(row.patient_index)
    if not allowed:
        _forget_bodies(pair)
    _line_up_conflicts(work, pair, merged if allowed else Merged())
    _line_up_rows(work, row, merged.writes if allowed or to_be_taken_away(pair, kind) else {})
    row.state = next(_standings(work, row, merged, allowed))
    row.behind = "".join(letter(side) for side in BOTH if work.delivery(pair.id, side))


def plan_newcomer(work: UnitOfWork, row: PairRow, kind: Kind, side: Side, *, readable: bool) -> None:
    """Works out what follows from a pair that only this side has shown yet, as `replan` does.

    There is nothing else that it could meet. `readable`: its body may be kept.
    """
    fields, merged = row.pair.side(side).now, Merged()
    if kind.expires and fields:
        row.expires_at = _moment(str(fields.get(kind.expires) or ""))
    if readable:
        merge_newcomer(row.pair, kind, side.other, merged)
    for target in merged.writes:
        work.add_delivery(row, target)
    row.state = next(_standings(work, row, merged, readable))
    row.behind = "".join(map(letter, merged.writes))


def shown_fields(pair: Pair) -> Fields | None:
    """Returns what the record is known by: as EMIAS shows it, else Gosuslugi, else as we last sent it."""
    for side in (Side.EMIAS, Side.GOSUSLUGI):
        if pair.side(side).now is not None:
            return pair.side(side).now
    for side in (Side.EMIAS, Side.GOSUSLUGI):
        sent = pair.side(side).sent
        if sent is not None and sent.op == "create":
            return sent.source  # all of it: of `fields` only those are left that have not been seen to arrive
    return None


def _show_indexes(work: UnitOfWork, row: PairRow, kind: Kind) -> None:
    fields = shown_fields(row.pair)
    if fields is not None:
        work.index_key(row, work.context.key_index(kind, fields), live=not kind.key_released(fields))
        patient = work.context.patient_index(kind, fields)
        if (
            kind.personal
            and row.patient_index is not None
            and not work.same_patient(row.patient_index, patient)
        ):
            # a known record that shows another patient is an incident, never a change
            row.pair.hold = Hold.QUARANTINED
            work.emit_event("quarantined", "", kind.name, "MM-OTHER-PERSON")
        else:
            if (
                work.context.is_person(kind)
                and row.patient_index not in (None, patient)
                and not row.pair.hold
            ):
                work.former_patient(row.patient_index, row.pair.id)
            work.index_patient(row, patient)
    if row.pair.hold or row.key_index is None:
        row.key_live = False
    if kind.expires and fields:
        row.expires_at = _moment(str(fields.get(kind.expires) or ""))


def _moment(text: str) -> float | None:
    """Returns a time as UTC seconds; None for an empty text and for what is no time."""
    try:
        return datetime.fromisoformat(text).timestamp()
    except ValueError:
        return None


# ---------------------------------------------------------------- keys that meet
def _meets_another(work: UnitOfWork, row: PairRow, kind: Kind) -> bool:
    """Looks for another live pair with this key: two halves become one, two wholes are held for a person."""
    if not row.key_live:
        return False
    for other in work.with_key(kind.name, row.key_index):
        if other is row or not other.key_live or other.pair.hold:
            continue
        if merge_halves(work, row, other) or merge_halves(work, other, row):
            return row.pair.closed
        for one in (row, other):
            one.pair.hold = Hold.DUPLICATE
            one.key_live = False
            one.state = PairState.AMBIGUOUS
            work.dirty.add(one.pair.id)
            for side in BOTH:
                if one.pair.side(side).sent is None:
                    work.drop_row(one.pair.id, side)
        if any(_ours(work, row, side) and _ours(work, other, side) for side in BOTH):
            trials.count_never(work.tx, kind.name)  # we have made the same record twice
        return True
    return False


def _reunited(work: UnitOfWork, row: PairRow) -> bool:
    """Joins two halves that were held because a create of one had no answer: it has made nothing."""
    if row.pair.hold != Hold.DUPLICATE:
        return False
    others = _rivals(work, row)
    if len(others) != 1 or others[0].pair.hold != Hold.DUPLICATE:
        return False
    for half, other in ((row, others[0]), (others[0], row)):
        other.pair.hold = None
        if merge_halves(work, half, other):
            return True
        other.pair.hold = Hold.DUPLICATE
    return False


def release_key_rivals(work: UnitOfWork, kind: str, key: bytes) -> None:
    """Lets pairs go on that were held because of a natural key which another record has given up.

    A visit was cancelled and the same hour booked again; of the new one we may hear first.
    """
    for row in work.with_key(kind, key):
        if row.pair.hold == Hold.DUPLICATE:
            if not _rivals(work, row):
                row.pair.hold = None
            replan(work, row)


def _rivals(work: UnitOfWork, row: PairRow) -> list[PairRow]:
    """Returns other pairs that still claim its natural key, or that may be the other half of its record."""
    kind = work.context.kind(row.pair.kind)

    def lives(one: PairRow) -> bool:
        states = (one.pair.gosuslugi, one.pair.emias)
        return any(state.presence == Presence.HERE or state.sent is not None for state in states)

    def claims(one: PairRow) -> bool:
        there = any(one.pair.side(side).presence == Presence.HERE for side in BOTH)
        return there and not kind.key_released(shown_fields(one.pair))

    def sides(one: PairRow) -> set[Side]:
        return {side for side in BOTH if one.pair.side(side).ref is not None}

    if not lives(row):
        return []
    others = [other for other in work.with_key(kind.name, row.key_index) if other is not row and lives(other)]
    return [other for other in others if (claims(row) and claims(other)) or not sides(row) & sides(other)]


def _ours(work: UnitOfWork, row: PairRow, side: Side) -> bool:
    return work.context.cipher.marked(row.pair.side(side).origin) is not None


def merge_halves(work: UnitOfWork, half: PairRow, other: PairRow, but: Side | None = None) -> bool:
    """Moves the only side of `half` to `other`, if that lacks just this side and nothing is under way.

    `but`: a side of `half` that counts as nothing, because `other` has what became of it.
    """
    for side in BOTH:
        mine, theirs = half.pair.side(side), other.pair.side(side)
        across = half.pair.side(side.other)
        free = theirs.ref is None and theirs.sent is None and theirs.presence == Presence.NEVER
        alone = across.presence == Presence.NEVER and across.sent is None and across.ref is None
        idle = mine.sent is None and (alone or but is side.other)
        there = other.pair.side(side.other)
        if work.context.is_person(work.context.kind(half.pair.kind)) and doubtful(True, mine.now, there.now):
            continue  # one number, two people: a person looks
        if mine.presence == Presence.HERE and mine.ref and free and idle and there.presence == Presence.HERE:
            other.pair.put(side, mine)
            half.pair.put(side, SideState())
            work.bind(half.pair.kind, side, mine.ref, other.pair.id)
            _close(work, half)
            replan(work, other)
            return True
    return False


# ---------------------------------------------------------------- one-way kinds, the end, bodies
def _put_back_ruled(pair: Pair, kind: Kind) -> None:
    """Has a record made again that a person removed at the side which only receives."""
    if kind.source is None:
        return
    target = kind.source.other
    if (
        pair.side(target).presence == Presence.GONE
        and pair.side(kind.source).presence == Presence.HERE
        and not pair.side(target).sent
    ):
        recreate_side(pair, target)


def _close(work: UnitOfWork, row: PairRow) -> None:
    row.pair.closed = True
    row.key_live = False
    row.state, row.behind = PairState.CLOSED, ""
    work.dirty.add(row.pair.id)
    for side in BOTH:
        row.pair.side(side).sent = None
        work.drop_row(row.pair.id, side)
    for field in list(work.open_conflicts.get(row.pair.id, {})):
        work.end_conflict(row.pair.id, field)


def _forget_bodies(pair: Pair) -> None:
    """Forgets the bodies of an unlinked policy's record: only reference, version and blind indexes stay."""
    for side in BOTH:
        state = pair.side(side)
        state.doc = state.now = state.settled = state.sent = None
        state.late, state.problems, state.unshown, state.unkept = {}, (), (), ()
    pair.unsure, pair.wanted, pair.refused = [], {}, None


# ---------------------------------------------------------------- conflicts, rows, state
def _line_up_conflicts(work: UnitOfWork, pair: Pair, merged: Merged) -> None:
    present = work.open_conflicts.get(pair.id, {})
    versions = (pair.gosuslugi.version, pair.emias.version)
    for field, (g, e) in merged.conflicts.items():
        if present.get(field) != versions:
            work.conflict(Found(pair.id, pair.kind, field, g, e, *versions))
    for field in [field for field in present if field not in merged.conflicts]:
        work.end_conflict(pair.id, field)


def _line_up_rows(work: UnitOfWork, row: PairRow, writes: dict[Side, Any]) -> None:
    for side in BOTH:
        behind = side in writes or row.pair.side(side).sent is not None
        present = work.delivery(row.pair.id, side)
        if present is None:
            if behind:
                work.add_delivery(row, side)
        elif not behind:
            if present.state != DeliveryState.IN_FLIGHT:
                work.drop_row(row.pair.id, side)
        elif present.reason in OF_DOCUMENTS and present.state == DeliveryState.WAITING:
            present.state = DeliveryState.DUE  # the record, or its document, has changed
            work.put_row(present)


def _standings(work: UnitOfWork, row: PairRow, merged: Merged, allowed: bool) -> Iterator[PairState]:
    """Yields the pair's possible states, most serious first; the caller takes the first."""
    pair = row.pair
    if pair.hold == Hold.QUARANTINED:
        yield PairState.QUARANTINED
    if not allowed:  # nothing of it is carried, so that nobody need decide anything
        yield PairState.NO_CONSENT
    if pair.hold not in (None, Hold.REASSIGNED) or pair.may_follow is not None:
        yield PairState.AMBIGUOUS
    if pair.gosuslugi.problems or pair.emias.problems:
        yield PairState.INVALID
    if pair.refused is not None:
        yield PairState.REFUSED
    if merged.conflicts and not merged.writes:
        yield PairState.CONFLICT
    if merged.foreign:
        yield PairState.FOREIGN
    if work.delivery(pair.id, Side.GOSUSLUGI) or work.delivery(pair.id, Side.EMIAS):
        yield PairState.BEHIND
    if pair.gosuslugi.is_unread or pair.emias.is_unread:
        yield PairState.BEHIND
    yield PairState.LEVEL
