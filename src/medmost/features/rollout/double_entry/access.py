"""Decide who may see a comparison's values. The record's present state counts, not its state at the time."""

from medmost.domain.kinds import DOUBLE_ENTRY_KINDS
from medmost.domain.reasons import WRONG_COPY, reasons_of
from medmost.operations.rights import Right
from medmost.operations.viewer import viewer_may
from medmost.store.controls.comparisons import EntryComparison, values_of
from medmost.sync.pairs.consents.authorization import Access, authorize
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.working_set import WorkingSet


def may_review(context: Context, kind: str) -> bool:
    """Return whether a kind is part of the user's work. A clerk reviews no results or vaccinations."""
    return not _is_clerk() or kind in DOUBLE_ENTRY_KINDS or not context.declared_kind(kind).personal


def may_see_values(work: WorkingSet, comparison: EntryComparison, partner: int | None) -> bool:
    """Return whether a reviewer may see the values. `partner` is the second entry's pair, if it differs."""
    context = work.context
    if not context.declared_kind(comparison.kind).personal:
        return True
    rows = context.load_pairs(work.tx, [comparison.pair, partner or comparison.pair])
    own = rows.get(comparison.pair)
    access = {authorize(work, comparison.patient_index, own.pair if own else None)}
    access |= {authorize(work, row.patient_index, row.pair) for row in rows.values() if row is not own}
    if Access.NO_CONSENT in access:
        return False
    is_forbidden = any(reasons_of(row.pair) & WRONG_COPY for row in rows.values())
    needs_operator = is_forbidden or Access.SUSPENDED in access
    return may_review(context, comparison.kind) and not (needs_operator and _is_clerk())


def may_judge(work: WorkingSet, comparison: EntryComparison) -> bool:
    """Return whether the user may give a verdict. A clerk cannot approve values that are withheld."""
    if not _is_clerk():
        return True
    return may_see_values(work, comparison, values_of(work.tx, work.context.cipher, comparison).partner)


def _is_clerk() -> bool:
    return viewer_may(Right.JUDGE) and not viewer_may(Right.VALUES)
