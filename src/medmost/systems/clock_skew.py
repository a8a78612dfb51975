"""Track the skew of a remote system's clock, and detect when that clock is set back.

Cursors are timestamps from the remote clock. If that clock is set back by more than the polling overlap,
later changes get timestamps before the cursor and would never be fetched. Comparing the remote clock with the
local monotonic clock reveals the jump, and the next polling cycle starts that much earlier.
"""

from datetime import datetime, timedelta

from medmost.systems.clock import Clock
from medmost.systems.http.limits import PURPOSE, is_quick_read

TOLERANCE_SECONDS = 5.0
"""The difference in seconds that can be attributed to rounding and slow responses."""


class RemoteClock:
    """An estimate of one system's clock, based on the timestamps in its responses."""

    def __init__(self, clock: Clock) -> None:
        self.clock = clock
        self._cycle_starts: dict[str, tuple[datetime, float]] = {}
        # Remote time minus local time. It is displayed to users and used by the `latest` ownership rule.
        self.skew_seconds: float | None = None
        # How far a FHIR server's own time is behind the Date header, from which the skew is measured.
        self.lag_seconds = 0.0
        self._monotonic_offset: float | None = None

    def observe(self, remote_time: datetime, age_seconds: float = 0.0) -> None:
        """Update the skew from a timestamp that the system returned `age_seconds` ago."""
        self.skew_seconds = round((remote_time - self.clock.now()).total_seconds() + age_seconds, 1)
        self._monotonic_offset = remote_time.timestamp() + age_seconds - self.clock.monotonic()

    def unix_time(self) -> float | None:
        """Return the system's time, even if the local clock has jumped since the last response."""
        return None if self._monotonic_offset is None else self._monotonic_offset + self.clock.monotonic()

    def now(self) -> datetime:
        """Return the system's current time, estimated from previous responses."""
        return self.clock.now() + timedelta(seconds=self.skew_seconds or 0.0)

    def backward_jump(self, kind: str, remote_time: datetime, started_at: float) -> timedelta:
        """Return how far the remote clock was set back since the last completed polling cycle of `kind`.

        `started_at` is the monotonic time at which this cycle started, so a slow response is no jump. A quick
        read leaves the jump to the next cycle.
        """
        if kind not in self._cycle_starts or is_quick_read():
            return timedelta(0)
        remote_start, local_start = self._cycle_starts[kind]
        lost_seconds = (started_at - local_start) - (remote_time - remote_start).total_seconds()
        return (
            timedelta(seconds=lost_seconds + TOLERANCE_SECONDS)
            if lost_seconds > TOLERANCE_SECONDS
            else timedelta(0)
        )

    def finished(self, kind: str, started: datetime, started_at: float) -> None:
        """Record a completed polling cycle and its start time.

        `started` is from the remote clock, and `started_at` is from the local monotonic clock. An audit or a
        quick read is ignored, because it would hide a jump from the next polling cycle.
        """
        if PURPOSE.get() not in ("audit", "verify", "quick"):
            self._cycle_starts[kind] = (started, started_at)
