"""The time for a second entry is over: what is still missing or differs goes to a clerk."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from medmost.domain import double_entry
from medmost.domain.double_entry import ALIKE, RECORD
from medmost.domain.merge import merge
from medmost.domain.record import Side
from medmost.store.controls import comparisons
from medmost.store.controls import stages as kind_stages
from medmost.store.controls.comparisons import VOID, Comparison
from medmost.store.history import journal
from medmost.store.records import cursors
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.double_entry.expected_write import ComparedEntry, close, compare_entry, compare_values
from medmost.sync.pairs.context import Context


def close_due(tx: Transaction, context: Context) -> set[tuple[Side, str]]:
    """Closes every comparison whose time is over. Returns what has to be read first for the others.

    Nothing is called missing before the side where it should be was read after that time.
    """
    waiting, stages = comparisons.due(tx, context.clock.now()), kind_stages.stages(tx)
    rows = context.stored(tx, [one.pair for one in waiting])
    unread: set[tuple[Side, str]] = set()
    verdicts: dict[int, str] = {}
    for one in waiting:
        row = rows.get(one.pair)
        ours = row is not None and stages[one.kind].stage.writes(row.bucket)  # written by us meanwhile
        found = None if row is None or ours else compare_entry(context, row, one)
        if found is not None and found.differing and not _read_since(tx, one):
            unread.add((one.target, one.kind))
            continue
        now = comparisons.by_id(tx, one.id)
        # else it was found to be another one's second half
        if now is not None and now.verdict == comparisons.WAITING:
            verdicts[one.pair] = _close(tx, context, rows, one, found).verdict
    if verdicts:
        entry = {
            "act": "double-entry",
            "compared": {str(pair): verdict for pair, verdict in verdicts.items()},
        }
        journal.append(tx, context.writer, context.clock.now(), entry, sorted(verdicts))
    return unread


def _close(
    tx: Transaction,
    context: Context,
    rows: Mapping[int, PairRow],
    one: Comparison,
    found: ComparedEntry | None,
) -> Comparison:
    if found is not None and RECORD in found.differing:
        if not _expected(context, rows[one.pair], one):
            found = None
        elif one.operation == "create" and (joined := _joined(tx, context, rows[one.pair], one)) is not None:
            one, found = replace(one, answered=True), joined
    if found is not None:
        return close(tx, context, one, found)
    return comparisons.save(tx, replace(one, verdict=VOID, closed_at=context.clock.now()), one)


def _read_since(tx: Transaction, one: Comparison) -> bool:
    began = cursors.pass_began(tx, one.target.value, one.kind)
    ended = cursors.passes(tx).get((one.target.value, one.kind))
    return began >= one.due_at and ended is not None and ended >= began


def _expected(context: Context, row: PairRow, one: Comparison) -> bool:
    """Would medmost have written there at all? Some records live at one side only."""
    return row.pair.hold is not None or one.target in merge(row.pair, context.kind(one.kind)).writes


def _joined(tx: Transaction, context: Context, row: PairRow, one: Comparison) -> ComparedEntry | None:
    """The second entry may be there under another key: a wrong number or hour.

    Then the two are one comparison.
    """
    entered = row.pair.side(one.source).now
    others = {other.pair: other for other in comparisons.unanswered(tx, one.kind, one.target)}
    rows = context.stored(tx, others)
    kind = context.kind(one.kind)
    names, near = double_entry.shared_fields(kind), []
    for other in rows.values():
        shown = other.pair.side(one.target).now
        if entered is None or shown is None or other.pair.closed:
            continue
        apart = double_entry.typo_distance(kind, entered, shown)
        alike = double_entry.similarity(entered, shown, names)
        if apart is not None and alike >= ALIKE:
            near.append((apart, -alike, other.pair.id))
    near.sort()
    if entered is None or not near or (len(near) > 1 and near[0][:2] == near[1][:2]):
        return None  # nobody's, or nobody can tell whose
    second = rows[near[0][2]].pair
    half = others[second.id]
    comparisons.save(tx, replace(half, verdict=VOID, closed_at=half.closed_at or context.clock.now()), half)
    found = compare_values(context, one, entered, second.side(one.target))
    found.values.partner = second.id
    return found
