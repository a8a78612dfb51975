"""Turns for the calls of history, which are spread over the minute (rule: order-of-work)."""

import asyncio
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import AbstractContextManager, AsyncExitStack, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Protocol

from medmost.domain.errors import MedmostError
from medmost.domain.traffic.rate_limits import SharedWindow
from medmost.systems.clock import Clock
from medmost.systems.http.context_vars import set_temporarily

MAX_QUEUED_FIRST_CALLS = 4
"""The number of new requests that may be ahead of a batch, or of a request that has already made a call."""


class ClaimedDelivery(Protocol):
    """The delivery, or the batch of deliveries, for which a caller writes."""

    async def is_allowed(self) -> bool:
        """Return whether a delayed write may still be sent (rule: checked-after-waiting)."""
        ...

    async def renew_lease(self) -> float:
        """Extend the lease if that is due, and return its remaining seconds, or 0 if no write may start."""
        ...


@dataclass
class Caller:
    """The work on whose behalf a task makes its calls: one delivery, one batch or the reading of a list.

    Attributes:
        is_history: Whether the calls wait for history's turns.
        is_urgent: Whether this is a booking or a retraction.
        has_called: Whether any request has been sent.
        response_count: The number of requests that have succeeded.
        response_seconds: The response time of the last of them.
        is_batch: Whether a call writes several records.
        has_started: Whether giving up would waste earlier calls.
        has_turn: Whether the turn for the next call has already been taken.
        has_waited: Whether a rate limit has delayed any of the calls.
        has_timed_out: Whether a call was repeated after a timeout.
        has_written: Whether a write has succeeded. Later writes complete it, so they are not checked.
        was_queued: Returns whether the caller may have been queued behind others that have waited.
        delivery: The claim under which the caller writes, if any.
        rank: The delivery's place among those that wait for a throttled system. The lowest goes first.
        guards: The checks to pass again before a write is repeated.
        is_still_absent: Repeats a create's search if it is older than the given seconds. False after a match.
        cleanups: The functions to call when the work ends, or None after that.
        on_wait: Receives True when the caller starts to wait for the rate limit, and False when it stops.
    """

    is_history: bool = False
    is_urgent: bool = False
    has_called: bool = False
    response_count: int = 0
    response_seconds: float = 0.0
    is_batch: bool = False
    has_started: bool = False
    has_turn: bool = False
    has_waited: bool = False
    has_timed_out: bool = False
    has_written: bool = False
    was_queued: Callable[[], bool] = lambda: False
    delivery: ClaimedDelivery | None = None
    rank: tuple[float, int] | None = None
    guards: list[Callable[[], Awaitable[object]]] = field(default_factory=list)
    is_still_absent: Callable[[float], Awaitable[bool]] | None = None
    cleanups: list[Callable[[], object]] | None = field(default_factory=list)
    on_wait: Callable[[bool], None] = lambda _: None
    _wait_count: int = field(default=0, init=False)

    @property
    def is_waiting(self) -> bool:
        return self._wait_count > 0

    @property
    def needs_check(self) -> bool:
        return not self.has_written and (self.has_waited or self.has_timed_out or self.was_queued())

    def finish(self) -> None:
        for cleanup in self.cleanups or ():
            cleanup()
        self.cleanups = None

    async def may_write(self) -> bool:
        """Return whether a write may be sent. Call this after the last wait for a rate limit."""
        return self.delivery is None or not self.needs_check or await self.delivery.is_allowed()

    async def renew_lease(self) -> float:
        return math.inf if self.delivery is None else await self.delivery.renew_lease()

    @contextmanager
    def guarded_by(self, guard: Callable[[], Awaitable[object]]) -> Iterator[None]:
        """Repeat a write in the block only if `guard` then returns a true value."""
        self.guards.append(guard)
        try:
            yield
        finally:
            self.guards.remove(guard)

    async def passes_guards(self) -> bool:
        with calling_as(self):
            try:
                return all([await guard() for guard in reversed(self.guards)])
            except MedmostError:
                return False

    def set_waiting(self, waiting: bool) -> None:
        """Record the start or the end of a wait. The waits of concurrent calls may overlap."""
        was_waiting = self.is_waiting
        self.has_waited = True
        self._wait_count += 1 if waiting else -1
        if self.is_waiting != was_waiting:
            self.on_wait(waiting)

    @contextmanager
    def waiting(self) -> Iterator[None]:
        self.set_waiting(True)
        try:
            yield
        finally:
            self.set_waiting(False)


_CALLER: ContextVar[Caller | None] = ContextVar("caller", default=None)


def current_caller() -> Caller:
    return _CALLER.get() or Caller()


def calling_as(caller: Caller) -> AbstractContextManager[None]:
    """Attribute the current task's calls to `caller` for the duration of the block."""
    return set_temporarily(_CALLER, caller)


async def as_history[T](pages: AsyncIterator[T]) -> AsyncIterator[T]:
    """Yield the pages of a list. The calls after the first page take history's turns, and never give up."""
    caller = Caller(has_started=True)
    while True:
        try:
            with calling_as(caller):
                page = await anext(pages)
        except StopAsyncIteration:
            return
        caller.is_history = True
        yield page


class HistoryTurns:
    """The queue in which history waits for its calls to one system."""

    def __init__(self, calls: SharedWindow, clock: Clock) -> None:
        self._calls = calls
        self._clock = clock
        self._queue = asyncio.Lock()
        self._first_calls = asyncio.Semaphore(MAX_QUEUED_FIRST_CALLS)

    async def take(self, caller: Caller, until: float) -> bool:
        """Wait for a turn, and return whether the caller may make its call.

        Half of the time until the deadline is left for the response. A caller that has started then proceeds
        out of turn, which delays the following turns, and any other caller gives up.
        """
        if caller.has_turn:
            return True
        now = self._clock.monotonic()
        must_wait = self._queue.locked() or self._calls.history_wait(now) > 0
        if must_wait:
            with caller.waiting():
                is_on_time = await self._wait(caller, now + (until - now) / 2)
            if not is_on_time and not caller.has_started:
                return False
        self._calls.take_history_turn(self._clock.monotonic())
        caller.has_turn = True
        return True

    async def _wait(self, caller: Caller, until: float) -> bool:
        """Return whether the caller's turn came before `until`."""
        async with AsyncExitStack() as held:
            try:
                async with asyncio.timeout(max(until - self._clock.monotonic(), 0.0)):
                    if not caller.has_started and not caller.is_batch:
                        await held.enter_async_context(self._first_calls)
                    await held.enter_async_context(self._queue)
            except TimeoutError:
                return False
            while (wait := self._calls.history_wait(now := self._clock.monotonic())) > 0:
                if now >= until:
                    return False
                await self._clock.sleep(max(min(wait, until - now), 0.001))
        return True
