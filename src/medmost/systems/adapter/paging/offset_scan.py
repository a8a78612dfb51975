"""A consistent scan of a list that is sorted by modification time, paged by offset and changing concurrently.

Offset pagination loses records. If a record that was already listed changes, it moves to the end, the others
shift up, and the next page starts one row too late. The scan therefore uses keyset pagination: it requests
page 0 from the *border*, the timestamp of the last row received (inclusive). Rows at the border are returned
twice and are deduplicated here.

Offsets are needed only if more than a page of rows share one timestamp. Rows can only leave that group,
because a changed row gets a later timestamp, so the offset of a known row never increases. If the last row of
the previous page is still at its offset after the next page is read, no row was skipped. Otherwise the group
is read again from its start.

The overlap of the next cycle covers rows that were committed late with a timestamp before the border.
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from datetime import datetime
from typing import Any

import msgspec

from medmost.domain.errors import MedmostError
from medmost.domain.record import Side
from medmost.systems.adapter.paging.guards import (
    MAX_RESTARTS,
    IncompleteList,
    halved,
    incomplete_list_error,
    unstable_list_error,
)
from medmost.systems.error_mapping import invalid_response_error, may_be_rejection
from medmost.translation import gettext as _

PAGES_BEFORE_GROWTH = 8
"""The number of consecutive pages after which a reduced page size is doubled."""


class ListResponse(msgspec.Struct, frozen=True):
    """One list response. The rows are (timestamp, ID, version, record), sorted by timestamp."""

    rows: list[tuple[datetime, str, int, Any]]
    size: int  # the size of a full page, which may be less than requested
    total: int | None
    time: datetime  # the server time
    more: bool | None = None  # whether a page follows; None if only a short page marks the end
    may_be_capped: bool = False  # nothing shows that the server has applied the requested size
    is_cut: bool = False  # the response announces more rows, but the list has no pages

    @property
    def ends(self) -> bool:
        """Whether this is the last page."""
        return len(self.rows) < self.size if self.more is None else not self.more


class ScanPosition(msgspec.Struct, frozen=True, kw_only=True):
    """A scan position. After the first page, `row` is the ID of the previous page's last row."""

    border: datetime | None
    started: datetime | None = None  # the server time of the first page
    page: int = 0
    row: str | None = None
    size: int = 0
    done: bool = False


Fetch = Callable[[datetime | None, int, int], Awaitable[ListResponse]]
"""A function that fetches the rows changed at or after a time, given the page number and size."""


async def walk(
    fetch: Fetch,
    position: ScanPosition,
    size: int,
    *,
    until_end: bool,
    side: Side = Side.GOSUSLUGI,
    limit: Callable[[int, bool], int] = lambda size, _has_position: size,
) -> AsyncIterator[tuple[list[Any], ScanPosition | None, int | None]]:
    """Yield pages of records, each with the position that follows it. The last position is `done`.

    If the list ends too early, its last rows are yielded without a position, and `IncompleteList` is raised.

    With `until_end`, the scan continues to the end of the list. Otherwise it stops after passing its own
    start time, so that it terminates even on a busy list. Later changes belong to the next cycle.

    If the system rejects a page that no longer exists, the current timestamp is read again from its start,
    once. If a page is too large, the size is halved, and it grows again as the scan advances. `limit`
    reduces the size of each request after timeouts.
    """
    full_size = size
    pages_read = 0
    already_yielded: set[tuple[str, int]] = set()
    restarts = 0
    page_rejected = is_size_known = False
    listing: ListResponse | None = None
    while True:
        # Page numbers are relative to this size.
        page_size = limit(min(position.size or size, size) if position.page else size, position.page > 0)
        try:
            listing = await _page_at(fetch, position, page_size, listing)
            position_valid = not position.page or await _is_position_valid(fetch, position, listing.size)
            is_doubtful = listing.may_be_capped and not (is_size_known or position.page)
            if is_doubtful and await _is_capped(fetch, position, listing):
                size = full_size = len(listing.rows)
                listing = msgspec.structs.replace(listing, size=size, more=True)
            # A full page of a reduced size does not show that the server accepts a larger one.
            is_size_known = is_size_known or (not position.page and listing.size >= full_size)
        except MedmostError as error:
            if smaller := halved(page_size, error):
                size = smaller
                pages_read = 0
                continue
            if not position.page or page_rejected or not may_be_rejection(error):
                raise
            page_rejected = True
            position = msgspec.structs.replace(position, page=0, row=None)
            continue
        if not position_valid:
            restarts += 1
            if restarts > MAX_RESTARTS:
                raise unstable_list_error(side)
            position = msgspec.structs.replace(position, page=0, row=None)
            continue
        _check(listing, position, side)
        started = position.started or listing.time
        fresh = [record for __, ref, version, record in listing.rows if (ref, version) not in already_yielded]
        if shortfall := _shortfall(listing, position, side):
            yield fresh, None, None
            raise shortfall
        after = _after(listing, position, started, until_end=until_end)
        yield fresh, after, listing.total if position.border is None else None
        if after.done:
            return
        already_yielded = {
            (ref, version) for stamp, ref, version, __ in listing.rows if stamp == after.border
        }
        position = after
        pages_read = pages_read + 1
        if pages_read % PAGES_BEFORE_GROWTH == 0:
            size = min(2 * size, full_size)


