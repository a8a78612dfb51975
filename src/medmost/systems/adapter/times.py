"""The timestamp formats that systems use."""

from collections.abc import Callable
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from functools import cache, lru_cache, partial
from typing import Any, NamedTuple
from zoneinfo import ZoneInfo

_FRACTION_END = len("2026-11-23T10:00:00.000000")
BEGINNING = datetime(1970, 1, 1, tzinfo=UTC)
_SECOND = timedelta(seconds=1)


class TimeForm(NamedTuple):
    """A timestamp format. `read` raises ValueError or TypeError for an invalid value."""

    read: Callable[[Any], datetime]
    write: Callable[[datetime], str | int]
    precision: timedelta | None = None  # of `write`, if it is coarser than what `read` accepts

    def text(self, at: datetime) -> str:
        """Format a time for a cursor. `read` parses the result."""
        return str(self.write(at))


@cache
def time_form(name: str, zone: str) -> TimeForm:
    """Return the format that the `as` keyword selects. `zone` applies to times without a time zone."""
    local_zone = ZoneInfo(zone)
    if name in _UNITS:
        return TimeForm(partial(_read_number, _UNITS[name]), partial(_write_number, _UNITS[name]))
    if name == "time ISO":
        return TimeForm(partial(_read_iso, local_zone), _write_iso)
    if name == "time UTC":
        return TimeForm(partial(_read_iso, local_zone), partial(_write, UTC, "%Y-%m-%dT%H:%M:%SZ"), _SECOND)
    if name == "time without zone":
        return TimeForm(
            partial(_read_iso, local_zone),
            lambda at: _write_iso(at.astimezone(local_zone).replace(tzinfo=None)),
        )
    if name == "time YYYY-MM-DD HH:MM:SS":
        return TimeForm(
            partial(_read_iso, local_zone), partial(_write, local_zone, "%Y-%m-%d %H:%M:%S"), _SECOND
        )
    pattern = "%d.%m.%Y %H:%M" if name == "time DD.MM.YYYY HH:MM" else "%d.%m.%Y %H:%M:%S"
    return TimeForm(
        partial(_read_russian, local_zone),
        partial(_write, local_zone, pattern),
        None if "%S" in pattern else 60 * _SECOND,
    )


_UNITS = {"seconds since 1970": timedelta(seconds=1), "milliseconds since 1970": timedelta(milliseconds=1)}


def _read_iso(zone: tzinfo, text: str) -> datetime:
    at = datetime.fromisoformat(text)
    return at if at.tzinfo is not None else at.replace(tzinfo=zone)


def _read_russian(zone: tzinfo, text: str) -> datetime:
    """Parse DD.MM.YYYY HH:MM, with optional seconds."""
    if len(text) not in (16, 19):
        raise ValueError("not a moment")
    clock = time(int(text[11:13]), int(text[14:16]), int(text[17:19] or 0))
    return datetime.combine(_russian_day(text[:10]), clock, zone)


@lru_cache(1024)
def _russian_day(text: str) -> date:
    """Parse DD.MM.YYYY. The result is cached because adjacent rows often have the same date."""
    return date(int(text[6:]), int(text[3:5]), int(text[:2]))


def _write(zone: tzinfo, form: str, at: datetime) -> str:
    return at.astimezone(zone).strftime(form)


def _write_iso(at: datetime) -> str:
    """Format a time without trailing zeros in the fraction.

    Otherwise, a system that compares times as strings would omit the records with exactly this timestamp.
    """
    text = at.isoformat(timespec="microseconds")
    return text[:_FRACTION_END].rstrip("0").rstrip(".") + text[_FRACTION_END:]


def _read_number(unit: timedelta, number: str | int) -> datetime:
    return BEGINNING + int(number) * unit


def _write_number(unit: timedelta, at: datetime) -> int:
    return (at - BEGINNING) // unit
