"""What clerks decide about double entry, and what they then put right."""

from __future__ import annotations

from typing import Any, Final

from msgspec.structs import replace

from medmost.domain.double_entry import RECORD
from medmost.domain.errors import Fatal
from medmost.domain.rollout import USER_ERRORS, ComparisonVerdict
from medmost.features.double_entry.schemas import Correction, Entry, EntryLine
from medmost.i18n.system_titles import titled
from medmost.mapping.compiler import KindMapping
from medmost.store.controls import comparisons
from medmost.store.controls.comparisons import ASKED, Comparison
from medmost.store.history import journal
from medmost.store.transaction import Transaction
from medmost.sync.double_entry.expected_write import compare_entry
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import identifying_fields

VERDICTS: Final = {
    "medmost": ("ошибся medmost", "medmost is wrong"),
    "gosuslugi": ("неверно введено на Госуслугах", "entered wrong at Gosuslugi"),
    "emias": ("неверно введено в ЕМИАС", "entered wrong at EMIAS"),
    "both-fine": ("допустимо и так, и так", "both are acceptable"),
}
"""The four answers of a clerk."""
RIGHT: Final = "right"
"""The fifth one, for a planned write of the shadow stage: it may go out as it is."""
REASON_LENGTH: Final = 500
MOST_CORRECTIONS: Final = 10_000
OPEN: Final = (ComparisonVerdict.UNDECIDED.value, ASKED)


def judge(
    tx: Transaction,
    context: Context,
    id_: int,
    verdict: str,
    actor: str,
    *,
    reason: str = "",
    organization: str = "",
) -> Comparison:
    """A clerk's answer to one comparison; a later one takes the place of the former.

    `organization`: the only one whose records this clerk may judge; empty: all.

    Raises:
        Fatal MM-ENTRY-NONE: there is no such comparison for this clerk, or nothing differs in it.
        Fatal MM-ENTRY-VERDICT: no such answer.
    """
    one = comparisons.by_id(tx, id_)
    answers = (*VERDICTS, RIGHT) if one is not None and _of_shadow(one) else tuple(VERDICTS)
    judged = (*VERDICTS, *OPEN)
    hidden = one is not None and organization not in ("", one.organization)
    if one is None or hidden or not (one.verdict in judged or _of_shadow(one)):
        raise Fatal(
            "MM-ENTRY-NONE", f"Сравнения {id_} среди расхождений нет", f"there is no difference {id_}"
        )
    if verdict not in answers:
        allowed = ", ".join(answers)
        raise Fatal(
            "MM-ENTRY-VERDICT", f"Такого ответа нет; есть: {allowed}", f"no such answer; there are: {allowed}"
        )
    now = context.clock.now()
    decided = replace(
        one, verdict=ComparisonVerdict.EQUAL.value if verdict == RIGHT else verdict,
        closed_at=one.closed_at or now,
        differing=() if verdict == RIGHT else one.differing or one.fields, judged_at=now, judged_by=actor,
    )  # fmt: skip
    comparisons.save(tx, decided, one)
    if reason:
        values = comparisons.values_of(tx, context.cipher, one)
        values.reason = reason[:REASON_LENGTH]
        comparisons.seal(tx, context.cipher, one, values)
    entry = {"act": "double-entry.judge", "comparison": id_, "verdict": verdict, "actor": actor}
    journal.append(tx, context.writer, now, entry, [one.pair])
    return decided


def _of_shadow(one: Comparison) -> bool:
    return one.due_at == 0


# ---------------------------------------------------------------- lists
def card(tx: Transaction, context: Context, one: Comparison, *, values: bool = False) -> Entry:
    """Returns a comparison with what may be answered. `values`: with personal data."""
    answers = {name: {"ru": titled(ru), "en": titled(en)} for name, (ru, en) in VERDICTS.items()}
    if _of_shadow(one):
        answers = {RIGHT: {"ru": "верно", "en": "right"}, **answers}
    entry = Entry(**_members(tx, context, one), answers=answers, codes={})
    if values:
        kept = comparisons.values_of(tx, context.cipher, one)
        entry.would_write, entry.entered, entry.reason = kept.expected, kept.shown, kept.reason
    return entry


def line(tx: Transaction, context: Context, one: Comparison) -> EntryLine:
    """Returns a comparison as a list shows it: nothing of it names a person."""
    return EntryLine(**_members(tx, context, one))


def _members(tx: Transaction, context: Context, one: Comparison) -> dict[str, Any]:
    row = context.stored(tx, [one.pair]).get(one.pair)
    shown = identifying_fields(row.pair) if row else None
    return {
        "id": one.id, "kind": one.kind, "pair": one.pair, "verdict": one.verdict, "operation": one.operation,
        "entered_first": one.source.value, "compared_at": one.target.value,
        "key": context.kind(one.kind).masked_key(shown) if shown else "", "fields": list(one.differing),
        "titles": titles(context, one.kind, one.differing), "organization": one.organization,
        "since": one.opened_at, "judged_by": one.judged_by, "judged_at": one.judged_at,
        "mended_at": one.mended_at,
    }  # fmt: skip


def titles(context: Context, kind: str, names: tuple[str, ...]) -> dict[str, dict[str, str]]:
    """Fields as their mapping calls them."""
    mapping = context.mappings[kind]
    rules = (
        {rule.name: rule.title for rule in mapping.rule.fields} if isinstance(mapping, KindMapping) else {}
    )
    known = {name: {"ru": rules[name].ru, "en": rules[name].en} for name in names if name in rules}
    return known | ({RECORD: {"ru": "запись целиком", "en": "the whole record"}} if RECORD in names else {})


def corrections(
    tx: Transaction,
    context: Context,
    kinds: list[str],
    organization: str = "",
    after: int = 0,
    limit: int = MOST_CORRECTIONS,
) -> tuple[list[Correction], int | None]:
    """Returns what people still have to put right, and where; and the comparison after which there is more.

    A record that agrees by now is left out.
    """
    found = comparisons.page(
        tx, USER_ERRORS, kinds, organization=organization, unmended=True, after=after, limit=limit
    )
    rows = context.stored(tx, {one.pair for one in found})
    listed = []
    for one in found:
        compared = compare_entry(context, rows[one.pair], one) if one.pair in rows else None
        if compared is None or compared.differing:
            listed.append(Correction(**_members(tx, context, one), correct_at=one.verdict))
    return listed, found[-1].id if len(found) == limit else None
