"""Retry a job's reads from any `System` for as long as the job makes progress (rule: repeat-the-request).

The built-in connectors repeat a failed request themselves (`http.repeats`). This layer covers custom classes,
the errors that a connector reports at once, and a short outage.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from medmost.domain.errors import MedmostError, Transient
from medmost.systems.contract import Cursor, Page, System, reading
from medmost.systems.error_mapping import BadGateway, ServiceUnavailable
from medmost.systems.http.page_sizes import PageTimeout

LIST_DELAYS: tuple[float, ...] = (0.5, 0.5, 1.0, 2.0, 3.0)
RECORD_DELAYS: tuple[float, ...] = (0.25, 0.25, 0.5, 1.5)
"""The seconds between attempts without progress. A failing record delays the others, so it gets less time."""
MIN_ATTEMPTS: Final = 3
MAX_DELAY_SECONDS = 300.0
"""The longest total wait for `Retry-After` without progress. A job that must wait longer gives up at once."""
MAX_SMALLER_PAGES: Final = 12
_THROTTLED: Final = ("MM-SYS-LIMIT", "MM-SYS-BUSY")


class Retries:
    """The failures of one job since its last progress."""

    def __init__(self, delays: tuple[float, ...] | None = None) -> None:
        self._delays = LIST_DELAYS if delays is None else delays
        self._failed_at: list[float] = []
        self._smaller_pages = 0
        self._requested_seconds = 0.0
        self._has_progressed = False

    def record_progress(self) -> None:
        self._has_progressed = True
        self._failed_at.clear()
        self._requested_seconds = 0.0
        self._smaller_pages = 0

    async def wait(self, error: MedmostError | None) -> bool:
        """Wait until the next attempt, or return False if the job must give up."""
        if not isinstance(error, Transient):
            return False
        if await self._may_try_smaller_page(error):
            return True
        self._failed_at.append(asyncio.get_running_loop().time())
        attempts = len(self._failed_at)
        delays = self._delays_after(error)
        is_out_of_time = self._failed_at[-1] - self._failed_at[0] > sum(delays)
        has_timed_out = is_out_of_time and attempts >= MIN_ATTEMPTS and error.retry_after is None
        self._requested_seconds += error.retry_after or 0.0
        if attempts > len(delays) or has_timed_out or self._requested_seconds > MAX_DELAY_SECONDS:
            return False
        await asyncio.sleep(min(error.retry_after or delays[attempts - 1], MAX_DELAY_SECONDS))
        return True

    def _delays_after(self, error: Transient) -> tuple[float, ...]:
        """Return fewer delays with the same total if a job starts in an outage, which it must report soon."""
        delays = self._delays
        is_size_ruled_out = isinstance(error, PageTimeout)
        is_down = isinstance(error, BadGateway | ServiceUnavailable) or not error.arrived or is_size_ruled_out
        starts_in_outage = is_down and error.retry_after is None and not self._has_progressed
        if not starts_in_outage or len(delays) <= MIN_ATTEMPTS or error.code in _THROTTLED:
            return delays
        return sum(delays[:MIN_ATTEMPTS]), sum(delays[MIN_ATTEMPTS:])

    async def _may_try_smaller_page(self, error: Transient) -> bool:
        """Return whether a page has timed out although its list responds."""
        if not isinstance(error, PageTimeout) or self._smaller_pages >= MAX_SMALLER_PAGES:
            return False
        may_help = await error.may_depend_on_size()
        self._smaller_pages += 1 if may_help else MAX_SMALLER_PAGES
        if not may_help and not self._has_progressed:  # the request for one row was an attempt too
            self._failed_at.append(asyncio.get_running_loop().time())
        return may_help


async def with_retries[T](read: Callable[[], Awaitable[T]]) -> T:
    """Return the result of a read or a search, which is retried after transient errors."""
    retries = Retries(RECORD_DELAYS)
    while True:
        try:
            return await read()
        except Transient as error:
            if not await retries.wait(error):
                raise


def read_changes(system: System, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
    """Yield the pages of `System.changes`. After a transient error, continue after the last page."""
    return _resuming(lambda position: system.changes(kind, position), cursor)


def read_everything(system: System, kind: str) -> AsyncIterator[Page]:
    """Do the same for `System.everything`. A connector that cannot resume it starts again."""

    async def pages_after(position: Cursor | None) -> AsyncIterator[Page]:
        with reading(resume_at=position):
            pages = aiter(system.everything(kind))
            page = await anext(pages, None)
        while page is not None:
            yield page
            page = await anext(pages, None)

    return _resuming(pages_after, None)


async def _resuming(
    pages_after: Callable[[Cursor | None], AsyncIterator[Page]], position: Cursor | None
) -> AsyncIterator[Page]:
    retries = Retries()
    passed: set[str] = set()
    while True:
        try:
            async for page in pages_after(position):
                if (end := _end_of(page)) and end not in passed:
                    passed.add(end)
                    retries.record_progress()
                position = page.cursor or None
                yield page
        except Transient as error:
            if not await retries.wait(error):
                raise
        else:
            return


def _end_of(page: Page) -> str:
    """Identify the point that a page has reached, so that reading it again is no progress."""
    if page.observations:
        return page.observations[-1].ref
    return repr(page.cursor) if page.scanned else ""
