"""Formatting of values for display, including character-level differences between two values."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from difflib import SequenceMatcher
from typing import Any, Final

import orjson

from medmost.domain.values.moscow_time import MOSCOW
from medmost.i18n.names import Lang, duration, kind_name, parse, system_name
from medmost.i18n.texts import TEXTS

MAX_DIFF_CHARS = 2000
"""Maximum length for a character-level diff. Longer diffs are too slow to compute and hard to read."""


_DATE: Final = re.compile(r"(\d{4})-(\d\d)-(\d\d)(?:T(\d\d:\d\d)(?::00)?(?:\+03:00)?)?")


_BRAKE: Final = re.compile(r"(\w+):(\w+)(?:/(\d+))?")


_LATIN: Final = re.compile("[A-Za-z]+")


_CYRILLIC: Final = re.compile("[А-Яа-яЁё]")


_LOOKALIKE_CHARACTERS: Final = {
    "\u2010\u2011\u2012\u2013\u2212": "sign_hyphen",
    "\u00a0\u202f\u2009": "sign_space",
}


DiffFragment = tuple[str, bool]
"""A text fragment, and whether it differs from the other side's value."""


def as_text(value: Any) -> str:
    if value is None:
        return ""
    return value if isinstance(value, str) else orjson.dumps(value, option=orjson.OPT_INDENT_2).decode()


def format_value(value: Any, codes: Mapping[str, str], lang: Lang) -> str:
    """Format a canonical value for display. In Russian, codes become labels and dates become DD.MM.YYYY."""
    if lang == "ru" and isinstance(value, str):
        if value in codes:
            return codes[value]
        if match := _DATE.fullmatch(value):
            year, month, day, time = match.groups()
            return f"{day}.{month}.{year}{' ' + time if time else ''}"
    if isinstance(value, bool):
        return {("ru", True): "да", ("ru", False): "нет", ("en", True): "yes", ("en", False): "no"}[
            lang, value
        ]
    if isinstance(value, list) and value and all(isinstance(row, dict) for row in value):
        return "\n".join(
            " · ".join(format_value(cell, codes, lang) for cell in row.values() if cell) for row in value
        )
    return as_text(value)


def compared(value: Any, other: Any) -> list[DiffFragment]:
    """Split `value` into fragments and mark those that differ from `other`."""
    a, b = as_text(value), as_text(other)
    if max(len(a), len(b)) > MAX_DIFF_CHARS:
        return [(a, a != b)]
    pieces: list[DiffFragment] = []
    for opcode, start, end, _, _ in SequenceMatcher(None, a, b, autojunk=False).get_opcodes():
        if start != end:
            pieces.append((a[start:end], opcode != "equal"))
    return pieces


def look_alike(parts: Sequence[DiffFragment]) -> list[str]:
    """Return message keys for differences that are hard to see.

    These are Latin letters in Cyrillic text and variants of the hyphen and the space.
    """
    full_text, differing = "".join(text for text, _ in parts), [text for text, differs in parts if differs]
    keys = {
        key
        for characters, key in _LOOKALIKE_CHARACTERS.items()
        for text in differing
        if set(text) & set(characters)
    }
    if _CYRILLIC.search(full_text) and any(_LATIN.fullmatch(text) for text in differing):
        keys.add("sign_latin")
    return sorted(keys)


def at(moment: float | str | None) -> str:
    """Format a Unix timestamp or an ISO 8601 string in Moscow time."""
    if moment is None or moment == "":
        return ""
    time = datetime.fromisoformat(moment) if isinstance(moment, str) else datetime.fromtimestamp(moment, UTC)
    return f"{time.astimezone(MOSCOW):%d.%m.%Y %H:%M:%S}"


def brake_in_words(reason: str, lang: Lang) -> str:
    """Format the reason for a brake (`domain.brakes.BrakeVerdict.why`) as a message with its counts."""
    match = _BRAKE.fullmatch(reason)
    text = TEXTS[lang].get(f"brake_{match[1]}") if match else None
    return text.format(seen=match[2], allowed=match[3]) if match and text else reason


