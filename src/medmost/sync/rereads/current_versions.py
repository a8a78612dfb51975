"""Ingest the clinic's current records, which verification or a scheduled audit has read again.

This is polling, not repair: no baseline is discarded, and stages, pauses and safety stops apply.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Final

from medmost.domain.errors import MedmostError, Unusable
from medmost.domain.record import Observation
from medmost.domain.states import Presence
from medmost.store.records import refs
from medmost.store.transaction import Transaction
from medmost.sync.inbound.failed_records import IsolatedIngest
from medmost.sync.inbound.ingest import FOUND_AGAIN, VERIFY, IngestResult, delivery_topics, ingest_mapped
from medmost.sync.inbound.poll import Poller
from medmost.sync.inbound.revisions import is_revised
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.stops.safety_stops import count_pairs
from medmost.systems.error_mapping import invalid_response_error
from medmost.translation import gettext as _

MAX_BATCH: Final = 5_000
MAX_FAILED_READS: Final = 20


class CurrentVersions:
    """A collector of one kind's differing records.

    Safety stops count per polling cycle, and these reads can span many cycles. The records are therefore
    ingested together, either at the end or as soon as there are enough to exceed a limit.
    """

    def __init__(self, poller: Poller, kind: str, *, infers_deletes: bool) -> None:
        """Initialize the collector. With `infers_deletes`, a failed read is the only sign of a deletion."""
        self._poller = poller
        self._context = poller.context
        self._kind = kind
        self._infers_deletes = infers_deletes
        self._pending: dict[str, MappedObservation] = {}
        self._reads_work = False
        self._errors: list[MedmostError] = []
        self.ingested: set[str] = set()

    async def add(self, records: Sequence[Observation], requested_at: float) -> None:
        """Compare listed records with their pairs, and retain those that differ."""
        for ref in await self._compare(records, requested_at):
            await self._restore(ref)

    async def read(self, record_refs: Sequence[str]) -> None:
        """Read records by their IDs. A few failures do not stop the others, and `finish` raises the first."""
        for ref in record_refs:
            requested_at = self._context.clock.now()
            if (record := await self._read(ref)) is not None:
                await self._compare([record], requested_at)

    async def finish(self) -> None:
        await self.flush()
        if self._errors:
            raise self._errors[0]

    async def flush(self) -> None:
        """Ingest the retained records. Deletions are dropped if they cannot be trusted."""
        records = list(self._pending.values())
        self._pending = {}
        if self._infers_deletes and any(record.observation.gone for record in records):
            try:
                await self._check_reads()
            except MedmostError as error:
                self._errors.append(error)
                records = [record for record in records if not record.observation.gone]
        await self._ingest(records, VERIFY)

    async def _read(self, ref: str) -> Observation | None:
        try:
            record = await self._poller.system.read(self._kind, ref)
        except Unusable:
            raise
        except MedmostError as error:
            self._errors.append(error)
            if len(self._errors) > MAX_FAILED_READS:
                raise
            return None
        return record if record is not None and record.ref == ref else None

    async def _check_reads(self) -> None:
        """Check that a listed record can be read, because a wrong route reports every record as deleted."""
        system = self._poller.system
        if self._reads_work:
            return
        async for page in system.everything(self._kind):
            for listed in [record for record in page.observations if not record.gone][:3]:
                if (record := await system.read(self._kind, listed.ref)) is not None and not record.gone:
                    self._reads_work = True
                    return
            if page.observations:
                raise invalid_response_error(system.side, _("a listed record does not exist"))

    async def _compare(self, records: Sequence[Observation], requested_at: float) -> list[str]:
        """Retain the records that differ, and return the IDs of those that are stored as deleted."""
        if not records:
            return []
        differing, deleted, limit = await self._poller.database.read(
            partial(self._select, records=records, requested_at=requested_at)
        )
        self._pending |= {record.observation.ref: record for record in differing}
        deletes = sum(record.observation.gone for record in self._pending.values()) if differing else 0
        if deletes > limit[0] or len(self._pending) > min(limit[1], MAX_BATCH):
            await self.flush()
        return deleted if self._infers_deletes else []

    def _select(
        self, tx: Transaction, records: Sequence[Observation], requested_at: float
    ) -> tuple[list[MappedObservation], list[str], tuple[int, int]]:
        """Return the differing records, the IDs stored as deleted, and the limits for deletes and changes."""
        context = self._context
        side = self._poller.side
        work = WorkingSet(tx, self._context)
        locations = refs.find(tx, self._kind, side.value, [record.ref for record in records])
        work.load([pair for pair, __ in locations.values() if pair is not None])
        differing = []
        deleted = []
        for record in context.map_page([record for record in records if not record.known]):
            observation = record.observation
            record.requested_at = requested_at
            pair, gone_version = locations.get(observation.ref, (None, None))
            row = work.rows.get(pair or 0)
            state = None if row is None else row.pair.side(side)
            if state is not None and state.ref != observation.ref:
                continue
            stored_version = gone_version if state is None else state.version
            if state is None and record.reading is None:
                continue
            if stored_version is None:
                assert record.reading is not None
                is_new = not context.is_past(self._kind, record.reading.fields, work.now)
            else:
                is_new = observation.version > stored_version
            is_gone = stored_version is not None and (state is None or state.presence == Presence.GONE)
            if (is_new and not (is_gone and observation.gone)) or (row and is_revised(work, row, record)):
                differing.append(record)
            elif is_gone and not observation.gone:
                deleted.append(observation.ref)
        count = count_pairs(tx, self._kind)
        return differing, deleted, (context.limits.deletes.of(count), context.limits.changes.of(count))

    async def _restore(self, ref: str) -> None:
        """Ingest a record that was taken for deleted, for example while access to it was denied."""
        read_at = self._context.clock.now()
        if (observation := await self._read(ref)) is not None and not observation.gone:
            record = self._context.map_observation(observation)
            record.read_at = read_at
            await self._ingest([record], FOUND_AGAIN)

    async def _ingest(self, records: Sequence[MappedObservation], action: str) -> None:
        by_ref = {record.observation.ref: record for record in records}

        async def ingest(part: Sequence[Observation]) -> IngestResult:
            mapped = [by_ref[observation.ref] for observation in part]
            return await self._poller.database.write(
                partial(ingest_mapped, context=self._context, records=mapped, action=action)
            )

        if records:
            result = await IsolatedIngest(ingest).ingest([record.observation for record in records])
            self.ingested.update(by_ref)
            self._poller.wakeup.notify(*delivery_topics(result.due_sides))
