"""Dates and Moscow times: wire text to canonical text and back.

Canonical date: ``YYYY-MM-DD``. Canonical time: Moscow wall clock to the minute with the offset Moscow had
then, ``YYYY-MM-DDTHH:MM:00+03:00`` (+04:00 from 2011 to 2014); an instant keeps its seconds. A time without
zone is Moscow's. Of an hour that the clock showed twice the first one counts: Gosuslugi cannot tell them
apart.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import UTC, date, datetime, timedelta, timezone
from functools import partial
from typing import Any

from medmost.domain.values.moscow_time import MOSCOW
from medmost.mapping.cache import Memory
from medmost.mapping.value_errors import BadValue

MSK = timezone(timedelta(hours=3))
SETTLED_YEAR = 2015
"""From this year on Moscow is at +03:00 all year (since 26.10.2014); earlier times ask the zone's history."""
FIRST_DAY = date(1800, 1, 1)
"""No date of a record is earlier, unless by mistake."""
FIRST_YEAR = 1930
"""Before it Moscow's offset had odd minutes; no record of ours is that old."""
LAST_YEAR = 9999

_BEGINNING = datetime(1970, 1, 1, tzinfo=UTC)
_DATE_ISO = re.compile(r"\d{4}-\d\d-\d\d", re.ASCII)
_TIME_ISO = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d(\.\d{1,6})?)?(Z|[+-]\d\d:?\d\d)?", re.ASCII)
_MIDNIGHT = re.compile(r"[T ]00:00(:00(\.0{1,7})?)?(Z|[+-]\d\d:?\d\d)?", re.ASCII)
_NO_DATES = ("0001-01-01", "0000-00-00")
"""What systems that cannot leave a date empty write in its place: 1C and .NET, MySQL."""
_COUNT = re.compile(r"-?\d{1,18}", re.ASCII)
_TIME_RU = re.compile(r"\d\d\.\d\d\.\d{4} \d\d:\d\d(:\d\d)?", re.ASCII)


def read_date_iso(found: Any) -> str | None:
    """A day; the midnight that some systems write behind it says nothing."""
    clean = _text(found, "YYYY-MM-DD")
    if clean is None:
        return None
    if len(clean) > 10 and _MIDNIGHT.fullmatch(clean, 10):
        clean = clean[:10]
    if len(clean) != 10 or clean[4] != "-" or clean[7] != "-":
        raise BadValue("format", "YYYY-MM-DD")
    return _real_date(clean, "YYYY-MM-DD")


def read_date_ru(found: Any) -> str | None:
    clean = _text(found, "DD.MM.YYYY")
    if clean is None:
        return None
    if len(clean) != 10 or clean[2] != "." or clean[5] != ".":
        raise BadValue("format", "DD.MM.YYYY")
    return _real_date(f"{clean[6:]}-{clean[3:5]}-{clean[:2]}", "DD.MM.YYYY")


def write_date_ru(value: str) -> str:
    return f"{value[8:10]}.{value[5:7]}.{value[:4]}"


def dates_as(form: str) -> tuple[Callable[[Any], str | None], Callable[[str], str]]:
    """Returns how to read and write dates of a form such as `DD/MM/YYYY`. One of digits may be a number."""
    year, month, day = form.index("YYYY"), form.index("MM"), form.index("DD")
    signs = [(place, sign) for place, sign in enumerate(form) if sign not in "YMD"]

    def read(found: Any) -> str | None:
        clean = _text(str(found) if found.__class__ is int and not signs else found, form)
        if clean is None:
            return None
        if len(clean) != len(form) or any(clean[place] != sign for place, sign in signs):
            raise BadValue("format", form)
        return _real_date(f"{clean[year : year + 4]}-{clean[month : month + 2]}-{clean[day : day + 2]}", form)

    return (
        read,
        lambda value: form.replace("YYYY", value[:4]).replace("MM", value[5:7]).replace("DD", value[8:10]),
    )


def read_date_milliseconds(found: Any) -> str | None:
    """A day as the milliseconds of its midnight, in Moscow or in UTC: both are on this day in Moscow."""
    moment = _moment_of(found, 1)
    return None if moment is None else _real_date(moment.astimezone(MOSCOW).date().isoformat(), "a date")


def write_date_milliseconds(value: str) -> int:
    return write_milliseconds(f"{value}T00:00:00+00:00")


def read_time_iso(found: Any) -> str | None:
    """To the minute: 2026-11-23T10:00:00+03:00, …+0300, …Z, naive is Moscow."""
    return _read_iso(found, 16)


def read_instant_iso(found: Any) -> str | None:
    """The same with seconds."""
    return _read_iso(found, 19)


