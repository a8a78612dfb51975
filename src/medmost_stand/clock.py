"""The simulator's adjustable clock, which uses Moscow time and generates unique timestamps."""

import time
from datetime import UTC, datetime, timedelta, timezone

MOSCOW = timezone(timedelta(hours=3), "MSK")
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


class OffsetClock:
    """The clock of one system: the host's time plus an offset in seconds (`POST /stand/clock`)."""

    def __init__(self) -> None:
        self.shift = 0.0
        self._last = 0

    def seconds(self) -> float:
        """Return the current Unix time, including the offset."""
        return time.time() + self.shift

    def now(self) -> datetime:
        """Return the current time as an aware datetime in the Moscow time zone."""
        return datetime.fromtimestamp(self.seconds(), MOSCOW)

    def stamp(self) -> int:
        """Return the current Unix time in microseconds, adjusted so that no two changes share a timestamp.

        If the clock is set back by a minute or more, the timestamps go back too, as they would on a real
        server with a wrong clock.
        """
        now = int(self.seconds() * 1_000_000)
        if self._last - 60_000_000 < now <= self._last:
            now = self._last + 1
        self._last = now
        return now


def moment(stamp: int) -> datetime:
    """Convert a timestamp in microseconds to Moscow time without losing precision."""
    return (_EPOCH + timedelta(microseconds=stamp)).astimezone(MOSCOW)


def stamp_of(at: datetime) -> int:
    """Convert an aware datetime to microseconds since the Unix epoch."""
    return (at - _EPOCH) // timedelta(microseconds=1)
