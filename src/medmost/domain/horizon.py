"""The history horizon of a kind: the age at which its records are no longer synchronized."""

from datetime import UTC, datetime
from typing import Any, Final

import msgspec

from medmost.domain.kinds import Kind
from medmost.domain.record import Fields

DAY_SECONDS: Final = 86400


class Horizon(msgspec.Struct, frozen=True):
    """The number of days for which records are synchronized, counted from the latest date that they contain.

    Attributes:
        fields: The names of the date and time fields.
        row_fields: The date and time fields of rows, each with the name of its list.
    """

    days: int
    fields: tuple[str, ...]
    row_fields: tuple[tuple[str, str], ...] = ()

    def day_of(self, record: Fields) -> int | None:
        """Return the record's latest date in days since 1970 (UTC), or None if it has no valid date."""
        values = [record.get(name) for name in self.fields]
        values += [row.get(name) for rows, name in self.row_fields for row in record.get(rows) or ()]
        times = [time for value in values if (time := _latest_time(value)) is not None]
        return int(max(times) // DAY_SECONDS) if times else None

    def first_day(self, now: float) -> int:
        """Return the earliest day that is still within the horizon."""
        return int(now // DAY_SECONDS) - self.days

    def ends_at(self, record: Fields) -> float | None:
        """Return the Unix time at which the record passes the horizon, or None if it has no valid date."""
        day = self.day_of(record)
        return None if day is None else float((day + self.days + 1) * DAY_SECONDS)


def end_of_life(kind: Kind, horizon: Horizon | None, record: Fields) -> float | None:
    """Return the Unix time at which a record expires or passes the horizon, or None if it never does."""
    if kind.expires:
        return parse_time(record.get(kind.expires))
    return None if horizon is None else horizon.ends_at(record)


def starts_at(kind: Kind, record: Fields) -> float | None:
    """Return the Unix time of an appointment, or None if the record has none."""
    return parse_time(record.get(kind.start_field)) if kind.start_field else None


def _latest_time(value: Any) -> float | None:
    """Like `parse_time`, but count a date without a day as the end of its year."""
    is_partial = isinstance(value, str) and len(value) in (len("2019"), len("2019-05"))
    return parse_time(f"{value[:4]}-12-31" if is_partial else value)


def parse_time(value: Any) -> float | None:
    """Convert an ISO 8601 time or date to a Unix time. Return None if the value is empty or invalid."""
    try:
        time = datetime.fromisoformat(value)
    except TypeError, ValueError:
        return None
    return (time if time.tzinfo else time.replace(tzinfo=UTC)).timestamp()
