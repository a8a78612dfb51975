"""Limit and order the concurrent calls of the organization's signer.

A token signs one message at a time, and calls that have started cannot be overtaken. Background calls are
therefore admitted only as far as the signer has just shown that it can finish them soon.
"""

import asyncio
import math
import time
from collections import deque
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from enum import IntEnum
from typing import Final

BACKLOG_SECONDS: Final = 1.0
"""The work that background calls may put ahead of a response. A slower signer gets the time of two calls."""
MIN_BACKGROUND_CALLS: Final = 4


class Urgency(IntEnum):
    """The class of a call. The lowest value is served first."""

    RESPONSE = 0
    SIGN_IN = 1
    BACKGROUND = 2


class SignerTurns:
    """The queue for a signer that may have `limit` calls in progress.

    Attributes:
        signature_count: The number of calls that have succeeded.
    """

    def __init__(self, limit: int, monotonic: Callable[[], float] = time.monotonic) -> None:
        self.signature_count = 0
        self._limit = limit
        self._monotonic = monotonic
        self._running = 0
        self._waiting: dict[Urgency, deque[asyncio.Future[None]]] = {urgency: deque() for urgency in Urgency}
        self._finished_at: deque[float] = deque(maxlen=limit)
        self._fastest_seconds = math.inf

    @asynccontextmanager
    async def turn(self, urgency: Urgency, timeout_seconds: float) -> AsyncIterator[None]:
        """Run the block as one call. Raise TimeoutError if it cannot start in time."""
        admitted = asyncio.get_running_loop().create_future()
        self._waiting[urgency].append(admitted)
        self._admit()
        try:
            async with asyncio.timeout(timeout_seconds):
                await admitted
            started_at = self._monotonic()
            yield
            self.signature_count += 1
            self._finished_at.append(now := self._monotonic())
            self._fastest_seconds = min(self._fastest_seconds, now - started_at)
        finally:
            admitted.cancel()
            self._running -= not admitted.cancelled()
            self._admit()

    def _admit(self) -> None:
        for urgency, waiting in self._waiting.items():
            limit = self._background_limit() if urgency is Urgency.BACKGROUND else self._limit
            while waiting and self._running < limit:
                if not (admitted := waiting.popleft()).cancelled():
                    admitted.set_result(None)
                    self._running += 1

    def _background_limit(self) -> int:
        since = self._monotonic() - max(BACKLOG_SECONDS, 2 * self._fastest_seconds)
        finished = sum(at >= since for at in self._finished_at)
        return min(self._limit, max(MIN_BACKGROUND_CALLS, finished))
