"""Keep the correction mark of a result's pair up to date (rule: marks-are-not-changes).

`Pair.emias.current` is the clinic's reading with `Pair.result.correction` inserted. While the stored document
is the one on display, its findings can be derived from it. They are stored only when that is about to end.
"""

from collections import Counter
from collections.abc import Collection
from datetime import UTC, datetime

import msgspec
from msgspec.structs import replace

from medmost.domain.pair import Pair
from medmost.domain.pairing import set_baseline
from medmost.domain.record import Doc, Fields, Observation, Reading, Side
from medmost.domain.results import corrections, marks
from medmost.domain.results.findings import STATED, Statement, compare_wordings, digest
from medmost.domain.results.pair_part import Change, Findings, SharedNotes, Shown
from medmost.mapping.compiler import KindMapping
from medmost.mapping.drift.lost_values import lost_member

_WORDED = (marks.CONCLUSION, marks.ROWS)


class ResultMarks:
    """The marks of one kind. For any kind other than results, the methods change nothing."""

    def __init__(self, mapping: KindMapping, *, is_normalized: bool, held: Collection[str] = ()) -> None:
        """Initialize the marks. `is_normalized` means that a connector words the clinic's documents."""
        self._mapping = mapping
        self._is_normalized = is_normalized
        self._is_held = any(name in held for name in (*_WORDED, "specimen"))
        self._holds_conclusion = marks.CONCLUSION in held
        self.apply = mapping.remarks.has_marks

    def statement(self, doc: Doc | None) -> Statement | None:
        """Return what a document states, or None if it is unreadable or an earlier release has worded it."""
        if doc is None or not self.apply:
            return None
        if self._is_normalized:
            return _stated_by_connector(doc)
        try:
            return self._mapping.remarks.statement(doc)
        except Exception:  # the mapping holds and reports such a record
            return None

    def findings_digest(self, doc: Doc | None) -> bytes | None:
        statement = self.statement(doc)
        return statement and digest(statement.findings)

    def details_digest(self, doc: Doc | None) -> bytes | None:
        """Return the digest of a document's findings together with its warnings and notes."""
        if (statement := self.statement(doc)) is None:
            return None
        is_reviewed = statement.hidden_notes is not None
        notes = [statement.notes, statement.shared_notes, is_reviewed]
        return digest([statement.findings, statement.conditions, notes])

    def rendered(self, pair: Pair, reading: Reading) -> Reading:
        """Return a reading of the clinic's record in the form of `Pair.emias.current`."""
        if pair.result.correction is None:
            return reading
        fields = reading.fields
        if self._holds_conclusion:  # the last known value already has the line
            fields = marks.without_correction(fields, pair.result.correction)
        return replace(reading, fields=marks.with_correction(fields, pair.result.correction))

    def without_own_lines(self, fields: Fields, doc: Doc | None) -> Fields:
        """Empty a conclusion that consists only of medmost's lines, so that it is not a value to lose."""
        statement = self.statement(doc)
        has_text = bool(statement.findings.lines) if statement else not (self.apply and self._is_normalized)
        return fields if has_text or marks.CONCLUSION not in fields else fields | {marks.CONCLUSION: None}

    def adopt_released_mark(self, pair: Pair) -> None:
        """Convert a mark that is only a line of the conclusion. A step would have to read every result."""
        fields = pair.emias.current or pair.emias.baseline
        if not (self.apply and fields and _is_untracked(pair) and marks.written_correction(fields)):
            return
        if (doc := pair.emias.doc) is not None or pair.emias.current is None:
            own_lines = marks.lines_of(self._mapping.read(Side.EMIAS, doc).fields) if doc else []
            pair.result.correction = marks.written_correction(fields, own_lines)

    def remember_shown(self, pair: Pair, new: Observation | None = None) -> None:
        """Store the findings on display, before the document or the copy that has them is replaced.

        If the stored document has no findings, the copy is compared with the `new` one instead.
        """
        if not self.apply:
            return
        source = pair.emias
        if pair.result.shown is None:  # release 0.5.0 recorded only that it had withdrawn an outdated copy
            pair.result.shown = Shown(difference=Change.CORRECTED if pair.superseded else None)
        delivered = corrections.delivered_fields(pair)
        if delivered is None or delivered.get("status") != corrections.FINAL:
            return
        is_current = corrections.has_same_content(delivered, source.current)
        if pair.result.shown.findings is not None and not is_current:
            return  # an edit is undelivered, so the stored document is not what the citizen sees
        doc = source.doc if source.current is not None else None
        is_same_version = True
        if (statement := self.statement(doc)) is None and new is not None:
            doc = new.doc
            statement = self.statement(doc)
            is_same_version = source.version in (new.version, new.own_version)
        if doc is None or statement is None or (reading := self._mapping.read(Side.EMIAS, doc)).problems:
            return
        copy = _without_mark(delivered, pair, reading.fields)
        difference = None
        if any(copy.get(name) != reading.fields.get(name) for name in _WORDED):
            if self._is_held or _has_retained_value(pair.result.shown, copy, reading.fields, statement):
                return  # the copy differs because it keeps a missing value, which is not a correction
            difference = compare_wordings(copy, reading.fields, statement, is_edit=not is_same_version)
        if difference is Change.EXTENDED and self._is_normalized and is_same_version:
            difference = None  # the source has always had it
        correction = pair.result.correction if is_current or difference is None else None
        pair.result.shown = Shown(
            statement.findings,
            correction,
            source.stamp,
            difference,
            statement.facts,
            statement.conditions,
            statement.notes,
            statement.shared_notes,
        )

    def mark(self, pair: Pair, doc: Doc | None, reading: Reading, stamp: datetime | None, now: float) -> None:
        """Set the pair's correction for a reading. `stamp` is the record's modification time."""
        if not self.apply or self._is_held:
            return
        shown_at = pair.result.shown.at if pair.result.shown else None
        if stamp is None or (shown_at is not None and stamp <= shown_at):  # only a related row has changed
            stamp = datetime.fromtimestamp(now, UTC)
        statement = None if reading.problems else self.statement(doc)
        pair.result.correction = corrections.correction_for(pair, reading.fields, statement, stamp)

    def is_contradicted(self, pair: Pair, doc: Doc | None, reading: Reading) -> bool:
        """Return whether a new reading of the stored version has other findings than the stored one."""
        statement = self.statement(doc)
        if statement is None or pair.emias.current is None:
            return False
        if self._is_normalized and (stored := self.statement(pair.emias.doc)) is not None:
            return not stored.agrees_with(statement)
        copy = _without_mark(pair.emias.current, pair, reading.fields)
        change = compare_wordings(copy, reading.fields, statement)
        return change is Change.CORRECTED or (change is not None and not self._is_normalized)

    def has_same_findings(self, pair: Pair, doc: Doc | None) -> bool:
        """Return whether a document states the findings of the stored one, in any wording."""
        if (statement := self.statement(doc)) is None:
            return False
        if (stored := self.statement(pair.emias.doc)) is not None:
            return stored.agrees_with(statement)
        shown = (
            pair.result.shown
        )  # `remember_shown` has compared an earlier release's wording with this document
        return shown is not None and shown.difference is None and shown.findings == statement.findings

    def inherit(self, pair: Pair, deleted: Pair, now: float) -> None:
        """Continue the history of a result that the clinic has deleted and entered again."""
        source = pair.emias
        reading = Reading(source.current or {})
        pair.result.shown = deleted.result.shown
        pair.result.correction = deleted.result.correction
        self.mark(pair, source.doc, reading, source.stamp, now)
        source.current = marks.with_correction(reading.fields, pair.result.correction)

    def match_copy(self, pair: Pair) -> None:
        """Keep the mark and the signed wording of a copy that is compared with its source anew.

        There is no baseline after a new link, a repair, a new mapping or a lost database.
        """
        source = pair.emias
        copy = pair.gosuslugi.current
        if not self.apply or copy is None or source.current is None:
            return
        names = [name for name in _WORDED if copy.get(name) != source.current.get(name)]
        if not names or any(name in (source.baseline or {}) for name in names):
            return
        fields = marks.without_correction(source.current, pair.result.correction)
        written = marks.written_correction(copy, marks.lines_of(fields))
        statement = self.statement(source.doc) or Statement(Findings((), ()))
        if compare_wordings(marks.without_correction(copy, written), fields, statement) is not None:
            return
        if (
            written
            and pair.result.correction is None
            and not (pair.result.shown and pair.result.shown.is_known)
        ):
            pair.result.correction = replace(written, position=statement.headlines)
            source.current = marks.with_correction(fields, pair.result.correction)
        has_mark = (written and written.line) == (pair.result.correction and pair.result.correction.line)
        is_same_document = has_mark and _row_codes(copy) == _row_codes(fields)
        if is_same_document and corrections.keeps_wording(self._mapping.kind, pair):
            accept_wording(pair, names)


