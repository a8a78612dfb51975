"""Record clerks' verdicts on comparisons, and list the entries that users must correct."""

from typing import Any, Final

from msgspec.structs import replace

from medmost.domain.errors import Fatal
from medmost.domain.rollout.criteria import USER_ERRORS, ComparisonVerdict
from medmost.domain.rollout.double_entry import RECORD
from medmost.domain.states import View
from medmost.features.rollout.double_entry.access import may_judge, may_see_values
from medmost.features.rollout.double_entry.schemas import Correction, Entry, EntryLine
from medmost.i18n.system_titles import apply_system_titles
from medmost.mapping.compiler import KindMapping
from medmost.operations.viewer import disclose
from medmost.store.controls import comparisons
from medmost.store.controls.comparisons import ASKED, VOID, ComparedValues, EntryComparison
from medmost.store.history import journal
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.double_entry.expected_write import compare_entry, is_undone
from medmost.sync.pairs.consents.authorization import Access, authorize
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import identifying_fields
from medmost.sync.pairs.working_set import WorkingSet
from medmost.translation import gettext as _
from medmost.translation import pgettext

VERDICTS: Final = {
    "medmost": _("medmost is wrong"),
    "gosuslugi": _("entered incorrectly in Gosuslugi"),
    "emias": _("entered incorrectly in EMIAS"),
    "both-fine": _("both are acceptable"),
}
"""The four verdicts that a clerk can give, with their Russian and English labels."""
RIGHT: Final = "right"
"""An additional verdict for the shadow stage, which means that the planned write is correct."""
MAX_REASON_LENGTH: Final = 500
MAX_CORRECTIONS: Final = 10_000
OPEN_VERDICTS: Final = (ComparisonVerdict.UNDECIDED.value, ASKED)


def record_verdict(
    tx: Transaction,
    context: Context,
    id_: int,
    verdict: str,
    actor: str,
    *,
    reason: str = "",
    organization: str = "",
) -> EntryComparison:
    """Record a clerk's verdict on a comparison, replacing any previous verdict.

    If `organization` is not empty, the clerk can only review that organization's records.

    Raises:
        Fatal: MM-ENTRY-NONE if the comparison does not exist, is hidden from this clerk or has no
            differences. MM-ENTRY-VERDICT if the verdict is invalid.
    """
    comparison = reviewable_comparison(tx, context, id_, verdict, organization)
    now = context.clock.now()
    updated = replace(
        comparison,
        verdict=stored_verdict(verdict),
        closed_at=comparison.closed_at or now,
        differing=() if verdict == RIGHT else comparison.differing or comparison.fields,
        judged_at=now,
        judged_by=actor,
    )
    comparisons.save(tx, updated, comparison)
    if reason:
        values = comparisons.values_of(tx, context.cipher, comparison)
        values.reason = reason[:MAX_REASON_LENGTH]
        comparisons.store_values(tx, context.cipher, comparison, values)
    entry = {"act": "double-entry.judge", "comparison": id_, "verdict": verdict, "actor": actor}
    journal.append(tx, context.writer, now, entry, [comparison.pair])
    return updated


def reviewable_comparison(
    tx: Transaction, context: Context, id_: int, verdict: str, organization: str
) -> EntryComparison:
    """Return a comparison that can get this verdict. Raise the same errors as `record_verdict`."""
    comparison = comparisons.by_id(tx, id_)
    valid_verdicts = (
        (*VERDICTS, RIGHT) if comparison is not None and _is_shadow(comparison) else tuple(VERDICTS)
    )
    reviewable = (*VERDICTS, *OPEN_VERDICTS)
    hidden = comparison is not None and not (
        organization in ("", comparison.organization) and may_judge(WorkingSet(tx, context), comparison)
    )
    if comparison is None or hidden or not (comparison.verdict in reviewable or _is_shadow(comparison)):
        raise Fatal("MM-ENTRY-NONE", _(t"comparison {id_} is not among the differences"))
    if verdict not in valid_verdicts:
        allowed = ", ".join(valid_verdicts)
        raise Fatal("MM-ENTRY-VERDICT", _(t"invalid verdict; allowed: {allowed}"))
    return comparison


def stored_verdict(verdict: str) -> str:
    return ComparisonVerdict.EQUAL.value if verdict == RIGHT else verdict


