"""Formatting of values for display, including character-level differences between two values."""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from difflib import SequenceMatcher
from typing import Any, Final

import orjson

from medmost.domain.values.moscow_time import MOSCOW
from medmost.domain.wait_reasons import explain
from medmost.i18n.choices import RESOLUTION_LABELS
from medmost.i18n.labels import Choices, Label
from medmost.i18n.names import Lang, duration, kind_name, parse, system_name
from medmost.translation import EMPTY, Message, pgettext
from medmost.translation import gettext as _

MAX_DIFF_CHARS = 2000
"""Maximum length for a character-level diff. Longer diffs are too slow to compute and hard to read."""

MIN_DIFF_SIMILARITY: Final = 0.5
"""Less similar values are unrelated, so the characters that they happen to share are not worth showing."""

DATE_FORMATS: Final[Mapping[Lang, str]] = {"ru": "%d.%m.%Y", "en": "%Y-%m-%d"}

_DATE: Final = re.compile(r"(\d{4})-(\d\d)-(\d\d)(?:T(\d\d:\d\d)(?::00|(:\d\d(?:\.\d+)?))?(?:\+03:00)?)?")

_SAFETY_STOP: Final = re.compile(r"(\w+):(\w+)(?:/(\d+))?")

_LATIN: Final = re.compile("[A-Za-z]+")

_CYRILLIC: Final = re.compile("[А-Яа-яЁё]")

_LOOKALIKE_CHARACTERS: Final = {
    "\u2010\u2011\u2012\u2013\u2212": "hyphen",
    "\u00a0\u202f\u2009": "space",
}

DiffFragment = tuple[str, bool]
"""A text fragment, and whether it differs from the other side's value."""

CODE_LABELS: Final = Choices(
    {
        "abnormal": Label("Abnormal"),
        "active": Label("Active"),
        "arrived": Label("Arrived"),
        "booked": Label("Booked"),
        "busy": Label("Busy"),
        "cancelled": Label("Canceled"),
        "closed": Label("Closed"),
        "diagnostic": Label("Diagnostic study"),
        "doctor": Label("Doctor"),
        "female": Label("Female"),
        "final": Label("Final"),
        "free": Label("Free"),
        "fulfilled": Label("Completed"),
        "high": Label("High"),
        "laboratory": Label("Laboratory test"),
        "low": Label("Low"),
        "male": Label("Male"),
        "normal": Label("Normal"),
        "noshow": Label("No-show"),
        "old": Label("Old format"),
        "patient": Label("Patient"),
        "preliminary": Label("Preliminary"),
        "registry": Label("Front desk"),
        "rejected": Label("Rejected"),
        "single": Label("Unified format"),
        "temporary": Label("Temporary certificate"),
    }
)
"""The codes of the built-in kinds."""

SAFETY_STOP_REASON_LABELS: Final = Choices(
    {
        "changes": Label("Changes counted: {seen}; limit without review: {allowed}."),
        "deletes": Label("Deletions counted: {seen}; limit without review: {allowed}."),
        "flips": Label("The systems repeatedly overwrote the same field: {seen}."),
        "listed": Label("The system listed {seen} records; {allowed} were known."),
        "versions": Label("Outdated records counted: {seen}; limit without review: {allowed}."),
    }
)

STEP_LABELS: Final = Choices(
    {
        "bulk": Label("Records"),
        "recent": Label("The last 90 days"),
        "deliveries": Label("Deliveries"),
        "links": Label("Consents"),
        "slices": Label("audit slices"),
    }
)


def as_text(value: Any) -> str:
    if value is None:
        return ""
    return value if isinstance(value, str) else orjson.dumps(value, option=orjson.OPT_INDENT_2).decode()


def record_label(person: str, about: list[str], lang: Lang) -> str:
    """Join a patient's name and the title and date of a record."""
    return " · ".join(filter(None, (person, ", ".join(format_value(text, {}, lang) for text in about))))


def format_key(key: str | None, lang: Lang) -> str:
    """Format a record's masked key for display. A time in it, such as a slot's start, is localized."""
    parts = (key or "").split(" ")
    return " ".join(format_value(part, {}, lang) if "T" in part else part for part in parts)


def format_value(value: Any, codes: Mapping[str, str], lang: Lang) -> str:
    """Format a canonical value for display. Codes become labels, and dates are localized.

    `codes` contains the Russian labels of the field's codes. Built-in codes also have English labels.
    """
    if isinstance(value, str):
        if value in codes:
            return codes[value] if lang == "ru" else CODE_LABELS[lang].get(value, value)
        if match := _DATE.fullmatch(value):
            year, month, day, time, seconds = match.groups("")
            date = f"{day}.{month}.{year}" if lang == "ru" else f"{year}-{month}-{day}"
            return f"{date} {time}{seconds}".rstrip()
    if isinstance(value, bool):
        return (_("yes") if value else _("no")).text(lang)
    if isinstance(value, list) and value and all(isinstance(row, dict) for row in value):
        return "\n".join(
            " · ".join(format_value(cell, codes, lang) for cell in row.values() if cell) for row in value
        )
    return as_text(value)


