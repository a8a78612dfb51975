"""Reads a list whose answers name the next page, by an opaque token or by an address.

The order is by change time and a token names a place in it, so a record that changes meanwhile moves behind
the place and is listed again; none is stepped over. Late commits are what the overlap is for.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from datetime import datetime
from typing import Any

import msgspec

from medmost.domain.errors import MedmostError, Transient
from medmost.domain.record import Observation
from medmost.systems.adapter.paging.lists import ListPage, Lists, page_of
from medmost.systems.adapter.paths import place_reader
from medmost.systems.contract import Cursor, Page
from medmost.systems.error_mapping import page_error, refuses_request

FAILURES = 5
"""So often in a row the system may fail at one page before its token counts as refused."""
_NEXT = re.compile(r'<([^<>]*)>[^,]*;\s*rel="?next"?(?=[;,\s]|$)')
"""The next page in a Link header (RFC 8288)."""


class _Place(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A cursor: `since` is the system's time, `token` and `started` are there within a pass only.

    Between passes `since` is when the last pass began;
    within one it is what the pass asked for, None for all.
    """

    since: str | None = None
    token: str | None = None
    started: str | None = None


class PagesByToken:
    """Yields the pages of a pass, each with the cursor after it."""

    def __init__(self, lists: Lists) -> None:
        self._lists = lists
        self._token = place_reader(lists.words.pages.at or "")
        # kind -> the page token that failed last, how often in a row
        self._failures: dict[str, tuple[str, int]] = {}

    async def pages(self, kind: str, cursor: Cursor | None, *, chase: bool = False) -> AsyncIterator[Page]:
        """Yields the pages of one pass.

        It ends once it is past the moment it began; with `chase` at the very end. Page tokens may outlive
        neither a restart of the system nor a day, and each system says so in its own way. So after any
        refusal of a request with a token the pass begins anew, once: a second refusal ends it. A system that
        fails at a token again and again (500) refuses it in its own way.
        """
        lists, text = self._lists, self._lists.form.text
        begun = lists.clock.monotonic()
        begun_anew = False
        since, token, started = self._start(cursor)
        seen = {token}
        while True:
            try:
                page, since = await self._next(kind, since, token, fresh=started is None)
            except MedmostError as error:
                useless = token is not None and (
                    refuses_request(error) or self._always_fails(kind, token, error)
                )
                if begun_anew or not useless:
                    raise
                token, begun_anew = None, True
                continue
            after = self._after(page, token)
            started = started or page.time
            if after is None or (not chase and self._is_past(page, started)):
                deleted: list[Observation] = []
                if not chase:
                    deleted = await lists.deleted_since(kind, since)
                    lists.their_time.finished(kind, started, begun)
                yield page_of([*page.records, *deleted], {"since": text(started)})
                return
            if after in seen:
                raise self._no_new_token()
            seen.add(after)
            token = after
            since_text = text(since) if since is not None else None
            yield page_of(page.records, {"since": since_text, "token": token, "started": text(started)})

    def _is_past(self, page: ListPage, started: datetime) -> bool:
        """Does the page reach beyond the moment the pass began? Only a sorted list tells."""
        in_order = self._lists.words.order == "changed"
        return in_order and any(stamp > started for stamp, *_ in self._lists.timed(page.rows[-1:]))

    def _always_fails(self, kind: str, token: str, error: MedmostError) -> bool:
        """Counts failures at one page. Returns whether there were too many; an outage does not count."""
        if error.code not in ("MM-SYS-DOWN", "MM-SYS-PAGE") or not (
            isinstance(error, Transient) and error.arrived
        ):
            return False
        former, failures = self._failures.get(kind, (token, 0))
        failures = failures + 1 if former == token else 1
        self._failures[kind] = token, failures
        return failures >= FAILURES

    def position_at(self, at: datetime) -> Cursor:
        return {"since": self._lists.form.text(at)}

    async def _next(
        self, kind: str, since: datetime | None, token: str | None, *, fresh: bool
    ) -> tuple[ListPage, datetime | None]:
        """Returns the next page, and since when the pass asks: earlier where the clock there was set back."""
        page = await self._page(kind, since, token)
        if fresh and since is not None and (lost := self._lists.their_time.set_back(kind, page.time)):
            since = since - lost
            page = await self._page(kind, since, None)
        return page, since

    async def _page(self, kind: str, since: datetime | None, token: str | None) -> ListPage:
        lists, words = self._lists, self._lists.words
        values = {
            "since": lists.form.write(since) if since is not None else None,
            "size": lists.page_size,
            "token": token,
        }
        if token is None:
            return await lists.page(kind, words.ask, values, lists.end())
        if words.pages.by == "link":
            return await lists.page(kind, {}, values, lists.end(), path=lists.within(token))
        return await lists.page(kind, words.next, values, lists.end())

    def _after(self, page: ListPage, token: str | None) -> str | None:
        """Returns what names the next page, None after the last one."""
        after: Any = self._token(page.body)
        if isinstance(after, str) and self._lists.words.pages.by == "link" and after.startswith("<"):
            link = _NEXT.search(after)
            after = link[1] if link is not None else None
        if after in (None, "") or (self._lists.more is not None and not self._lists.more(page.body)):
            return None
        after = str(after) if after.__class__ is int else after
        if not isinstance(after, str) or not after or after == token:
            raise self._no_new_token()
        return after

    def _no_new_token(self) -> Transient:
        """A list that leads back to a page of this pass would never end."""
        side = self._lists.side
        return page_error(side, "the page token is not a new one", "неверный указатель следующей страницы")

    def _start(self, cursor: Cursor | None) -> tuple[datetime | None, str | None, datetime | None]:
        """Returns since, token and start of the pass.

        A cursor that cannot be read starts anew: that loses nothing.
        """
        if cursor is None:
            return None, None, None
        read = self._lists.form.read
        try:
            place = msgspec.convert(cursor, _Place)
            since = read(place.since) if place.since is not None else None
            started = read(place.started) if place.started is not None else None
        except (ValueError, msgspec.ValidationError):
            return None, None, None
        if place.token is None:
            return (since - self._lists.overlap if since is not None else None), None, None
        return since, place.token, started
