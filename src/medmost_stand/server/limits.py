"""Rate limiting with a fixed window of one calendar minute."""

import math

from medmost_stand.clock import OffsetClock
from medmost_stand.data.rejection import RejectionReason, RequestRejected


class CallLimit:
    """A rate limiter that counts the requests of all clients in the current minute."""

    def __init__(self, calls_a_minute: int, clock: OffsetClock) -> None:
        self.calls_a_minute = calls_a_minute
        self._clock = clock
        self._minute = 0
        self._count = 0

    def take(self) -> None:
        """Count one request.

        Raises:
            RequestRejected: TOO_MANY_CALLS if the limit has been reached. The `Retry-After` header is in
            seconds.
        """
        now = self._clock.seconds()
        minute = int(now // 60)
        if minute != self._minute:
            self._minute = minute
            self._count = 0
        if self._count >= self.calls_a_minute:
            retry_seconds = max(1, math.ceil((minute + 1) * 60 - now))
            text = (
                f"Превышен предел {self.calls_a_minute} запросов в минуту, повторите через {retry_seconds} с"
            )
            raise RequestRejected(
                RejectionReason.TOO_MANY_CALLS, text, headers={"Retry-After": str(retry_seconds)}
            )
        self._count += 1
