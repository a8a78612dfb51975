"""Reading of lists in slices, so that the workers of a shared database take part in a migration.

The size of a list and the distribution of its modification times are unknown in advance. The first read
therefore starts as one slice, which repeatedly gives the later half of its remaining range to a new slice.
Patients' records in EMIAS are read in two stages: the last 90 days, and then the rest (see `recent`).
"""

from collections.abc import AsyncIterator
from functools import partial
from typing import Final

import msgspec

from medmost.app import App
from medmost.domain.errors import MedmostError
from medmost.domain.record import Side
from medmost.features.reconciliation.migration.recent import RecentRecords
from medmost.features.reconciliation.runs.slices import lists
from medmost.features.reconciliation.runs.slices import store as slices
from medmost.features.reconciliation.runs.slices.execution import execute_all
from medmost.features.reconciliation.runs.slices.store import Selection, Slice
from medmost.store.records.pair_queries import any_at_side
from medmost.store.records.reads import cursors
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.sync.inbound.poll import PollLeaseLost, PollResult, ProgressCallback
from medmost.sync.inbound.ranges import RangePoller
from medmost.sync.rereads import list_ranges
from medmost.systems.contract import Page
from medmost.systems.gosuslugi.orders import KIND as REQUEST

PAGES_BETWEEN_SPLITS = 10
MIN_SPLIT_MS: Final = 60_000
"""The shortest range that is worth a slice of its own."""


async def read_list(
    app: App, run: int, kind: str, side: Side, on_progress: ProgressCallback, *, recent: RecentRecords
) -> PollResult:
    """Read one list to its end together with the other workers, or resume an earlier attempt."""
    # The cursor of Gosuslugi requests also lists orders to retry, so only a single reader can maintain it.
    in_ranges = side in lists.sorted_lists(app) and app.context.kind(kind).is_remote(side)
    in_ranges = in_ranges and (side, kind) != (Side.GOSUSLUGI, REQUEST)
    was_read = (await app.database.read(cursors.cycle_finish_times)).get((side.value, kind)) is not None
    recent_first = in_ranges and side is Side.EMIAS and kind in recent.kinds and not was_read
    if not recent_first and not app.database.shared:
        return await app.engine.pollers[side].poll_to_end(kind, on_progress)
    unread = in_ranges and await app.database.read(lambda tx: cursors.cursor(tx, side.value, kind)) is None
    reader = _ListReader(app, run, slices.of_list(kind, side.value), on_progress)
    entire_list = Slice(task="read", kind=kind, side=side.value)
    poll = Slice(task="poll", kind=kind, side=side.value)
    if recent_first:
        await reader.start(msgspec.structs.replace(entire_list, since_ms=recent.since_ms), may_resume=unread)
        # If an earlier attempt has reached the older records, it has read the recent ones.
        if start_ms := min(part.since_ms for part in await reader.refresh()):
            if await reader.execute():
                return reader.result
            await recent.wait_for_other_kinds(kind)
            older = msgspec.structs.replace(entire_list, until_ms=start_ms)
            # A list that polling has started continues from its cursor.
            await (reader.add(older) if unread else reader.start(poll, may_resume=False))
        recent.mark_read(side, kind)
    else:
        # A list whose records are known needs a complete polling cycle, which also detects an emptied system.
        is_first = unread and not await app.database.read(partial(any_at_side, side=side, kind=kind))
        await reader.start(entire_list if is_first else poll, may_resume=unread)
    if not await reader.execute():
        finish = partial(_finish, parts=await reader.refresh(), kind=kind, side=side)
        if await app.database.write(finish):
            rest = await app.engine.pollers[side].poll_to_end(kind)
            reader.result.error = rest.error
            reader.result.skipped = max(reader.result.skipped, rest.skipped)  # the lists overlap
    return reader.result