def accept_wording(pair: Pair, names: Collection[str]) -> None:
    """Let the copy keep its wording of these fields, until the clinic changes them."""
    for state in (pair.gosuslugi, pair.emias):
        for name in names:
            set_baseline(state, name, (state.current or {}).get(name))


def _is_untracked(pair: Pair) -> bool:
    return pair.result.shown is None and pair.result.correction is None


def _without_mark(copy: Fields, pair: Pair, reading: Fields) -> Fields:
    """Remove the correction line from fields that were stored, which may be that of an earlier correction."""
    plain = marks.without_correction(copy, pair.result.correction)
    if plain is not copy or pair.result.correction is None:
        return plain
    return marks.without_correction(copy, marks.written_correction(copy, marks.lines_of(reading)))


def _has_retained_value(shown: Shown, copy: Fields, fields: Fields, statement: Statement) -> bool:
    """Return whether the copy has kept rows or a text that the stored document omits."""
    if shown.findings is None:
        return False
    lacks_text = bool(shown.findings.lines) and not statement.findings.lines
    lacks_rows = lost_member(copy.get(marks.ROWS), fields.get(marks.ROWS)) is not None
    return lacks_text or lacks_rows


def _row_codes(fields: Fields) -> Counter[str | None]:
    return Counter(row.get("code") for row in fields.get(marks.ROWS) or ())


def _stated_by_connector(doc: Doc) -> Statement | None:
    if (stated := doc.get("medmost", {}).get(STATED)) is None:
        return None
    findings = msgspec.convert(stated["findings"], Findings)
    return Statement(
        findings,
        stated["headlines"],
        stated["context"],
        stated["correction"],
        facts=msgspec.convert(stated.get("facts"), tuple[bytes, ...] | None),
        sole_organisms=stated.get("sole_organisms", ()),
        conditions=msgspec.convert(stated.get("conditions"), tuple[bytes, ...] | None),
        notes=msgspec.convert(stated.get("notes"), tuple[bytes, ...] | None),
        details=stated.get("details", ()),
        hidden_notes=msgspec.convert(stated.get("hidden_notes"), tuple[bytes, ...] | None),
        shared_notes=_shared_notes(stated),
    )


def _shared_notes(stated: Doc) -> SharedNotes | None:
    """Return None if an earlier release has worded a document that may have such notes."""
    if "shared_notes" in stated:
        return msgspec.convert(stated["shared_notes"], SharedNotes)
    notes = stated.get("hidden_notes", stated.get("notes"))
    return None if notes is None or notes else SharedNotes()