def compared(value: Any, other: Any) -> list[DiffFragment]:
    """Split `value` into fragments and mark those that differ from `other`, or all of an unrelated value."""
    a = as_text(value)
    b = as_text(other)
    if max(len(a), len(b)) > MAX_DIFF_CHARS:
        return [(a, a != b)]
    pieces: list[DiffFragment] = []
    for opcode, start, end, __, __ in SequenceMatcher(None, a, b, autojunk=False).get_opcodes():
        if start != end:
            pieces.append((a[start:end], opcode != "equal"))
    # Sorting gives both values the same verdict, because the ratio depends on the order.
    first, second = sorted((a.casefold(), b.casefold()))
    is_related = SequenceMatcher(None, first, second, autojunk=False).ratio() >= MIN_DIFF_SIMILARITY
    return pieces if is_related or not a or subtle_differences(pieces) else [(a, True)]


def compared_whole(value: str, other: str) -> list[DiffFragment]:
    """Mark a value that differs from `other` as a whole. In a list, mark each row that `other` lacks."""
    rows = value.splitlines()
    other_rows = other.splitlines()
    if value == other or sorted(rows) == sorted(other_rows):
        return [(value, value != other)] if value else []
    unmatched = Counter(rows) - Counter(other_rows)
    return [(line, row in unmatched) for row, line in zip(rows, value.splitlines(keepends=True), strict=True)]


def subtle_differences(parts: Sequence[DiffFragment]) -> list[str]:
    """Return the types of differences that are hard to see.

    These are Latin letters in Cyrillic text and variants of the hyphen and the space.
    """
    full_text = "".join(text for text, _ in parts)
    differing = [text for text, differs in parts if differs]
    keys = {
        key
        for characters, key in _LOOKALIKE_CHARACTERS.items()
        for text in differing
        if set(text) & set(characters)
    }
    if _CYRILLIC.search(full_text) and any(_LATIN.fullmatch(text) for text in differing):
        keys.add("latin")
    return sorted(keys)


def at(moment: float | str | None, lang: Lang = "ru") -> str:
    """Format a Unix timestamp or an ISO 8601 string in Moscow time, to the second."""
    if moment is None or moment == "":
        return ""
    time = datetime.fromisoformat(moment) if isinstance(moment, str) else datetime.fromtimestamp(moment, UTC)
    return time.astimezone(MOSCOW).strftime(f"{DATE_FORMATS[lang]} %H:%M:%S")


def short_time(time: datetime, lang: Lang) -> str:
    """Format a time in Moscow time, to the minute. The date is omitted if it is today."""
    local = time.astimezone(MOSCOW)
    is_today = local.date() == datetime.now(MOSCOW).date()
    return local.strftime("%H:%M" if is_today else f"{DATE_FORMATS[lang]} %H:%M")


def format_number(value: float, lang: Lang) -> str:
    """Format a number with thousands separators: 1 234 567 in Russian and 1,234,567 in English."""
    text = f"{value:,}"
    return text.replace(",", "\u00a0") if lang == "ru" else text


def describe_safety_stop(reason: str, lang: Lang, *, with_count: bool = True) -> str:
    """Format the reason for a safety stop (`SafetyStopVerdict.why`) as a message with its counts.

    A page that counts the held changes omits the count that exceeded the limit, because the two differ.
    """
    match = _SAFETY_STOP.fullmatch(reason)
    if match and not with_count and match[1] in ("changes", "deletes", "versions"):
        label = Label("Limit without review: {allowed}. Some changes may have been sent before the stop.")
        return label.text(lang).format(allowed=match[3])
    text = SAFETY_STOP_REASON_LABELS[lang].get(match[1]) if match else None
    return text.format(seen=match[2], allowed=match[3]) if match and text else reason


def decider(name: str | None, lang: Lang) -> str:
    """Return the user who resolved a conflict or, if a rule resolved it, the system whose value was used."""
    rule, _, side = (name or "").partition("owner ")
    return RESOLUTION_LABELS[lang][side] if side and not rule else name or ""


def delivery_reason(reason: str, lang: Lang) -> str:
    """Return the error code of a delivery's last attempt, or a description if it has no code."""
    return reason if reason.startswith("MM-") else explain(reason).text(lang)


def step_name(step: str, lang: Lang) -> str:
    """Return the display name of a progress step: a kind, optionally with a system, or a named step."""
    names = [system_name(kind_name(part, lang), lang) for part in step.split(" ")]
    return STEP_LABELS[lang].get(step) or " · ".join(names)


