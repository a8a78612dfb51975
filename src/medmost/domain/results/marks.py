"""The marks that medmost adds to a result: critical values, the specimen and corrections.

Marks are derived from the clinic's data and from the pair. They are never recognized in the clinic's text,
because a laboratory can write the same words (rule: marks-are-not-changes). The functions are pure.
"""

import re
from collections.abc import Collection, Iterable
from datetime import datetime
from typing import Final

from medmost.domain.record import Fields
from medmost.domain.results.pair_part import Correction
from medmost.domain.values.moscow_time import MOSCOW

RESULT: Final = "result"
TITLE: Final = "title"
CONCLUSION: Final = "conclusion"
ROWS: Final = "observations"
CRITICAL: Final = "критическ"
"""The start of every remark about a critical value."""
HEADLINE: Final = "Внимание, критическое значение: "
RANGE: Final = "референсные значения: "
SPECIMEN: Final = "Биоматериал: "
HEADING: Final = "Раздел: "
SPECIMEN_NOTE: Final = "Примечание к биоматериалу"
AT_THE_CLINIC: Final = "полный результат можно получить в медицинской организации"
NOTE_NOT_SHOWN: Final = f"здесь не показано, {AT_THE_CLINIC}"
REPORT_NOTE: Final = "Примечание к результату"
INCOMPLETE: Final = f"Часть сведений здесь не показана: {AT_THE_CLINIC}"
STUDY_DATE: Final = "Дата исследования: "
PERFORMER: Final = "Исполнитель: "
_LAST_LINES: Final = (INCOMPLETE, STUDY_DATE, PERFORMER)
"""The beginnings of the lines that a connector can put after all notes."""
_NOTE_HEADING: Final = re.compile(rf"{SPECIMEN_NOTE}(?:(?: \(.*?\))?: )?")
SUSCEPTIBILITIES: Final = frozenset(
    {
        "чувствителен",
        "чувствителен в зависимости от дозы",
        "промежуточная чувствительность",
        "умеренно чувствителен",
        "высокочувствителен",
        "устойчив",
        "нечувствителен",
    }
)
"""The remarks that are shown in their row, because only its position may tell which organism it is about."""
_WRITTEN_CORRECTION: Final = re.compile(r"Результат (исправлен|дополнен) \d\d\.\d\d\.\d{4} \d\d:\d\d")


def marked_name(name: str, remark: str) -> str:
    return f"{name} — {remark}"


def headline(name: str, value: str, unit: str) -> str:
    """Return the line with which the conclusion starts for a critical value."""
    number = re.sub(r"(?<=\d)\.(?=\d)", ",", value)
    return HEADLINE + " ".join(f"{name} {number} {unit}".split())


def correction_line(word: str, at: datetime) -> str:
    return f"Результат {word} {at.astimezone(MOSCOW):%d.%m.%Y %H:%M}"


def mentions(text: str, phrase: str) -> bool:
    """Return whether a text contains every word of a phrase, in any grammatical case."""
    words = re.findall(r"\w+", phrase.casefold())
    patterns = (
        re.escape(word[:-1]) + r"\w{1,2}" if len(word) > 3 else re.escape(word) + r"\w?" for word in words
    )
    return all(re.search(rf"\b{pattern}\b", text.casefold()) for pattern in patterns)


def is_hidden_note(line: str) -> bool:
    """Return whether a line of a connector's conclusion replaces the notes on a specimen."""
    return line.startswith(SPECIMEN_NOTE) and line.endswith(NOTE_NOT_SHOWN)


def specimen_notes_in(fields: Fields | None) -> set[str]:
    """Return the lines of the notes on specimens whose text is in a connector's conclusion."""
    notes = (heading + "\n".join(texts) for heading, texts in paragraphs_of(fields or {}) if heading)
    return {line for note in notes for line in note.split("\n") if not line.endswith(NOTE_NOT_SHOWN)}


def paragraphs_of(fields: Fields) -> list[tuple[str, list[str]]]:
    """Split a connector's conclusion into headings and lines. Only the notes on a specimen have a heading.

    A note can have a line that looks like one of medmost's last lines, so these count only at the very end.
    """
    lines = lines_of(fields)
    last: list[str] = []
    while lines and lines[-1].startswith(_LAST_LINES):
        last.insert(0, lines.pop())
    paragraphs: list[tuple[str, list[str]]] = [("", [])]
    for line in lines:
        if heading := _NOTE_HEADING.match(line):
            paragraphs.append((heading[0], [line[heading.end() :]]))
        elif line.startswith(REPORT_NOTE):
            paragraphs.append(("", [line]))
        else:
            paragraphs[-1][1].append(line)
    return [*paragraphs, ("", last)]


def with_correction(fields: Fields, correction: Correction | None) -> Fields:
    """Return the portal's fields for a reading of the clinic's result."""
    if correction is None or CONCLUSION not in fields:
        return fields
    lines = lines_of(fields)
    lines.insert(correction.position, correction.line)
    return with_lines(fields, lines)


def without_correction(fields: Fields, correction: Correction | None) -> Fields:
    """Reverse `with_correction`. Fields that do not have the line in its position are returned unchanged."""
    lines = lines_of(fields)
    if correction is None or lines[correction.position : correction.position + 1] != [correction.line]:
        return fields
    del lines[correction.position]
    return with_lines(fields, lines)


def written_correction(copy: Fields, clinics_lines: Collection[str] = ()) -> Correction | None:
    """Return the correction line of a copy whose pair has no record of it."""
    for position, line in enumerate(lines_of(copy)):
        if _WRITTEN_CORRECTION.fullmatch(line) and line not in clinics_lines:
            return Correction(line, position)
    return None


def with_lines(fields: Fields, lines: Iterable[str]) -> Fields:
    return fields | {CONCLUSION: "\n".join(lines).strip() or None}


def lines_of(fields: Fields) -> list[str]:
    text = fields.get(CONCLUSION)
    return text.split("\n") if isinstance(text, str) else []
