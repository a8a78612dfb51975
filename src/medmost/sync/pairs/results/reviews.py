"""Hold a suspect record until a reviewer decides (rule: doubts-get-a-review).

Such a record is restricted like any other, so nothing new is sent. Only a copy that is still true is not
withdrawn. A document that is signed but not sent stays too, so that its doctor need not sign again.
"""

from typing import NamedTuple

from msgspec.structs import replace

from medmost.domain.pair import Pair
from medmost.domain.pairing import undelivered_edits
from medmost.domain.reasons import is_restricted
from medmost.domain.record import CERTAIN, DOUBTFUL, Fields, Side
from medmost.domain.results.corrections import delivered_fields
from medmost.domain.results.doubts import UNREADABLE, Doubt, DoubtCause, Review
from medmost.domain.results.findings import digest
from medmost.domain.results.hiv_names import sentence_key
from medmost.domain.results.marks import (
    CONCLUSION,
    RESULT,
    ROWS,
    TITLE,
    without_correction,
    written_correction,
)
from medmost.domain.states import Presence
from medmost.domain.summaries import can_mislead, is_cancelled, is_content, summary_of
from medmost.domain.visibility import is_never_sent, is_on_display, is_outdated
from medmost.mapping.restrictions import TEXT_FIELDS, read_copy, sentences_in, withholds
from medmost.store.channels import documents
from medmost.store.records.indexes import reviews
from medmost.store.records.indexes.clinics import CLINIC_FIELD
from medmost.store.records.indexes.reviews import UNDECIDED, Entry, ReviewState
from medmost.store.records.pairs import PairRow
from medmost.store.recovery_files import ReviewEntry
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.working_set import WorkingSet


class Case(NamedTuple):
    """A stored record that awaits a review, or about which a reviewer has decided."""

    state: ReviewState
    fields: Fields
    clinic: str
    doubts: list[Doubt]
    open_doubts: list[Doubt]  # no decision covers these
    content: frozenset[bytes]  # see `Review.seen`
    version: str  # see `Review.version`
    review: Review | None


def sentence_id(context: Context, clinic: str, sentence: str) -> str:
    return context.cipher.tag("sentence", digest([clinic, sentence_key(sentence)]).hex())


def task_of(context: Context, clinic: str, cause: DoubtCause) -> str:
    """Return the key of a task. It is a keyed hash, because the cause says something about the patients."""
    return context.cipher.tag("review", f"{clinic} {cause}").encode().hex()


def case_of(tx: Transaction, context: Context, pair: Pair) -> Case | None:
    """Return a record's case, or None if it is restricted, or if its values are not stored."""
    source, review = pair.emias, pair.result.review
    if source.restricted or pair.closed or source.presence != Presence.HERE or (doc := source.doc) is None:
        return None
    mapping = context.mappings[pair.kind]
    reading = mapping.read(Side.EMIAS, doc)
    if reading.restricted:
        return None
    # A hold on a field retains values that the document no longer has.
    fields = without_correction(source.current, pair.result.correction) if source.current else reading.fields
    retained = () if fields == reading.fields else read_copy(mapping.rule, fields).doubts
    doubts = list(dict.fromkeys((*reading.doubts, *retained)))
    clinic = str(fields.get(CLINIC_FIELD) or "")
    values = _value_digests(context, pair.kind, fields) | {digest(doc.get("basedOn"))}
    content = frozenset(values | {digest(doubt.subject) for doubt in doubts})
    version = context.cipher.tag("reviewed content", f"{pair.id} {sorted(content)}")
    if review and review.is_released and not values <= review.seen:
        review = None  # the record has gained or changed a row or a text
    left = [doubt for doubt in doubts if not (review and digest(doubt.subject) in review.seen)]
    sentences = {sentence_id(context, clinic, doubt.subject) for doubt in left if doubt.is_sentence}
    is_withheld = bool(reviews.revealing_sentences(tx, sentences))
    if review and not review.is_released:
        is_withheld = is_withheld or version == review.version
        left = left or [Doubt(DoubtCause.CHANGED, "")]
    state = ReviewState.SHOWN if is_on_display(pair) else ReviewState.OPEN
    if is_withheld or not left:
        state = ReviewState.WITHHELD if is_withheld else ReviewState.RELEASED
    return Case(state, fields, clinic, doubts, left, content, version, review)


