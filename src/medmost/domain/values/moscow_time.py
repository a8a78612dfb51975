"""Helpers for Moscow time, the time zone of both systems and their users."""

from datetime import date, datetime, timedelta
from typing import Final, TypedDict
from zoneinfo import ZoneInfo

MOSCOW: Final = ZoneInfo("Europe/Moscow")


def start_of_day(text: str, later: int = 0) -> float | None:
    """Return the Unix timestamp of midnight in Moscow, `later` days after a date (YYYY-MM-DD).

    Return None if the text is not a valid date.
    """
    try:
        day = date.fromisoformat(text) + timedelta(days=later)
        return datetime(day.year, day.month, day.day, tzinfo=MOSCOW).timestamp()
    except ValueError, OverflowError:
        return None


class Span(TypedDict):
    """A half-open time range, as Unix timestamps."""

    since: float | None
    before: float | None


def span_of_days(since: str, until: str) -> Span:
    """Return the range from the start of `since` to the end of `until`. An invalid date sets no bound."""
    return {"since": start_of_day(since), "before": start_of_day(until, later=1)}


def moscow_time(at: float, lang: str = "ru") -> str:
    """Format a Unix timestamp as Moscow time in the conventions of the given language."""
    local = datetime.fromtimestamp(at, MOSCOW)
    return local.strftime("%d.%m.%Y %H:%M" if lang == "ru" else "%Y-%m-%d %H:%M")
