"""The budget of quick reads, which use only the requests that other work leaves (rule: quick-reads-yield)."""

import math
from typing import Final

from medmost.domain.traffic.rate_limits import SharedWindow

MIN_QUICK_SECONDS: Final = 5
"""The shortest interval between two rounds of quick reads."""
OWN_SHARE: Final = 0.3
BUSY_SHARE: Final = 0.5
"""No round starts if quick reads, or all requests, have used these shares of the last minute's limit."""
RESERVED_CALLS: Final = 55
"""Room for one more round and five bookings. Under a lower limit, at most one round runs in a minute."""
MAX_SHARE: Final = 2 / 3
"""A round ends if all requests have used this share. It is below the one at which verification waits."""
PAUSE_SECONDS: Final = 60.0
"""The pause after an error, and after the system has rejected any request because of its load."""
ESTIMATE_SECONDS: Final = 3600.0
"""How long an estimate of the system's own limit lasts after the last rejection that has lowered it."""
MIN_FIRST_ESTIMATE: Final = 60
MIN_ESTIMATE: Final = 20
SPACING_SECONDS: Final = 0.5
"""The delay before each request while an estimate lasts, because the limit may apply to each second."""


class SpareCapacity:
    """The budget for one system. `now` is a monotonic time in seconds.

    A system's limit can be lower than the configured one. Quick reads alone would then exhaust it after every
    pause, so each rejection to which they may have contributed lowers an estimate of that limit.
    """

    def __init__(self, calls: SharedWindow) -> None:
        self._calls = calls
        self._rejected_at = -math.inf
        self._estimate = math.inf
        self._estimated_at = -math.inf

    def may_start(self, now: float, *, has_changes: bool = False) -> bool:
        """Return whether a round may start. Their own share does not limit reads that find changes."""
        limit = self._limit(now)
        own_calls = self._calls.calls(now, "quick")
        is_within_share = has_changes or own_calls < OWN_SHARE * limit
        leaves_room = own_calls <= max(0, self._calls.limit - RESERVED_CALLS)
        is_busy = self._calls.calls(now) >= BUSY_SHARE * limit
        return is_within_share and leaves_room and not is_busy and self.may_continue(now)

    def may_continue(self, now: float) -> bool:
        """Return whether a round that has started may send another request."""
        is_paused = now - self._rejected_at < PAUSE_SECONDS
        return not is_paused and self._calls.calls(now) < MAX_SHARE * self._limit(now)

    def spacing_seconds(self, now: float) -> float:
        return SPACING_SECONDS if self._has_estimate(now) else 0.0

    def record_rejection(self, now: float) -> None:
        """Record status 429, or status 503 due to load. Rejections in quick succession count once."""
        is_first = now - self._rejected_at >= PAUSE_SECONDS
        self._rejected_at = now
        if not is_first or not self._calls.calls(now, "quick"):
            return
        highest = max(self._estimate / 2, MIN_ESTIMATE) if self._has_estimate(now) else math.inf
        accepted = self._calls.calls(now) / 2  # the last minute can span two of the system's windows
        self._estimate = min(max(accepted, MIN_FIRST_ESTIMATE), highest)
        self._estimated_at = now

    def _has_estimate(self, now: float) -> bool:
        return now - self._estimated_at < ESTIMATE_SECONDS

    def _limit(self, now: float) -> float:
        return min(self._calls.limit, self._estimate if self._has_estimate(now) else math.inf)
