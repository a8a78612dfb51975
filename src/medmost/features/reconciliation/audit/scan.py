"""A full, paginated read of both systems, with both sides read concurrently."""

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from datetime import UTC, datetime
from functools import partial

import msgspec

from medmost.domain.kinds import Kind
from medmost.domain.placeholders import within_limits
from medmost.domain.record import Observation, Side
from medmost.features.reconciliation.audit.copies import CopyChecker
from medmost.features.reconciliation.audit.digest import Digester, RecordDigest
from medmost.features.reconciliation.audit.known_state import (
    RecordLocation,
    forwarded_requests,
    paired_refs,
    stored_documents,
)
from medmost.features.reconciliation.audit.marked_results import marked_copies, remove_corrections
from medmost.features.reconciliation.audit.scratch_db import in_thread
from medmost.features.reconciliation.audit.sql_compare import SqlComparison
from medmost.store.database import Database
from medmost.store.records.consents import links
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.systems.contract import Page, System, reading
from medmost.systems.http.limits import PURPOSE
from medmost.systems.retries import read_changes, read_everything

PAIR_PAGE_SIZE = 10_000
CACHE_BATCH_LIMITS = (3_000, 10_000)
"""The minimum and maximum number of records in one lookup in the digest cache.

Each lookup scans the entire cache, but the records of a batch are held in memory until it runs.
"""

ProgressCallback = Callable[[int, int | None], None]
"""A callback that receives the number of records read and an estimated total, if a system reports one."""