def advice_for_console(text: str, lang: Lang) -> str:
    """Replace the commands in an advice text with the corresponding console labels.

    For example, `medmost audit` becomes «Сверки и миграции».
    """
    return _COMMAND.sub(lambda match: f"«{_COMMAND_LABELS[match[1]].text(lang)}»", text)


_COMMAND_LABELS: Final = {
    "safety-stops release": Label("Resume synchronization"),
    "audit": Label("Audits and migrations"),
    "check": Label("Systems"),
    "mapping diff": Label("Field mappings"),
    "mapping apply": Label("Approve"),
    "mapping drift": Label("Format changes"),
    "entries list": Label("Double entry"),
    "gate show": Label("Promotion criteria"),
}

_COMMAND: Final = re.compile(f"medmost ({'|'.join(_COMMAND_LABELS)})")


def translate_value_class(value_class: str, lang: Lang) -> str:
    """Translate the description of a value's type (`mapping.value_errors.value_class`)."""
    if value_class in _VALUE_CLASSES:
        return _VALUE_CLASSES[value_class].text(lang)
    if lang == "en":
        return value_class
    if value_class.startswith("MM-"):  # an error code, possibly with a size
        return value_class.replace(" MB", " МБ")
    match = _SIZED_VALUE_CLASS.fullmatch(value_class)
    if match is None:
        return _DATE_PATTERN.sub(lambda pattern: pattern[0].translate(_DATE_LETTERS), value_class)
    return f"{_SIZE_WORDS[match[1]].ru} {match[2]} {_CONTENT_WORDS.get(match[3], EMPTY).ru}".rstrip()


def describe_value_class(value_class: str) -> Message:
    """Return the description of an actual or expected value in both languages."""
    return Message(translate_value_class(value_class, "ru"), translate_value_class(value_class, "en"))


_SIZED_VALUE_CLASS: Final = re.compile(r"(text of|list of) (\d+)(?: (letters|digits|characters))?")

_SIZE_WORDS: Final = {word.en: word for word in (_("text of"), _("list of"))}
_CONTENT_WORDS: Final = {"letters": _("(letters)"), "digits": _("(digits)")}
_VALUE_CLASSES: Final = {
    phrase.en: phrase
    for phrase in (
        pgettext("value class", "missing"),
        _("yes or no"),
        _("number"),
        _("object"),
        _("a list"),
        _("an object"),
        _("text"),
        _("a number"),
        _("true, false"),
        _("a number of at most 15 digits"),
        _("a date"),
        _("a name that is not masked"),
        _("16 digits"),
        _("NNNNPPXXX"),
    )
} | {
    "a whole number": _("an integer"),
    "a whole number of at most 15 digits": _("an integer of at most 15 digits"),
    "a date of the calendar": _("a valid date"),
    "a time of the calendar": _("a valid time"),
    "a date since 1800": _("a date in 1800 or later"),
    "a time since 1930": _("a time in 1930 or later"),
    "a number since 1970": _("a Unix timestamp"),
    "11 digits with right check digits": _("11 digits with a valid checksum"),
    "10 / 12 digits": _("10 or 12 digits"),
    "13 / 15 digits": _("13 or 15 digits"),
}
"""The display texts of the fixed phrases that mapping errors use for actual and expected values.

The phrases are stored with invalid records and appear in JSON, so only their display texts can be reworded.
"""

_DATE_LETTERS: Final = str.maketrans("YMDHS", "ГМДЧС")
_DATE_PATTERN: Final = re.compile(r"\b(?:YYYY|MM|DD|HH|SS)(?:[-.:/ T]?(?:YYYY|MM|DD|HH|SS))+\b")
"""Matches a date pattern such as YYYY-MM-DD. Any other text can be a code, which must not be translated."""


def short_duration(value: float | None, lang: Lang) -> str:
    """Format a duration using only its largest unit, for use in tables."""
    return "–" if value is None else " ".join(duration(value, lang).split(" ")[:2])


def pause_note(item: Mapping[str, Any], lang: Lang) -> str:
    """Describe who set a pause, when it ends and why. Missing details are omitted."""
    until = parse(item.get("until"))
    parts = [item.get("by", ""), f"{Label('until').text(lang)} {short_time(until, lang)}" if until else ""]
    return ": ".join(filter(None, (", ".join(filter(None, parts)), item.get("reason", ""))))


def describe_count(count: int, margin: int, lang: Lang) -> str:
    """Format a number, and mark it as an estimate if it has a margin of error."""
    return describe_estimate(count, margin).text(lang) if margin else format_number(count, lang)


def describe_estimate(count: int, margin: int) -> Message:
    def number(value: int) -> Message:
        return Message(format_number(value, "ru"), format_number(value, "en"))

    if count <= margin:
        return _("fewer than {count}").format(count=number(count + margin))
    return _(t"about {number(count)}")
