"""Concurrent reads that may need more than a minute's calls (rule: order-of-work)."""

import asyncio
import math
from collections.abc import Awaitable, Callable
from typing import Final, Self

from medmost.systems.http.pacing import Caller, calling_as, current_caller
from medmost.systems.settings import SystemSettings

FIRST_PAGE_READS: Final = 16
"""The number of reads for the first page of a full list that do not wait for history's turns."""


def is_listing_history() -> bool:
    """Return whether the current task reads history. This includes the first page of `as_history`."""
    caller = current_caller()
    return caller.is_history or caller.has_started


class PacedReads:
    """A group of reads, none of which starts while another waits for the rate limit.

    A read therefore does not spend its deadline in a queue. Leaving the `with` block cancels the reads that
    have not started. All reads after the first `unpaced`, or after the first wait, take history's turns.
    If `unpaced` is infinite, none does.
    """

    def __init__(self, concurrency: int, *, unpaced: float = 0) -> None:
        self._slots = asyncio.Semaphore(concurrency)
        self._unpaced = unpaced
        self._owner = current_caller()
        self._started_count = 0
        self._waiting_count = 0
        self._wait_ended = asyncio.Event()
        self._is_closed = False

    @classmethod
    def for_page(cls, settings: SystemSettings) -> Self:
        """Return a group for the reads that complete a page of the current task's list.

        A page of current changes may use half a minute's calls at once.
        """
        if current_caller().is_history:
            return cls(settings.in_flight)
        unpaced = FIRST_PAGE_READS if is_listing_history() else settings.per_minute // 2
        return cls(settings.in_flight, unpaced=unpaced)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._is_closed = True

    async def run[T](self, read: Callable[[], Awaitable[T]]) -> T:
        """Return the result of `read`, which must set its deadline when it is called."""
        async with self._slots:
            while self._waiting_count:
                self._wait_ended.clear()
                await self._wait_ended.wait()
            if self._is_closed:
                raise asyncio.CancelledError
            self._started_count += 1
            is_history = self._started_count > self._unpaced
            with calling_as(Caller(is_history=is_history, has_started=is_history, on_wait=self._on_wait)):
                return await read()

    def _on_wait(self, waiting: bool) -> None:
        if self._unpaced < math.inf:
            self._unpaced = 0
        self._owner.set_waiting(waiting)
        self._waiting_count += 1 if waiting else -1
        if not self._waiting_count:
            self._wait_ended.set()
