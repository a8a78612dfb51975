"""Values as a person compares them: every kind of value as text, the characters that differ marked."""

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

LONGEST = 2000


"""Characters compared; beyond that a comparison takes too long, and nobody reads it."""


_DATE: Final = re.compile(r"(\d{4})-(\d\d)-(\d\d)(?:T(\d\d:\d\d)(?::00)?(?:\+03:00)?)?")


_BRAKE: Final = re.compile(r"(\w+):(\w+)(?:/(\d+))?")


_LATIN: Final = re.compile("[A-Za-z]+")


_CYRILLIC: Final = re.compile("[А-Яа-яЁё]")


_SIGNS: Final = {"\u2010\u2011\u2012\u2013\u2212": "sign_hyphen", "\u00a0\u202f\u2009": "sign_space"}


Piece = tuple[str, bool]


"""Text, and whether the other side has something else there."""


def as_text(value: Any) -> str:
    if value is None:
        return ""
    return value if isinstance(value, str) else orjson.dumps(value, option=orjson.OPT_INDENT_2).decode()


def in_words(value: Any, codes: Mapping[str, str], lang: Lang) -> str:
    """A canonical value as people write it: a code by its word, a date by its day, month and year."""
    if lang == "ru" and isinstance(value, str):
        if value in codes:
            return codes[value]
        if found := _DATE.fullmatch(value):
            year, month, day, time = found.groups()
            return f"{day}.{month}.{year}{' ' + time if time else ''}"
    if isinstance(value, bool):
        return {("ru", True): "да", ("ru", False): "нет", ("en", True): "yes", ("en", False): "no"}[
            lang, value
        ]
    if isinstance(value, list) and value and all(isinstance(row, dict) for row in value):
        return "\n".join(
            " · ".join(in_words(one, codes, lang) for one in row.values() if one) for row in value
        )
    return as_text(value)


def compared(mine: Any, other: Any) -> list[Piece]:
    """`mine` in pieces, those marked that `other` does not have there."""
    a, b = as_text(mine), as_text(other)
    if max(len(a), len(b)) > LONGEST:
        return [(a, a != b)]
    found: list[Piece] = []
    for what, begin, end, _, _ in SequenceMatcher(None, a, b, autojunk=False).get_opcodes():
        if begin != end:
            found.append((a[begin:end], what != "equal"))
    return found


def look_alike(parts: Sequence[Piece]) -> list[str]:
    """Words for what the eye cannot tell apart: Latin letters among Russian ones, another hyphen."""
    whole, differing = "".join(text for text, _ in parts), [text for text, differs in parts if differs]
    found = {word for signs, word in _SIGNS.items() for text in differing if set(text) & set(signs)}
    if _CYRILLIC.search(whole) and any(_LATIN.fullmatch(text) for text in differing):
        found.add("sign_latin")
    return sorted(found)


def at(moment: float | str | None) -> str:
    """A time in Moscow, from seconds since 1970 or ISO."""
    if moment is None or moment == "":
        return ""
    time = datetime.fromisoformat(moment) if isinstance(moment, str) else datetime.fromtimestamp(moment, UTC)
    return f"{time.astimezone(MOSCOW):%d.%m.%Y %H:%M:%S}"


def brake_in_words(why: str, lang: Lang) -> str:
    """Why a brake holds (`domain.guard.BrakeVerdict.why`), with its numbers."""
    found = _BRAKE.fullmatch(why)
    text = TEXTS[lang].get(f"brake_{found[1]}") if found else None
    return text.format(seen=found[2], allowed=found[3]) if found and text else why


def decider(name: str | None, lang: Lang) -> str:
    """Who has decided a conflict; where a rule has, whose value it took."""
    rule, _, side = (name or "").partition("owner ")
    return TEXTS[lang][f"how_{side}"] if side and not rule else name or ""


def step_name(step: str, lang: Lang) -> str:
    """A step of long work: a kind, at a system or at both, or a word of its own."""
    names = [system_name(kind_name(one, lang), lang) for one in step.split(" ")]
    return TEXTS[lang].get(f"step_{step}") or " · ".join(names)


def by_page(text: str, lang: Lang) -> str:
    """Puts pages in place of the commands that advice names: «Сверки и миграции», not `medmost audit`."""
    return _COMMAND.sub(lambda found: f"«{TEXTS[lang][_PAGES[found[1]]]}»", text)


_PAGES: Final = {
    "brakes release": "release_brake", "audit": "menu_runs", "check": "menu_systems",
    "mapping diff": "menu_mappings",
    "mapping apply": "agree", "mapping drift": "menu_drift", "entries list": "menu_entries",
    "gate show": "gate",
}  # fmt: skip


_COMMAND: Final = re.compile(f"medmost ({'|'.join(_PAGES)})")


def found_in(value_class: str, lang: Lang) -> str:
    """What sort of thing was found in a record (`mapping.problems.value_class`), as people say it."""
    if lang == "en":
        return value_class
    match = _SORT.fullmatch(value_class)
    if match is None:
        return _SORTS.get(value_class) or value_class.translate(_DATE_LETTERS)
    return f"{_SORTS[match[1]]} {match[2]} {_SORTS.get(match[3], '')}".rstrip()


_SORT: Final = re.compile(r"(text of|list of) (\d+)(?: (letters|digits|characters))?")


_SORTS: Final = {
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


"""Closed words of the mapping: what was found, and what is allowed."""


_DATE_LETTERS: Final = str.maketrans("YMDHS", "ГМДЧС")


"""What is left of them are patterns such as YYYY-MM-DD."""


def lasting(value: float | None, lang: Lang) -> str:
    """The largest unit is enough in a table."""
    return "–" if value is None else " ".join(duration(value, lang).split(" ")[:2])


def pause_note(item: Mapping[str, Any], lang: Lang) -> str:
    """Who has paused something, until when and why; nothing where nobody knows."""
    words, until = TEXTS[lang], parse(item.get("until"))
    parts = [item.get("by", ""), f"{words['until']} {until.astimezone(MOSCOW):%d.%m %H:%M}" if until else ""]
    return ": ".join(filter(None, (", ".join(filter(None, parts)), item.get("reason", ""))))
