"""Confine a statement timeout to the background job that ran the statement."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final, NamedTuple

import structlog

from medmost.domain.errors import StatementTimeout
from medmost.domain.routes import JOB_EXPIRY_SECONDS, Route, RouteName
from medmost.sleep import sleep_unless_stopped
from medmost.store.clock import StoreClock
from medmost.store.database import Database
from medmost.store.history import streaks

log = structlog.get_logger()
RESTART_SECONDS: Final = 2.0
MIN_BACKOFF_SECONDS: Final = 30.0
MAX_BACKOFF_SECONDS: Final = JOB_EXPIRY_SECONDS / 3


class _Backoff(NamedTuple):
    since: float
    seconds: float


class TimeoutGuard:
    """Run named jobs, and count their statement timeouts on the route `jobs`."""

    def __init__(self, database: Database, clock: StoreClock) -> None:
        self._database = database
        self._clock = clock
        self._backoffs: dict[str, _Backoff] = {}

    async def attempt[T](self, job: str, step: Callable[[], Awaitable[T]]) -> T | None:
        """Run one step of a periodic job. Return None if it times out or is skipped.

        After a timeout, the step is skipped with exponential backoff, because each attempt occupies a
        connection that other work needs.
        """
        backoff = self._backoffs.get(job)
        if backoff is not None and 0 <= self._clock.now() - backoff.since < backoff.seconds:
            return None
        try:
            result = await step()
        except StatementTimeout as error:
            seconds = min(2 * backoff.seconds, MAX_BACKOFF_SECONDS) if backoff else MIN_BACKOFF_SECONDS
            self._backoffs[job] = _Backoff(self._clock.now(), seconds)
            await self._report(job, error.code)
            return None
        if self._backoffs.pop(job, None):
            await self._report(job, None)
        return result

    async def keep_running(self, job: str, loop: Callable[[], Awaitable[None]], stop: asyncio.Event) -> None:
        """Run a loop that ends when `stop` is set, and start it again after each timeout."""
        while not stop.is_set():
            try:
                await loop()
            except StatementTimeout as error:
                await self._report(job, error.code)
                await sleep_unless_stopped(stop, RESTART_SECONDS)
            else:
                return

    async def _report(self, job: str, error_code: str | None) -> None:
        if error_code is not None:
            log.error("a statement timed out, the job will be retried", job=job, code=error_code)
        with suppress(StatementTimeout):  # an overloaded server can cancel this statement too
            route = Route(RouteName.JOBS, address=job)
            await streaks.report(self._database, route, self._clock.now(), error_code)
