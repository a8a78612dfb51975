"""Find the stored results that an earlier release would disclose (rules: hiv-by-name, own-notes-only)."""

from typing import Final

from medmost.domain.pair import Pair
from medmost.domain.reasons import is_restricted
from medmost.domain.record import Doc, Fields, Side
from medmost.domain.results.hiv_names import names_hiv
from medmost.domain.results.marks import NOTE_NOT_SHOWN, RESULT, paragraphs_of, specimen_notes_in
from medmost.domain.results.specimen_defects import with_defects_only
from medmost.mapping.clinical_parts import ADDED
from medmost.mapping.restrictions import names_of_tests, texts_of
from medmost.store.channels import documents
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.working_set import WorkingSet

ANY_SPECIMEN: Final = "*"
"""The ID of a Specimen that an unreadable result does not identify, so that it may be any other."""


def restrict_by_name(context: Context, pair: Pair) -> bool:
    """Restrict or hold a stored result that names an HIV test. Return whether the pair needs a new plan."""
    source = pair.emias
    if pair.kind != RESULT or source.strictness or not source.has_doc:
        return False
    mapping = context.mappings[RESULT]
    doc = source.doc or {}
    if source.current and not names_hiv([*names_of_tests(source.current, doc), *texts_of(source.current)]):
        return False  # most results, which need not be mapped again
    source.set_strictness(mapping.read(Side.EMIAS, doc).strictness)
    return bool(source.strictness)


def lacks_order_names(context: Context, pair: Pair) -> bool:
    """Return whether a release up to 0.11.0 has stored a result without the names of its orders."""
    if pair.kind != RESULT or pair.kind not in context.normalized_kinds or pair.emias.restricted:
        return False
    doc = pair.emias.doc or {}
    has_orders = any("basedOn" in part for part in (doc, *doc.get("contained", ())))
    return has_orders and "order_titles" not in doc.get(ADDED, {})


def has_unreviewed_note(context: Context, pair: Pair) -> bool:
    """Return whether a result `has_released_notes`, and one of them states more than a defect."""
    return has_released_notes(context, pair) and has_hidden_note(context, pair.emias.current, None)


def has_released_notes(context: Context, pair: Pair) -> bool:
    """Return whether release 0.10.0 has stored a result with a note on a specimen that may be shared."""
    if pair.kind not in context.normalized_kinds or not specimen_notes_in(pair.emias.current):
        return False
    statement = context.marks(pair.kind).statement(pair.emias.doc)
    return statement is not None and bool(statement.notes) and statement.hidden_notes is None


def awaits_note_review(work: WorkingSet, pair: Pair) -> bool:
    """Return whether a result must be read again before it is sent. A sent document cannot be recalled."""
    return has_unreviewed_note(work.context, pair) and not documents.is_unconfirmed(work.tx, pair.id)


def may_repeat_note(context: Context, pair: Pair, written: Fields | None) -> bool:
    """Return whether an unconfirmed write has a note on a specimen that is unreviewed or no longer shown."""
    if pair.kind not in context.normalized_kinds:
        return False
    return has_hidden_note(context, written, pair.emias.current) or has_unreviewed_note(context, pair)


def has_hidden_note(context: Context, copy: Fields | None, source: Fields | None) -> bool:
    """Return whether a copy has a note on a specimen that its source lacks, other than a defect."""
    if specimen_notes_in(copy) <= specimen_notes_in(source):
        return False  # most results, whose notes need not be parsed
    harmless = _note_texts(source or {}) | _note_texts(with_defects_only(copy or {}, context.defects))
    return not _note_texts(copy or {}) <= {*harmless, NOTE_NOT_SHOWN}


def _note_texts(fields: Fields) -> set[str]:
    return {text for heading, texts in paragraphs_of(fields) if heading for text in texts}


def discloses_note(work: WorkingSet, row: PairRow, copy: Doc) -> bool:
    """Return whether a copy has a note that is now hidden, on a specimen that serves a withheld result."""
    pair = row.pair
    if pair.kind != RESULT or pair.kind not in work.context.normalized_kinds or row.patient_index is None:
        return False
    fields = work.context.mappings[RESULT].read(Side.GOSUSLUGI, copy).fields
    if not has_hidden_note(work.context, fields, pair.emias.current):
        return False
    return any(is_restricted(other.pair) for other in results_of_same_specimen(work, row))


def results_of_same_specimen(work: WorkingSet, row: PairRow) -> list[PairRow]:
    """Return the patient's results that may have one of this result's shared specimens, including itself."""
    own = shared_specimens(row.pair.emias.doc)
    if not own or row.patient_index is None:
        return []
    numbers = work.group(row.patient_index)
    work.personal_records(numbers)  # `work.rows` also has the results that are not saved yet

    def shares(other: Pair) -> bool:
        theirs = shared_specimens(other.emias.doc)
        return bool(theirs and (own & theirs or ANY_SPECIMEN in own | theirs))

    rows = (other for other in work.rows.values() if other.patient_index in numbers)
    return [other for other in rows if other.pair.kind == RESULT and shares(other.pair)]


def shared_specimens(doc: Doc | None) -> set[str]:
    """Return the IDs of a FHIR result's Specimens that other results can share."""
    return set((doc or {}).get(ADDED, {}).get("specimens", ()))
