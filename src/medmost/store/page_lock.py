"""Let webhooks overtake the pages of long lists on their way to the database (rule: order-of-work).

A process runs one write transaction at a time, in the order of arrival. Without this lock, each transaction
of a current change would wait for a page of every list that is being read.
"""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Final

MIN_LARGE_PAGE: Final = 100
"""A page with fewer records is quick to store, and usually contains current changes itself."""
MAX_YIELD_SECONDS = 0.1
"""The longest time that a page waits for webhooks, so that history advances under constant traffic."""


class PageLock:
    """A lock that admits one large page at a time, after the webhooks that are in progress."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._webhook_count = 0
        self._no_webhooks = asyncio.Event()

    @contextmanager
    def webhook(self) -> Iterator[None]:
        """Mark a webhook as in progress, including the read between its transactions."""
        self._webhook_count += 1
        self._no_webhooks.clear()
        try:
            yield
        finally:
            self._webhook_count -= 1
            if not self._webhook_count:
                self._no_webhooks.set()

    @asynccontextmanager
    async def page(self, record_count: int) -> AsyncIterator[None]:
        """Wait until a page may be stored."""
        if record_count < MIN_LARGE_PAGE:
            yield
            return
        async with self._lock:
            if self._webhook_count:
                with suppress(TimeoutError):
                    async with asyncio.timeout(MAX_YIELD_SECONDS):
                        await self._no_webhooks.wait()
            yield
