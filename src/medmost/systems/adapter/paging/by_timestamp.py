"""Reads a list that is asked for by change time and page number, and goes on after a restart."""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import datetime

import msgspec

from medmost.domain.record import Observation
from medmost.systems.adapter.paging.lists import ListPage, Lists, TimedRow, page_of
from medmost.systems.adapter.paging.offset_scan import Fetch, Listing, Position, walk
from medmost.systems.adapter.times import BEGINNING
from medmost.systems.contract import Cursor, Page


class PagesByBorder:
    """A cursor is `{"after", "number"}` between passes:
    the system's clock when the last pass began, and a count.

    Within a pass it is `{"from", "page", "row", "size", "started", "number"}`, a position of the walk. The
    count tells two passes apart that began in the same second: one may have been absorbed and the other not.
    `deletes` is there where deletes have a list of their own: since when the pass asks for them at its end.
    """

    def __init__(self, lists: Lists) -> None:
        self._lists = lists

    async def pages(self, kind: str, cursor: Cursor | None, *, chase: bool = False) -> AsyncIterator[Page]:
        """Yields the pages of one pass.

        It ends once it is past the moment it began; with `chase` at the very end.
        """
        lists = self._lists
        begun, size = lists.clock.monotonic(), lists.page_size
        fetch = self._fetch(kind)
        position, number, deletes = self._position(cursor)
        if position.started is None and position.border is not None:
            first = await fetch(position.border, 0, size)
            if lost := lists.their_time.set_back(kind, first.time):
                position = Position(border=position.border - lost)
                deletes = position.border
            else:
                fetch = _primed(first, fetch)
        total: int | None = None
        async for records, after, counted in walk(fetch, position, size, chase=chase, side=lists.side):
            total = counted if counted is not None else total
            deleted: list[Observation] = []
            if after.done and not chase:
                deleted = await lists.deleted_since(kind, deletes)
                if after.started is not None:
                    lists.their_time.finished(kind, after.started, begun)
            yield page_of([*records, *deleted], self._cursor(after, number, deletes), total)

    def position_at(self, at: datetime) -> Cursor:
        return {"after": self._lists.form.text(at)}

    def _fetch(self, kind: str) -> Fetch:
        """Returns what reads a page for the walk.

        To the walk a list that is not sorted by time is one moment that holds all rows: it goes by numbers
        there, and looks after each page whether the rows before it stand where they stood.
        """
        lists, words = self._lists, self._lists.words

        async def fetch(since: datetime | None, page: int, size: int) -> Listing:
            one_row = page if size == 1 and isinstance(words.pages.size, int) else None
            if one_row is not None:  # the system gives whole pages only
                page, size = page // lists.page_size, lists.page_size
            values = {
                "since": None if since in (None, BEGINNING) else lists.form.write(since),
                "page": page + words.pages.first,
                "offset": page * size + words.pages.first,
                "size": size,
            }
            shown = await lists.page(kind, words.ask, values, lists.end())
            if words.order == "changed" and words.pages.by != "whole":
                rows = lists.timed(shown.rows)
                if (step := lists.form.precision) is not None:  # a page can start only at such a boundary
                    rows = [(row[0] - (row[0] - BEGINNING) % step, *row[1:]) for row in rows]
            else:
                rows = [(since or BEGINNING, ref, version, one) for _, ref, version, one in shown.rows]
            if one_row is not None:
                return Listing(rows[one_row % size :][:1], 1, None, shown.time, more=False)
            return self._listing(shown, rows, page, size)

        return fetch

    def _listing(self, shown: ListPage, rows: list[TimedRow], page: int, size: int) -> Listing:
        """Returns the page, and whether a short one is the last: some systems give fewer rows than asked."""
        lists, pages = self._lists, self._lists.words.pages
        total, count, page_size = (
            lists.number(place, shown.body) for place in (pages.total, pages.count, pages.size)
        )
        more: bool | None = False if pages.by == "whole" else None
        if count is not None:
            more = page + 1 < count
        elif lists.more is not None:
            more = bool(lists.more(shown.body))
        full = size
        if page_size is not None and 0 < page_size < size:
            full = page_size
        elif pages.size is None and 0 < len(rows) < size and (more or (total or 0) > page * size + len(rows)):
            full = len(rows)
        return Listing(rows, full, total, shown.time, more)

    def _cursor(self, position: Position, number: int, deletes: datetime | None) -> Cursor:
        text = self._lists.form.text
        border = text(position.border) if position.border is not None else ""
        if position.done or position.started is None:
            return {"after": border, "number": number}
        place = {"page": position.page, "row": position.row, "size": position.size}
        own = {"deletes": text(deletes)} if self._lists.tombstones is not None and deletes is not None else {}
        return {"from": border, "started": text(position.started), **place, "number": number, **own}

    def _position(self, cursor: Cursor | None) -> tuple[Position, int, datetime | None]:
        """Returns where a pass starts, its number, and since when it asks for deletes.

        A cursor we cannot read starts at the beginning: that costs time and loses nothing.
        """
        if cursor is None:
            return Position(border=None), 1, None
        read = self._lists.form.read
        try:
            if "after" in cursor:
                idle = msgspec.convert(cursor, _Idle)
                border = read(idle.after) - self._lists.overlap
                return Position(border=border), idle.number + 1, border
            kept = msgspec.convert(cursor, _UnderWay)
            border, started = read(kept.border), read(kept.started)
            deletes = read(kept.deletes) if kept.deletes is not None else None
        except (ValueError, msgspec.ValidationError):
            return Position(border=None), 1, None
        position = Position(border=border, started=started, page=kept.page, row=kept.row, size=kept.size)
        return position, kept.number, deletes


def _primed(first: Listing, fetch: Fetch) -> Fetch:
    """Returns the same list, whose first page was read already."""
    waiting = [first]

    async def primed(since: datetime | None, page: int, size: int) -> Listing:
        return waiting.pop() if waiting else await fetch(since, page, size)

    return primed


class _Idle(msgspec.Struct, forbid_unknown_fields=True):
    after: str
    number: int = 0


class _UnderWay(msgspec.Struct, forbid_unknown_fields=True, rename={"border": "from"}):
    border: str
    started: str
    page: int = 0
    row: str | None = None
    size: int = 0
    number: int = 0
    deletes: str | None = None