class _ListReader:
    """The slices of one list, and the number of records that they have read during this attempt."""

    def __init__(self, app: App, run: int, selection: Selection, on_progress: ProgressCallback) -> None:
        self._app = app
        self._run = run
        self._selection = selection
        self._on_progress = on_progress
        self._read_before = 0
        self.result = PollResult()

    async def start(self, first: Slice, *, may_resume: bool) -> None:
        """Adopt the ranges of an interrupted first read, or replace the list's slices with `first`."""

        def prepare(tx: Transaction) -> int:
            lock_exclusive(tx)  # two migrations must not both add a first slice
            if may_resume and any(part.task == "read" for part in slices.select(tx, self._selection)):
                slices.adopt(tx, self._run, self._selection)
                if not self._app.database.shared:  # no other process can hold a lease
                    slices.end_leases(tx, self._selection)
            else:
                slices.delete(tx, self._selection)
                slices.add(tx, self._run, [first])
            return _total_read(slices.select(tx, self._selection))

        self._read_before = await self._app.database.write(prepare) - self.result.read

    async def add(self, part: Slice) -> None:
        await self._app.database.write(partial(slices.add, run=self._run, slices=[part]))

    async def refresh(self) -> list[Slice]:
        """Report the progress and return the slices."""
        parts = await self._app.database.read(partial(slices.select, selection=self._selection))
        self.result.read = _total_read(parts) - self._read_before
        self.result.skipped = sum(int(part.result.get("skipped", 0)) for part in parts)
        self._on_progress(self.result.read, None)
        return parts

    async def execute(self) -> MedmostError | None:
        """Execute the slices until all are done. Return the error of a failed slice."""
        app = self._app
        result = self.result

        async def execute(part: Slice) -> None:
            await execute_slice(app, part, lambda done, total: self._on_progress(result.read + done, total))

        result.error = await execute_all(
            app.database, app.context.clock, self._selection, execute, self.refresh
        )
        return result.error


def _total_read(parts: list[Slice]) -> int:
    return sum(int(part.result.get("read", 0)) for part in parts)


def _finish(tx: Transaction, parts: list[Slice], kind: str, side: Side) -> bool:
    """Delete the finished slices. Return whether a polling cycle must follow to complete the first read.

    Polling continues from the slice that reached the end of the list. Every record that was modified after
    its range was read has moved into that slice or beyond it.
    """
    is_complete = all(part.state == "done" for part in parts) and any(not part.since_ms for part in parts)
    if not is_complete:  # another migration has started the list again
        return True
    slices.delete(tx, slices.of_list(kind, side.value))
    for part in parts:
        if part.task == "read" and part.until_ms is None and part.position is not None:
            cursors.move_cursor(tx, side.value, kind, part.position)
    return not any(part.task == "poll" for part in parts)


async def execute_slice(app: App, part: Slice, on_progress: ProgressCallback = lambda _, __: None) -> None:
    """Read the list or the range of a slice, and count its records in the slice's result."""
    poller = app.engine.pollers[Side(part.side)]
    if part.task == "read":
        result = await RangePoller(poller, partial(_pages, app, part)).poll_to_end(part.kind, on_progress)
    else:
        result = await poller.poll_to_end(part.kind, on_progress)
        part.result["read"] = result.read
        part.result["skipped"] = result.skipped
    if result.error is not None:
        raise result.error


async def _pages(app: App, part: Slice) -> AsyncIterator[Page]:
    """Yield the remaining pages of a range, and store the position after each has been ingested."""
    side = Side(part.side)
    page_count = 0
    system = app.systems[side]
    part.position = part.position or list_ranges.start_of(part, system, lists.sorted_lists(app)[side])
    # A list ends at the time when its reading started, which may be before the end that a split has set.
    for _ in range(2):
        async for page in system.changes(part.kind, part.position):
            inside = tuple(record for record in page.observations if list_ranges.contains(part, record))
            if inside or page.skipped:
                yield Page(inside, page.cursor, None if part.since_ms else page.total, skipped=page.skipped)
            page_count += 1
            part.position = page.cursor
            part.result["read"] = part.result.get("read", 0) + len(inside)
            part.result["skipped"] = part.result.get("skipped", 0) + page.skipped
            may_split = app.database.shared and page_count % PAGES_BETWEEN_SPLITS == 0
            middle = _middle(app, part, page) if may_split else None
            part.until_ms = await app.database.write(partial(_save, part=part, middle=middle))
            if list_ranges.is_passed(part, page):
                return
        if part.until_ms is None:
            return


def _middle(app: App, part: Slice, page: Page) -> int | None:
    """Return the time at which to split the rest of a range, or None if the rest is too short."""
    reached = max(list_ranges.latest_time(page), part.since_ms)
    skew_seconds = app.systems[Side(part.side)].health().skew_seconds or 0.0
    end = part.until_ms or int((app.context.clock.now() + skew_seconds) * 1000)
    return (reached + end) // 2 if reached and end - reached >= 2 * MIN_SPLIT_MS else None


def _save(tx: Transaction, part: Slice, middle: int | None) -> int | None:
    """Store the position, split the range unless a slice is still waiting, and return the range's end."""
    if middle is not None and slices.count_by_state(tx, slices.of_list(part.kind, part.side)).get("due"):
        middle = None
    until_ms = part.until_ms if middle is None else middle
    if not slices.save(tx, msgspec.structs.replace(part, until_ms=until_ms)):
        raise PollLeaseLost
    if middle is not None:
        rest = Slice(task="read", kind=part.kind, side=part.side, since_ms=middle, until_ms=part.until_ms)
        slices.add(tx, part.run, [rest])
    return until_ms
