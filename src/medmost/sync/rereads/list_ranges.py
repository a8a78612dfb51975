"""Read the part of a list whose modification times are in a range, for audits and for verification."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from typing import Final, Protocol

from medmost.domain.errors import Transient
from medmost.domain.record import Observation
from medmost.systems.contract import Cursor, Page, System

ROUNDING_MS: Final = 1000
"""The margin at both ends of a range, because some responses omit fractions of a second."""
MAX_ATTEMPTS: Final = 3
# a per-minute rate limit resets within 60 seconds
RETRY_SECONDS = 2.0
MAX_RETRY_SECONDS = 60.0


class ListRange(Protocol):
    """A range of a kind's list. `position` is the cursor after the last page that was read."""

    kind: str
    since_ms: int
    until_ms: int | None
    position: Cursor | None


def start_of(part: ListRange, system: System, overlap_seconds: float) -> Cursor | None:
    """Return the cursor from which a list starts just before the range. The list subtracts the overlap."""
    if not part.since_ms:
        return None
    at = (part.since_ms - ROUNDING_MS) / 1000 + overlap_seconds
    return system.position_at(datetime.fromtimestamp(at, UTC))


def contains(part: ListRange, observation: Observation) -> bool:
    """Return whether a record is in the range. A record without a modification time is in every range."""
    time = observation.modified_ms
    return time is None or (part.since_ms <= time and (part.until_ms is None or time < part.until_ms))


def latest_time(page: Page) -> int:
    """Return the latest modification time on a page in milliseconds, or 0 if it has none."""
    return max((observation.modified_ms or 0 for observation in page.observations), default=0)


def is_passed(part: ListRange, page: Page) -> bool:
    """Return whether no later page can contain a record in the range."""
    return part.until_ms is not None and latest_time(page) >= part.until_ms + ROUNDING_MS


async def read_range(
    system: System,
    part: ListRange,
    overlap_seconds: float,
    *,
    stored_refs: Callable[[], Awaitable[set[str]]],
    on_page: Callable[[list[Observation]], Awaitable[None]],
) -> list[str]:
    """Pass the records in a range to `on_page`, and return the stored records that the list omitted."""
    unlisted = await stored_refs()
    part.position = start_of(part, system, overlap_seconds)
    for retries_left in reversed(range(MAX_ATTEMPTS)):
        try:
            async for page in system.changes(part.kind, part.position):
                unlisted.difference_update(record.ref for record in page.observations)
                await on_page([record for record in page.observations if contains(part, record)])
                part.position = page.cursor
                if is_passed(part, page):
                    break
            break
        except Transient as error:  # continue after the last page that was checked
            if not retries_left:
                raise
            await asyncio.sleep(min(error.retry_after or RETRY_SECONDS, MAX_RETRY_SECONDS))
    # A record that changed during the read has moved to a later range.
    return sorted(unlisted & await stored_refs()) if unlisted else []
