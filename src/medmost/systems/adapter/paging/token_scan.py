"""One pass over a list whose responses identify the next page, and the detection of rows that shift.

A token is often a page number or an encoded offset. If an earlier row leaves the list between two requests,
the other rows move up, and the next page starts too late. Unless the file declares its tokens stable, a scan
therefore watches for signs that the list is changing. It then starts again and verifies each boundary: after
reading a page, it checks that the previous page still ends with the same row.
"""

from collections import deque
from collections.abc import Awaitable, Callable
from datetime import datetime
from typing import Final, NamedTuple

import msgspec

from medmost.systems.adapter.paging.guards import MAX_RESTARTS, EmptyPages, unstable_list_error
from medmost.systems.adapter.paging.links import counts_rows
from medmost.systems.adapter.paging.lists import ListPage, PageReader
from medmost.systems.adapter.record import Row
from medmost.systems.error_mapping import invalid_response_error
from medmost.translation import gettext as _

MAX_STEPS_BACK: Final = 50
"""The number of earlier pages to search for shifted rows before the scan starts again."""
MAX_TRACKED_ROWS: Final = 500_000
Fetch = Callable[[str | None], Awaitable[ListPage]]
"""A function that fetches the page with a token, or the first page."""


def row_key(row: Row) -> str:
    return f"{row[2]} {row[1]}"


class Progress(msgspec.Struct, omit_defaults=True, forbid_unknown_fields=True):
    """The state that a scan needs in order to resume."""

    rows: int = 0  # the number of distinct rows received
    pages: int = 0
    total: int | None = None  # according to the latest page
    expected_rows: int | None = None  # the declared total, reduced by the changes to the list
    careful: bool = False  # whether page boundaries are verified
    previous_token: str | None = None
    last_row: str | None = None


class _Step(NamedTuple):
    """A page that was read."""

    token: str | None
    keys: frozenset[str]
    last_row: str | None


class TokenScan:
    """A scan of the records changed at or after `since`. `token` identifies the page to read next."""

    def __init__(
        self,
        lists: PageReader,
        since: datetime | None,
        size: int,
        token: str | None = None,
        progress: Progress | None = None,
    ) -> None:
        self._lists = lists
        self._stable = lists.definition.pages.stable
        self.since = since
        self.size = size
        self._shifts = 0
        self.token: str | None = None
        self.restart(careful=False)
        if token is not None:
            self.token = token
            self.progress = saved = progress or Progress(pages=1)
            self.is_counted = progress is not None
            self._used_tokens.add(token)
            self._trail.append(_Step(saved.previous_token, frozenset({saved.last_row or ""}), saved.last_row))

    def restart(self, *, careful: bool) -> None:
        """Continue with the first page."""
        self.token = None
        self.progress = Progress(careful=careful and not self._stable)
        self.is_counted = True  # False if the scan was resumed without the number of rows received
        self.is_sorted = self._lists.definition.order == "changed"
        self.last_time: datetime | None = None
        self.longest_page = 0
        self._trail: deque[_Step] = deque(maxlen=MAX_STEPS_BACK)
        self._used_tokens: set[str | None] = {None}
        self._seen: set[int] = set()
        self._empty_pages = EmptyPages(self._lists.side)

    async def read(self, fetch: Fetch, started: datetime | None) -> ListPage:
        """Return the next page, or an earlier page to which rows have moved. The last one clears `token`."""
        page = await fetch(self.token)
        if self.token is not None and not self._stable:
            if not self.progress.careful and self._shows_changes(page, started):
                if self.progress.pages > 1:
                    self.restart(careful=True)
                    return await self.read(fetch, started)
                self.progress.careful = True
            if self.progress.careful:
                page = await self._without_gap(fetch, page)
        self._advance(page)
        return page

    def _shows_changes(self, page: ListPage, started: datetime | None) -> bool:
        """Return whether the total has changed, a row is repeated or a row was saved during the scan."""
        if self.progress.total is not None and page.likely_total not in (None, self.progress.total):
            return True
        if not self._trail[-1].keys.isdisjoint(map(row_key, page.rows)):
            return True
        earliest = None if started is None else self._lists.truncated(started)
        return earliest is not None and any(row[0] is not None and row[0] >= earliest for row in page.rows)

    async def _without_gap(self, fetch: Fetch, page: ListPage) -> ListPage:
        """Return `page` if it follows the previous page. Otherwise, go back to a page with a known row."""
        known = frozenset().union(*(step.keys for step in self._trail))
        if page.rows and row_key(page.rows[0]) in known:
            return page
        step = self._trail[-1]
        again = await fetch(step.token)
        # One row has left and another has arrived, which may have restored the positions only afterward.
        has_dipped = (page.likely_total or 0) < min(self.progress.total or 0, again.likely_total or 0)
        if _last_row(again) == step.last_row and not (has_dipped and page.likely_total is not None):
            self._shifts = 0
            return page
        self._shifts += 1
        if self._shifts > MAX_RESTARTS:
            raise unstable_list_error(self._lists.side)
        while True:
            self._used_tokens.discard(self.token)
            self.token = self._trail.pop().token
            if self.token is None or not known.isdisjoint(map(row_key, again.rows)):
                return again
            if not self._trail:
                self.restart(careful=True)
                return await fetch(None)
            again = await fetch(self._trail[-1].token)

    def _advance(self, page: ListPage) -> None:
        progress = self.progress
        following = self._lists.next_token(page)
        if following is not None and following in self._used_tokens:
            raise invalid_response_error(self._lists.side, _("the response repeats a previous page token"))
        self._count(page)
        if not self._stable:
            keys = frozenset(map(row_key, page.rows))
            self._trail.append(_Step(self.token, keys, _last_row(page)))
            progress.previous_token = self.token
            progress.last_row = _last_row(page)
            self._check_order(page)
            if self.token is None and following is not None and progress.total is None:
                # Nothing else would reveal a deletion.
                progress.careful |= counts_rows(following, len(page.rows) + page.skipped)
        self._used_tokens.add(following)
        self.token = following

    def _count(self, page: ListPage) -> None:
        progress = self.progress
        is_tracked = page.total is not None or not self._stable
        new = {hash(row_key(row)) for row in page.rows} - self._seen if is_tracked else set()
        if len(self._seen) < MAX_TRACKED_ROWS:
            self._seen |= new
        new_count = (len(new) if is_tracked else len(page.rows)) + page.skipped
        self._empty_pages.count(new_count)
        progress.rows += new_count
        progress.pages += 1
        self.longest_page = max(self.longest_page, len(page.rows))
        if page.total is not None:
            change = abs(page.total - (page.total if progress.total is None else progress.total))
            expected = page.total if progress.expected_rows is None else progress.expected_rows
            progress.expected_rows = min(expected, page.total) - change
        # An undeclared number that does not exceed the first page may only count that page.
        is_total = page.total is not None or (page.likely_total or 0) > len(page.rows) + page.skipped
        if page.likely_total is not None and (progress.total is not None or is_total):
            progress.total = page.likely_total

    def _check_order(self, page: ListPage) -> None:
        """Track whether the list really is sorted, because that is only the default of its file."""
        times = [row[0] for row in page.rows]
        self.is_sorted = self.is_sorted and None not in times and times == sorted(times)
        if self.is_sorted and times:
            self.is_sorted = self.last_time is None or times[-1] >= self.last_time or self.progress.careful
            self.last_time = times[-1]


def _last_row(page: ListPage) -> str | None:
    return row_key(page.rows[-1]) if page.rows else None
