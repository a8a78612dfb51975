"""Decide whether a result is marked as corrected (rule: marks-are-not-changes). The functions are pure.

A result is corrected if its findings differ from the last final ones that the citizen was shown.
"""

from datetime import datetime
from typing import Any, Final

from msgspec.structs import replace

from medmost.domain.kinds import Field, Kind
from medmost.domain.pair import Pair
from medmost.domain.record import Fields, Side
from medmost.domain.results.findings import Statement, cells_of, changed_defects, compare, digest
from medmost.domain.results.marks import (
    CONCLUSION,
    ROWS,
    correction_line,
    is_hidden_note,
    lines_of,
    without_correction,
    written_correction,
)
from medmost.domain.results.pair_part import Change, Correction, Shown
from medmost.domain.states import Presence
from medmost.domain.summaries import CANCELLED, STATUS, is_content

FINAL: Final = "final"
_CONTENT: Final = ("status", CONCLUSION, ROWS)
_DESCRIPTIVE: Final = ("issued_at", "document_url")


def delivered_fields(pair: Pair) -> Fields | None:
    """Return the clinic's fields that the copy has received last. An unconfirmed write counts."""
    sent = pair.gosuslugi.sent
    if sent is None and pair.gosuslugi.presence == Presence.NEVER:
        return None
    return (pair.emias.baseline or {}) | (sent.source if sent else {}) or None


def has_same_content(fields: Fields | None, other: Fields | None) -> bool:
    """Return whether two results have the same status, conclusion and rows."""
    return fields is not None and other is not None and all(fields.get(n) == other.get(n) for n in _CONTENT)


def correction_for(
    pair: Pair, fields: Fields, statement: Statement | None, at: datetime
) -> Correction | None:
    """Return the mark for a new reading. `at` is the time of the change, if there is one."""
    shown = pair.result.shown
    if shown is None or not shown.is_known:
        correction = pair.result.correction
    elif statement is None or fields.get("status") != FINAL or not (change := _change(shown, statement)):
        correction = shown.correction
    else:
        findings = digest(statement.findings)
        pending = pair.result.correction if pair.result.correction != shown.correction else None
        is_marked = pending is not None and pending.findings in (None, findings)
        line = pending.line if pending and is_marked else correction_line(change.value, at)
        correction = Correction(line, 0, findings)
    if correction is None or statement is None:
        return correction
    return None if statement.correction else replace(correction, position=statement.headlines)


def _change(shown: Shown, statement: Statement) -> Change | None:
    if shown.findings is None:
        return shown.difference
    before = shown.findings
    after = statement.findings
    if shown.facts is not None and statement.facts is not None:
        before = replace(before, rows=shown.facts)
        after = replace(after, rows=statement.facts)
    if shown.conditions is not None and statement.conditions is not None:
        before = replace(before, rows=before.rows + shown.conditions)
        after = replace(after, rows=after.rows + statement.conditions)
    if (notes := statement.still_shown(shown.notes)) is not None and statement.notes is not None:
        before = replace(before, lines=before.lines + notes)
        after = replace(after, lines=after.lines + statement.notes)
    removed, added = changed_defects(shown.shared_notes, statement.shared_notes)
    change = compare(replace(before, rows=before.rows + removed), replace(after, rows=after.rows + added))
    return Change.CORRECTED if Change.CORRECTED in (change, shown.difference) else change or shown.difference


def corrected_fields(kind: Kind, stated: Fields, current: Fields) -> list[str]:
    """Return the clinical fields in which the clinic no longer states what a document does.

    An added value, row or line corrects nothing, and neither does a new time of issue or a new link.
    """
    stated = without_correction(stated, written_correction(stated, lines_of(current)))
    fields = (field for field in kind.fields if is_content(kind, field) and field.name not in _DESCRIPTIVE)
    return [
        field.name
        for field in fields
        if not all(part in _parts(field, current) for part in _parts(field, stated))
    ]


def findings_differ(kind: Kind, before: Fields, after: Fields) -> bool:
    """Return whether an edit outdates a signed file. Signing can itself confirm a preliminary result."""
    is_confirmed = after.get(STATUS) == FINAL and before.get(STATUS) != CANCELLED
    names = {*corrected_fields(kind, before, after), *corrected_fields(kind, after, before)}
    return bool(names - {STATUS} if is_confirmed else names)


def _parts(field: Field, fields: Fields) -> list[Any]:
    """Return the separate statements in a field: its lines, its rows that have a finding, or its value."""
    value = field.comparable(fields.get(field.name))
    if field.name == CONCLUSION:
        return [words for line in lines_of(fields) if (words := line.split()) and not is_hidden_note(line)]
    if field.name == ROWS:
        return [
            (row.get("name"), cells_of(row)) for row in value or () if row.get("value") or row.get("flag")
        ]
    return [] if value is None else [value]


def keeps_wording(kind: Kind, pair: Pair) -> bool:
    """Return whether new wording would need another signature. A rejected document needs one in any case."""
    has_copy = pair.gosuslugi.presence == Presence.HERE and pair.gosuslugi.sent is None
    return Side.GOSUSLUGI in kind.sole_writer_sides and pair.rejection is None and has_copy
