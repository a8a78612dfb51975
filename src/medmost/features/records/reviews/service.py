"""Operations that show suspect records, and store a reviewer's decisions (rule: doubts-get-a-review)."""

from typing import Any, Final

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.reads.read_purposes import READ
from medmost.domain.record import Fields
from medmost.domain.results.hiv_names import names_hiv
from medmost.domain.results.marks import ROWS, TITLE
from medmost.domain.states import View
from medmost.domain.visibility import is_on_display
from medmost.features.common.service import append_journal_entry, coded_value_labels, deliver, field_titles
from medmost.features.records.reviews.schemas import (
    PAGE_SIZE,
    DecideReview,
    ListReviews,
    ReviewedField,
    ReviewedRecord,
    ReviewList,
    ReviewPage,
)
from medmost.mapping.restrictions import sentences_in
from medmost.operations.effects import Effect, Loss, Unconfirmed
from medmost.operations.viewer import disclose
from medmost.store.records.indexes import reviews
from medmost.store.records.indexes.reviews import UNDECIDED, ReviewState
from medmost.store.records.pairs import PairRow
from medmost.store.recovery_files import ReviewEntry
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.results.reviews import Case, case_of, decide, sentence_id
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet
from medmost.translation import gettext as _

_LISTS: Final[dict[ReviewList, tuple[ReviewState, ...]]] = {
    "open": UNDECIDED,
    "released": (ReviewState.RELEASED,),
    "withheld": (ReviewState.WITHHELD,),
}


async def list_reviews(app: App, request: ListReviews) -> ReviewPage:
    def read(tx: Transaction) -> ReviewPage:
        ids = reviews.page(tx, _LISTS[request.state], request.task, request.after, PAGE_SIZE + 1)
        cases = _cases(WorkingSet(tx, app.context), ids[:PAGE_SIZE])
        records = [_describe(app, *entry) for entry in cases if entry[1].state in _LISTS[request.state]]
        # Staff open other records one at a time, so `View.RECORD` would identify this page in the journal.
        disclose(View.LIST, *(record.pair for record in records))
        more = ids[PAGE_SIZE - 1] if len(ids) > PAGE_SIZE else None
        return ReviewPage(records, more, app.config.legal.standard_sentences)

    return await app.database.read(read)


def _cases(work: WorkingSet, ids: list[int]) -> list[tuple[PairRow, Case]]:
    rows = sorted(work.open_pairs(set(ids)), key=lambda row: -row.pair.id)
    return [(row, case) for row in rows if (case := case_of(work.tx, work.context, row.pair))]


def _version(app: App, row: PairRow, case: Case) -> str:
    """Return a token that only `list_reviews` gives out, so that nobody decides about a record unseen."""
    shown = f"{case.version} {case.state in UNDECIDED or case.state}"
    return f"{row.pair.id}.{app.context.cipher.tag('reviewed version', shown)}"


def _reference(app: App, row: PairRow) -> str:
    return app.context.cipher.tag("reviewed record", str(row.pair.id))


def _sole_sentence(app: App, case: Case) -> tuple[str, str] | None:
    if case.state not in UNDECIDED or len(case.open_doubts) != 1 or not case.open_doubts[0].is_sentence:
        return None
    text = case.open_doubts[0].subject
    return sentence_id(app.context, case.clinic, text), text


def _describe(app: App, row: PairRow, case: Case) -> ReviewedRecord:
    labels = coded_value_labels(app, row.pair.kind)
    fields = [
        ReviewedField(title, [(line, names_hiv([line])) for line in _lines(value, labels.get(name, {}))])
        for name, title in field_titles(app, row.pair.kind).items()
        if (value := case.fields.get(name)) not in (None, [])
    ]
    return ReviewedRecord(
        pair=row.pair.id,
        version=_version(app, row, case),
        reference=_reference(app, row),
        state=next(name for name, states in _LISTS.items() if case.state in states),
        is_shown=is_on_display(row.pair),
        fields=fields,
        doubts=[(doubt.cause, doubt.subject) for doubt in dict.fromkeys((*case.open_doubts, *case.doubts))],
        sentence=_sole_sentence(app, case),
        statements=_statements(case.fields),
        decided_by=case.review.by if case.review else "",
        decided_at=case.review.at if case.review else None,
    )