def _is_shadow(comparison: EntryComparison) -> bool:
    return comparison.due_at == 0 and comparison.verdict != VOID


# ---------------------------------------------------------------- lists
def entry_details(
    tx: Transaction, context: Context, comparison: EntryComparison, *, values: bool = False
) -> Entry:
    """Return a comparison with its available verdicts. If `values` is true, include personal data."""
    verdicts = {name: message.map(apply_system_titles).as_dict() for name, message in VERDICTS.items()}
    if _is_shadow(comparison):
        verdicts = {RIGHT: _("correct").as_dict(), **verdicts}
    entry = Entry(**_common_fields(tx, context, comparison), answers=verdicts, codes={})
    if not values:
        return entry
    stored = comparisons.values_of(tx, context.cipher, comparison)
    entry.withheld = not may_see_values(WorkingSet(tx, context), comparison, stored.partner)
    if entry.withheld:
        stored = ComparedValues()
    else:
        disclose(View.DOUBLE_ENTRY, comparison.pair)
    entry.would_write = stored.expected
    entry.entered = stored.shown
    entry.reason = stored.reason
    return entry


def entry_line(tx: Transaction, context: Context, comparison: EntryComparison) -> EntryLine:
    """Return a comparison as a list row, which contains no identifying data."""
    return EntryLine(**_common_fields(tx, context, comparison))


def _common_fields(tx: Transaction, context: Context, comparison: EntryComparison) -> dict[str, Any]:
    row = context.load_pairs(tx, [comparison.pair]).get(comparison.pair)
    key_fields = identifying_fields(row.pair) if row else None
    return {
        "id": comparison.id,
        "kind": comparison.kind,
        "pair": comparison.pair,
        "verdict": comparison.verdict,
        "operation": comparison.operation,
        "entered_first": comparison.source.value,
        "compared_at": comparison.target.value,
        "key": context.kind(comparison.kind).masked_key(key_fields) if key_fields else "",
        "fields": list(comparison.differing),
        "titles": titles(context, comparison.kind, comparison.differing),
        "organization": comparison.organization,
        "since": comparison.opened_at,
        "judged_by": comparison.judged_by,
        "judged_at": comparison.judged_at,
        "mended_at": comparison.mended_at,
    }


def titles(context: Context, kind: str, names: tuple[str, ...]) -> dict[str, dict[str, str]]:
    """Return the Russian and English titles of fields, as defined in the mapping."""
    mapping = context.mappings[kind]
    rules = (
        {rule.name: rule.title for rule in mapping.rule.fields} if isinstance(mapping, KindMapping) else {}
    )
    field_titles = {name: {"ru": rules[name].ru, "en": rules[name].en} for name in names if name in rules}
    return field_titles | (
        {RECORD: pgettext("double entry", "the whole record").as_dict()} if RECORD in names else {}
    )


def corrections(
    tx: Transaction,
    context: Context,
    kinds: list[str],
    *,
    organization: str = "",
    after: int = 0,
    limit: int = MAX_CORRECTIONS,
) -> tuple[list[Correction], int | None]:
    """Return the entries that users must still correct, and the cursor for the next page.

    Records that now match, or whose entry was undone, are omitted. The cursor is a comparison ID, or None
    on the last page.
    """
    page = comparisons.page(
        tx, USER_ERRORS, kinds, organization=organization, unmended=True, after=after, limit=limit
    )
    rows = context.load_pairs(tx, {comparison.pair for comparison in page})
    work = WorkingSet(tx, context)
    pending = []
    for comparison in page:
        if _has_lost_patient(work, comparison, rows.get(comparison.pair)):
            continue
        row = rows.get(comparison.pair)
        if row is not None and is_undone(context, row, comparison):
            continue
        result = compare_entry(context, row, comparison) if row is not None else None
        if result is None or result.differing:
            pending.append(
                Correction(**_common_fields(tx, context, comparison), correct_at=comparison.verdict)
            )
    return pending, page[-1].id if len(page) == limit else None


def _has_lost_patient(work: WorkingSet, comparison: EntryComparison, row: PairRow | None) -> bool:
    """Return whether a record can no longer be named, because of an erasure or the end of a consent."""
    if row is None:
        return comparison.patient_index is None
    return authorize(work, row.patient_index, row.pair) is Access.NO_CONSENT
