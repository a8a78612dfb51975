"""Conversion of dates and Moscow times between wire formats and the canonical form.

A canonical date is ``YYYY-MM-DD``. A canonical time is Moscow local time to the minute, with the UTC offset
that applied then: ``YYYY-MM-DDTHH:MM:00+03:00`` (+04:00 from 2011 to 2014). An instant also has seconds. A
time without a zone is Moscow time. An ambiguous local time resolves to its first occurrence, because
Gosuslugi cannot distinguish the two.
"""

import re
from collections.abc import Callable
from datetime import UTC, date, datetime, timedelta, timezone
from functools import partial
from typing import Any

from medmost.domain.values.moscow_time import MOSCOW
from medmost.mapping.cache import MemoDict
from medmost.mapping.value_errors import BadValue

MSK = timezone(timedelta(hours=3))
FIXED_OFFSET_YEAR = 2015
"""The first full year at a fixed +03:00 (since 2014-10-26). Earlier times use the time zone database."""
FIRST_DAY = date(1800, 1, 1)
"""The earliest valid date. An earlier date is a data entry error."""
FIRST_YEAR = 1930
"""The earliest year of a valid time. Before it, Moscow's offset was irregular, and no record is that old."""
LAST_YEAR = 9999

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_DATE_ISO = re.compile(r"\d{4}-\d\d-\d\d", re.ASCII)
_TIME_ISO = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d(\.\d{1,6})?)?(Z|[+-]\d\d:?\d\d)?", re.ASCII)
_MIDNIGHT = re.compile(r"[T ]00:00(:00(\.0{1,7})?)?(Z|[+-]\d\d:?\d\d)?", re.ASCII)
_NO_DATES = ("0001-01-01", "0000-00-00")
"""Placeholders used by systems that cannot store an empty date: 1C and .NET, and MySQL."""
_COUNT = re.compile(r"-?\d{1,18}", re.ASCII)
_TIME_RU = re.compile(r"\d\d\.\d\d\.\d{4} \d\d:\d\d(:\d\d)?", re.ASCII)


def read_date_iso(wire: Any) -> str | None:
    """Parse an ISO date, ignoring the midnight time that some systems append."""
    clean = _text(wire, "YYYY-MM-DD")
    if clean is None:
        return None
    if len(clean) > 10 and _MIDNIGHT.fullmatch(clean, 10):
        clean = clean[:10]
    if len(clean) != 10 or clean[4] != "-" or clean[7] != "-":
        raise BadValue("format", "YYYY-MM-DD")
    return _real_date(clean, "YYYY-MM-DD")


def read_date_ru(wire: Any) -> str | None:
    clean = _text(wire, "DD.MM.YYYY")
    if clean is None:
        return None
    if len(clean) != 10 or clean[2] != "." or clean[5] != ".":
        raise BadValue("format", "DD.MM.YYYY")
    return _real_date(f"{clean[6:]}-{clean[3:5]}-{clean[:2]}", "DD.MM.YYYY")


def write_date_ru(value: str) -> str:
    return f"{value[8:10]}.{value[5:7]}.{value[:4]}"


def dates_as(form: str) -> tuple[Callable[[Any], str | None], Callable[[str], str]]:
    """Return a parser and a formatter for a pattern such as `DD/MM/YYYY`.

    If the pattern has no separators, the parser also accepts an integer.
    """
    year = form.index("YYYY")
    month = form.index("MM")
    day = form.index("DD")
    separators = [(position, char) for position, char in enumerate(form) if char not in "YMD"]

    def read(wire: Any) -> str | None:
        clean = _text(str(wire) if wire.__class__ is int and not separators else wire, form)
        if clean is None:
            return None
        if len(clean) != len(form) or any(clean[position] != char for position, char in separators):
            raise BadValue("format", form)
        return _real_date(f"{clean[year : year + 4]}-{clean[month : month + 2]}-{clean[day : day + 2]}", form)

    return (
        read,
        lambda value: form.replace("YYYY", value[:4]).replace("MM", value[5:7]).replace("DD", value[8:10]),
    )


def read_date_milliseconds(wire: Any) -> str | None:
    """Parse a date from a millisecond timestamp. Midnight in Moscow and in UTC give the same date."""
    moment = _moment_of(wire, 1)
    return None if moment is None else _real_date(moment.astimezone(MOSCOW).date().isoformat(), "a date")


def write_date_milliseconds(value: str) -> int:
    return write_milliseconds(f"{value}T00:00:00+00:00")


def read_time_iso(wire: Any) -> str | None:
    """Parse an ISO time to the minute. The offset may be +03:00, +0300, Z or omitted (Moscow time)."""
    return _read_iso(wire, 16)


def read_instant_iso(wire: Any) -> str | None:
    """Parse an ISO time to the second."""
    return _read_iso(wire, 19)


def read_time_ru(wire: Any) -> str | None:
    clean = _text(wire, "DD.MM.YYYY HH:MM")
    if clean is None:
        return None
    if not _TIME_RU.fullmatch(clean):
        raise BadValue("format", "DD.MM.YYYY HH:MM")
    iso = f"{clean[6:10]}-{clean[3:5]}-{clean[:2]}"
    return None if iso in _NO_DATES else _canonical(f"{iso}T{clean[11:]}", 16)


