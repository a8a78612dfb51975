"""Formats of field values, with validation and normalization for comparison.

This is an independent implementation of the two systems' formats. It shares no code with medmost.
"""

import re
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from datetime import date, datetime

from medmost_stand.clock import MOSCOW

_RU_DATE = re.compile(r"(\d\d)\.(\d\d)\.(\d{4})")
_RU_TIME = re.compile(r"(\d\d)\.(\d\d)\.(\d{4}) (\d\d):(\d\d)(?::(\d\d))?")


@dataclass(frozen=True, slots=True)
class Format:
    """A value format.

    `expected` describes the format in Russian, for error messages. `normalize` returns the canonical form of
    a value, or raises `ValueError` if the value is invalid.
    """

    expected: str
    normalize: Callable[[object], Hashable]


def pattern(regex: str, expected: str) -> Format:
    """Return a format for strings that fully match a regular expression."""
    compiled = re.compile(regex)

    def normalize(value: object) -> Hashable:
        if not isinstance(value, str) or not compiled.fullmatch(value):
            raise ValueError(expected)
        return value

    return Format(expected, normalize)


def codes(*allowed: str) -> Format:
    """Return a format for a fixed set of codes. Numbers are compared as strings."""
    expected = "одно из значений: " + ", ".join(allowed)
    known = frozenset(allowed)

    def normalize(value: object) -> Hashable:
        if isinstance(value, bool) or str(value) not in known:
            raise ValueError(expected)
        return str(value)

    return Format(expected, normalize)


def or_pattern(base: Format, regex: str, expected: str) -> Format:
    """Return a format that also accepts the strings that match a regular expression."""

    def normalize(value: object) -> Hashable:
        return value if isinstance(value, str) and re.fullmatch(regex, value) else base.normalize(value)

    return Format(f"{base.expected} или {expected}", normalize)


def _text(value: object) -> Hashable:
    if not isinstance(value, str) or not value.strip():
        raise ValueError("text")
    return value


def _identifier(value: object) -> Hashable:
    if isinstance(value, bool) or not isinstance(value, str | int) or not str(value).strip():
        raise ValueError("identifier")
    return str(value)


def _iso_date(value: object) -> Hashable:
    if not isinstance(value, str) or len(value) != 10:
        raise ValueError("date")
    return date.fromisoformat(value)


def _iso_time(value: object) -> Hashable:
    if not isinstance(value, str) or "T" not in value:
        raise ValueError("time")
    parsed = datetime.fromisoformat(value)
    if parsed.tzinfo is None:
        raise ValueError("zone")
    return int(parsed.timestamp())


def _iso_date_or_time(value: object) -> Hashable:
    return _iso_date(value) if isinstance(value, str) and "T" not in value else _iso_time(value)


def _ru_date(value: object) -> Hashable:
    match = _RU_DATE.fullmatch(value) if isinstance(value, str) else None
    if match is None:
        raise ValueError("date")
    day, month, year = map(int, match.groups())
    return date(year, month, day)


def _ru_time(value: object) -> Hashable:
    match = _RU_TIME.fullmatch(value) if isinstance(value, str) else None
    if match is None:
        raise ValueError("time")
    day, month, year, hour, minute, second = (int(part or 0) for part in match.groups())
    return int(datetime(year, month, day, hour, minute, second, tzinfo=MOSCOW).timestamp())


def _ru_date_or_time(value: object) -> Hashable:
    return _ru_date(value) if isinstance(value, str) and len(value) == 10 else _ru_time(value)


def _number(value: object) -> Hashable:
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise ValueError("number")
    return value


def _integer(value: object) -> Hashable:
    if isinstance(value, bool) or not isinstance(value, int):
        raise ValueError("integer")
    return value


def _comma_number(value: object) -> Hashable:
    if not isinstance(value, str) or not re.fullmatch(r"-?\d+(,\d+)?", value):
        raise ValueError("number")
    return float(value.replace(",", "."))


def _flag(value: object) -> Hashable:
    if not isinstance(value, bool):
        raise ValueError("flag")
    return value


def _items(value: object) -> Hashable:
    if not isinstance(value, list) or not all(isinstance(item, dict) for item in value):
        raise ValueError("list")
    return len(value)


TEXT = Format("непустая строка", _text)
IDENTIFIER = Format("идентификатор: строка или целое число", _identifier)
ISO_DATE = Format("дата ГГГГ-ММ-ДД", _iso_date)
ISO_TIME = Format("время с часовым поясом, например 2026-11-23T10:00:00+03:00", _iso_time)
ISO_DATE_OR_TIME = Format("дата или время с часовым поясом", _iso_date_or_time)
RU_DATE = Format("дата ДД.ММ.ГГГГ", _ru_date)
RU_TIME = Format("московское время ДД.ММ.ГГГГ ЧЧ:ММ", _ru_time)
RU_DATE_OR_TIME = Format("дата ДД.ММ.ГГГГ, можно со временем ЧЧ:ММ", _ru_date_or_time)
NUMBER = Format("число", _number)
INTEGER = Format("целое число", _integer)
COMMA_NUMBER = Format("число строкой, дробная часть через запятую", _comma_number)
FLAG = Format("true или false", _flag)
ITEMS = Format("список объектов", _items)
POLICY = pattern(r"\d{16}", "номер полиса из 16 цифр")
OID = pattern(r"\d+(\.\d+)+", "OID: числа через точку")
EMAIL = pattern(r"[^@\s]+@[^@\s]+\.[^@\s]+", "адрес электронной почты")
INN = pattern(r"\d{10}|\d{12}", "ИНН из 10 или 12 цифр")
OGRN = pattern(r"\d{13}|\d{15}", "ОГРН из 13 или 15 цифр")
KPP = pattern(r"\d{4}[0-9A-Z]{2}\d{3}", "КПП из 9 знаков")