def read_time_ru(found: Any) -> str | None:
    clean = _text(found, "DD.MM.YYYY HH:MM")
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


def read_milliseconds(found: Any) -> str | None:
    """A moment as milliseconds since 1970, a number or its text."""
    moment = _moment_of(found, 1)
    return None if moment is None else _through_history(moment, 16)


def read_seconds(found: Any) -> str | None:
    moment = _moment_of(found, 1000)
    return None if moment is None else _through_history(moment, 16)


def write_seconds(value: str) -> int:
    return write_milliseconds(value) // 1000


def _moment_of(found: Any, milliseconds: int) -> datetime | None:
    """The moment so many units after the beginning of 1970, each of that many milliseconds."""
    if found.__class__ is str and _COUNT.fullmatch(found.strip()):
        found = int(found)
    if found is None or found == "":
        return None
    if found.__class__ is not int:
        raise BadValue("type", "a number since 1970")
    try:
        return _BEGINNING + timedelta(milliseconds=found * milliseconds)
    except OverflowError:
        raise BadValue("range", "a time of the calendar") from None


def write_milliseconds(value: str) -> int:
    return (datetime.fromisoformat(value) - _BEGINNING) // timedelta(milliseconds=1)


def read_moment_iso(found: Any) -> str | None:
    """A date where no time is known, else a time to the minute."""
    return read_date_iso(found) if found.__class__ is str and len(found) == 10 else read_time_iso(found)


def read_moment_ru(found: Any) -> str | None:
    return read_date_ru(found) if found.__class__ is str and len(found) == 10 else read_time_ru(found)


def write_moment_ru(value: str) -> str:
    return write_date_ru(value) if len(value) == 10 else write_time_ru(value)


def write_instant_epgu(value: str) -> str:
    """As the order API shows times: 2023-12-13T14:23:02.000+0300."""
    return f"{value[:19]}.000{value[19:22]}{value[23:]}"


def _read_iso(found: Any, keep: int) -> str | None:
    clean = _text(found, "YYYY-MM-DDTHH:MM:SS+03:00")
    if clean is None:
        return None
    day, clock = _SETTLED_DAYS[clean[:10]], _CLOCKS[keep][clean[10:]]
    if day is not None and clock is not None:
        return f"{day}{clock}"
    if not _TIME_ISO.fullmatch(clean):
        raise BadValue("format", "YYYY-MM-DDTHH:MM:SS+03:00")
    return None if clean.startswith(_NO_DATES) else _canonical(clean, keep)


def _settled_day(text: str) -> str | None:
    """Returns a day on which Moscow was at +03:00, None for any other text."""
    if not _DATE_ISO.fullmatch(text) or not SETTLED_YEAR <= int(text[:4]) < LAST_YEAR:
        return None
    try:
        return date.fromisoformat(text).isoformat()
    except ValueError:
        return None


def _clock(text: str, keep: int) -> str | None:
    """Returns the canonical time of what follows a settled day; None where it may belong to another day."""
    day = f"{SETTLED_YEAR}-06-15"
    try:
        time = _canonical(day + text, keep) if _TIME_ISO.fullmatch(day + text) else ""
    except BadValue:
        return None
    return time[10:] if time.startswith(day) else None


# A day and a time of the day come again much more often than both together.
_SETTLED_DAYS = Memory(_settled_day)
_CLOCKS = {keep: Memory(partial(_clock, keep=keep)) for keep in (16, 19)}


def _text(found: Any, allowed: str) -> str | None:
    if found.__class__ is str:
        return found.strip() or None
    if found is None:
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


def _canonical(iso: str, keep: int) -> str:
    try:
        moment = datetime.fromisoformat(iso)
        if moment.year >= SETTLED_YEAR and moment.tzinfo in (None, MSK):
            seconds = iso[16:keep] if len(iso) > 16 and iso[16] == ":" else ":00"[: keep - 16]
            return f"{iso[:10]}T{iso[11:16]}{seconds or ':00'}+03:00"
        return _through_history(moment, keep)
    except (ValueError, OverflowError):
        raise BadValue("range", "a time of the calendar") from None


def _through_history(moment: datetime, keep: int) -> str:
    if not FIRST_YEAR <= moment.year < LAST_YEAR:
        raise BadValue("range", f"a time since {FIRST_YEAR}")
    if moment.tzinfo is None:  # a wall time that the clock skipped becomes the one that it showed
        moment = moment.replace(tzinfo=MOSCOW).astimezone(UTC)
    local = moment.astimezone(MOSCOW).replace(microsecond=0, fold=0)
    return (local if keep > 16 else local.replace(second=0)).isoformat()
