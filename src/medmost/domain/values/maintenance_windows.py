"""Maintenance windows: scheduled downtime of a remote system, in Moscow time.

Examples::

    daily 02:00-04:00
    sun 01:00-05:30
    sat 23:00-03:00          (ends at 03:00 on Sunday)
    2026-12-18 22:00-06:00   (a single announced window)
"""

import re
from collections.abc import Sequence
from datetime import date, datetime, timedelta

import msgspec

from medmost.domain.values.moscow_time import MOSCOW

DAYS = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")
DAY = 24 * 60
_PATTERN = re.compile(
    r"(daily|mon|tue|wed|thu|fri|sat|sun|20\d\d-\d\d-\d\d) "
    r"([01]\d|2[0-3]):([0-5]\d)-([01]\d|2[0-4]):([0-5]\d)"
)


class Window(msgspec.Struct, frozen=True):
    """A window that starts `start` minutes after midnight and lasts `length` minutes.

    `day` is a weekday (0 is Monday), a date, or None for every day.
    """

    day: int | date | None
    start: int
    length: int

    def holds(self, at: float) -> bool:
        """Return whether the window contains a Unix timestamp."""
        local = datetime.fromtimestamp(at, MOSCOW)
        return any(
            self._contains_from(local, local - timedelta(days=days_ago), days_ago) for days_ago in (0, 1)
        )

    def _contains_from(self, now: datetime, day: datetime, days_ago: int) -> bool:
        if self.day is not None and self.day not in (day.weekday(), day.date()):
            return False
        minute = days_ago * DAY + now.hour * 60 + now.minute
        return self.start <= minute < self.start + self.length


def parse(text: str) -> Window | None:
    """Parse a window from the settings, or return None if it is invalid. It may end on the next day."""
    match = _PATTERN.fullmatch(text.strip().lower())
    if match is None:
        return None
    day = match[1]
    start = int(match[2]) * 60 + int(match[3])
    end = int(match[4]) * 60 + int(match[5])
    if end > DAY or start == end:
        return None
    length = (end - start) % DAY or DAY
    if day[0] != "2":
        return Window(None if day == "daily" else DAYS.index(day), start, length)
    try:
        return Window(date.fromisoformat(day), start, length)
    except ValueError:  # invalid date, such as February 30
        return None


def next_start(windows: Sequence[Window], after: float) -> float | None:
    """Return the Unix time at which the next of these windows starts, or None if all are over."""
    today = datetime.fromtimestamp(after, MOSCOW).date()
    days = {today + timedelta(days=offset) for offset in range(len(DAYS) + 1)}
    days |= {window.day for window in windows if isinstance(window.day, date)}
    starts = (
        datetime(day.year, day.month, day.day, tzinfo=MOSCOW).timestamp() + 60 * window.start
        for window in windows
        for day in days
        if window.day in (None, day.weekday(), day)
    )
    return min((start for start in starts if start >= after), default=None)


def seconds_within(windows: Sequence[Window], since: float, until: float) -> float:
    """Return how much of a period between two Unix times is inside any of the windows."""
    seconds = 0.0
    counted_until = since
    midnight = datetime.fromtimestamp(since, MOSCOW).replace(hour=0, minute=0, second=0, microsecond=0)
    day = midnight - timedelta(days=1)
    while windows and day.timestamp() < until:
        for window in sorted(windows, key=lambda window: window.start):
            start = day.timestamp() + 60 * window.start
            end = min(start + 60 * window.length, until)
            if window.day in (None, day.weekday(), day.date()) and end > max(start, counted_until):
                seconds += end - max(start, counted_until)
                counted_until = end
        day += timedelta(days=1)
    return seconds
