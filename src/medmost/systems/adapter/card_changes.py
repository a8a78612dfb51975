"""Keep cached patient cards current, because a restored system gives a lost card's ID to another patient.

Polling the cards is not enough, since a new patient's records can be read before the card. The changed cards
are therefore listed before a cached one names the patient of a record (rule: restored-system).
"""

import asyncio
import math
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from contextlib import AbstractContextManager
from contextvars import ContextVar
from datetime import datetime, timedelta
from typing import Final, Protocol

from medmost.domain.errors import MedmostError
from medmost.domain.record import Observation
from medmost.systems.clock_skew import RemoteClock
from medmost.systems.contract import Cursor, Page, reading
from medmost.systems.http.context_vars import set_temporarily
from medmost.systems.http.limits import is_quick_read

MAX_AGE_SECONDS: Final = 60.0
"""How long a list of changed cards serves reads by ID and pages of older records."""
RECENT_SECONDS: Final = 900.0
"""The age up to which a listed record needs a newer list of changed cards. It allows for late commits."""
RETRY_SECONDS: Final = 60.0
"""The delay before a list that has failed is requested again."""

_PAGE_READ_AT: ContextVar[float] = ContextVar("page_read_at", default=-math.inf)


def completing_page(stamps: Iterable[datetime | None], clock: RemoteClock) -> AbstractContextManager[None]:
    """Mark a block as resolving the references of a page whose rows have these modification times."""
    recent_since = clock.now() - timedelta(seconds=RECENT_SECONDS)
    has_recent_row = any(stamp is not None and stamp >= recent_since for stamp in stamps)
    return set_temporarily(_PAGE_READ_AT, clock.clock.monotonic() if has_recent_row else -math.inf)


def required_time(now: float) -> float:
    """Return the monotonic time at which a card must have been current to serve the current task."""
    return max(_PAGE_READ_AT.get(), now - MAX_AGE_SECONDS)


class CardList(Protocol):
    """The requests for the changed records of a collection."""

    remote_clock: RemoteClock

    def position_at(self, at: datetime) -> Cursor: ...

    def raw_updates(self, collection: str, cursor: Cursor) -> AsyncIterator[Page]: ...


class CardChanges:
    """The position of one cache in a collection's list of changes. All times are monotonic."""

    def __init__(self, collection: str, on_page: Callable[[Sequence[Observation]], None]) -> None:
        self.listed_until = -math.inf  # the cache has every change that was made before this time
        self._collection = collection
        self._on_page = on_page
        self._lock = asyncio.Lock()
        self._retry_at = -math.inf
        self._unfinished: tuple[Cursor, float] | None = None  # a list's position, and when it was started

    async def catch_up(self, client: CardList, *, oldest: float, required: float, max_pages: int) -> bool:
        """List the changes up to the time `required`, and return whether the cache has all of them.

        A list that fails raises no error, because the caller can read its cards by ID instead. A quick
        read gets the error, so that its lack of capacity does not make other callers read by ID.

        Args:
            oldest: The time at which the oldest usable card was cached.
            max_pages: The number of pages after which a long list is left for the next call.
        """
        clock = client.remote_clock
        async with self._lock:  # concurrent callers share one list
            now = clock.clock.monotonic()
            if self.listed_until < required and now >= self._retry_at:
                # The start is derived from the elapsed time, because a restore may set the clock back.
                start = clock.now() - timedelta(seconds=now - max(self.listed_until, oldest))
                cursor, started_at = self._unfinished or (client.position_at(start), now)
                self._unfinished = None
                try:
                    await self._read(client, cursor, started_at, max_pages)
                except MedmostError as error:  # even a denial, because an account may only read by ID
                    if is_quick_read() and error.code == "MM-SYS-BUSY":
                        raise
                    self._retry_at = clock.clock.monotonic() + RETRY_SECONDS
            return self.listed_until >= required

    async def _read(self, client: CardList, cursor: Cursor, started_at: float, max_pages: int) -> None:
        page_count = 0
        with reading(known=None):
            async for page in client.raw_updates(self._collection, cursor):
                self._on_page(page.observations)
                page_count += 1
                if page_count > max_pages:
                    self._unfinished = (page.cursor, started_at)
                    return
        self.listed_until = started_at
