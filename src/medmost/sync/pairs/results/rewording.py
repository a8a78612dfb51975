"""Tell new wording by medmost from a change by the clinic, for every kind (rule: marks-are-not-changes)."""

from datetime import UTC, datetime
from typing import Any, Final

from msgspec.structs import replace

from medmost.domain.appointments.skipped_values import CORRECTED_FIELDS, earlier_readings, was_misread
from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.pairing import undelivered_edits
from medmost.domain.record import Doc, Edit, Observation, Reading, Side, Summary
from medmost.domain.results.findings import digest, only_adds_details
from medmost.domain.results.marks import CONCLUSION, RESULT, ROWS, without_correction, written_correction
from medmost.domain.states import Presence
from medmost.domain.summaries import STATUS, digest_of, summarize, summary_of
from medmost.sync.pairs.context import Context, MappedObservation

NO_FINDINGS: Final = b""
"""The `Summary.findings` of a result that cannot be read."""
WORDED: Final = frozenset({CONCLUSION, ROWS})
_NEVER_REWORDED: Final = frozenset({STATUS, "taken_at"})


def has_other_findings(context: Context, pair: Pair, record: MappedObservation) -> bool:
    """Return whether a connector states other findings than those stored, even if no field shows it."""
    observation = record.observation
    if observation.side is not Side.EMIAS or pair.kind not in context.normalized_kinds:
        return False
    marks = context.marks(pair.kind)
    # An earlier release's document is replaced once, so that a later warning or note counts as a correction.
    return marks.details_digest(observation.doc) != marks.details_digest(pair.emias.doc)


def corrects_participants(pair: Pair, record: MappedObservation) -> bool:
    """Return whether a visit is stored with a doctor or clinic that its connector no longer chooses."""
    stored = pair.emias.current
    if stored is None or record.reading is None or record.observation.side is not Side.EMIAS:
        return False
    return was_misread(stored, record.reading.fields, record.observation.doc)


def is_rewording(context: Context, pair: Pair, record: MappedObservation) -> bool:
    """Return whether a read can differ from the stored record only because medmost words it differently."""
    observation = record.observation
    reading = record.reading
    state = pair.side(observation.side)
    is_stored_version = (
        state.version in (observation.version, observation.own_version) and state.presence == Presence.HERE
    )
    if reading is None or not is_stored_version or reading.restricted != state.restricted:
        return False
    if state.current is None:
        return _restates_summary(context, pair, record)
    if reading.problems:
        return False
    if observation.side is Side.EMIAS and context.marks(pair.kind).is_contradicted(
        pair, observation.doc, reading
    ):
        return False
    if not _is_fhir(observation.doc):
        return observation.doc == state.doc
    kind = context.declared_kind(pair.kind)
    corrected = CORRECTED_FIELDS if corrects_participants(pair, record) else frozenset()
    return all(
        name in corrected or _may_be_reworded(kind, name, state.current.get(name), value)
        for name, value in reading.fields.items()
        if value != state.current.get(name)
    )


def rewords_edit(context: Context, pair: Pair, record: MappedObservation) -> bool:
    """Return whether a new version's rows and conclusion differ from the stored ones only in wording.

    Staff can save a result again before medmost has reread it after an upgrade.
    """
    observation = record.observation
    reading = record.reading
    stored = pair.emias.current
    is_result = observation.side is Side.EMIAS and pair.kind in context.normalized_kinds
    if not is_result or stored is None or reading is None or reading.problems or reading.restricted:
        return False
    marks = context.marks(pair.kind)
    statement = marks.statement(observation.doc)
    if statement is None or not (statement.details or statement.hidden_notes):
        return False
    is_stated = marks.statement(pair.emias.doc) is not None
    return (
        is_stated
        and marks.has_same_findings(pair, observation.doc)
        and only_adds_details(stored, reading.fields, statement)
    )


def changed_fields(pair: Pair, record: MappedObservation) -> set[str]:
    stored = pair.emias.current or {}
    return {
        name
        for name, value in (record.reading.fields if record.reading else {}).items()
        if value != stored.get(name)
    }


