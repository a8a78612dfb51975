"""Read a record and its patient's card once more before a document is registered (rule: last-read).

РЭМД cannot take a document back, and the stored record can be as old as the polling interval.
"""

import asyncio
from collections.abc import Awaitable, Collection
from functools import partial
from typing import Final

from medmost.domain.errors import MedmostError
from medmost.domain.pair import Pair
from medmost.domain.pairing import undelivered_edits
from medmost.domain.reads.read_purposes import LAST_READ
from medmost.domain.reasons import reasons_of
from medmost.domain.record import POLICY, Observation
from medmost.domain.states import Presence
from medmost.store.database import Database
from medmost.store.transaction import Transaction
from medmost.sync.inbound.ingest import ingest_read
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.document_cards import current_card
from medmost.systems.contract import ComposesRecords, System

GATHER_SECONDS: Final = 0.01
"""How long a read waits for the other documents of a batch of signatures."""
SHARED_SECONDS: Final = 20.0
"""How long a batch is read together. Then each document reads alone, so a slow record holds no other."""
RETRY_SECONDS: Final = 30.0

type _Ref = tuple[str, str]
"""The data type and the ID of a record."""
type Sources = dict[_Ref, Pair]
"""The stored state of a document's record, and then that of its card."""


class LastReads:
    """A reader that shares its requests among the documents that are about to be registered."""

    def __init__(self, context: Context, database: Database, emias: System) -> None:
        self._context = context
        self._database = database
        self._emias = emias
        self._wanted: Sources = {}
        self._batch: asyncio.Task[set[_Ref] | None] | None = None

    async def seconds_to_wait(self, pair: int, before: Sources) -> float | None:
        """Read and ingest a pair's record. Return None if its document may be registered now.

        `before` dates from the choice of the document, because a poll can store a change since then.
        After a change, the delivery is planned again at once. The signature stays if the file does.
        """
        self._wanted |= before
        if self._batch is None:
            self._batch = asyncio.create_task(self._read_wanted())
        if (returned := await asyncio.shield(self._batch)) is None:
            returned = await self._read_and_ingest(before)
        after = await self._database.read(partial(self.sources, pair=pair))
        if _contents(after) != _contents(before):
            return 0.0
        if (stored := next(iter(after.values()), None)) is None:
            return None
        unread = before.keys() - returned
        # A version that only omits a note on the specimen does not wait for a record that was archived.
        only_omits_note = stored.result.has_unserved_file and not undelivered_edits(stored.emias)
        if only_omits_note and unread == {(stored.kind, stored.emias.ref)}:
            return None
        # The clinic's system is down, does not find the record, or has returned an older version of it.
        return RETRY_SECONDS if unread or stored.reads.suspicion else None

    def sources(self, tx: Transaction, pair: int) -> Sources:
        """Return the sources of a pair's document, unless the clinic has deleted the record."""
        row = self._context.load_pairs(tx, [pair]).get(pair)
        if row is None or row.pair.emias.presence != Presence.HERE:
            return {}
        rows = filter(None, (row, current_card(tx, self._context, row.patient_index)))
        return {(item.pair.kind, item.pair.emias.ref or ""): item.pair for item in rows}

    async def _read_wanted(self) -> set[_Ref] | None:
        """Read and ingest the wanted records together. Return None if that takes too long."""
        await asyncio.sleep(GATHER_SECONDS)
        wanted, self._wanted, self._batch = self._wanted, {}, None
        try:
            return await self._read_and_ingest(wanted, SHARED_SECONDS)
        except TimeoutError:
            return None

    async def _read_and_ingest(self, wanted: Sources, seconds: float | None = None) -> set[_Ref]:
        """Return the records that the system has returned. Raise TimeoutError after `seconds` of reads."""
        requested_at = self._context.clock.now()
        records: list[Observation] = []
        async with asyncio.timeout(seconds):
            for kind in sorted({kind for kind, _ in wanted}, key=lambda kind: kind != POLICY):
                records += await self._read(kind, {ref for other, ref in wanted if other == kind})
        # Most reads repeat a stored record that is not in doubt, so they need no write transaction.
        settled = {ref: pair.emias.doc for ref, pair in wanted.items() if not pair.reads.suspicion}
        if news := [one for one in records if one.gone or one.doc != settled.get((one.kind, one.ref))]:
            await ingest_read(self._context, self._database, news, requested_at, LAST_READ)
        return {(record.kind, record.ref) for record in records}

    async def _read(self, kind: str, refs: Collection[str]) -> list[Observation]:
        """Return the records that can be read. One that fails must not hold the others."""
        found: list[Observation] = []
        if isinstance(self._emias, ComposesRecords) and len(refs) > 1:
            found += await _or_nothing(self._emias.read_many(kind, sorted(refs))) or ()
        missing = sorted(set(refs).difference(record.ref for record in found))
        single = await asyncio.gather(*(_or_nothing(self._emias.read(kind, ref)) for ref in missing))
        # A system can return another record under an ID (rule: patient-stays).
        return found + [one for one, ref in zip(single, missing, strict=True) if one and one.ref == ref]


def _contents(sources: Sources) -> dict[_Ref, object]:
    """Omit the versions, because every read of a FHIR report whose order was deleted has a new one."""
    return {ref: (pair.emias.doc, pair.emias.current, reasons_of(pair)) for ref, pair in sources.items()}


async def _or_nothing[T](read: Awaitable[T]) -> T | None:
    try:
        return await read
    except MedmostError:
        return None
