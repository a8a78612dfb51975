"""Give a result a task or a new document if a specimen's note cannot be shown (rule: own-notes-only).

One tube can serve a blood count and an HIV test, so its note is hidden unless it only states a defect. That
has two consequences:

- An *unseen note*: the laboratory adds or changes a hidden note after the result was published. It may
  invalidate the result, so a task asks the clinic to tell the patient.
- An *unserved file*: a registered document shows such a note, and a result of the same tube is withheld. The
  file is no longer served, and the doctor gets a version without the note to sign.
"""

from typing import Final

from msgspec.structs import replace

from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.reasons import is_restricted
from medmost.domain.record import Observation, Side, Summary
from medmost.domain.results.corrections import keeps_wording
from medmost.domain.results.findings import has_new_hidden_note
from medmost.domain.results.marks import CONCLUSION, RESULT
from medmost.domain.states import Presence
from medmost.domain.summaries import is_cancelled
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.results.disclosures import discloses_note, has_hidden_note, results_of_same_specimen
from medmost.sync.pairs.working_set import WorkingSet

_UNMATCHED_DIGEST: Final = b"note"
"""A digest that no copy has, so the copy counts as outdated."""


def track_hidden_notes(context: Context, pair: Pair, observation: Observation) -> None:
    """List a published result whose hidden note is new or changed. Call this before the read is stored."""
    is_current = observation.side is Side.EMIAS and observation.version >= pair.emias.version
    is_fhir_record = pair.kind in context.normalized_kinds  # only FHIR results can share a specimen
    if not (is_current and is_fhir_record and _is_published(pair)):
        return
    marks = context.marks(pair.kind)
    if (statement := marks.statement(observation.doc)) is None or not statement.hidden_notes:
        return
    # After a withdrawal of consent, no document is stored, but the digests of what was shown remain.
    if (earlier := marks.statement(pair.emias.doc) or pair.result.shown) is not None:
        pair.result.has_unseen_note |= has_new_hidden_note(earlier.shared_notes, statement.shared_notes)


def hidden_note_digests(context: Context, pair: Pair) -> list[bytes]:
    """Return the digests of a result's hidden notes as they were last read."""
    stated = context.marks(pair.kind).statement(pair.emias.doc) or pair.result.shown
    return sorted(stated.shared_notes.hidden) if stated and stated.shared_notes else []


def end_unseen_note(pair: Pair, kind: Kind) -> None:
    """Remove a result from its task if the citizen no longer has its findings."""
    if pair.result.has_unseen_note:
        is_withdrawn = is_restricted(pair) and not pair.result.keeps_copy  # a copy can stay during a review
        is_ended = is_withdrawn or is_cancelled(kind, pair.emias)
        pair.result.has_unseen_note = _is_published(pair) and not is_ended


def replace_unserved_file(work: WorkingSet, row: PairRow) -> None:
    """Plan a version without the note that keeps a registered document from being served."""
    pair = row.pair
    pair.result.has_unserved_file = needs_new_file(work, row)
    if pair.result.has_unserved_file and keeps_wording(work.context.kind_for(pair), pair):
        work.context.marks(pair.kind).remember_shown(pair)
        # New wording alone never asks for a signature. Without baselines, the merge sends the conclusion.
        for state in (pair.emias, pair.gosuslugi):
            state.baseline = {
                name: value for name, value in (state.baseline or {}).items() if name != CONCLUSION
            }


def needs_new_file(work: WorkingSet, row: PairRow) -> bool:
    """Return whether a result should be shown, but its document has a note about a withheld test."""
    pair = row.pair
    source = pair.emias
    if not _is_document(work.context, pair) or is_restricted(pair) or source.current is None:
        return False
    return (
        has_hidden_note(work.context, pair.gosuslugi.current, source.current)
        and not is_cancelled(work.context.declared_kind(pair.kind), source)
        and discloses_note(work, row, pair.gosuslugi.doc or {})
    )


def newly_unserved(work: WorkingSet, row: PairRow) -> list[PairRow]:
    """Return the results whose documents are no longer served because this result is withheld."""
    if not (is_restricted(row.pair) and _is_document(work.context, row.pair)):
        return []
    others = results_of_same_specimen(work, row)
    return [
        other for other in others if not other.pair.result.has_unserved_file and needs_new_file(work, other)
    ]


def outdate_copy(pair: Pair) -> None:
    """Have a copy withdrawn, because no values are stored from which to write it without its note."""
    source = pair.emias
    summary = source.summary or Summary(version=source.version, digest=b"")
    source.summary = replace(summary, digest=_UNMATCHED_DIGEST, delivered_digest=None, unmarked_digest=None)
    pair.superseded = True  # the clinic has changed nothing, so no safety stop counts it


def _is_document(context: Context, pair: Pair) -> bool:
    is_fhir_result = pair.kind == RESULT and pair.kind in context.normalized_kinds
    return is_fhir_result and Side.GOSUSLUGI in context.declared_kind(pair.kind).sole_writer_sides


def _is_published(pair: Pair) -> bool:
    return pair.gosuslugi.presence == Presence.HERE or pair.gosuslugi.sent is not None