class RecordLoader:
    """A reader that loads the records of one kind into a comparison.

    `totals` contains the number of records that each system reports, or None if it reports no total.
    """

    def __init__(
        self,
        context: Context,
        database: Database,
        systems: Mapping[Side, System],
        on_progress: ProgressCallback,
        copies: CopyChecker,
    ) -> None:
        self._copies = copies
        self._context = context
        self._database = database
        self._systems = systems
        self._on_progress = on_progress
        self._db_lock = asyncio.Lock()
        self._read_counts: dict[Side, int] = {}
        self.totals: dict[Side, int | None] = {}
        self.cache_hits = 0
        """The number of records that were identical at the last audit and were not mapped again."""
        self.skipped = 0
        """The number of rows that the lists could not read."""
        self.from_list = 0
        """The number of records whose details were not fetched, because the listed version is stored."""

    async def load_into(
        self, comparison: SqlComparison, digester: Digester, starts_ms: Mapping[tuple[str, Side], int]
    ) -> None:
        """Read both systems into `comparison`. Transient errors are retried before they are propagated."""
        if digester.kind.releases_key:
            await self._bind_existing_pairs(comparison, digester.kind.name)
        try:
            async with asyncio.TaskGroup() as group:
                for side in self._systems:
                    since_ms = starts_ms.get((digester.kind.name, side), 0)
                    with reading(is_verifying=bool(since_ms)):
                        group.create_task(self._read_side(side, comparison, digester, since_ms))
        except ExceptionGroup as errors:
            raise errors.exceptions[0] from None

    async def _bind_existing_pairs(self, comparison: SqlComparison, kind: str) -> None:
        """Load the existing pairs, because records that have released their key cannot be matched by key."""
        after = 0
        while True:
            query = partial(paired_refs, kind=kind, after=after, limit=PAIR_PAGE_SIZE)
            refs, after = await self._database.read(query)
            await in_thread(comparison.bind, refs)
            if not after:
                return

    async def _read_side(
        self, side: Side, comparison: SqlComparison, digester: Digester, since_ms: int
    ) -> None:
        """Read one system's list. A record that is read twice after an error is counted once."""
        self._read_counts[side] = 0
        self.totals[side] = None
        PURPOSE.set("audit")  # this task's requests use the audit's share of the rate limit
        batch: list[Observation] = []
        batch_size = (
            min(CACHE_BATCH_LIMITS[1], max(CACHE_BATCH_LIMITS[0], comparison.cached_count // 100))
            if comparison.cached_count
            else 1
        )
        async for page in prefetch_pages(_pages_since(self._systems[side], digester.kind.name, since_ms)):
            self.skipped += page.skipped
            batch += await self._with_stored_details(side, page.observations)
            if len(batch) >= batch_size:
                await self._add_records(side, batch, comparison, digester)
                batch = []
            self._report_progress(side, page)
        await self._add_records(side, batch, comparison, digester)

    async def _with_stored_details(
        self, side: Side, observations: Sequence[Observation]
    ) -> list[Observation]:
        """Add the stored document to each observation whose details were not fetched."""
        known_refs = [observation.ref for observation in observations if observation.known]
        if not known_refs:
            return list(observations)
        self.from_list += len(known_refs)
        query = partial(
            stored_documents,
            cipher=self._context.cipher,
            kind=observations[0].kind,
            side=side,
            refs=known_refs,
        )
        docs = await self._database.read(query)
        return [
            msgspec.structs.replace(observation, doc=docs[observation.ref], known=False)
            if observation.ref in docs
            else observation
            for observation in observations
        ]

    async def _add_records(
        self, side: Side, observations: Sequence[Observation], comparison: SqlComparison, digester: Digester
    ) -> None:
        """Add records to the comparison. Records that are unchanged in the cache are not mapped."""
        docs = await in_thread(_document_digests, observations, digester)
        cached: set[int] = set()
        if comparison.cached_count:
            async with self._db_lock:
                cached = await in_thread(comparison.retain_cached, [doc for doc in docs if doc is not None])
            self.cache_hits += sum(doc in cached for doc in docs)
        uncached = [
            (observation, doc)
            for observation, doc in zip(observations, docs, strict=True)
            if doc is None or doc not in cached
        ]
        digests = await self._map_and_digest(uncached, digester)
        async with self._db_lock:
            await in_thread(comparison.add, side, digests)

    async def _map_and_digest(
        self, uncached: Sequence[tuple[Observation, int | None]], digester: Digester
    ) -> list[RecordDigest]:
        """Map and digest records in a worker thread, so that requests to both systems can continue."""
        records = await in_thread(self._context.map_page, [observation for observation, _ in uncached])
        restricted = {item.observation.ref for item in records if item.reading and item.reading.restricted}
        await self._copies.collect([record.observation for record in records], restricted)
        if copies := marked_copies(records):
            await self._database.read(partial(remove_corrections, context=self._context, copies=copies))
        excluded: set[RecordLocation] = set()
        if digester.kind.personal or self._context.cipher.has_erasures:
            excluded = await self._database.read(partial(self._excluded, records=records, kind=digester.kind))
        return await in_thread(_digests, records, [doc for _, doc in uncached], excluded, digester)

    def _excluded(
        self, tx: Transaction, records: Sequence[MappedObservation], kind: Kind
    ) -> set[RecordLocation]:
        """Return the records that medmost may not compare, because their patients have no active link."""
        context = self._context
        context.refresh_indexes(records)
        linked = links.linked(tx, {record.patient_index for record in records if record.patient_index})
        excluded = {
            (record.observation.side, record.observation.ref)
            for record in records
            if record.patient_index is not None
            and record.patient_index not in linked
            and (kind.personal or context.cipher.was_erased(record.patient_index))
        }
        return excluded - forwarded_requests(tx, context, kind.name, excluded)

    def _report_progress(self, side: Side, page: Page) -> None:
        self._read_counts[side] += len(page.observations)
        if page.total is not None:  # a resumed or partial list has none
            self.totals[side] = page.total
        reported = [total for system in self._systems if (total := self.totals.get(system)) is not None]
        # If one system reports no total, assume that it has as many records as the other.
        done = sum(self._read_counts.values())
        self._on_progress(
            done, max(sum(reported) * len(self._systems) // len(reported), done) if reported else None
        )


def _pages_since(system: System, kind: str, since_ms: int) -> AsyncIterator[Page]:
    """Return the pages of a list. A partial list has no total, because a system may count all records."""
    if not since_ms:
        return read_everything(system, kind)
    pages = read_changes(system, kind, system.position_at(datetime.fromtimestamp(since_ms / 1000, UTC)))
    return (msgspec.structs.replace(page, total=None) async for page in pages)


async def prefetch_pages(pages: AsyncIterator[Page]) -> AsyncIterator[Page]:
    """Yield the pages, prefetching the next page while the caller processes the current page."""
    next_page = asyncio.ensure_future(anext(pages, None))
    try:
        while (page := await next_page) is not None:
            next_page = asyncio.ensure_future(anext(pages, None))
            yield page
    finally:
        next_page.cancel()
        await asyncio.gather(next_page, return_exceptions=True)


def _document_digests(observations: Sequence[Observation], digester: Digester) -> list[int | None]:
    """Return the digest of each document, or None for personal records, which are never cached."""
    cacheable = not digester.kind.personal
    return [
        digester.document(within_limits(observation.doc))
        if cacheable and observation.doc is not None
        else None
        for observation in observations
    ]


def _digests(
    records: Sequence[MappedObservation],
    docs: Sequence[int | None],
    excluded: set[RecordLocation],
    digester: Digester,
) -> list[RecordDigest]:
    return [
        digester.digest_record(
            record.observation,
            record.reading,
            # A record that is still `known` has no stored document, as for any patient without consent.
            readable=not record.observation.known
            and (record.observation.side, record.observation.ref) not in excluded,
            doc=doc,
        )
        for record, doc in zip(records, docs, strict=True)
    ]
