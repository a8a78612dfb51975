"""Reads the lists of changes; each page commits together with its cursor (rule: cursor-with-page)."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Mapping
from functools import partial
from typing import Literal

import msgspec

from medmost.domain.errors import MedmostError, Transient, Unusable
from medmost.domain.record import Observation, Side
from medmost.domain.wait_reasons import WaitReason
from medmost.queue.embedded import Doorbell
from medmost.store.database import Database, T, Work
from medmost.store.leader import Leadership, SoleProcess
from medmost.store.records import cursors, wakeups
from medmost.store.records import refs as record_refs
from medmost.store.transaction import Transaction
from medmost.sync.guards.brakes import check_emptied, count_at_side
from medmost.sync.guards.patient import quarantine_ref
from medmost.sync.inbound.ingest import READ, absorb_list, absorb_page, delivery_topics, sample
from medmost.sync.pairs.context import Context
from medmost.systems.adapter.record_headers import only_heads_of
from medmost.systems.contract import Page, System

READ_PAGE, READ_AT_ONCE = 200, 16
WAITS, LONGEST_WAIT = 5, 60.0
"""How often in a row, and for how many seconds, a system that says "later" is waited for."""
OUTAGE_WAITS = (2.0, 5.0)
"""Seconds for which a system that does not answer is waited for, one after the other."""
Told = Callable[[int, int | None], None]
"""Records read in this pass, and how many the system says there are."""
ALWAYS = SoleProcess()


def _add_to(told: Told, before: int, done: int, total: int | None) -> None:
    """Tells of a repeated pass: what the passes before it have read counts, too."""
    told(before + done, total)


def _wait_after(error: MedmostError | None, failures: int) -> float | None:
    """Returns the seconds after which to go on; None where that makes no sense after so many failures."""
    if not isinstance(error, Transient):
        return None
    if error.retry_after is not None:
        return min(error.retry_after, LONGEST_WAIT) if failures <= WAITS else None
    return OUTAGE_WAITS[failures - 1] if failures <= len(OUTAGE_WAITS) else None


class Overtaken(Exception):
    """Says that another process reads this system by now. Nothing was written."""


class PassResult(msgspec.Struct):
    """Counts what one pass over one kind of one system has brought."""

    read: int = 0
    live: int = 0  # of those read, the ones that are no tombstones
    new: int = 0
    error: MedmostError | None = None
    handed_over: bool = False  # another process leads now: the rest is its


class Poller:
    """Reads one system's changes, kind by kind."""

    def __init__(self, context: Context, database: Database, system: System, bell: Doorbell) -> None:
        self.context, self.database, self.system, self.bell = context, database, system, bell
        self.side: Side = system.side
        self.resting = Resting(context)

    async def one_pass(
        self,
        kind: str,
        how: Literal["changes", "everything"] = "changes",
        leads: Leadership = ALWAYS,
        told: Told = lambda _, __: None,
    ) -> PassResult:
        """Reads the changes of one kind since the last pass; `told` is called after each page.

        An error of the system ends this pass and nothing else. So does another process that takes over the
        reading. The cursor stays after the last good page, and the next pass goes on from there.
        """
        passed = PassResult()
        try:
            await self._one_pass(kind, how, leads, passed, told)
        except Unusable:  # our own state takes nothing more: no pass of any kind can go on
            raise
        except MedmostError as error:
            passed.error = error
        except Overtaken:
            passed.handed_over = True
        return passed

    async def read_through(self, kind: str, told: Told = lambda _, __: None) -> PassResult:
        """Repeats passes until one reaches the end of the list, also at a system that limits its calls.

        Pages that were read stay read. An outage that lasts, and any error that no waiting mends, end it.
        """
        whole, waits = PassResult(), 0
        while True:
            before = whole.read
            passed = await self.one_pass(kind, told=partial(_add_to, told, before))
            whole.read, whole.live, whole.new = (
                before + passed.read,
                whole.live + passed.live,
                whole.new + passed.new,
            )
            whole.error, whole.handed_over = passed.error, passed.handed_over
            waits = 1 if passed.read else waits + 1
            wait = _wait_after(passed.error, waits)
            if wait is None:
                return whole
            await asyncio.sleep(wait)

    async def _one_pass(
        self,
        kind: str,
        how: Literal["changes", "everything"],
        leads: Leadership,
        passed: PassResult,
        told: Told,
    ) -> None:
        side, now = self.side.value, self.context.clock.now
        await self._write(leads, lambda tx: cursors.begin_pass(tx, side, kind, now()))
        position = await self.database.read(lambda tx: cursors.cursor(tx, side, kind))
        whole = how == "everything" or position is None
        known = await self.database.read(partial(count_at_side, side=self.side, kind=kind)) if whole else None
        correlation = self.context.new_correlation_id()
        pages = self.system.changes(kind, position) if how == "changes" else self.system.everything(kind)
        with only_heads_of(self._unchanged):
            await self._absorb(
                kind, pages, passed, f"poll.{how}", correlation, keep=how == "changes", leads=leads, told=told
            )
        if await self._write(leads, partial(self._end_pass, kind=kind, listed=passed.live, known=known)):
            self.bell.ring(*delivery_topics([self.side]))

    async def _write(self, leads: Leadership, work: Work[T]) -> T:
        """Writes only while this process holds the lease; else raises Overtaken.

        The same transaction checks it.
        """

        def led(tx: Transaction) -> T:
            if not leads.holds(tx):
                raise Overtaken
            return work(tx)

        return await self.database.write(led)

    def _end_pass(self, tx: Transaction, kind: str, listed: int, known: int | None) -> bool:
        """Ends a pass. Returns whether deliveries that waited for the first reading of this side may go now.

        `listed` are the live records of the list; `known` those that were known before a reading from the
        very beginning, None for any other pass.
        """
        first = cursors.end_pass(tx, self.side.value, kind, self.context.clock.now())
        if first:
            wakeups.end(tx, self.side.value, [WaitReason.FIRST_READING])
        if known is not None:
            check_emptied(tx, self.context, self.side, kind, listed, known)
        return first

    async def _absorb(
        self,
        kind: str,
        pages: AsyncIterator[Page],
        passed: PassResult,
        act: str,
        correlation: str,
        *,
        keep: bool,
        leads: Leadership,
        told: Told,
    ) -> None:
        async for page in pages:
            if not await leads.leads():
                raise Overtaken
            cursor = (self.side.value, kind, dict(page.cursor)) if keep else None
            learned = await self._write(
                leads,
                partial(
                    absorb_list,
                    context=self.context,
                    page=page.observations,
                    unchanged={(self.side, kind): page.unchanged},
                    mapped={},
                    act=act,
                    correlation=correlation,
                    cursor=cursor,
                ),
            )
            passed.read += page.unchanged + len(page.observations)
            passed.live += page.unchanged + sum(not one.gone for one in page.observations)
            passed.new += learned.number
            told(passed.read, page.total)
            self.bell.ring(*delivery_topics(learned.owed))

    async def _unchanged(self, kind: str, versions: Mapping[str, int]) -> set[str]:
        """Returns the refs of listed records that need not be read: the state is level with their version.

        A sample is read all the same, and all are while a field of the kind is held or in doubt: unchanged
        records show first that a system has changed the form of its values (rule: held-field).
        """
        if not self.context.watch.calm((self.side, kind)):
            return set()
        look = partial(record_refs.held, kind=kind, side=self.side.value, versions=versions)
        # Of a file, the writer still has the pages that it needs; a reader reads them anew after each write.
        ask = self.database.read if self.database.shared else self.database.write
        held = await ask(look)
        return held.difference(sample([ref for ref in versions if ref in held]))

    async def backlog(self, refs: list[tuple[str, str]]) -> int:
        """Reads single records, such as those that a link has just opened, and absorbs them page by page.

        `refs` are kinds and refs. A record that cannot be read keeps the others from nothing: one call in a
        hundred may always fail.
        """
        found, failure = 0, None
        for start in range(0, len(refs), READ_PAGE):
            part = refs[start : start + READ_PAGE]
            reading = asyncio.Semaphore(READ_AT_ONCE)
            answers = await asyncio.gather(
                *(self._read(kind, ref, reading) for kind, ref in part), return_exceptions=True
            )
            seen = [self.context.understand(one) for one in answers if isinstance(one, Observation)]
            learned = await self.database.write(
                partial(absorb_page, context=self.context, seen=seen, act=READ)
            )
            found += learned.number
            self.bell.ring(*delivery_topics(learned.owed))
            errors = {
                ref: one for ref, one in zip(part, answers, strict=True) if isinstance(one, BaseException)
            }
            self.resting.after(part, errors)
            failure = failure or next(iter(errors.values()), None)
            if len(errors) == len(part):  # the system rather than its records
                break
        if failure is not None:
            raise failure
        return found

    async def _read(self, kind: str, ref: str, reading: asyncio.Semaphore) -> Observation | None:
        async with reading:
            seen = await self.system.read(kind, ref)
        if seen is not None and seen.ref != ref:  # another record altogether (rule: patient-stays)
            await self.database.write(lambda tx: quarantine_ref(tx, self.context, kind, self.side, ref))
            return None
        return seen


