"""Resumable pagination by modification time and page number."""

from collections.abc import AsyncIterator
from datetime import datetime
from functools import partial
from typing import Any

import msgspec

from medmost.domain.errors import MedmostError
from medmost.domain.record import Observation
from medmost.systems.adapter.paging.guards import halved
from medmost.systems.adapter.paging.lists import ListPage, PageReader, TimedRow, page_of
from medmost.systems.adapter.paging.offset_scan import Fetch, ListResponse, ScanPosition, walk
from medmost.systems.adapter.paging.totals import with_checked_total
from medmost.systems.adapter.templates import names_in_body
from medmost.systems.adapter.times import BEGINNING
from medmost.systems.contract import Cursor, Page


class TimestampPaginator:
    """A paginator that resumes from the last timestamp.

    Between polling cycles, the cursor is `{"after", "number"}`: the server time at which the last cycle
    started, and a counter. During a cycle, it is the scan position `{"from", "page", "row", "size",
    "started", "number"}`. The counter distinguishes two cycles that started in the same second, of which only
    one may have been ingested. If deletions have their own list, `deletes` is the time since which they are
    requested at the end of the cycle.
    """

    def __init__(self, lists: PageReader) -> None:
        self._lists = lists

    def pages(self, kind: str, cursor: Cursor | None, *, until_end: bool = False) -> AsyncIterator[Page]:
        """Yield the pages of one polling cycle.

        The cycle ends after it passes its own start time or, with `until_end`, at the end of the list.
        """
        return with_checked_total(self._lists, kind, partial(self._cycle, kind, until_end=until_end), cursor)

    async def _cycle(self, kind: str, cursor: Cursor | None, *, until_end: bool) -> AsyncIterator[Page]:
        lists = self._lists
        start_time = lists.clock.monotonic()
        size = lists.page_size
        limit = partial(lists.limited, kind)
        fetch = self._fetch(kind)
        position, number, deletes = self._position(cursor)
        if position.started is None and position.border is not None:
            wanted = limit(size)
            first, fitting = await _first_page(fetch, position.border, wanted)
            size = size if fitting == wanted else fitting
            if clock_step := lists.remote_clock.backward_jump(kind, first.time, start_time):
                position = ScanPosition(border=position.border - clock_step)
                deletes = position.border
            else:
                fetch = _primed(first, fetch)
        total: int | None = None
        async for records, after, page_total in walk(
            fetch, position, size, until_end=until_end, side=lists.side, limit=limit
        ):
            if after is None:  # an error follows, so the cursor stays
                yield page_of(records, cursor or {})
                continue
            total = page_total if page_total is not None else total
            deleted: list[Observation] = []
            if after.done and not until_end:
                deleted = await lists.deleted_since(kind, deletes)
                if after.started is not None:
                    lists.remote_clock.finished(kind, after.started, start_time)
            cursor = self._cursor(after, number, deletes)
            yield page_of([*records, *deleted], cursor, total)

    def position_at(self, at: datetime) -> Cursor:
        return {"after": self._lists.form.text(at)}

    def _fetch(self, kind: str) -> Fetch:
        """Return the function that fetches a page for the scan.

        An unsorted list is presented as if all rows had the same timestamp. The scan then uses page numbers
        and verifies after each page that the earlier rows have not shifted.
        """
        lists = self._lists
        config = self._lists.definition

        async def fetch(since: datetime | None, page: int, size: int) -> ListResponse:
            fixed_size = isinstance(config.pages.size, int)
            one_row = page if size == 1 and fixed_size else None
            size = lists.page_size if fixed_size else size
            if one_row is not None:  # the system has a fixed page size
                page //= size
            values = {
                "since": None if since in (None, BEGINNING) else lists.form.write(since),
                "page": page + config.pages.first,
                "offset": page * size + config.pages.first,
                "size": size,
            }
            list_page = await lists.page(kind, config.ask, values, lists.end())
            if config.pages.by == "whole":
                list_page = await self._whole(kind, list_page, values)
            if config.order == "changed" and config.pages.by != "whole":
                rows = lists.timed(list_page.rows)
                if lists.form.precision is not None:  # a page can start only at such a boundary
                    rows = [(lists.truncated(row[0]), *row[1:]) for row in rows]
            else:
                rows = [
                    (since or BEGINNING, ref, version, observation)
                    for _, ref, version, observation in list_page.rows
                ]
            if one_row is not None:
                return ListResponse(rows[one_row % size :][:1], 1, None, list_page.time, more=False)
            return self._listing(list_page, rows, page, size)

        return fetch

    async def _whole(self, kind: str, page: ListPage, values: dict[str, Any]) -> ListPage:
        """Return the complete list of a system without pages. `{size}` is doubled while it cuts the list."""
        lists = self._lists
        size = values["size"]
        is_limited = "size" in names_in_body(lists.definition.ask)
        while is_limited and size == len(page.rows) + page.skipped != page.total:
            size *= 2
            page = await lists.page(kind, lists.definition.ask, values | {"size": size}, lists.end())
        if values["since"] is None:
            lists.check_likely_total(kind, page)
        return page

    def _listing(self, list_page: ListPage, rows: list[TimedRow], page: int, size: int) -> ListResponse:
        """Return the page with its effective size, because some systems return fewer rows than requested."""
        lists = self._lists
        pages = self._lists.definition.pages
        count, page_size = (lists.number(path, list_page.body) for path in (pages.count, pages.size))
        total = list_page.total
        listed = len(rows) + list_page.skipped
        more = False if pages.by == "whole" else lists.has_next(list_page)
        if count is not None and pages.by != "whole":
            more = page + 1 < count
        full = size
        if page_size is not None and 0 < page_size < size:
            full = page_size
        elif page_size is None and 0 < listed < size and (more or (total or 0) > page * size + listed):
            full = listed
        if more is None and list_page.skipped and listed >= full:
            more = True
        may_be_capped = listed < size and (more, total, page_size) == (None, None, None)
        total = None if total is None else total - list_page.skipped
        is_cut = pages.by == "whole" and bool(lists.has_next(list_page))
        return ListResponse(rows, full, total, list_page.time, more, may_be_capped, is_cut)

    def _cursor(self, position: ScanPosition, number: int, deletes: datetime | None) -> Cursor:
        text = self._lists.form.text
        border = text(position.border) if position.border is not None else ""
        if position.done or position.started is None:
            return {"after": border, "number": number}
        offsets = {"page": position.page, "row": position.row, "size": position.size}
        extra = (
            {"deletes": text(deletes)} if self._lists.tombstones is not None and deletes is not None else {}
        )
        return {"from": border, "started": text(position.started), **offsets, "number": number, **extra}

    def _position(self, cursor: Cursor | None) -> tuple[ScanPosition, int, datetime | None]:
        """Return the cycle's start position, its number and the time since which to request deletions.

        An invalid cursor restarts from the beginning, which is slow but loses no data.
        """
        if cursor is None:
            return ScanPosition(border=None), 1, None
        read = self._lists.form.read
        try:
            if "after" in cursor:
                idle = msgspec.convert(cursor, _Idle)
                border = read(idle.after) - self._lists.overlap
                return ScanPosition(border=border), idle.number + 1, border
            saved = msgspec.convert(cursor, _InProgress)
            border = read(saved.border)
            started = read(saved.started)
            deletes = read(saved.deletes) if saved.deletes is not None else None
        except ValueError, msgspec.ValidationError:
            return ScanPosition(border=None), 1, None
        position = ScanPosition(
            border=border, started=started, page=saved.page, row=saved.row, size=saved.size
        )
        return position, saved.number, deletes


async def _first_page(fetch: Fetch, since: datetime, size: int) -> tuple[ListResponse, int]:
    """Return the first page, and the largest page size at which it is not too large."""
    while True:
        try:
            return await fetch(since, 0, size), size
        except MedmostError as error:
            if (smaller := halved(size, error)) is None:
                raise
            size = smaller


def _primed(first: ListResponse, fetch: Fetch) -> Fetch:
    """Return a fetch function whose first call returns the page that was already fetched."""
    waiting = [first]

    async def primed(since: datetime | None, page: int, size: int) -> ListResponse:
        return waiting.pop() if waiting else await fetch(since, page, size)

    return primed


class _Idle(msgspec.Struct, forbid_unknown_fields=True):
    after: str
    number: int = 0


class _InProgress(msgspec.Struct, forbid_unknown_fields=True, rename={"border": "from"}):
    border: str
    started: str
    page: int = 0
    row: str | None = None
    size: int = 0
    number: int = 0
    deletes: str | None = None
