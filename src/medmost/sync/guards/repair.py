"""What a person's repair may do that a poll may not: doubt what was settled (rule: change-per-field).

Two records that differ though neither has changed are nobody's news, so the merge writes nothing. Once a
person asks for a repair, the fields they differ in count as never settled: the owner's rule decides, or the
field goes to a person. A record that its system has lost without a word counts as never seen, and is made
anew where one may be made.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from medmost.domain.merge import merge
from medmost.domain.pairing import recreate_side
from medmost.domain.record import BOTH, Pair, Side
from medmost.domain.states import Presence
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork


class RepairTask(msgspec.Struct, frozen=True):
    """A pair that an audit found apart. `lost`: sides that have no record any more and told of no end."""

    pair: int
    fields: Sequence[str] = ()
    lost: Sequence[Side] = ()


class RepairResult(msgspec.Struct, frozen=True):
    """What is to be written now, operation and fields per side, and the state that the pair is left in."""

    state: str
    writes: dict[Side, tuple[str, list[str]]]
    conflicts: list[str]


def relearn(pair: Pair, seen: MappedObservation) -> None:
    """Learns a known version anew that reads otherwise now (rule: held-field).

    A value that was shown before and changed in silence is nobody's edit: that field is settled no more.
    """
    side = seen.observation.side
    state, reading = pair.side(side), seen.reading
    if state.version != seen.observation.version or state.presence != Presence.HERE or state.sent is not None:
        return
    if state.now is None or reading is None:
        return
    other = [name for name, value in reading.fields.items() if value != state.now.get(name)]
    if not other and not reading.problems:
        return
    unsettle(pair, [name for name in other if state.now.get(name) is not None])
    state.doc = None


def unsettle(pair: Pair, fields: Sequence[str]) -> None:
    """Forgets how these fields settled, so that they meet as if for the first time."""
    for side in BOTH:
        settled = pair.side(side).settled
        if settled is not None:
            pair.side(side).settled = {name: value for name, value in settled.items() if name not in fields}


def mend(
    tx: Transaction, context: Context, act: str, troubles: Sequence[RepairTask], correlation: str
) -> dict[int, RepairResult]:
    """After fresh reads of these pairs were absorbed: whatever the merge left apart. By pair."""
    work = UnitOfWork(tx, context, act, correlation)
    work.load(trouble.pair for trouble in troubles)
    for trouble in troubles:
        row = work.rows.get(trouble.pair)
        if row is not None and not row.pair.closed and not row.pair.hold:
            _mend(work, row, trouble)
    work.commit()
    return {
        trouble.pair: _told(work, work.rows[trouble.pair])
        for trouble in troubles
        if trouble.pair in work.rows
    }


def _mend(work: UnitOfWork, row: PairRow, trouble: RepairTask) -> None:
    pair, kind = row.pair, work.context.kind(row.pair.kind)
    lost = [
        side
        for side in trouble.lost
        if pair.side(side).presence == Presence.HERE and pair.side(side).sent is None
    ]
    for side in lost:
        if pair.side(side.other).presence == Presence.HERE:
            recreate_side(pair, side)
    merged = merge(pair, kind)
    silent = [] if merged.writes or merged.conflicts else _apart(pair, trouble.fields)
    if silent:
        unsettle(pair, silent)
    if silent or lost:
        replan(work, row)


def _apart(pair: Pair, fields: Sequence[str]) -> list[str]:
    g, e = pair.gosuslugi.now, pair.emias.now
    return [] if g is None or e is None else [name for name in fields if g.get(name) != e.get(name)]


def _told(work: UnitOfWork, row: PairRow) -> RepairResult:
    merged = merge(row.pair, work.context.kind(row.pair.kind))
    due = [side for side in BOTH if work.delivery(row.pair.id, side) is not None]
    writes = {
        side: (str(plan.op), sorted(plan.fields)) for side, plan in merged.writes.items() if side in due
    }
    return RepairResult(row.state, writes, sorted(merged.conflicts))