def decider(name: str | None, lang: Lang) -> str:
    """Return the user who resolved a conflict or, if a rule resolved it, the system whose value was used."""
    rule, _, side = (name or "").partition("owner ")
    return TEXTS[lang][f"how_{side}"] if side and not rule else name or ""


def step_name(step: str, lang: Lang) -> str:
    """Return the display name of a progress step: a kind, optionally with a system, or a named step."""
    names = [system_name(kind_name(part, lang), lang) for part in step.split(" ")]
    return TEXTS[lang].get(f"step_{step}") or " · ".join(names)


def by_page(text: str, lang: Lang) -> str:
    """Replace the commands in an advice text with the corresponding console labels.

    For example, `medmost audit` becomes «Сверки и миграции».
    """
    return _COMMAND.sub(lambda match: f"«{TEXTS[lang][_COMMAND_LABELS[match[1]]]}»", text)


_COMMAND_LABELS: Final = {
    "brakes release": "release_brake", "audit": "menu_runs", "check": "menu_systems",
    "mapping diff": "menu_mappings",
    "mapping apply": "agree", "mapping drift": "menu_drift", "entries list": "menu_entries",
    "gate show": "gate",
}  # fmt: skip


_COMMAND: Final = re.compile(f"medmost ({'|'.join(_COMMAND_LABELS)})")


def found_in(value_class: str, lang: Lang) -> str:
    """Translate the description of a value's type (`mapping.value_errors.value_class`)."""
    if lang == "en":
        return value_class
    match = _SIZED_VALUE_CLASS.fullmatch(value_class)
    if match is None:
        return _VALUE_CLASSES_RU.get(value_class) or value_class.translate(_DATE_LETTERS)
    return f"{_VALUE_CLASSES_RU[match[1]]} {match[2]} {_VALUE_CLASSES_RU.get(match[3], '')}".rstrip()


_SIZED_VALUE_CLASS: Final = re.compile(r"(text of|list of) (\d+)(?: (letters|digits|characters))?")


_VALUE_CLASSES_RU: Final = {
    "text of": "текст, знаков:", "list of": "список, строк:", "letters": "(буквы)", "digits": "(цифры)",
    "characters": "", "missing": "пусто", "yes or no": "да или нет", "number": "число", "object": "объект",
    "a list": "список", "an object": "объект", "text": "текст", "a number": "число",
    "a whole number": "целое число",
    "true, false": "да или нет", "a date of the calendar": "дата календаря",
    "a time of the calendar": "время календаря", "a date since 1800": "дата не раньше 1800 года",
    "a number of at most 15 digits": "число до 15 цифр",
    "a whole number of at most 15 digits": "целое число до 15 цифр",
    "a date": "дата", "a time since 1930": "время не раньше 1930 года",
    "a number since 1970": "число секунд или миллисекунд с 1970 года",
    "a name that is not masked": "имя без звёздочек", "16 digits": "16 цифр",
    "11 digits with right check digits": "11 цифр с верным контрольным числом",
    "10 / 12 digits": "10 или 12 цифр", "13 / 15 digits": "13 или 15 цифр", "NNNNPPXXX": "9 знаков",
}  # fmt: skip
"""Russian translations of the fixed phrases that mapping errors use for actual and expected values."""


_DATE_LETTERS: Final = str.maketrans("YMDHS", "ГМДЧС")
"""Translates the remaining descriptions, which are date patterns such as YYYY-MM-DD."""


def lasting(value: float | None, lang: Lang) -> str:
    """Format a duration using only its largest unit, for use in tables."""
    return "–" if value is None else " ".join(duration(value, lang).split(" ")[:2])


def pause_note(item: Mapping[str, Any], lang: Lang) -> str:
    """Describe who set a pause, when it ends and why. Missing details are omitted."""
    texts, until = TEXTS[lang], parse(item.get("until"))
    parts = [item.get("by", ""), f"{texts['until']} {until.astimezone(MOSCOW):%d.%m %H:%M}" if until else ""]
    return ": ".join(filter(None, (", ".join(filter(None, parts)), item.get("reason", ""))))
