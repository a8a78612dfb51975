"""Pagination in which each response identifies the next page with an opaque token or a URL.

`token_scan` follows the tokens. A missing token is not proof that the list is complete, because its path may
be wrong or the size parameter may limit the entire result. Unless a total or the file confirms the end, the
cycle therefore continues with another scan: from the last timestamp of a sorted list, or with a larger size.
"""

from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial

import msgspec

from medmost.domain.errors import MedmostError, Transient
from medmost.systems.adapter.paging.guards import halved, incomplete_list_error
from medmost.systems.adapter.paging.lists import ListPage, PageReader, page_of
from medmost.systems.adapter.paging.token_scan import MAX_TRACKED_ROWS, Progress, TokenScan, row_key
from medmost.systems.adapter.paging.totals import with_checked_total
from medmost.systems.adapter.record import Row
from medmost.systems.adapter.templates import names_in_body
from medmost.systems.contract import Cursor, Page
from medmost.systems.error_mapping import may_be_rejection
from medmost.systems.http.page_sizes import PageTimeout

FAILURES = 5
"""The number of consecutive failures on one page after which its token is considered invalid."""


class _TokenCursor(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A cursor. Only `since` is set between polling cycles.

    `since` is in server time. Between cycles, it is the start time of the last cycle. During a cycle, it is
    the lower bound that was requested, or None for all records.
    """

    since: str | None = None
    token: str | None = None
    started: str | None = None
    size: int | None = None  # the page size that `token` belongs to, if it was changed
    border: str | None = None  # the lower bound that `token` belongs to, if it is later than `since`
    progress: Progress | None = None


@dataclass
class _Cycle:
    """One polling cycle, which consists of one or more scans."""

    kind: str
    since: datetime | None
    scan: TokenScan
    began: float  # on the monotonic clock
    started: datetime | None = None
    restarted: bool = False
    was_too_large: bool = False
    has_page_numbers: bool = False
    yielded: set[int] = field(default_factory=set)
    found_more: bool = False  # the current scan has returned a row that existed when the cycle started


class TokenPaginator:
    """A paginator that yields the pages of a polling cycle, each with the cursor that follows it."""

    def __init__(self, lists: PageReader) -> None:
        self._lists = lists
        self._config = lists.definition
        self._placeholders = names_in_body(self._config.ask)
        # Whether the request for the next page has a size. Otherwise, the first request determines it.
        self._resizable = self._config.pages.by != "link" and "size" in names_in_body(self._config.next)
        # Kind -> the last page token that failed, and its number of consecutive failures.
        self._failures: dict[str, tuple[str, int]] = {}

    def pages(self, kind: str, cursor: Cursor | None, *, until_end: bool = False) -> AsyncIterator[Page]:
        """Yield the pages of one polling cycle. Raise Transient MM-SYS-PAGE if the list is incomplete.

        The cycle ends after it passes its own start time or, with `until_end`, at the end of the list.
        """
        return with_checked_total(self._lists, kind, partial(self._cycle, kind, until_end=until_end), cursor)

    async def _cycle(self, kind: str, cursor: Cursor | None, *, until_end: bool) -> AsyncIterator[Page]:
        lists = self._lists
        cycle = self._start(kind, cursor)
        while True:
            token = cycle.scan.token
            page = await self._read(cycle)
            started = cycle.started = cycle.started or page.time
            records = [row[3] for row in self._new_rows(cycle, page, started)]
            try:
                is_past = not until_end and self._is_past(cycle.scan, page, started)
                is_last = is_past or (cycle.scan.token is None and not await self._continues(cycle, page))
            except MedmostError:
                yield page_of(records, self._cursor(cycle, started))
                raise
            if is_last:
                if not until_end:
                    records += await lists.deleted_since(kind, cycle.since)
                    lists.remote_clock.finished(kind, started, cycle.began)
                yield page_of(records, self.position_at(started))
                return
            yield page_of(records, self._cursor(cycle, started))
            if self._config.pages.stable:
                await self._grow(cycle, token, page)

    def position_at(self, at: datetime) -> Cursor:
        return {"since": self._lists.form.text(at)}

    async def _read(self, cycle: _Cycle) -> ListPage:
        """Return the next page of a cycle.

        A page token may expire after a day or a server restart, and each system reports this differently.
        Therefore any rejection of a request with a token restarts the scan once, and a second rejection ends
        the cycle. Repeated server errors (500) for one token count as a rejection.

        If a page is too large, the size is halved for the rest of the cycle. It does not grow again, because
        a token can be a page number.
        """
        while True:
            scan = cycle.scan
            try:
                page = await scan.read(partial(self._page, cycle.kind, scan), cycle.started)
            except MedmostError as error:
                self._recover(cycle, error)
                continue
            if cycle.started is not None or cycle.since is None:
                return page
            clock_step = self._lists.remote_clock.backward_jump(cycle.kind, page.time, cycle.began)
            if not clock_step:
                return page
            cycle.since = cycle.since - clock_step
            cycle.started = page.time
            cycle.scan = TokenScan(self._lists, cycle.since, scan.size)

    def _recover(self, cycle: _Cycle, error: MedmostError) -> None:
        """Prepare another attempt, or raise the error."""
        scan = cycle.scan
        if smaller := halved(scan.size, error):
            cycle.was_too_large = True
            self._shrink(scan, smaller)
        elif scan.token is None:
            # Some systems reject the fraction of a second in a record's own timestamp.
            border = scan.since if scan.since != cycle.since else None
            if border is None or not border.microsecond or not may_be_rejection(error):
                raise error
            scan.since = border.replace(microsecond=0)
        elif isinstance(error, PageTimeout):
            raise error
        elif (may_be_rejection(error) or self._always_fails(cycle, error)) and not cycle.restarted:
            cycle.restarted = True
            scan.restart(careful=True)
        else:
            raise error

    def _shrink(self, scan: TokenScan, size: int) -> None:
        scan.size = size
        if not self._resizable:
            scan.restart(careful=scan.progress.careful)

    async def _grow(self, cycle: _Cycle, token: str | None, page: ListPage) -> None:
        """Continue with larger pages after timeouts, if the page of `token` starts at the same row then.

        Otherwise, the token is a page number, and a larger size would skip rows.
        """
        lists = self._lists
        scan = cycle.scan
        size = lists.limited(cycle.kind, lists.page_size)
        can_resize = self._resizable and not (cycle.was_too_large or cycle.has_page_numbers)
        if size <= scan.size or not can_resize or None in (token, scan.token) or not page.rows:
            return
        try:
            larger = await self._page(cycle.kind, TokenScan(lists, scan.since, size), token)
        except PageTimeout:
            return
        except MedmostError as error:
            if not (may_be_rejection(error) or halved(size, error)):
                raise
            cycle.was_too_large = True
            return
        cycle.has_page_numbers = not larger.rows or row_key(larger.rows[0]) != row_key(page.rows[0])
        if not cycle.has_page_numbers:
            scan.size = size

    def _always_fails(self, cycle: _Cycle, error: MedmostError) -> bool:
        """Count a failure on one page and return whether the limit is reached. Outages are not counted."""
        if error.code not in ("MM-SYS-DOWN", "MM-SYS-PAGE") or not (
            isinstance(error, Transient) and error.arrived
        ):
            return False
        token = cycle.scan.token or ""
        previous, failures = self._failures.get(cycle.kind, (token, 0))
        failures = failures + 1 if previous == token else 1
        self._failures[cycle.kind] = token, failures
        return failures >= FAILURES

    async def _page(self, kind: str, scan: TokenScan, token: str | None) -> ListPage:
        lists = self._lists
        config = self._config
        since = lists.form.write(scan.since) if scan.since is not None else None
        values = {"since": since, "size": scan.size, "token": token}
        if token is None:
            return await lists.page(kind, config.ask, values, lists.end())
        if config.pages.by == "link":
            return await lists.page(kind, {}, values, lists.end(), link=token)
        return await lists.page(kind, config.next, values, lists.end())

    def _new_rows(self, cycle: _Cycle, page: ListPage, started: datetime) -> list[Row]:
        """Return the rows of a page that the cycle has not yielded yet."""
        if self._config.pages.stable:
            return page.rows
        rows = [row for row in page.rows if hash(row_key(row)) not in cycle.yielded]
        if len(cycle.yielded) < MAX_TRACKED_ROWS:
            cycle.yielded.update(hash(row_key(row)) for row in rows)
        cycle.found_more |= any(row[0] is None or row[0] <= started for row in rows)
        return rows

    def _is_past(self, scan: TokenScan, page: ListPage, started: datetime) -> bool:
        """Return whether the page extends past the cycle's start time. Always False for an unsorted list."""
        if not scan.is_sorted or scan.token is None:
            return False
        return any(stamp > started for stamp, *__ in self._lists.timed(page.rows[-1:]))

    # The end of a list
    async def _continues(self, cycle: _Cycle, page: ListPage) -> bool:
        """Prepare another scan after a page without a token, or return False if the list is complete."""
        scan = cycle.scan
        progress = cycle.scan.progress
        is_cut = "size" in self._placeholders and progress.rows == scan.size
        expected = progress.expected_rows if scan.is_counted else None
        if expected is not None:
            if progress.rows >= expected:
                return False
            if not is_cut:
                return self._repeat(cycle, expected)
        elif self._config.pages.stable or self._lists.has_next(page) is not None:
            return False
        elif not is_cut and (not progress.rows or len(page.rows) < scan.longest_page):
            return False  # the tokens work, and they have led to a shorter page
        can_resume = scan.is_sorted and scan.last_time is not None and "since" in self._placeholders
        is_first = scan.since == cycle.since
        has_advanced = (is_first or cycle.found_more) and scan.last_time != scan.since
        cycle.found_more = False
        if can_resume and has_advanced:
            cycle.scan = TokenScan(self._lists, scan.last_time, scan.size)
            return True
        if is_cut:
            return await self._enlarge(cycle, expected)
        if scan.since is None and progress.pages == 1:
            self._lists.check_likely_total(cycle.kind, page)
        return False

    def _repeat(self, cycle: _Cycle, expected_rows: int) -> bool:
        """Read a list of several pages once more, because it may have changed, or report it as incomplete."""
        progress = cycle.scan.progress
        if cycle.restarted or progress.pages == 1:
            raise incomplete_list_error(self._lists.side, progress.rows, expected_rows)
        cycle.restarted = True
        cycle.scan.restart(careful=True)
        return True

    async def _enlarge(self, cycle: _Cycle, expected_rows: int | None) -> bool:
        """Read a list with exactly `{size}` rows again at twice the size, unless its end can be confirmed."""
        scan = cycle.scan
        if expected_rows is None and scan.progress.pages == 1 and scan.size > 1:
            # If the size limited the entire result, a smaller page would have no token either.
            smaller = await self._page(cycle.kind, TokenScan(self._lists, scan.since, scan.size - 1), None)
            if self._lists.next_token(smaller) is not None:
                return False
        if cycle.was_too_large:
            raise incomplete_list_error(self._lists.side, scan.progress.rows, expected_rows)
        cycle.scan = TokenScan(self._lists, scan.since, 2 * scan.size)
        return True

    # Cursors
    def _cursor(self, cycle: _Cycle, started: datetime) -> Cursor:
        """Return the position within a cycle. Without a token, the current scan starts again."""
        scan = cycle.scan
        text = self._lists.form.text
        since = text(cycle.since) if cycle.since is not None else None
        cursor: Cursor = {"since": since, "token": scan.token, "started": text(started)}
        if scan.since is not None and scan.since != cycle.since:
            cursor["border"] = text(scan.since)
        if scan.token is not None and scan.size != self._lists.page_size:
            cursor["size"] = scan.size
        needs_progress = scan.progress.total is not None or not self._config.pages.stable
        if scan.token is not None and scan.is_counted and needs_progress:
            cursor["progress"] = msgspec.to_builtins(scan.progress)
        return cursor

    def _start(self, kind: str, cursor: Cursor | None) -> _Cycle:
        """Return the cycle that starts or resumes at a cursor. An invalid one safely causes a full scan."""
        lists = self._lists
        try:
            saved = msgspec.convert(cursor or {}, _TokenCursor)
            since, started, border = (
                None if text is None else lists.form.read(text)
                for text in (saved.since, saved.started, saved.border)
            )
        except ValueError, msgspec.ValidationError:
            saved = _TokenCursor()
            since = None
            started = None
            border = None
        if since is not None and started is None and saved.token is None:
            since -= lists.overlap
        scan = TokenScan(lists, border or since, saved.size or lists.page_size, saved.token, saved.progress)
        if (size := lists.limited(kind, scan.size, has_position=scan.token is not None)) < scan.size:
            self._shrink(scan, size)
        return _Cycle(kind, since, scan, lists.clock.monotonic(), started)