def edits_by_clinic(
    context: Context, pair: Pair, observation: Observation, reading: Reading | None, *, is_reworded: bool
) -> dict[str, Edit] | None:
    """Return the `SideState.edits` that a one-way record has after a read, without medmost's own wording.

    Call this before the read is stored. Return None if the read does not concern the source of such a copy.
    """
    source = pair.emias
    kind = context.kind(pair.kind)
    has_copy = pair.gosuslugi.presence == Presence.HERE
    if reading is None or not (has_copy and kind.personal and kind.source is observation.side is Side.EMIAS):
        return None
    edits = undelivered_edits(source)
    if is_reworded or reading.problems:
        return edits
    known = source.current or source.baseline or {}
    names = {name for name, value in known.items() if reading.fields.get(name) != value}
    marks = context.marks(pair.kind)
    if names & WORDED and source.current is not None and marks.has_same_findings(pair, observation.doc):
        names -= WORDED
    edit = Edit(observation.stamp or datetime.fromtimestamp(context.clock.now(), UTC), observation.author)
    return edits | dict.fromkeys(sorted(names), edit)


def _is_fhir(doc: Doc | None) -> bool:
    return doc is not None and "resourceType" in doc


def _may_be_reworded(kind: Kind, name: str, stored: Any, value: Any) -> bool:
    """Return whether a field of a FHIR resource is new, or comes from the resource, whose version is known.

    The people and places that it refers to can change without that version.
    """
    is_own = kind.field(name).is_clinical and name not in (*kind.parents, *_NEVER_REWORDED)
    is_lost = value is None and kind.name != RESULT  # a result's findings show whether anything is lost
    return name not in kind.key and (stored is None or (is_own and not is_lost))


def _restates_summary(context: Context, pair: Pair, record: MappedObservation) -> bool:
    """Return whether a read of a version whose values are not stored has the summarized findings."""
    observation = record.observation
    kind = context.declared_kind(pair.kind)
    summary = summary_of(kind, pair.side(observation.side))
    if summary is None or observation.side is not Side.EMIAS:
        return False
    marks = context.marks(pair.kind)
    if _was_summarized_as_misread(kind, summary, record):
        return True
    if not marks.apply:
        return pair.kind in context.normalized_kinds and kind.source is Side.EMIAS
    if summary.findings is None:  # an old digest omits some lines, and cannot be recomputed
        return True
    return pair.kind in context.normalized_kinds and summary.findings == marks.findings_digest(
        observation.doc
    )


def _was_summarized_as_misread(kind: Kind, summary: Summary, record: MappedObservation) -> bool:
    fields = record.reading.fields if record.reading else {}
    readings = earlier_readings(fields, record.observation.doc)
    return any(digest_of(kind, reading) == summary.digest for reading in readings)


def summary_of_read(context: Context, pair: Pair, record: MappedObservation, *, is_reworded: bool) -> Summary:
    """Summarize a read. A copy that differs from it only in marks or wording is not outdated."""
    observation = record.observation
    assert record.reading is not None
    kind = context.declared_kind(pair.kind)
    state = pair.side(observation.side)
    marks = context.marks(pair.kind)
    previous = summary_of(kind, state)
    reading = context.stored_form(pair, observation.side, record.reading)
    summary = summarize(kind, state, observation.version, reading)
    summary = replace(summary, is_on_unknown_card=record.is_on_unknown_card)
    if is_reworded and previous is not None and _was_summarized_as_misread(kind, previous, record):
        summary = replace(summary, digest=previous.digest)  # it identifies the slot, which is the same
    is_delivered = is_reworded and previous is not None and previous.digest == previous.delivered_digest
    if marks.apply and observation.side is Side.GOSUSLUGI:
        unmarked = without_correction(reading.fields, written_correction(reading.fields))
        summary = replace(summary, unmarked_digest=digest_of(kind, unmarked))
    elif marks.apply:
        summary = replace(summary, findings=NO_FINDINGS)
        if (statement := marks.statement(observation.doc)) is not None and not _has_unreadable_value(reading):
            unmarked_digest = statement.unmarked and digest_of(kind, statement.unmarked)
            summary = replace(
                summary, findings=digest(statement.findings), unmarked_digest=unmarked_digest or None
            )
            was_shown = pair.result.shown is None or pair.result.shown.findings in (None, statement.findings)
            is_delivered = is_delivered or (
                was_shown and unmarked_digest == (summary.delivered_digest or b"-")
            )
    return replace(summary, delivered_digest=summary.digest) if is_delivered else summary


def _has_unreadable_value(reading: Reading) -> bool:
    return any(problem.reason != "unmapped" for problem in reading.problems)
