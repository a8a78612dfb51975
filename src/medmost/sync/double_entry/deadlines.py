"""Close comparisons whose deadline has passed. Missing or differing entries go to a clerk for review."""

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from medmost.domain.pair import Pair
from medmost.domain.record import Side
from medmost.domain.rollout import double_entry
from medmost.domain.rollout.double_entry import MIN_SIMILARITY, RECORD
from medmost.store.controls import comparisons
from medmost.store.controls.comparisons import VOID, EntryComparison
from medmost.store.history import journal
from medmost.store.records.pairs import PairRow
from medmost.store.records.reads import cursors
from medmost.store.transaction import Transaction
from medmost.sync.double_entry.compare import is_exempt
from medmost.sync.double_entry.expected_write import ComparedEntry, close, compare_entry, compare_values
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.planning import plan_pair
from medmost.sync.pairs.working_set import WorkingSet


def close_due(tx: Transaction, context: Context) -> set[tuple[Side, str]]:
    """Close overdue comparisons. Return the (side, kind) lists that must be polled to close the rest.

    An entry is not reported as missing until its side has been polled after the deadline.
    """
    overdue = comparisons.due(tx, context.clock.now())
    work = WorkingSet(tx, context)
    rows = context.load_pairs(tx, [comparison.pair for comparison in overdue])
    to_poll: set[tuple[Side, str]] = set()
    verdicts: dict[int, str] = {}
    for comparison in overdue:
        row = rows.get(comparison.pair)
        result = None
        if row and _is_in_trial(work, row):
            result = compare_entry(context, row, comparison)
        if result is not None and result.differing and not _polled_since_deadline(tx, comparison):
            to_poll.add((comparison.target, comparison.kind))
            continue
        current = comparisons.by_id(tx, comparison.id)
        # Skip it if it has just been matched as the second entry of another comparison.
        if current is not None and current.verdict == comparisons.WAITING:
            verdicts[comparison.pair] = _close_overdue(tx, context, rows, comparison, result).verdict
    if verdicts:
        entry = {
            "act": "double-entry",
            "compared": {str(pair): verdict for pair, verdict in verdicts.items()},
        }
        journal.append(tx, context.writer, context.clock.now(), entry, sorted(verdicts))
    return to_poll


def _is_in_trial(work: WorkingSet, row: PairRow) -> bool:
    """Return whether staff still enter a record twice. The rollout may have changed since the first entry."""
    return not (work.stages[row.pair.kind].stage.writes(row.bucket) or is_exempt(work, row))


def _close_overdue(
    tx: Transaction,
    context: Context,
    rows: Mapping[int, PairRow],
    comparison: EntryComparison,
    result: ComparedEntry | None,
) -> EntryComparison:
    if result is not None and RECORD in result.differing:
        if not _would_write(tx, context, rows[comparison.pair], comparison):
            result = None
        elif (
            comparison.operation == "create"
            and (matched := _match_mistyped_key(tx, context, rows[comparison.pair], comparison)) is not None
        ):
            comparison = replace(comparison, answered=True)
            result = matched
    if result is not None:
        return close(tx, context, comparison, result)
    return comparisons.save(tx, replace(comparison, verdict=VOID, closed_at=context.clock.now()), comparison)


def _polled_since_deadline(tx: Transaction, comparison: EntryComparison) -> bool:
    started_at = cursors.cycle_started_at(tx, comparison.target.value, comparison.kind)
    finished_at = cursors.cycle_finish_times(tx).get((comparison.target.value, comparison.kind))
    return started_at >= comparison.due_at and finished_at is not None and finished_at >= started_at


def _would_write(tx: Transaction, context: Context, row: PairRow, comparison: EntryComparison) -> bool:
    """Return whether medmost would have written to the target. Some records exist on one side only."""
    return (
        row.pair.hold is not None
        or comparison.target in plan_pair(WorkingSet(tx, context), row).merged.writes
    )


def _match_mistyped_key(
    tx: Transaction, context: Context, row: PairRow, comparison: EntryComparison
) -> ComparedEntry | None:
    """Look for the second entry under a mistyped key, such as a wrong number or time.

    If there is a single best match, merge the two comparisons and return the result.
    """
    entered = row.pair.side(comparison.source).current
    others = {
        other.pair: other for other in comparisons.without_counterpart(tx, comparison.kind, comparison.target)
    }
    second = likely_second_entry(context, row, comparison, context.load_pairs(tx, others).values())
    if entered is None or second is None:
        return None
    counterpart = others[second.id]
    comparisons.save(
        tx,
        replace(counterpart, verdict=VOID, closed_at=counterpart.closed_at or context.clock.now()),
        counterpart,
    )
    result = compare_values(context, comparison, entered, second.side(comparison.target))
    result.values.partner = second.id
    return result


def likely_second_entry(
    context: Context, row: PairRow, comparison: EntryComparison, others: Iterable[PairRow]
) -> Pair | None:
    """Return the single record that is most like an entry, apart from a typo in its key."""
    entered = row.pair.side(comparison.source).current
    kind = context.kind(comparison.kind)
    names = double_entry.shared_fields(kind)
    candidates = []
    for other in others:
        other_fields = other.pair.side(comparison.target).current
        if entered is None or other_fields is None or other.pair.closed:
            continue
        distance = double_entry.typo_distance(kind, entered, other_fields)
        similarity = double_entry.similarity(entered, other_fields, names)
        if distance is not None and similarity >= MIN_SIMILARITY:
            candidates.append(((distance, -similarity), other.pair))
    best = min((score for score, __ in candidates), default=None)
    matches = [pair for score, pair in candidates if score == best]
    return matches[0] if len(matches) == 1 else None
