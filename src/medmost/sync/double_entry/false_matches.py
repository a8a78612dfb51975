"""Separate two similar records, of which one was mistaken for the other's mistyped second entry."""

from msgspec.structs import replace

from medmost.domain.record import Side
from medmost.domain.rollout.criteria import ComparisonVerdict
from medmost.domain.rollout.double_entry import RECORD
from medmost.store.controls import comparisons
from medmost.store.controls.comparisons import VOID, WAITING, ComparedValues, EntryComparison
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.sync.double_entry.expected_write import ComparedEntry, close, compare_entry
from medmost.sync.pairs.unit_of_work import UnitOfWork


def undo_false_match(work: UnitOfWork, row: PairRow, side: Side) -> None:
    """Let each record await its own entry, if the real one arrives in `side` and the similar one remains."""
    for comparison in comparisons.unresolved_for_pair(work.tx, row.pair.id):
        is_unreviewed = comparison.verdict == ComparisonVerdict.UNDECIDED and comparison.target is side
        partner = _partner_of(work, comparison) if is_unreviewed else None
        if partner is None or partner.pair.side(side).ref == row.pair.side(side).ref:
            continue
        for merged in comparisons.of_pairs(work.tx, [partner.pair.id]):
            is_merged = (merged.verdict, merged.operation, merged.source) == (VOID, "create", side)
            if not is_merged or (result := compare_entry(work.context, partner, merged)) is None:
                continue
            if RECORD in result.differing:
                comparisons.save(work.tx, replace(merged, verdict=WAITING, closed_at=None), merged)
            missing = ComparedEntry(comparison.fields, (RECORD,), ComparedValues())
            close(work.tx, work.context, replace(comparison, answered=False), missing)


def _partner_of(work: UnitOfWork, comparison: EntryComparison) -> PairRow | None:
    cipher = work.context.cipher
    if (partner := comparisons.values_of(work.tx, cipher, comparison).partner) is None:
        return None
    return work.rows.get(partner) or next(iter(pairs.without_locks(work.tx, cipher, [partner])), None)
