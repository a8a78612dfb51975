"""Moscow time, by which both systems and the people at them go."""

from __future__ import annotations

from datetime import date, datetime, timedelta
from typing import Final, TypedDict
from zoneinfo import ZoneInfo

MOSCOW: Final = ZoneInfo("Europe/Moscow")


def day_begins(text: str, later: int = 0) -> float | None:
    """Returns when a day (YYYY-MM-DD) begins in Moscow, or one `later`, as UTC seconds.

    None for what is no date.
    """
    try:
        day = date.fromisoformat(text) + timedelta(days=later)
        return datetime(day.year, day.month, day.day, tzinfo=MOSCOW).timestamp()
    except (ValueError, OverflowError):
        return None


class Span(TypedDict):
    """From when, and before when, in UTC seconds."""

    since: float | None
    before: float | None


def span_of_days(since: str, until: str) -> Span:
    """Returns the time from one day to the end of another. What is no date is no limit."""
    return {"since": day_begins(since), "before": day_begins(until, later=1)}


def moscow_time(at: float, lang: str = "ru") -> str:
    """Writes a moment (UTC seconds) as people of that language do."""
    local = datetime.fromtimestamp(at, MOSCOW)
    return local.strftime("%d.%m.%Y %H:%M" if lang == "ru" else "%Y-%m-%d %H:%M")