def _value_digests(context: Context, kind: str, fields: Fields) -> set[bytes]:
    """Return a digest of each row and of each text. A new status or doctor needs no new review."""
    declared = context.declared_kind(kind)
    content = {field.name for field in declared.fields if is_content(declared, field)}
    shown = [[name, fields[name]] for name in {*content, *TEXT_FIELDS, TITLE} - {ROWS} if fields.get(name)]
    return set(map(digest, [*shown, *(sorted(row.items()) for row in fields.get(ROWS) or ())]))


def decide(work: WorkingSet, pair: Pair, decision: ReviewEntry) -> None:
    """Store a decision, unless it releases another version. The caller must plan the pair again."""
    review = Review(decision.is_released, decision.version, decision.by, decision.at)
    if not decision.is_released:
        # After a rollback, the stored version can be older than the withheld one. Its copy must not stay.
        pair.result.review, pair.emias.was_withheld = review, True
        pair.result.is_released = pair.result.keeps_copy = False
    elif (case := case_of(work.tx, work.context, pair)) and case.version == decision.version:
        pair.result.review = replace(review, seen=case.content)


def stored_state(pair: Pair) -> ReviewState:
    """Return the state of the review of a record that has no `Case`."""
    if pair.result.is_released:
        return ReviewState.RELEASED
    is_withheld = pair.result.review is not None or (
        pair.emias.restricted and not has_released_restriction(pair)
    )
    return ReviewState.WITHHELD if is_withheld else ReviewState.OPEN


def update_review(work: WorkingSet, row: PairRow) -> bool:
    """Derive and index the state of a record's review. Return whether its reasons have changed."""
    pair, context = row.pair, work.context
    source, part = pair.emias, pair.result
    if not (source.strictness or part.review or part.is_released or part.keeps_copy or part.is_listed):
        return False
    before = (is_restricted(pair), part.keeps_copy)
    if has_released_restriction(pair):
        _convert_restriction(context, pair)
    if part.keeps_copy and source.presence == Presence.GONE and not source.restricted:
        source.set_strictness(0)  # the copy ends like any other
    case = case_of(work.tx, context, pair) if source.is_doubted or part.review else None
    if case is not None:
        part.is_released = case.state is ReviewState.RELEASED
        part.review = case.review
    elif source.has_doc:
        part.is_released = False
    _update_kept_copy(context, pair, case)
    entry = case and _entry(work, row, case)
    if entry or part.is_listed:
        reviews.save(work.tx, pair.id, entry, work.now)
    part.is_listed = entry is not None
    return before != (is_restricted(pair), part.keeps_copy)


def has_released_restriction(pair: Pair) -> bool:
    """Return whether a release up to 0.12.0 has restricted a record. It had no reviews."""
    return pair.emias.restricted and not pair.emias.was_withheld


def _convert_restriction(context: Context, pair: Pair) -> None:
    source, mapping = pair.emias, context.mappings[pair.kind]
    is_doubt = pair.result.keeps_copy
    # A hold on a field can retain a label that the document does not show.
    if (doc := source.doc) is not None and not context.schema_watch.held.get((Side.EMIAS, pair.kind)):
        reading = mapping.read(Side.EMIAS, doc)
        is_doubt = reading.strictness == DOUBTFUL and not withholds(mapping.rule, source.current or {})
    source.set_strictness(DOUBTFUL if is_doubt else CERTAIN)


