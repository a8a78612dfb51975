"""The findings of a result, and whether they have changed (rule: marks-are-not-changes).

Findings are the tests, values, units, ranges, flags, specimen and its condition, organism and the clinic's
own text. Added codes, medmost's wording and the order of rows are not findings. The functions are pure.
"""

import re
import unicodedata
from collections import Counter
from collections.abc import Iterable, Sequence
from functools import reduce
from hashlib import blake2b
from typing import Any, Final, NamedTuple

import msgspec

from medmost.domain.record import Fields
from medmost.domain.results.marks import (
    NOTE_NOT_SHOWN,
    ROWS,
    is_hidden_note,
    lines_of,
    mentions,
    specimen_notes_in,
)
from medmost.domain.results.pair_part import Change, Findings, SharedNotes
from medmost.domain.values.normalize import amount

STATED: Final = "stated"
"""The member of `medmost` in which a connector that words a result itself provides its `Statement`."""
DIGEST_BYTES: Final = 6
_CELLS: Final = ("value", "unit", "low", "high", "flag")
_DATE_IN_NAME: Final = re.compile(r" \(\d\d\.\d\d\.\d{4}[\d :]*\)")
_SEPARATOR: Final = re.compile(r"[:;,] | — |[()]")
"""The punctuation with which medmost joins the clinic's phrases."""


class Statement(NamedTuple):
    """What the clinic's document states, before medmost has worded it.

    Attributes:
        headlines: The number of lines about critical values with which the conclusion starts.
        context: The lines of the conclusion that apply to every row.
        correction: The line in which the source itself reports a correction.
        unmarked: The fields without any mark, unless a connector has worded them.
        facts: A finer form of `findings.rows`, in which an addition to a row changes no other digest.
            It is compared only if both versions have it. A past version cannot be rewritten.
        sole_organisms: The names of susceptibility rows, each with the only organism in its panel.
        conditions: The digests of the warnings about the specimens. They are compared only if both versions
            have them.
        notes: The digests of the lines of the notes on the specimens and the report, in order. They are
            compared only if both versions have them.
        hidden_notes: The digests that release 0.10.0 gave the notes on shared specimens, which `notes` omits.
            It is None if there are no notes, or if an earlier release has worded the document.
        shared_notes: The notes on shared specimens. Those that are shown are findings. They are compared only
            if both versions have them, because release 0.11.0 stored no changes of them.
        details: The lines and the parts of names that state a method or a fasting status. Adding one changes
            no finding, but replacing one does.
    """

    findings: Findings
    headlines: int = 0
    context: Sequence[str] = ()
    correction: str = ""
    unmarked: Fields | None = None
    facts: tuple[bytes, ...] | None = None
    sole_organisms: Sequence[Sequence[str]] = ()
    conditions: tuple[bytes, ...] | None = None
    notes: tuple[bytes, ...] | None = None
    hidden_notes: tuple[bytes, ...] | None = None
    details: Sequence[str] = ()
    shared_notes: SharedNotes | None = None

    def still_shown(self, earlier_notes: tuple[bytes, ...] | None) -> tuple[bytes, ...] | None:
        """Return the `notes` of an earlier statement without those that this one hides."""
        if not (earlier_notes and self.hidden_notes):
            return earlier_notes
        hidden = set(self.hidden_notes).difference(self.notes or ())
        return tuple(note for note in earlier_notes if note not in hidden)

    def agrees_with(self, other: Statement) -> bool:
        """Return whether a later statement has the same findings."""
        notes = (other.still_shown(self.notes), other.notes)
        defects = changed_defects(self.shared_notes, other.shared_notes)
        details = ((self.facts, other.facts), (self.conditions, other.conditions), notes, defects)
        has_same_details = all(None in both or both[0] == both[1] for both in details)
        return (
            has_same_details and self.findings == other.findings and set(self.details) <= set(other.details)
        )


def changed_defects(
    before: SharedNotes | None, after: SharedNotes | None
) -> tuple[tuple[bytes, ...], tuple[bytes, ...]]:
    """Return the shown notes that the clinic has removed and added. A new vocabulary changes neither."""
    if before is None or after is None:
        return (), ()
    return _absent(before.shown, after), _absent(after.shown, before)


def has_new_hidden_note(before: SharedNotes | None, after: SharedNotes | None) -> bool:
    return before is not None and after is not None and bool(_absent(after.hidden, before))


def _absent(notes: tuple[bytes, ...], other: SharedNotes) -> tuple[bytes, ...]:
    return tuple(note for note in notes if note not in (*other.shown, *other.hidden))


def digest(finding: Any) -> bytes:
    return blake2b(msgspec.json.encode(finding, order="sorted"), digest_size=DIGEST_BYTES).digest()


