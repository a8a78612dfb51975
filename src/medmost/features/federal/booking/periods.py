"""Parse the period of a query from the hub."""

import re
from datetime import date, datetime, time, timedelta
from typing import Final

import msgspec

from medmost.domain.values.moscow_time import MOSCOW

_DATE_WITH_ZONE: Final = re.compile(r"(\d{4}-\d\d-\d\d)(?:Z|[+-]\d\d:\d\d)")
_DEFAULT_PERIOD: Final = timedelta(days=366)


class QueryPeriod(msgspec.Struct, frozen=True):
    """The period of a query (Unix timestamps), and the earliest and latest time of day in Moscow."""

    since: float
    until: float
    early: time = time.min
    late: time = time.max

    def holds(self, at: int) -> bool:
        return self.early <= datetime.fromtimestamp(at, MOSCOW).time() <= self.late


def span_of(now: float, first: str, last: str, early: str = "", late: str = "") -> QueryPeriod:
    """Parse the period of a query, excluding the past. An empty value sets no limit.

    Raises:
        ValueError: A date or time is invalid.
    """
    return QueryPeriod(
        max(now, _midnight(_parse_date(first))) if first else now,
        _midnight(_parse_date(last)) + 86_400 if last else now + _DEFAULT_PERIOD.total_seconds(),
        _parse_time(early) if early else time.min,
        _parse_time(late) if late and not late.startswith("24") else time.max,
    )


def _parse_date(text: str) -> date:
    """Parse an xs:date or xs:dateTime. A date with a time zone still means that calendar day."""
    if match := _DATE_WITH_ZONE.fullmatch(text):
        return date.fromisoformat(match[1])
    moment = datetime.fromisoformat(text)
    try:
        return (moment.astimezone(MOSCOW) if moment.tzinfo is not None else moment).date()
    except OverflowError:  # the first or last day of the calendar, which clients send for "no limit"
        return moment.date()


def _parse_time(text: str) -> time:
    """Parse an xs:time as a time of day in Moscow, limited to the same day."""
    parsed = time.fromisoformat(text)
    day = date(2026, 1, 15)
    if parsed.tzinfo is None:
        return parsed
    moment = datetime.combine(day, parsed).astimezone(MOSCOW)
    if moment.date() != day:
        return time.max if moment.date() > day else time.min
    return moment.time()


def _midnight(day: date) -> float:
    return datetime.combine(day, time.min, MOSCOW).timestamp()
