"""Read the part of a list whose modification times are in a range, for audits and for verification."""

from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from typing import Final, Protocol

from msgspec.structs import replace

from medmost.domain.record import Observation, Side
from medmost.store.records import pair_queries
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.systems.contract import Cursor, Page, System
from medmost.systems.retries import read_changes

ROUNDING_MS: Final = 1000
"""The margin at both ends of a range, because some responses omit fractions of a second."""
EXPIRING_MARGIN_MS: Final = 7 * 24 * 3600 * 1000
"""An upcoming slot that polling has missed can be older than every stored one."""


class ListRange(Protocol):
    """A range of a kind's list."""

    kind: str
    since_ms: int
    until_ms: int | None


def scheduled_start_ms(tx: Transaction, context: Context, kind: str, side: Side) -> int:
    """Return the modification time before which scheduled reads skip a list, because its records have ended.

    Nothing is skipped if ended records still matter: personal ones stay visible, and parents are referred to.
    """
    definition = context.kind(kind)
    is_parent = any(kind in mapping.kind.parents.values() for mapping in context.mappings.values())
    if not definition.expires or definition.personal or is_parent or not definition.is_remote(side):
        return 0
    now = context.clock.now()
    oldest_ms = min(pair_queries.oldest_unexpired_ms(tx, kind, side, now), context.system_time_ms(side, now))
    return max(0, oldest_ms - EXPIRING_MARGIN_MS)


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
    on_page: Callable[[Page, set[str]], Awaitable[None]],
    resume_at: Cursor | None = None,
) -> list[str]:
    """Read a range, and return the stored records that the list omitted.

    `on_page` receives each page with only the records in the range, and the stored IDs not yet listed.
    """
    unlisted = await stored_refs()
    async for page in read_changes(system, part.kind, resume_at or start_of(part, system, overlap_seconds)):
        unlisted.difference_update(record.ref for record in page.observations)
        inside = tuple(record for record in page.observations if contains(part, record))
        await on_page(replace(page, observations=inside), unlisted)
        if is_passed(part, page):
            break
    # A record that changed during the read has moved to a later range.
    return sorted(unlisted & await stored_refs()) if unlisted else []
