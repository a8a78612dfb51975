"""The value formats that a mapping file can use.

Each format is a lens: `read` converts a wire value to its canonical form, and `write` converts it back.
`read` returns None for a missing, null or empty value and raises `BadValue` for an invalid one. `write`
accepts only canonical values. ``read(write(x)) == x`` holds for every format.
"""

import math
import re
from collections.abc import Callable
from datetime import datetime
from decimal import Decimal
from functools import partial
from typing import Any

import msgspec

from medmost.domain.values import normalize
from medmost.domain.values.moscow_time import MOSCOW
from medmost.mapping import dates, ranges
from medmost.mapping.cache import MemoDict
from medmost.mapping.value_errors import BadValue
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

Read = Callable[[Any], Any]
Write = Callable[[Any], Any]

MAX_MAGNITUDE = 10**15
"""The limit for integers. Larger values lose precision in a JSON parser that uses doubles."""
_NUMBER = re.compile(r"-?[0-9]{1,15}(?:[.,][0-9]{1,12})?")
_PARTIAL_DATE = re.compile(r"(19|20)[0-9]{2}(-(0[1-9]|1[0-2]))?")
_INTEGER = re.compile(r"-?[0-9]{1,15}")
_WRITTEN = re.compile(r"-?(?:0|[1-9][0-9]{0,14})(?:[.,][0-9]{1,30})?")
"""A number in ordinary notation. A value with leading zeros is a code or a typo."""


def unchanged(value: Any) -> Any:
    return value


class Lens(msgspec.Struct, frozen=True, kw_only=True):
    """A reversible conversion between a wire format and a canonical value.

    `canon` is the canonical type, which must be the same on both sides of a field. `description` names the
    wire format.
    """

    canon: str
    read: Read
    write: Write
    description: Message
    known: dict[str, str] = {}  # for a dictionary: wire value -> canonical code
    writes: bool = True  # False if reading loses information, so the value cannot be written back
    repeats: bool = False  # values repeat across records, so they are cached
    quick: Read = unchanged
    """The same as `read`, but cached if `repeats` is set.

    The cached version raises TypeError for a list or an object.
    """

    def __post_init__(self) -> None:
        quick = MemoDict(self.read).__getitem__ if self.repeats else self.read
        msgspec.structs.force_setattr(self, "quick", quick)


def read_text(wire: Any) -> str | None:
    if wire.__class__ is str:
        try:
            return normalize.text(wire)
        except ValueError:
            raise BadValue("format", "text") from None
    if wire is None:
        return None
    raise BadValue("type", "text")


def read_code(wire: Any) -> str | None:
    """Parse a code that is either a string or an integer."""
    if wire.__class__ is int and -MAX_MAGNITUDE < wire < MAX_MAGNITUDE:
        return str(wire)
    return read_text(wire)


def write_code_number(value: str) -> Any:
    return int(value) if _INTEGER.fullmatch(value) and str(int(value)) == value else value


def _normal(normal: Callable[[str], str | None], allowed: str) -> Read:
    def read(wire: Any) -> str | None:
        clean = wire.strip() if wire.__class__ is str else read_code(wire)
        if not clean:
            return None
        value = normal(clean)
        if value is None:
            raise BadValue("format", allowed)
        return value

    return read


def read_name(wire: Any) -> str | None:
    """Parse a person's name. A masked name such as «И***» is rejected."""
    if wire.__class__ is not str:
        return read_text(wire)
    try:
        name = normalize.name(wire)
    except ValueError:
        raise BadValue("format", "text") from None
    if name is not None and "**" in name:
        raise BadValue("format", "a name that is not masked")
    return name


def write_snils(value: str) -> str:
    return f"{value[:3]}-{value[3:6]}-{value[6:9]} {value[9:]}"


def write_phone(value: str) -> str:
    return f"+7({value[2:5]}){value[5:]}" if value.startswith("+7") else value


def parse_integer(wire: Any) -> int | None:
    if wire.__class__ is str:
        wire = wire.strip()
        if not wire:
            return None
        if not _INTEGER.fullmatch(wire):
            raise BadValue("format", "a whole number")
        return int(wire)
    if wire is None:
        return None
    if wire.__class__ is float and wire.is_integer() and abs(wire) < MAX_MAGNITUDE:
        return int(wire)
    if wire.__class__ is not int:
        raise BadValue("type", "a whole number")
    if not -MAX_MAGNITUDE < wire < MAX_MAGNITUDE:
        raise BadValue("range", "a whole number of at most 15 digits")
    return int(wire)