def _statements(fields: Fields) -> list[tuple[str, str]]:
    """Return a result's title, sentences and rows. Any of them can be the outcome of the mentioned test."""
    rows = fields.get(ROWS) or ()
    texts = [fields.get(TITLE), *sentences_in(fields | {ROWS: [{"name": row.get("name")} for row in rows]})]
    statements = [(text, "") for text in texts if text]
    for row in rows:
        cells = (row.get("value"), row.get("unit"), row.get("flag") != "normal" and row.get("flag"))
        statements.append((row.get("name") or "", " ".join(str(cell) for cell in cells if cell)))
    return statements


def _lines(value: Any, labels: dict[str, str]) -> list[str]:
    if isinstance(value, list):
        return [" · ".join(str(cell) for cell in row.values() if cell is not None) for row in value]
    return labels.get(str(value), str(value)).split("\n")


def decision_effect(tx: Transaction, app: App, request: DecideReview) -> Effect:
    return _effect(app, request, _shown_cases(WorkingSet(tx, app.context), app, request))


def _shown_cases(work: WorkingSet, app: App, request: DecideReview) -> list[tuple[PairRow, Case]]:
    ids = [int(id_) for text in request.versions if (id_ := text.partition(".")[0][:18]).isdecimal()]
    cases = _cases(work, ids)
    if {_version(app, *entry) for entry in cases} != set(request.versions):
        message = _("Nothing was done, because the situation has changed since you saw it. Review it again.")
        raise Unconfirmed("MM-ACTION-STALE", message, Effect())
    return cases


def _effect(app: App, request: DecideReview, cases: list[tuple[PairRow, Case]]) -> Effect:
    sentences = [_sole_sentence(app, case) for __, case in cases]
    is_shared = all(sentences) and len({found[0] for found in sentences if found}) == 1
    if len(cases) > 1 and not (is_shared and request.act == "release"):
        message = _("only results whose sole doubt is one shared sentence can be released together")
        raise Fatal("MM-TASK-INPUT", message)
    warnings = {
        "release": _("The citizen can then read it. A document in REMD cannot be taken back."),
        "withhold": _("Its copy is withdrawn from Gosuslugi."),
    }
    is_harmless = request.act == "withhold" and not is_on_display(cases[0][0].pair)
    losses = () if is_harmless else (Loss(request.act, warnings[request.act]),)
    return Effect((request.act, *request.versions), losses=losses)


async def decide_review(app: App, request: DecideReview) -> None:
    """Store a decision, and plan its records again.

    Raises:
        Fatal: MM-ACTION-STALE if a record has changed, or MM-TASK-INPUT if each needs its own decision.
    """

    def write(tx: Transaction) -> list[ReviewEntry]:
        # An action of its own would tell the journal's readers why these records were withheld.
        work = UnitOfWork(tx, app.context, READ.action)
        cases = _shown_cases(work, app, request)
        request.confirm(_effect(app, request, cases))
        decisions = [
            ReviewEntry(row.pair.id, case.version, request.act == "release", request.actor, work.now)
            for row, case in cases
        ]
        for (row, __), decision in zip(cases, decisions, strict=True):
            decide(work, row.pair, decision)
            replan(work, row)
        finish(work)
        for row, __ in cases:
            entry = {"act": f"review.{request.act}", "actor": request.actor, "tag": _reference(app, row)}
            append_journal_entry(tx, app, entry)
        return decisions

    for decision in await app.database.write(write):
        await app.database.make_durable(decision)
    await deliver(app)
