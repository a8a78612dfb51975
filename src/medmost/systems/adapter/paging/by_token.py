"""Pagination in which each response identifies the next page with an opaque token or a URL.

The list is sorted by modification time, and a token is a position in that order. A record that changes during
the scan moves past that position and is listed again, so no record is skipped. The overlap between cycles
covers late commits.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from datetime import datetime
from typing import Any

import msgspec

from medmost.domain.errors import MedmostError, Transient
from medmost.domain.record import Observation
from medmost.systems.adapter.paging.guards import EmptyPages, halved
from medmost.systems.adapter.paging.lists import ListPage, PageReader, page_of
from medmost.systems.adapter.paths import path_reader
from medmost.systems.adapter.templates import names_in_body
from medmost.systems.contract import Cursor, Page
from medmost.systems.error_mapping import invalid_response_error, may_be_rejection
from medmost.translation import gettext as _

FAILURES = 5
"""The number of consecutive failures on one page after which its token is considered invalid."""
_NEXT = re.compile(r'<([^<>]*)>[^,]*;\s*rel="?next"?(?=[;,\s]|$)')
"""The next page in a Link header (RFC 8288)."""


class _TokenCursor(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A cursor. `token` and `started` are set only during a polling cycle.

    `since` is in server time. Between cycles, it is the start time of the last cycle. During a cycle, it is
    the lower bound that was requested, or None for all records.
    """

    since: str | None = None
    token: str | None = None
    started: str | None = None
    size: int | None = None  # the page size that `token` belongs to, if it was reduced


class TokenPaginator:
    """A paginator that yields the pages of a polling cycle, each with the cursor that follows it."""

    def __init__(self, lists: PageReader) -> None:
        self._lists = lists
        self._token = path_reader(lists.definition.pages.at or "")
        # Whether the request for the next page has a size. Otherwise, the first request determines it.
        self._resizable = lists.definition.pages.by != "link" and "size" in names_in_body(
            lists.definition.next
        )
        # Kind -> the last page token that failed, and its number of consecutive failures.
        self._failures: dict[str, tuple[str, int]] = {}

    async def pages(
        self, kind: str, cursor: Cursor | None, *, until_end: bool = False
    ) -> AsyncIterator[Page]:
        """Yield the pages of one polling cycle.

        The cycle ends after it passes its own start time or, with `until_end`, at the end of the list.

        A page token may expire after a day or a server restart, and each system reports this differently.
        Therefore any rejection of a request with a token restarts the cycle once, and a second rejection ends
        it. Repeated server errors (500) for one token count as a rejection.

        If a page is too large, the size is halved for the rest of the cycle. It does not grow again, because
        a token can be a page number.
        """
        lists, text = self._lists, self._lists.form.text
        start_time = lists.clock.monotonic()
        restarted = False
        since, token, started = self._start(cursor)
        used_tokens, empty_pages = {token}, EmptyPages(lists.side)
        size = (cursor or {}).get("size") or lists.page_size if token is not None else lists.page_size
        while True:
            try:
                page, since = await self._next(kind, since, token, size, fresh=started is None)
            except MedmostError as error:
                if smaller := halved(size, error):
                    size = smaller
                    if not self._resizable:
                        token, used_tokens = None, {None}
                    continue
                token_rejected = token is not None and (
                    may_be_rejection(error) or self._always_fails(kind, token, error)
                )
                if restarted or not token_rejected:
                    raise
                token, restarted = None, True
                continue
            after = self._after(page, token)
            started = started or page.time
            if after is None or (not until_end and self._is_past(page, started)):
                deleted: list[Observation] = []
                if not until_end:
                    deleted = await lists.deleted_since(kind, since)
                    lists.remote_clock.finished(kind, started, start_time)
                yield page_of([*page.records, *deleted], {"since": text(started)})
                return
            if after in used_tokens:
                raise self._no_new_token()
            used_tokens.add(after)
            token = after
            since_text = text(since) if since is not None else None
            position: Cursor = {"since": since_text, "token": token, "started": text(started)}
            yield page_of(page.records, position if size == lists.page_size else position | {"size": size})
            empty_pages.count(len(page.rows))

    def _is_past(self, page: ListPage, started: datetime) -> bool:
        """Return whether the page extends past the cycle's start time. Always False for an unsorted list."""
        in_order = self._lists.definition.order == "changed"
        return in_order and any(stamp > started for stamp, *__ in self._lists.timed(page.rows[-1:]))

    def _always_fails(self, kind: str, token: str, error: MedmostError) -> bool:
        """Count a failure on one page and return whether the limit is reached. Outages are not counted."""
        if error.code not in ("MM-SYS-DOWN", "MM-SYS-PAGE") or not (
            isinstance(error, Transient) and error.arrived
        ):
            return False
        previous, failures = self._failures.get(kind, (token, 0))
        failures = failures + 1 if previous == token else 1
        self._failures[kind] = token, failures
        return failures >= FAILURES

    def position_at(self, at: datetime) -> Cursor:
        return {"since": self._lists.form.text(at)}

    async def _next(
        self, kind: str, since: datetime | None, token: str | None, size: int, *, fresh: bool
    ) -> tuple[ListPage, datetime | None]:
        """Return the next page and the cycle's lower bound, moved earlier if the server clock went back."""
        page = await self._page(kind, since, token, size)
        if (
            fresh
            and since is not None
            and (clock_step := self._lists.remote_clock.backward_jump(kind, page.time))
        ):
            since = since - clock_step
            page = await self._page(kind, since, None, size)
        return page, since

    async def _page(self, kind: str, since: datetime | None, token: str | None, size: int) -> ListPage:
        lists, config = self._lists, self._lists.definition
        values = {
            "since": lists.form.write(since) if since is not None else None,
            "size": size,
            "token": token,
        }
        if token is None:
            return await lists.page(kind, config.ask, values, lists.end())
        if config.pages.by == "link":
            return await lists.page(kind, {}, values, lists.end(), path=lists.within(token))
        return await lists.page(kind, config.next, values, lists.end())

    def _after(self, page: ListPage, token: str | None) -> str | None:
        """Return the token or URL of the next page, or None after the last page."""
        after: Any = self._token(page.body)
        if isinstance(after, str) and self._lists.definition.pages.by == "link" and after.startswith("<"):
            link = _NEXT.search(after)
            after = link[1] if link is not None else None
        if after in (None, "") or (self._lists.more is not None and not self._lists.more(page.body)):
            return None
        after = str(after) if after.__class__ is int else after
        if not isinstance(after, str) or not after or after == token:
            raise self._no_new_token()
        return after

    def _no_new_token(self) -> Transient:
        """Return the error for a repeated page token, which would cause an infinite loop."""
        side = self._lists.side
        return invalid_response_error(side, _("the response repeats a previous page token"))

    def _start(self, cursor: Cursor | None) -> tuple[datetime | None, str | None, datetime | None]:
        """Return the cycle's lower bound, token and start time.

        An invalid cursor safely causes a full scan.
        """
        if cursor is None:
            return None, None, None
        read = self._lists.form.read
        try:
            saved = msgspec.convert(cursor, _TokenCursor)
            since = read(saved.since) if saved.since is not None else None
            started = read(saved.started) if saved.started is not None else None
        except (ValueError, msgspec.ValidationError):
            return None, None, None
        if saved.token is None:
            return (since - self._lists.overlap if since is not None else None), None, None
        return since, saved.token, started
