"""The marks that medmost adds to a result: critical values, the specimen and corrections.

Marks are not data of the clinic. Two results that differ only in their marks are the same result, so adding a
new kind of mark rewrites no copy (rule: marks-are-not-changes). The functions are pure.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable
from datetime import datetime
from typing import Any, Final

from medmost.domain.kinds import Kind
from medmost.domain.record import Doc, Fields, Pair, Side, SideState
from medmost.domain.states import Presence
from medmost.domain.values.moscow_time import MOSCOW
from medmost.domain.values.normalize import amount

RESULT = "result"
CONCLUSION = "conclusion"
ROWS = "observations"
CRITICAL: Final = "критическ"
"""The start of every remark about a critical value."""
HEADLINE: Final = "Внимание, критическое значение: "
SPECIMEN: Final = "Биоматериал: "
_CORRECTION: Final = re.compile(r"Результат (исправлен|дополнен) \d\d\.\d\d\.\d{4} \d\d:\d\d")
_CORRECTION_BY_SOURCE: Final = re.compile("Результат (исправлен|дополнен), последнее изменение .*")
_CRITICAL_SUFFIX: Final = re.compile(f" — {CRITICAL}[^—]*$")
_WORDED: Final = frozenset({CONCLUSION, ROWS, "title", "taken_at", "document_url", "specimen"})
"""The fields that a connector words itself, so another release or dictionary can change them."""


def critical_name(name: str, remark: str) -> str:
    return f"{name} — {remark}"


def headline(name: str, value: str, unit: str) -> str:
    """Return the line with which the conclusion starts for a critical value."""
    number = re.sub(r"(?<=\d)\.(?=\d)", ",", value)
    return HEADLINE + " ".join(f"{name} {number} {unit}".split())


def mentions(text: str, phrase: str) -> bool:
    """Return whether a text contains every word of a phrase, in any grammatical case."""
    words = re.findall(r"\w+", phrase.casefold())
    patterns = (
        re.escape(word[:-1]) + r"\w{1,2}" if len(word) > 3 else re.escape(word) + r"\w?" for word in words
    )
    return all(re.search(rf"\b{pattern}\b", text.casefold()) for pattern in patterns)


def is_critical(fields: Fields) -> bool:
    return any(line.startswith(HEADLINE) for line in _lines(fields))


def correction_of(fields: Fields) -> str:
    """Return the line that states a result's latest correction, or an empty string."""
    lines = (
        line
        for line in _lines(fields)
        if _CORRECTION.fullmatch(line) or _CORRECTION_BY_SOURCE.fullmatch(line)
    )
    return next(lines, "")


def without_marks(kind: Kind, fields: Fields) -> Fields:
    """Return the fields of a record as the clinic has stated them."""
    if kind.name != RESULT:
        return fields
    lines = _lines(fields)
    own = [
        line for line in lines if not (line.startswith((HEADLINE, SPECIMEN)) or _CORRECTION.fullmatch(line))
    ]
    if len(own) == len(lines):
        return fields
    plain = fields | {CONCLUSION: "\n".join(own).strip() or None}
    if is_critical(fields) and fields.get(ROWS):
        plain[ROWS] = [
            row | {"name": _CRITICAL_SUFFIX.sub("", row.get("name") or "")} for row in fields[ROWS]
        ]
    return plain


def with_previous_marks(kind: Kind, previous: Fields | None, fields: Fields) -> Fields:
    """Return a new reading of a record with the marks that only its previous reading can provide."""
    if kind.name != RESULT or not previous or CONCLUSION not in fields:
        return fields
    if without_marks(kind, previous) == without_marks(kind, fields):
        return previous
    return _with_correction(fields, next(filter(_CORRECTION.fullmatch, _lines(previous)), ""))


def with_marks(kind: Kind, pair: Pair, doc: Doc, fields: Fields, changed_at: datetime) -> Fields:
    """Return the fields of a new version from EMIAS, marked as corrected if a final result has changed."""
    source = pair.emias
    copy = pair.gosuslugi
    if kind.name != RESULT or CONCLUSION not in fields:
        return fields
    previous = source.current or source.baseline
    is_delivered = copy.presence == Presence.HERE or copy.sent is not None
    if fields.get("status") != "final" or (previous and previous.get("status") != "final"):
        change = ""
    elif previous and (is_delivered or pair.superseded):
        change = _change(without_marks(kind, previous), without_marks(kind, fields), source.doc, doc)
    else:  # the outdated copy was withdrawn while this correction was held
        change = "исправлен" if pair.superseded else ""
    if not change:
        return with_previous_marks(kind, previous, fields)
    return _with_correction(fields, f"Результат {change} {changed_at.astimezone(MOSCOW):%d.%m.%Y %H:%M}")


def is_reworded(state: SideState, doc: Doc | None, fields: Fields) -> bool:
    """Return whether a connector has only worded the stored findings of a result differently."""
    if state.current is None or _findings(doc) is None:
        return False
    if any(value != state.current.get(name) for name, value in fields.items() if name not in _WORDED):
        return False
    stored = _findings(state.doc)
    return _values(state.current) == _values(fields) if stored is None else stored == _findings(doc)


def is_worded(doc: Doc | None) -> bool:
    """Return whether the connector of this release has worded a result."""
    return _findings(doc) is not None


def keeps_wording(kind: Kind, pair: Pair) -> bool:
    """Return whether new wording would need another signature. A rejected document needs one in any case."""
    return Side.GOSUSLUGI in kind.sole_writer_sides and pair.rejection is None


def _change(old: Fields, new: Fields, old_doc: Doc | None, new_doc: Doc) -> str:
    """Return the word for the change of a result's findings, or an empty string if there is none."""
    if _findings(new_doc) is None:
        before = _statements(old)
        after = _statements(new)
    elif _findings(old_doc) is None:  # the previous version may be worded by an earlier release
        before = _values(old)
        after = _values(new)
    elif _findings(old_doc) == _findings(new_doc):
        return ""
    else:
        return "дополнен" if _statements(old) < _statements(new) else "исправлен"
    return "" if before == after else "дополнен" if before < after else "исправлен"


def _values(fields: Fields) -> Counter[Any]:
    return Counter(amount(row["value"]) for row in fields.get(ROWS) or () if row.get("value") is not None)


def _statements(fields: Fields) -> Counter[Any]:
    """Return the findings of a result, regardless of their order and of the format of numbers."""
    columns = ("name", "value", "unit", "low", "high", "flag")
    rows = [row for row in fields.get(ROWS) or () if row.get("value") is not None or row.get("flag")]
    cells = (tuple(row.get(name) and amount(row[name]) for name in columns) for row in rows)
    return Counter([*cells, *(" ".join(line.split()) for line in _lines(fields) if line.strip())])


def _findings(doc: Doc | None) -> str | None:
    """Return the digest of the findings in the source, which a connector provides if it words them itself."""
    added = (doc or {}).get("medmost")
    return added.get("findings") if isinstance(added, dict) else None


def _with_correction(fields: Fields, line: str) -> Fields:
    if not line or correction_of(fields):
        return fields
    lines = _lines(fields)
    headlines = [text for text in lines if text.startswith(HEADLINE)]
    return with_lines(fields, [*headlines, line, *(text for text in lines if text not in headlines)])


def with_lines(fields: Fields, lines: Iterable[str]) -> Fields:
    return fields | {CONCLUSION: "\n".join(lines).strip()}


def _lines(fields: Fields) -> list[str]:
    text = fields.get(CONCLUSION)
    return text.split("\n") if isinstance(text, str) else []
