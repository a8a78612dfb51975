"""Reading both systems whole and afresh, both sides at the same time, page by page."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from functools import partial

import msgspec

from medmost.domain.errors import Transient
from medmost.domain.record import Observation, Side
from medmost.features.runs.audit.digest import Digester, RecordDigest
from medmost.features.runs.audit.known_state import bound_refs, held_documents
from medmost.features.runs.audit.sql_compare import Comparison
from medmost.store.database import Database
from medmost.store.records import links
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.systems.contract import Page, System
from medmost.systems.http.limits import PURPOSE

TRIES = 3
RETRY_SECONDS, LONGEST_WAIT = 2.0, 60.0  # a limit by the minute is over after one
BOUND_PAGE = 10_000
AT_ONCE = (3_000, 10_000)
"""Records that are looked up together among the notes of the last audit, least and most: each look costs a
pass over the notes, and each record waits for it in memory.
"""

Told = Callable[[int, int | None], None]
"""Records read so far, and about how many there are in all, where one of the systems says so."""


class Reader:
    """Fills a comparison with one kind's records.

    `totals`: how many each system says it has, where it says so.
    """

    def __init__(
        self, context: Context, database: Database, systems: Mapping[Side, System], told: Told
    ) -> None:
        self._context, self._database, self._systems, self._told = context, database, systems, told
        self._adding = asyncio.Lock()
        self._read: dict[Side, int] = {}
        self.totals: dict[Side, int | None] = {}
        self.recalled = 0
        """Records that read as they did at the last audit, and were not mapped again."""
        self.from_list = 0
        """Records whose details were not asked for: the list showed the version that the state holds."""

    async def fill(self, comparison: Comparison, digester: Digester) -> None:
        """Raises what the systems raise; an outage only after several tries."""
        if digester.kind.releases_key:
            await self._bind(comparison, digester.kind.name)
        try:
            async with asyncio.TaskGroup() as group:
                for side in self._systems:
                    group.create_task(self._side(side, comparison, digester))
        except ExceptionGroup as failed:
            raise failed.exceptions[0] from None

    async def _bind(self, comparison: Comparison, kind: str) -> None:
        """Records without a key of their own any more find their other half through the state."""
        after = 0
        while True:
            look = partial(bound_refs, kind=kind, after=after, limit=BOUND_PAGE)
            refs, after = await self._database.read(look)
            await asyncio.to_thread(comparison.bind, refs)
            if not after:
                return

    async def _side(self, side: Side, comparison: Comparison, digester: Digester) -> None:
        for left in reversed(range(TRIES)):
            self._read[side], self.totals[side] = 0, None
            try:
                PURPOSE.set("audit")  # this task's calls take the audit's share of the limit
                held: list[Observation] = []
                together = (
                    min(AT_ONCE[1], max(AT_ONCE[0], comparison.notes // 100)) if comparison.notes else 1
                )
                async for page in one_ahead(self._systems[side].everything(digester.kind.name)):
                    held += await self._with_known_details(side, page.observations)
                    if len(held) >= together:
                        await self._take(side, held, comparison, digester)
                        held = []
                    self._count(side, page)
                await self._take(side, held, comparison, digester)
                return
            except Transient as error:  # from the beginning: what came twice counts once
                if not left:
                    raise
                await asyncio.sleep(min(error.retry_after or RETRY_SECONDS, LONGEST_WAIT))

    async def _with_known_details(self, side: Side, seen: Sequence[Observation]) -> list[Observation]:
        """Completes records whose details were not asked for by what the state holds of them."""
        known = [one.ref for one in seen if one.known]
        if not known:
            return list(seen)
        self.from_list += len(known)
        look = partial(held_documents, cipher=self._context.cipher, kind=seen[0].kind, side=side, refs=known)
        docs = await self._database.read(look)
        return [
            msgspec.structs.replace(one, doc=docs[one.ref], known=False) if one.ref in docs else one
            for one in seen
        ]

    async def _take(
        self, side: Side, seen: Sequence[Observation], comparison: Comparison, digester: Digester
    ) -> None:
        """Notes down what is new. What is noted already, word for word, costs no mapping."""
        docs = await asyncio.to_thread(_documents, seen, digester)
        known: set[int] = set()
        if comparison.notes:
            async with self._adding:
                known = await asyncio.to_thread(comparison.recall, [doc for doc in docs if doc is not None])
            self.recalled += sum(doc in known for doc in docs)
        new = [(one, doc) for one, doc in zip(seen, docs, strict=True) if doc is None or doc not in known]
        noted = await self._noted(new, digester)
        async with self._adding:
            await asyncio.to_thread(comparison.add, side, noted)

    async def _noted(
        self, new: Sequence[tuple[Observation, int | None]], digester: Digester
    ) -> list[RecordDigest]:
        """Maps records and digests them, beside the calls to both systems."""
        seen = await asyncio.to_thread(self._context.map_page, [one for one, _ in new])
        linked: set[bytes] = set()
        if digester.kind.personal or self._context.cipher.knows_erased:
            linked = await self._database.read(partial(self._linked, seen=seen))
        return await asyncio.to_thread(self._digests, seen, [doc for _, doc in new], linked, digester)

    def _digests(
        self,
        seen: Sequence[MappedObservation],
        docs: Sequence[int | None],
        linked: set[bytes],
        digester: Digester,
    ) -> list[RecordDigest]:
        personal, cipher = digester.kind.personal, self._context.cipher
        return [
            digester.note(
                one.observation,
                one.reading,
                # Still `known`: the state keeps nothing of it either, as of every patient without a consent.
                readable=not one.observation.known
                and (
                    one.patient_index is None
                    or one.patient_index in linked
                    or not (personal or cipher.was_erased(one.patient_index))
                ),
                doc=doc,
            )
            for one, doc in zip(seen, docs, strict=True)
        ]

    def _linked(self, tx: Transaction, seen: Sequence[MappedObservation]) -> set[bytes]:
        """Returns those patients of these records who have a link in force."""
        self._context.refresh_indexes(seen)
        return links.linked(tx, {one.patient_index for one in seen if one.patient_index})

    def _count(self, side: Side, page: Page) -> None:
        self._read[side] += len(page.observations)
        self.totals[side] = page.total
        known = [total for each in self._systems if (total := self.totals.get(each)) is not None]
        # one of them does not say how many it has: about as many as the other
        done = sum(self._read.values())
        self._told(done, max(sum(known) * len(self._systems) // len(known), done) if known else None)


async def one_ahead(pages: AsyncIterator[Page]) -> AsyncIterator[Page]:
    """Yields the pages; the system makes the next one while the caller works on the last."""
    coming = asyncio.ensure_future(anext(pages, None))
    try:
        while (page := await coming) is not None:
            coming = asyncio.ensure_future(anext(pages, None))
            yield page
    finally:
        coming.cancel()
        await asyncio.gather(coming, return_exceptions=True)


def _documents(seen: Sequence[Observation], digester: Digester) -> list[int | None]:
    """Returns the digests of whole documents; None for personal ones, of which no notes are kept."""
    keeps = not digester.kind.personal
    return [digester.document(one.doc) if keeps and one.doc is not None else None for one in seen]
