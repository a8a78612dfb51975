"""Takes due deliveries and works out, at that moment, what each of them has to write
(rule: delivery-while-behind).

What is sent commits in the transaction that claims, before it leaves (rule: recorded-before-sent).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Container, Iterable
from collections.abc import Mapping as Mapped
from functools import partial
from types import MappingProxyType
from typing import NamedTuple

from medmost.domain import history
from medmost.domain.bulkheads import SlotsSnapshot
from medmost.domain.decisions import LONGEST_UNDO
from medmost.domain.kinds import Kind, Style
from medmost.domain.merge import Merged, lives_alone, merge
from medmost.domain.pairing import plan_sent
from medmost.domain.reassignment import to_be_taken_away
from medmost.domain.record import Doc, Fields, Pair, Sent, Side
from medmost.domain.stages import Stage
from medmost.domain.states import DeliveryState, Presence
from medmost.domain.wait_reasons import WaitReason
from medmost.store import settings
from medmost.store.controls import stages as kind_stages
from medmost.store.controls.held_changes import DELETES
from medmost.store.records import broker_marks, cursors, deliveries
from medmost.store.records.conflicts import Found
from medmost.store.records.deliveries import Delivery
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.guards.held_fields import must_wait, unshown_values
from medmost.sync.guards.held_releases import tasks
from medmost.sync.guards.patient import is_for_this_patient, quarantine
from medmost.sync.guards.ping_pong import detect_ping_pong
from medmost.sync.outbound.send import Request
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork, set_correlation

Room = Callable[[str, Iterable[str]], int]
"""How many rows of a kind may be taken, while these kinds ask for places."""
Choose = Callable[[Transaction, Collection[str], Room, Callable[[list[int]], list[Delivery]]], list[Delivery]]
"""Given the kinds that may write, their room and what takes rows of pairs: takes the wanted ones."""
CHURN = "MM-BRAKE-CHURN"
FIRST_PASS_RECHECK = 30.0  # the end of the first pass wakes them
NEVER_LEFT = frozenset(
    {
        "",
        WaitReason.UNREACHABLE,
        WaitReason.STAGE,
        WaitReason.FIRST_READING,
        WaitReason.PARENT,
        WaitReason.TURN,
        WaitReason.SIGNATURE,
        WaitReason.FINAL,
        WaitReason.REGISTRY,
        WaitReason.UNDO,
        WaitReason.ORGANIZATION,
    }
)
"""Why a row waited though nothing of it had reached the system, or nothing could be wrong with the system."""
STAGE_RECHECK = 60.0
TURN_RECHECK = 0.25


class Claimed(NamedTuple):
    """Holds the requests that a claim has prepared; `more`: another claim may find something at once."""

    flights: list[Request]
    more: bool


NOTHING = Claimed([], more=False)


def claim(
    tx: Transaction,
    context: Context,
    side: Side,
    limit: int,
    choose: Choose | None = None,
    wire: SlotsSnapshot | None = None,
    aloft: Mapped[int, int] = MappingProxyType({}),
) -> Claimed:
    """Prepares up to `limit` requests for one side: parents before children, nothing of a kind that may not
    write.

    `choose` picks the due rows where a broker names them (`sync.records.broker_feed`); without it all due
    rows count. `wire` says how kinds and patients share the connections; without it whoever comes first takes
    all. `aloft` has the pairs whose request this process has in flight, each with its token.
    """
    now = context.clock.now()
    deliveries.wake(tx, now)
    paused, stages = settings.ask_paused(tx), kind_stages.ask_stages(tx)
    first = deliveries.ask_first(tx, side.value, context.mappings)
    if side.value in paused() or not (due := first()):
        return NOTHING
    standing = stages()
    open_kinds, stops = standing.open_kinds(context.mappings), standing.stopped_kinds(context.mappings)

    def room(kind: str, asking: Iterable[str]) -> int:
        return limit if wire is None else min(limit, wire.room(kind, asking, now))

    taken, more = _take_let_through(tx, context, side, stops, room, due) if stops else ([], False)
    if taken:
        open_kinds = {kind: standing[kind].stage for kind in stops}
    else:
        taken, more = _take(
            tx, context, side, open_kinds, room, choose, [one for one in due if one[1] in open_kinds]
        )
    if not taken:
        return NOTHING  # nothing is written, so that an idle turn costs no commit
    work = UnitOfWork(tx, context, "claim")
    work.load([row.pair for row in taken])
    for row in taken:
        work.put_row(row)
    rows = [row for row in taken if not _on_our_wire(work, row, aloft)]
    read, unmerged = _Read(tx, side), {task.kind for task in tasks(tx) if task.side is side}
    rows = _but(work, rows, unmerged)
    if wire is not None:
        rows = _in_turn(work, rows, wire)
    flights = [flight for row in rows if (flight := _prepare(work, row, side, open_kinds, read)) is not None]
    set_correlation(work, [(flight.pair, flight.correlation) for flight in flights])
    work.commit(side=side.value, claimed=len(flights))
    return Claimed(flights, more)


class _Read:
    """Says which kinds a side has been read through once.
    Reads the state at the first question, which only creates ask.
    """

    def __init__(self, tx: Transaction, side: Side) -> None:
        self._tx, self._side = tx, side
        self._ended: dict[tuple[str, str], float | None] | None = None

    def __contains__(self, kind: object) -> bool:
        if self._ended is None:
            self._ended = cursors.passes(self._tx)
        return self._ended.get((self._side.value, str(kind))) is not None


def _take(
    tx: Transaction,
    context: Context,
    side: Side,
    kinds: Collection[str],
    room: Room,
    choose: Choose | None,
    due: Collection[tuple[int, str]],
) -> tuple[list[Delivery], bool]:
    """Claims rows of one kind. Returns them, and whether there may be more that have room.

    `due` has the first rank of each kind that has any.
    """
    until = context.clock.now() + context.lease
    if choose is not None:
        return choose(tx, kinds, room, partial(broker_marks.take, tx, side.value, until=until)), True
    asking = [kind for _, kind in due]
    for first in due:
        if limit := room(first[1], asking):
            rows = deliveries.claim(tx, side.value, first, limit=limit, until=until)
            return rows, len(due) > 1 or len(rows) == limit
    return [], False


def _take_let_through(
    tx: Transaction,
    context: Context,
    side: Side,
    stops: Mapped[str, list[int]],
    room: Room,
    due: Collection[tuple[int, str]],
) -> tuple[list[Delivery], bool]:
    """Claims rows of one kind that people let past its safety stops. Returns as `_take`."""
    until = context.clock.now() + context.lease
    for first in due:
        kind = first[1]
        if kind not in stops or not (limit := room(kind, [kind])):
            continue
        if rows := deliveries.claim(tx, side.value, first, limit=limit, until=until, stops=stops[kind]):
            return rows, True
    return [], False


def _on_our_wire(work: UnitOfWork, row: Delivery, aloft: Mapped[int, int]) -> bool:
    """Tells whether a request of this pair is still in flight here, though its lease has run out.

    That happens when our clock jumps or the machine sleeps. Its answer may still come, and there are never
    two at once (rule: one-request-at-a-time). The claim has renewed the lease, so that the answer settles; a
    newer row waits for it.
    """
    token = aloft.get(row.pair)
    if token is None:
        return False
    if token != row.token:
        _put_off(work, row, TURN_RECHECK, WaitReason.TURN)
    return True


def _put_off(work: UnitOfWork, row: Delivery, seconds: float, reason: WaitReason) -> None:
    """Lets a row wait that nothing was sent for: it does not count as a try."""
    row.state, row.not_before, row.reason = DeliveryState.WAITING, work.now + seconds, reason
    row.attempts -= 1
    work.put_row(row)


def _but(work: UnitOfWork, rows: list[Delivery], kinds: Collection[str]) -> list[Delivery]:
    """Drops rows whose bodies at this side may still lack a field that was held, and lets them wait."""
    for row in rows:
        if row.kind in kinds:
            _put_off(work, row, STAGE_RECHECK, WaitReason.HELD_FIELD)
    return [row for row in rows if row.kind not in kinds]


def _in_turn(work: UnitOfWork, rows: list[Delivery], wire: SlotsSnapshot) -> list[Delivery]:
    """Drops rows of patients who have enough requests in flight, and lets them wait a moment."""
    claimed: Counter[bytes | None] = Counter()
    found = []
    for row in rows:
        patient = work.rows[row.pair].patient_index
        if patient is None or wire.turn(patient, claimed[patient]):
            found.append(row)
            claimed[patient] += 1
        else:
            _put_off(work, row, TURN_RECHECK, WaitReason.TURN)
    return found


def _prepare(
    work: UnitOfWork, claimed: Delivery, side: Side, stages: Mapped[str, Stage], read: Container[str]
) -> Request | None:
    """Works out the request for a claimed row; None where there is nothing to send, or not now.

    `read` has the kinds that this side has been read through once:
    only then is it known what is there already.
    """
    row = work.rows[claimed.pair]
    claimed.token = int(work.now * 1e6) + row.row_version  # unique even after a restore from backup
    pair, kind = row.pair, work.context.kind(row.pair.kind)
    allowed = not kind.personal or pair.asked or work.linked(row.patient_index)
    if not allowed and to_be_taken_away(pair, kind) is not side:
        replan(work, row)
        work.drop_row(pair.id, side)
        return None
    if not stages[kind.name].writes(row.bucket):
        _put_off(work, claimed, STAGE_RECHECK, WaitReason.STAGE)
        return None
    if pair.side(side).sent is not None:
        return _look_again(work, row, claimed, side)
    if 0 < (left := pair.undo_until - work.now) <= LONGEST_UNDO:
        _put_off(work, claimed, left, WaitReason.UNDO)
        return None
    merged = merge(pair, kind)
    if side not in merged.writes:
        work.drop_row(pair.id, side)
        replan(work, row)
        return None
    if merged.writes[side].op == "delete" and _is_held_back(work, claimed):
        return None
    if must_wait(work.context, kind.name, side, merged.writes[side].op):
        _put_off(work, claimed, STAGE_RECHECK, WaitReason.HELD_FIELD)
        return None
    # its partner may only not have been seen yet
    if merged.writes[side].op == "create" and kind.name not in read:
        _put_off(work, claimed, FIRST_PASS_RECHECK, WaitReason.FIRST_READING)
        return None
    return _first_try(work, row, claimed, side, merged)


def _is_held_back(work: UnitOfWork, claimed: Delivery) -> bool:
    """Puts a row back that people let past a safety stop before it became a deletion."""
    words = claimed.let_through.split()
    if not words or DELETES in words:
        return False
    claimed.let_through, claimed.state = "", DeliveryState.DUE
    claimed.attempts -= 1
    work.put_row(claimed)
    return True


def _look_again(work: UnitOfWork, row: PairRow, claimed: Delivery, side: Side) -> Request:
    """Prepares the look after a try without an answer (rule: look-before-repeat).

    A create may then be repeated exactly as it was sent, unless its source has come to its end meanwhile, as
    a rejected visit has. Everything else only looks.
    """
    pair = row.pair
    sent, other = pair.side(side).sent, pair.side(side.other)
    assert sent is not None
    sent.tries += 1
    # it may be of a time before our clock was set back
    sent.until = min(sent.until, work.now + work.context.lease)
    work.dirty.add(pair.id)
    held = pair.hold is not None or not is_for_this_patient(
        work, row, work.context.kind(pair.kind), side, sent.doc
    )
    deleted = pair.side(side).presence == Presence.GONE
    over = other.now is not None and lives_alone(work.context.kind(pair.kind), other.now)
    only_look = held or deleted or over or sent.op != "create" or other.presence != Presence.HERE
    ended = work.now >= sent.until
    if not only_look:
        sent.until = work.now + work.context.lease
    return _flight(work, row, claimed, side, sent, again=True, only_look=only_look, ended=ended)


def _first_try(
    work: UnitOfWork, row: PairRow, claimed: Delivery, side: Side, merged: Merged
) -> Request | None:
    """Prepares the write that the merge wants and records it first; None where a guard stops it."""
    pair = row.pair
    planned, state = merged.writes[side], pair.side(side)
    mapping = work.context.mappings[pair.kind]
    if side not in mapping.kind.ours and detect_ping_pong(pair, mapping.kind, side, planned, work.now):
        work.emit_event("refused", side.value, pair.kind, CHURN)
        work.drop_row(pair.id, side)
        replan(work, row)
        return None
    doc = base = None
    if planned.op == "put":
        base = state.doc
        doc = mapping.write(side, unshown_values(work, row, side) | planned.fields, base)
    elif planned.op == "create":
        doc = mapping.write(side, planned.fields, None)
    if not is_for_this_patient(work, row, mapping.kind, side, doc):
        work.drop_row(pair.id, side)
        quarantine(work, row, side)
        return None
    mark = work.context.cipher.mark(pair.id, state.incarnation)
    pair.undo_until = 0.0
    sent = plan_sent(
        pair,
        side,
        op=planned.op,
        fields=planned.fields,
        doc=doc,
        # Only a create is ever repeated; of two changes each has a key of its own, though the version may be
        # the same.
        key=f"{mark}-{side.value[0]}{claimed.token}" if planned.op != "create" else f"{mark}-{side.value[0]}",
        origin=mark if planned.op == "create" else None,
        until=work.now + work.context.lease,
    )
    _record_decisions(work, row, merged, side)
    if side is Side.GOSUSLUGI:
        _record_channels(pair, mapping.kind, planned.fields)
    work.dirty.add(pair.id)
    return _flight(work, row, claimed, side, sent, again=False, only_look=False, ended=False, base=base)


def _record_channels(pair: Pair, kind: Kind, fields: Fields) -> None:
    """Notes by which channel new rows of a history leave for Gosuslugi, for the people who look at it."""
    for field in kind.fields:
        if field.style is Style.GROW and fields.get(field.name):
            there = (pair.gosuslugi.now or {}).get(field.name) or ()
            fresh = history.lacks(there, fields[field.name])
            pair.row_channels |= dict.fromkeys(map(history.row_name, fresh), kind.channel)


def _flight(
    work: UnitOfWork,
    row: PairRow,
    claimed: Delivery,
    side: Side,
    sent: Sent,
    *,
    again: bool,
    only_look: bool,
    ended: bool,
    base: Doc | None = None,
) -> Request:
    """`base`: the document that a change was worked out upon."""
    state, mapping = row.pair.side(side), work.context.mappings[row.pair.kind]
    natural = None
    if sent.op == "create":
        natural = mapping.write(side, {name: sent.fields.get(name) for name in mapping.kind.key}, None)
    return Request(
        pair=row.pair.id,
        side=side,
        kind=row.pair.kind,
        token=claimed.token,
        lease_until=work.now + work.context.lease - work.context.deadline,
        op=sent.op,
        ref=state.ref if sent.op != "create" else None,
        doc=sent.doc,
        base=base,
        expected=sent.expected,
        key=sent.key,
        origin=sent.origin,
        natural=natural,
        again=again,
        repeat=again or (claimed.attempts > 1 and claimed.reason.partition(":")[0] not in NEVER_LEFT),
        only_look=only_look,
        ended=ended,
        correlation=claimed.correlation,
        first_at=claimed.first_at,
        patient=row.patient_index,
    )


def _record_decisions(work: UnitOfWork, row: PairRow, merged: Merged, side: Side) -> None:
    """Records a conflict that the owner's rule decided, with the losing value, when the winner goes."""
    pair = row.pair
    carried = merged.writes[side].fields
    for one in merged.decided:
        if one.field in carried:
            won = (pair.side(one.winner).now or {}).get(one.field)
            g, e = (won, one.lost) if one.winner is Side.GOSUSLUGI else (one.lost, won)
            versions = (pair.gosuslugi.version, pair.emias.version)
            work.decided(
                Found(pair.id, pair.kind, one.field, g, e, *versions, "decided", f"owner {one.winner}")
            )