def write_time_utc(value: str) -> str:
    return datetime.fromisoformat(value).astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def write_time_ru(value: str) -> str:
    return f"{value[8:10]}.{value[5:7]}.{value[:4]} {value[11:16]}"


def read_milliseconds(wire: Any) -> str | None:
    """Parse a Unix timestamp in milliseconds, given as a number or a string."""
    moment = _moment_of(wire, 1)
    return None if moment is None else _to_moscow_time(moment, 16)


def read_seconds(wire: Any) -> str | None:
    moment = _moment_of(wire, 1000)
    return None if moment is None else _to_moscow_time(moment, 16)


def write_seconds(value: str) -> int:
    return write_milliseconds(value) // 1000


def _moment_of(wire: Any, milliseconds: int) -> datetime | None:
    """Convert a Unix timestamp to a datetime. `milliseconds` is the length of the timestamp's unit."""
    if wire.__class__ is str and _COUNT.fullmatch(wire.strip()):
        wire = int(wire)
    if wire is None or wire == "":
        return None
    if wire.__class__ is not int:
        raise BadValue("type", "a number since 1970")
    try:
        return _EPOCH + timedelta(milliseconds=wire * milliseconds)
    except OverflowError:
        raise BadValue("range", "a time of the calendar") from None


def write_milliseconds(value: str) -> int:
    return (datetime.fromisoformat(value) - _EPOCH) // timedelta(milliseconds=1)


def read_moment_iso(wire: Any) -> str | None:
    """Parse either a date or a time to the minute."""
    return read_date_iso(wire) if wire.__class__ is str and len(wire) == 10 else read_time_iso(wire)


def read_moment_ru(wire: Any) -> str | None:
    return read_date_ru(wire) if wire.__class__ is str and len(wire) == 10 else read_time_ru(wire)


def write_moment_ru(value: str) -> str:
    return write_date_ru(value) if len(value) == 10 else write_time_ru(value)


def write_instant_epgu(value: str) -> str:
    """Format an instant for the order API, for example 2023-12-13T14:23:02.000+0300."""
    return f"{value[:19]}.000{value[19:22]}{value[23:]}"


def _read_iso(wire: Any, length: int) -> str | None:
    clean = _text(wire, "YYYY-MM-DDTHH:MM:SS+03:00")
    if clean is None:
        return None
    day = _FIXED_OFFSET_DAYS[clean[:10]]
    clock = _CLOCKS[length][clean[10:]]
    if day is not None and clock is not None:
        return f"{day}{clock}"
    if not _TIME_ISO.fullmatch(clean):
        raise BadValue("format", "YYYY-MM-DDTHH:MM:SS+03:00")
    return None if clean.startswith(_NO_DATES) else _canonical(clean, length)


def _fixed_offset_day(text: str) -> str | None:
    """Return the date if it is valid and in the fixed +03:00 period, or None otherwise."""
    if not _DATE_ISO.fullmatch(text) or not FIXED_OFFSET_YEAR <= int(text[:4]) < LAST_YEAR:
        return None
    try:
        return date.fromisoformat(text).isoformat()
    except ValueError:
        return None


def _clock(text: str, length: int) -> str | None:
    """Return the canonical time part for a fixed-offset date, or None if it may fall on another date."""
    day = f"{FIXED_OFFSET_YEAR}-06-15"
    try:
        time = _canonical(day + text, length) if _TIME_ISO.fullmatch(day + text) else ""
    except BadValue:
        return None
    return time[10:] if time.startswith(day) else None


# Dates and times of day are cached separately because they repeat far more often than their combinations.
_FIXED_OFFSET_DAYS = MemoDict(_fixed_offset_day)
_CLOCKS = {length: MemoDict(partial(_clock, length=length)) for length in (16, 19)}


def _text(wire: Any, allowed: str) -> str | None:
    if wire.__class__ is str:
        return wire.strip() or None
    if wire is None:
        return None
    raise BadValue("type", allowed)


def _real_date(iso: str, allowed: str) -> str | None:
    if iso in _NO_DATES:
        return None
    try:
        day = date.fromisoformat(iso)
    except ValueError:
        if _DATE_ISO.fullmatch(iso):
            raise BadValue("range", "a date of the calendar") from None
        raise BadValue("format", allowed) from None
    if day < FIRST_DAY:
        raise BadValue("range", f"a date since {FIRST_DAY.year}")
    return iso


def _canonical(iso: str, length: int) -> str:
    try:
        moment = datetime.fromisoformat(iso)
        if moment.year >= FIXED_OFFSET_YEAR and moment.tzinfo in (None, MSK):
            seconds = iso[16:length] if len(iso) > 16 and iso[16] == ":" else ":00"[: length - 16]
            return f"{iso[:10]}T{iso[11:16]}{seconds or ':00'}+03:00"
        return _to_moscow_time(moment, length)
    except ValueError, OverflowError:
        raise BadValue("range", "a time of the calendar") from None


def _to_moscow_time(moment: datetime, length: int) -> str:
    if not FIRST_YEAR <= moment.year < LAST_YEAR:
        raise BadValue("range", f"a time since {FIRST_YEAR}")
    if moment.tzinfo is None:  # a nonexistent local time is shifted to a valid one
        moment = moment.replace(tzinfo=MOSCOW).astimezone(UTC)
    local = moment.astimezone(MOSCOW).replace(microsecond=0, fold=0)
    return (local if length > 16 else local.replace(second=0)).isoformat()