def _update_kept_copy(context: Context, pair: Pair, case: Case | None) -> None:
    """Decide whether the copy of a suspect record stays (rule: doubts-keep-copies)."""
    source, part = pair.emias, pair.result
    kind = context.declared_kind(pair.kind)
    was_kept, part.keeps_copy = part.keeps_copy, False
    if source.restricted:
        return
    is_doubted = is_restricted(pair) and pair.gosuslugi.presence == Presence.HERE and not pair.closed
    is_undecided = (not case or case.state in UNDECIDED) and (not part.review or part.review.is_released)
    summary = summary_of(kind, source)
    if (
        is_doubted
        and is_undecided
        and (was_kept or not source.was_withheld)
        and source.presence == Presence.HERE
    ):
        # Without a consent, the values that showed the copy to be true are erased.
        is_known = not source.has_doc and summary is not None and summary.digest == part.kept_for
        # A cancellation passes, as it does for any other hold.
        part.keeps_copy = is_known or is_cancelled(kind, source) or _is_copy_true(context, pair, case)
    part.kept_for = summary.digest if summary and part.keeps_copy else b""
    source.was_withheld = is_doubted and not part.keeps_copy


def _entry(work: WorkingSet, row: PairRow, case: Case) -> Entry | None:
    """Return a record's index entry, or None if no decision could change what the citizen sees."""
    pair = row.pair
    causes = {doubt.cause for doubt in case.open_doubts}
    if case.state is ReviewState.OPEN:
        is_unsent = (
            is_never_sent(pair, work.context.declared_kind(pair.kind)) or pair.first_copy.awaits_clinic
        )
        if is_unsent or (work.is_past(pair.kind, case.fields) and not pair.gosuslugi.incarnation):
            return None
    elif not (case.doubts or causes):
        return None
    elif pair.result.keeps_copy and causes.issubset(UNREADABLE) and not undelivered_edits(pair.emias):
        return None  # a lost permission would otherwise list every copy
    cause = next((cause for cause in DoubtCause if cause in causes), DoubtCause.CHANGED)
    awaits_read = case.state in UNDECIDED and not causes.isdisjoint(UNREADABLE)
    return Entry(
        pair.kind, case.state, case.clinic, task_of(work.context, case.clinic, cause), int(awaits_read)
    )


def keeps_signature(work: WorkingSet, pair: Pair) -> bool:
    """Return whether a record has a signed document, and awaits a review."""
    case = case_of(work.tx, work.context, pair) if documents.is_signed(work.tx, pair.id) else None
    return case is not None and case.state in UNDECIDED


def _is_copy_true(context: Context, pair: Pair, case: Case | None) -> bool:
    """Return whether the copy lacks at most the suspect sentences, and medmost's new wording."""
    kind = context.declared_kind(pair.kind)
    current, delivered = pair.emias.current, delivered_fields(pair)
    if case is None or pair.kind != RESULT or current is None or delivered is None:
        return not is_outdated(pair, kind)
    changed = {
        field.name
        for field in kind.fields
        if field.only is None and field.name in delivered and can_mislead(kind, field.name)
        if field.comparable(current.get(field.name)) != field.comparable(delivered[field.name])
    }
    if changed <= {CONCLUSION} and _other_text(current, case) == _other_text(delivered, case):
        return True
    statement = context.marks(pair.kind).statement(pair.emias.doc)
    is_reworded = changed <= {CONCLUSION, ROWS} and changed.isdisjoint(undelivered_edits(pair.emias))
    return bool(
        is_reworded and statement and pair.result.shown and pair.result.shown.findings == statement.findings
    )


def _other_text(fields: Fields, case: Case) -> list[str]:
    """Return the sentences of a result without its correction mark and the suspect ones."""
    named = {sentence_key(doubt.subject) for doubt in case.doubts if doubt.is_sentence}
    keys = map(sentence_key, sentences_in(without_correction(fields, written_correction(fields))))
    return [key for key in keys if key not in named]