# ---------------------------------------------------------------- records that a system failed to show
FIRST_REST, LONGEST_REST = 5.0, 600.0
"""Seconds; each failure in a row doubles the rest."""
SOON = 60.0
"""Seconds; a longer rest ends with the next round of the house loop, which comes once a minute."""

Ref = tuple[str, str]
"""Kind and id of a record."""


class Resting:
    """Remembers which records of one system rest, and until when."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._until: dict[Ref, tuple[int, float]] = {}  # failures in a row, UTC seconds

    def after(self, asked: Collection[Ref], failed: Collection[Ref]) -> None:
        """Lets those that failed rest, and forgets the others."""
        now = self._context.clock.now()
        for ref in asked:
            failures = self._until.pop(ref, (0, 0.0))[0] + 1
            if ref in failed:
                rest = min(FIRST_REST * 2.0 ** min(failures - 1, 10), LONGEST_REST)
                self._until[ref] = failures, now + rest

    def now(self) -> set[Ref]:
        """Returns the records that are not to be asked for yet."""
        now = self._context.clock.now()
        return {ref for ref, (_, until) in self._until.items() if now < until <= now + LONGEST_REST}

    def ends_soon(self) -> bool:
        """Says whether a record may be asked for again within a minute."""
        now = self._context.clock.now()
        return any(now < until <= now + SOON for _, until in self._until.values())

    def clear(self) -> None:
        """Forgets all of them: the system was away, so their failures say nothing."""
        self._until.clear()
