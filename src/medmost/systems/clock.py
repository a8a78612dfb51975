"""The clock interface used by the adapters. The simulation provides its own implementation."""

import time
from datetime import UTC, datetime
from typing import Protocol


class Clock(Protocol):
    """A source of wall-clock and monotonic time.

    All timeouts and delays use `monotonic`. `now` is only used for user-facing timestamps and to compute the
    age of data that was stored before a restart.
    """

    def now(self) -> datetime:
        """Return the current time as a timezone-aware UTC datetime."""
        ...

    def monotonic(self) -> float:
        """Return a number of seconds that never decreases."""
        ...

    async def sleep(self, seconds: float) -> None: ...


class MachineClock:
    """A `Clock` backed by the operating system."""

    def now(self) -> datetime:
        return datetime.now(UTC)

    def monotonic(self) -> float:
        return time.monotonic()

    async def sleep(self, seconds: float) -> None:
        import asyncio  # imported lazily, because it slows down commands that never sleep

        await asyncio.sleep(seconds)
