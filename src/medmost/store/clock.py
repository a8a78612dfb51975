"""The wall clock that timestamps stored state and synchronization events."""

import time

CLOCK_TOLERANCE_SECONDS = 1.0
"""Tolerance in seconds: a stored time may be this far in the future without implying a clock rollback."""


class StoreClock:
    """A source of the current Unix time in seconds. Simulations substitute their own clock."""

    def now(self) -> float:
        return time.time()