async def _page_at(
    fetch: Fetch, position: ScanPosition, size: int, previous: ListResponse | None
) -> ListResponse:
    """Fetch a page. Some systems reject the page after a full last page, so the total stands in for it."""
    try:
        return await fetch(position.border, position.page, size)
    except MedmostError as error:
        is_past_end = previous is not None and position.page and previous.total == position.page * size
        if previous is None or not is_past_end or not may_be_rejection(error):
            raise
        return ListResponse([], size, previous.total, previous.time)


async def _is_capped(fetch: Fetch, position: ScanPosition, listing: ListResponse) -> bool:
    """Return whether rows follow a short first page, because the server limits the size of its pages."""
    rows = listing.rows
    if not rows:
        return False
    listed = [row[1] for row in rows]

    async def ids_at(since: datetime | None, page: int, size: int) -> list[str]:
        try:
            return [row[1] for row in (await fetch(since, page, size)).rows]
        except MedmostError as error:
            if not may_be_rejection(error):
                raise
            return []

    if rows[0][0] != rows[-1][0]:
        return not {*await ids_at(rows[-1][0], 0, listing.size)} <= {*listed}
    if len(rows) < 3:
        return not {*await ids_at(position.border, 1, len(rows))} <= {*listed}
    # At the end of a list, this page has only the last row, unless the system ignores the parameters.
    following = await ids_at(position.border, 1, len(rows) - 1)
    if following:
        return following not in (listed[-1:], listed)
    return not {*await ids_at(position.border, 0, listing.size)} <= {*listed}  # the rows may have shifted


async def _is_position_valid(fetch: Fetch, position: ScanPosition, size: int) -> bool:
    if position.size != size:
        return False
    rows = (await fetch(position.border, position.page * size - 1, 1)).rows
    # Compare the timestamp too, because a changed row may return to the same offset.
    return bool(rows) and rows[0][:2] == (position.border, position.row)


def _after(
    listing: ListResponse, position: ScanPosition, started: datetime, *, until_end: bool
) -> ScanPosition:
    rows = listing.rows
    if listing.ends or (not until_end and rows[-1][0] > started):
        return ScanPosition(border=started, started=started, done=True)
    first = rows[0][0]
    last = rows[-1][0]
    row = rows[-1][1]
    if first != last:
        return ScanPosition(border=last, started=started)
    if position.page and position.border != last:  # the previous timestamp ended at a page boundary
        return ScanPosition(border=last, started=started)
    return ScanPosition(border=last, started=started, page=position.page + 1, row=row, size=listing.size)


def _check(listing: ListResponse, position: ScanPosition, side: Side) -> None:
    stamps = [row[0] for row in listing.rows]
    if stamps != sorted(stamps) or (stamps and position.border is not None and stamps[0] < position.border):
        raise invalid_response_error(side, _("the list is not sorted by modification time"))
    if not stamps and not listing.ends:
        raise invalid_response_error(
            side, _("the response is an empty page but indicates that there are more pages")
        )


def _shortfall(listing: ListResponse, position: ScanPosition, side: Side) -> IncompleteList | None:
    """Return the error for a page that ends the list too early."""
    rows_read = position.page * listing.size + len(listing.rows)
    is_short = listing.ends or len(listing.rows) < listing.size
    if is_short and (listing.total or 0) > rows_read:
        return incomplete_list_error(side, rows_read, listing.total)
    return incomplete_list_error(side, rows_read, None) if listing.is_cut else None