def read_decimal(wire: Any) -> str | None:
    """Parse a number to its shortest decimal string, with no exponent and at most 15 significant digits."""
    if wire is None or wire == "":
        return None
    if wire.__class__ is float or wire.__class__ is int:
        if not -MAX_MAGNITUDE < wire < MAX_MAGNITUDE:  # also rejects NaN, for which every comparison is false
            raise BadValue("range", "a number of at most 15 digits")
        return _shortest(f"{wire:.15g}" if wire.__class__ is float else str(wire))
    if wire.__class__ is not str:
        raise BadValue("type", "a number")
    clean = wire.strip()
    if not clean.isascii() or " " in clean:  # a Unicode minus sign or digit group separators
        clean = clean.replace("\u2212", "-").replace(" ", "").replace("\u00a0", "")
    if not clean:
        return None
    if not _NUMBER.fullmatch(clean):
        raise BadValue("format", "a number")
    if len(clean) > 15 and sum(sign.isdigit() for sign in clean.lstrip("-0,.")) > 15:
        raise BadValue("range", "a number of at most 15 digits")
    return _shortest(clean.replace(",", "."))


def _shortest(number: str) -> str:
    if "e" in number:
        number = format(Decimal(number), "f")
    sign, digits = ("-", number[1:]) if number.startswith("-") else ("", number)
    integer_part, __, rest = digits.partition(".")
    integer_part = integer_part.lstrip("0") or "0"
    rest = rest.rstrip("0")
    short = f"{integer_part}.{rest}" if rest else integer_part
    return short if short == "0" else sign + short


def write_number(value: str) -> Any:
    return float(value) if "." in value else int(value)


def read_digits(wire: Any) -> str | None:
    """Parse a number to a decimal string without an exponent, preserving its digits (5.0 stays 5.0).

    Any other text is returned unchanged, including a number that is too long to be an amount.
    """
    if wire.__class__ is int:
        return str(wire)
    if wire.__class__ is float and math.isfinite(wire):
        digits = f"{abs(wire) if wire == 0 else wire:.15g}"
        if "e" in digits:
            digits = format(Decimal(digits), "f")
        return digits if "." in digits else f"{digits}.0"
    clean = read_code(wire)
    return clean.replace(",", ".") if clean is not None and _WRITTEN.fullmatch(clean) else clean


def with_text(lens: Lens) -> Lens:
    """Extend a numeric format to accept text such as «не обнаружено», «<0.5», «1:160» or «V1».

    A number is written in the base format if it reads back with the same digits. Any other value is written
    unchanged.
    """

    def parse_number_or_text(found: Any) -> int | str | None:
        try:
            return parse_integer(found)
        except BadValue:
            return read_digits(found)

    read = parse_number_or_text if lens.canon == "whole" else read_digits

    def write(value: Any) -> Any:
        if value.__class__ is str and not _WRITTEN.fullmatch(value):
            return value
        wire = lens.write(value)
        return wire if read(wire) == value else value

    return msgspec.structs.replace(
        lens, read=read, write=write, description=_(t"{lens.description} or free text")
    )


def with_partial_dates(lens: Lens, *, dotted: bool) -> Lens:
    """Extend a date format to accept a year or a month: 2019 and 2019-05, or 05.2019 if `dotted` is true."""

    def read(wire: Any) -> Any:
        text = str(wire).strip()
        text = "-".join(reversed(text.split("."))) if dotted else text
        return text if _PARTIAL_DATE.fullmatch(text) else lens.read(wire)

    def write(value: str) -> Any:
        if not _PARTIAL_DATE.fullmatch(value):
            return lens.write(value)
        return ".".join(reversed(value.split("-"))) if dotted else value

    return msgspec.structs.replace(lens, read=read, write=write)


def with_empty(lens: Lens, sign: str) -> Lens:
    """Extend a format with a placeholder, `sign`, that is written for None and parsed as None."""

    def read(wire: Any) -> Any:
        return None if wire.__class__ is str and wire.strip() == sign else lens.read(wire)

    return msgspec.structs.replace(
        lens, read=read, write=lambda value: sign if value is None else lens.write(value)
    )


def write_comma(value: str) -> str:
    return value.replace(".", ",")