def line_digests(texts: Iterable[str]) -> tuple[bytes, ...]:
    """Return the digest of each line that is not empty. Spacing does not count."""
    lines = (line.split() for text in texts for line in unicodedata.normalize("NFC", text).splitlines())
    return tuple(digest(words) for words in lines if words)


def cells_of(row: Fields) -> list[Any]:
    return [amount(row.get(name)) for name in _CELLS]


def compare(before: Findings, after: Findings) -> Change | None:
    """Return how the findings have changed. The order of the clinic's own lines counts."""
    remaining_lines = iter(after.lines)
    keeps_lines = all(line in remaining_lines for line in before.lines)
    if not keeps_lines or Counter(before.rows) - Counter(after.rows):
        return Change.CORRECTED
    is_longer = len(after.rows) > len(before.rows) or len(after.lines) > len(before.lines)
    return Change.EXTENDED if is_longer else None


def compare_wordings(
    copy: Fields, fields: Fields, statement: Statement, *, is_edit: bool = False
) -> Change | None:
    """Return how a reading differs from a copy that another release or mapping has worded.

    New wording adds context or moves it. A copy is therefore wrong if the reading no longer says all of it.
    If the clinic has edited the record since, an added word or cell is a change too, as in "not detected".
    """

    def context(text: str) -> str:
        organisms = {organism for name, organism in statement.sole_organisms if text.startswith(name)}
        if is_edit and len(organisms) > 1:  # the edit may have exchanged values between their panels
            organisms = set()
        return " ".join([str(fields.get("title") or ""), *statement.context, *organisms])

    unmatched = _measured_rows(fields)
    # The longest names come first, because a shorter one may be part of several.
    for row in sorted(_measured_rows(copy), key=lambda row: -len(_name(row))):
        counterparts = [other for other in unmatched if _restates(other, row, context(_name(other)))]
        if is_edit:
            counterparts = [other for other in counterparts if _repeats(other, row)]
        if (counterpart := min(counterparts, key=lambda other: len(_name(other)), default=None)) is None:
            return Change.CORRECTED
        unmatched.remove(counterpart)
    lines = lines_of(fields)
    rows = fields.get(ROWS) or ()
    texts = [*lines, *(f"{_name(row)}: {row.get('value') or ''}" for row in rows), ""]
    phrases = {phrase for text in (*texts, *statement.context) for phrase in _phrases(text)}
    for line in set(lines_of(copy)) - {*lines, *filter(is_hidden_note, lines_of(copy))}:
        if not any(mentions(f"{text} {context(text)}", _DATE_IN_NAME.sub("", line)) for text in texts):
            return Change.CORRECTED
        if is_edit and not phrases.issuperset(_phrases(line.rpartition(": ")[2])):
            return Change.CORRECTED
    has_new_lines = not set(statement.findings.lines) <= set(line_digests(lines_of(copy)))
    return Change.EXTENDED if unmatched or has_new_lines else None


def only_adds_details(stored: Fields, fields: Fields, statement: Statement) -> bool:
    """Return whether a reading with the same findings words its rows and conclusion as the stored one does.

    It may add `Statement.details`, and hide or show notes.
    """

    def plain(text: str) -> str:
        return reduce(lambda rest, detail: rest.replace(detail, ""), statement.details, text)

    def rows(of: Fields) -> list[Fields]:
        return [row | {"name": plain(_name(row))} for row in of.get(ROWS) or ()]

    notes = specimen_notes_in(fields) if statement.hidden_notes else set()
    lines = {plain(line) for line in set(lines_of(fields)) - notes if not line.endswith(NOTE_NOT_SHOWN)}
    return rows(stored) == rows(fields) and lines <= {"", *map(plain, lines_of(stored))}


def _measured_rows(fields: Fields) -> list[Fields]:
    return [row for row in fields.get(ROWS) or () if row.get("value") is not None or row.get("flag")]


def _name(row: Fields) -> str:
    return str(row.get("name") or "")


def _restates(row: Fields, earlier: Fields, context: str) -> bool:
    """Return whether a row has all values and words of an earlier one. A date is not a finding."""
    cells = zip(cells_of(earlier), cells_of(row), strict=True)
    has_values = all(old in (None, new) for old, new in cells)
    return has_values and mentions(f"{_name(row)} {context}", _DATE_IN_NAME.sub("", _name(earlier)))


def _repeats(row: Fields, earlier: Fields) -> bool:
    """Return whether a row has the same cells as an earlier one, and its test's name as a whole phrase."""
    test = _phrases(_name(earlier).rpartition(": ")[2])[:1]
    return cells_of(row) == cells_of(earlier) and set(test) <= set(_phrases(_name(row)))


def _phrases(text: str) -> list[str]:
    parts = _SEPARATOR.split(_DATE_IN_NAME.sub("", text).casefold())
    return [" ".join(part.split()) for part in parts if part.strip()]