def read_boolean(wire: Any) -> bool | None:
    if wire is None or isinstance(wire, bool):
        return wire
    raise BadValue("type", "true, false")


def read_yes_no(wire: Any) -> bool | None:
    clean = read_text(wire)
    if clean is None:
        return None
    if clean.lower() not in {"да", "нет"}:
        raise BadValue("unknown_code", "Да, Нет")
    return clean.lower() == "да"


def write_yes_no(value: bool) -> str:
    return "Да" if value else "Нет"


def _flag(yes: Any, no: Any) -> tuple[Read, Write]:
    """Return a parser and a formatter for a pair of boolean values, such as `Y` and `N` or 1 and 0."""
    known = {str(yes).lower(): True, str(no).lower(): False}

    def read(wire: Any) -> bool | None:
        clean = read_code(wire)
        if clean is None:
            return None
        if clean.lower() not in known:
            raise BadValue("unknown_code", f"{yes}, {no}")
        return known[clean.lower()]

    return read, lambda value: yes if value else no


def read_not_ended(wire: Any) -> bool:
    """Return whether an end date (EMIAS deleteDate) is absent or in the future, so the object is active."""
    if wire is None or wire == "":
        return True
    clean = read_text(wire)
    end = dates.read_date_iso(clean[:10] if clean is not None else None)
    return end is not None and end > today()


def today() -> str:
    return datetime.now(MOSCOW).date().isoformat()


def code_text(value: Any) -> str:
    """Return the text by which a dictionary looks up a wire value. Booleans are spelled as in JSON."""
    return str(value).lower() if isinstance(value, bool) else normalize.text(str(value)) or ""


def dictionary(codes: dict[str, tuple[Any, ...]], message: Message) -> Lens:
    """Return a lens for a map of canonical codes to wire values. All are read, and the first is written."""
    known = {code_text(value): code for code, wire in codes.items() for value in wire}
    allowed = ", ".join(code_text(wire[0]) for wire in codes.values())
    has_booleans = any(isinstance(value, bool) for wire in codes.values() for value in wire)
    first = {code: wire[0] for code, wire in codes.items()}

    def read(found: Any) -> str | None:
        clean = code_text(found) if found.__class__ is bool and has_booleans else read_code(found)
        if clean is None:
            return None
        code = known.get(clean)
        if code is None:
            raise BadValue("unknown_code", allowed)
        return code

    return Lens(
        canon="code", read=read, write=first.__getitem__, description=message, known=known, repeats=True
    )


_REPEATING = frozenset({"text", "name", "oid", "date", "time", "boolean"})
"""Canonical types whose values repeat across records and are worth caching."""


def _lens(canon: str, read: Read, write: Write, message: Message) -> Lens:
    return Lens(canon=canon, read=read, write=write, description=message, repeats=canon in _REPEATING)


_snils = _normal(normalize.snils, "11 digits with right check digits")
_phone = _normal(normalize.phone, "+7XXXXXXXXXX")
_policy = _normal(normalize.policy_number, "16 digits")

_RUSSIAN = str.maketrans("YMD", "ГМД")

LENSES: dict[str, Lens] = {
    "text": _lens("text", read_text, unchanged, _("text")),
    "code": _lens("text", read_code, unchanged, _("code as text")),
    "code number": _lens("text", read_code, write_code_number, _("code as number")),
    "name": _lens("name", read_name, unchanged, _("name")),
    "policy number": _lens("policy", _policy, unchanged, _("16 digits")),
    "snils": _lens("snils", _snils, unchanged, _("11 digits")),
    "snils dashed": _lens("snils", _snils, write_snils, verbatim("112-233-445 95")),
    "phone": _lens("phone", _phone, unchanged, verbatim("+79102206415")),
    "phone brackets": _lens("phone", _phone, write_phone, verbatim("+7(910)2206415")),
    "phone digits": _lens("phone", _phone, lambda value: value.lstrip("+"), verbatim("79102206415")),
    "email": _lens("email", _normal(normalize.email, "name@domain.zone"), unchanged, _("email address")),
    "oid": _lens("oid", _normal(normalize.oid, "1.2.643.…"), unchanged, verbatim("OID")),
    "inn": _lens(
        "inn",
        _normal(normalize.inn, "10 / 12 digits"),
        unchanged,
        _("INN, 10 or 12 digits"),
    ),
    "ogrn": _lens(
        "ogrn",
        _normal(normalize.ogrn, "13 / 15 digits"),
        unchanged,
        _("OGRN, 13 or 15 digits"),
    ),
    "kpp": _lens("kpp", _normal(normalize.kpp, "NNNNPPXXX"), unchanged, _("KPP, 9 characters")),
    "date ISO": _lens("date", dates.read_date_iso, unchanged, _("YYYY-MM-DD")),
    "date DD.MM.YYYY": _lens("date", dates.read_date_ru, dates.write_date_ru, _("DD.MM.YYYY")),
    **{
        f"date {form}": _lens("date", *dates.dates_as(form), Message(form.translate(_RUSSIAN), form))
        for form in ("YYYYMMDD", "YYYY/MM/DD", "DD/MM/YYYY", "DD-MM-YYYY")
    },
    "date YYYY-MM-DDT00:00:00": _lens(
        "date",
        dates.read_date_iso,
        lambda value: f"{value}T00:00:00",
        _("YYYY-MM-DDT00:00:00"),
    ),
    "date milliseconds since 1970": _lens(
        "date",
        dates.read_date_milliseconds,
        dates.write_date_milliseconds,
        _("479692800000, midnight UTC"),
    ),
    "time ISO": _lens("time", dates.read_time_iso, unchanged, verbatim("2026-11-23T10:00:00+03:00")),
    "time UTC": _lens("time", dates.read_time_iso, dates.write_time_utc, verbatim("2026-11-23T07:00:00Z")),
    "time DD.MM.YYYY": _lens(
        "time",
        dates.read_time_ru,
        dates.write_time_ru,
        _("DD.MM.YYYY HH:MM (Moscow)"),
    ),
    "time without zone": _lens(
        "time",
        dates.read_time_iso,
        lambda value: value[:19],
        _("2026-11-23T10:00:00 (Moscow)"),
    ),
    "time YYYY-MM-DD HH:MM:SS": _lens(
        "time",
        dates.read_time_iso,
        lambda value: f"{value[:10]} {value[11:19]}",
        _("2026-11-23 10:00:00 (Moscow)"),
    ),
    "seconds since 1970": _lens("time", dates.read_seconds, dates.write_seconds, verbatim("1795417200")),
    "milliseconds since 1970": _lens(
        "time", dates.read_milliseconds, dates.write_milliseconds, verbatim("1795417200000")
    ),
    "time or date ISO": _lens("moment", dates.read_moment_iso, unchanged, _("ISO date or time")),
    "time or date DD.MM.YYYY": _lens(
        "moment",
        dates.read_moment_ru,
        dates.write_moment_ru,
        _("DD.MM.YYYY, optionally HH:MM (Moscow)"),
    ),
    "instant ISO": _lens(
        "instant",
        dates.read_instant_iso,
        unchanged,
        verbatim("2026-11-23T10:00:07+03:00"),
    ),
    "instant ЕПГУ": _lens(
        "instant",
        dates.read_instant_iso,
        dates.write_instant_epgu,
        verbatim("2026-11-23T10:00:07.000+0300"),
    ),
    "whole": _lens("whole", parse_integer, unchanged, _("integer")),
    "whole text": _lens("whole", parse_integer, str, _("integer as a string")),
    "number": _lens("decimal", read_decimal, write_number, _("number")),
    "number comma": _lens("decimal", read_decimal, write_comma, _("number with a decimal comma")),
    **{
        name: Lens(
            canon="decimal",
            read=partial(ranges.read_bound, index),
            write=unchanged,
            description=_("a bound of a text such as 120-150; any other text is added to the conclusion"),
            writes=False,
        )
        for index, name in enumerate(ranges.FORMATS.values())
    },
    "boolean": _lens("boolean", read_boolean, unchanged, verbatim("true / false")),
    "Да/Нет": _lens("boolean", read_yes_no, write_yes_no, verbatim("Да / Нет")),
    "Y/N": _lens("boolean", *_flag("Y", "N"), verbatim("Y / N")),
    "1/0": _lens("boolean", *_flag(1, 0), verbatim("1 / 0")),
    "not ended": Lens(
        canon="boolean",
        read=read_not_ended,
        write=unchanged,
        description=_("a date; active if it is absent or in the future"),
        writes=False,
    ),
}

TIME_CANONS = ("time", "moment", "instant", "date")
