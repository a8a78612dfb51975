"""Read held records again if a failed read may be the cause.

Such a record can become valid, or lose its doubt, without appearing in any list.
"""

from collections.abc import Mapping, Sequence
from functools import partial

from medmost.domain.pairing import has_become_valid
from medmost.domain.placeholders import UNREADABLE
from medmost.domain.reads.read_purposes import READ
from medmost.domain.record import Observation
from medmost.domain.states import PairState
from medmost.store.filters import NO_FILTER
from medmost.store.records import pairs
from medmost.store.records.indexes import causes, reviews
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.inbound.ingest import IngestResult, delivery_topics, ingest_mapped
from medmost.sync.inbound.poll import Poller, ReadBackoff
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.systems.contract import ComposesRecords, System
from medmost.systems.isolation import attempt

BATCH_SIZE = 50
Held = Mapping[str, tuple[int, int]]
"""The pair ID and the stored version of each held record, by the record's ID."""


class HeldRereads:
    """A round-robin reader of one system's held records."""

    def __init__(self, poller: Poller, system: System) -> None:
        self._poller = poller
        self._system = system
        self._context = poller.context
        self._last_ids: dict[str, int] = {}
        self._backoff = ReadBackoff(poller.context)

    async def read_batch(self, kind: str) -> None:
        """Read the next batch of a kind, and ingest the records that have become valid."""
        database = self._poller.database
        self._last_ids[kind], held = await database.read(partial(self._next_batch, kind=kind))
        if held:
            requested_at = self._context.clock.now()
            observations = await self._read(kind, list(held))
            ingest = partial(
                self._ingest_valid, held=held, observations=observations, requested_at=requested_at
            )
            result = await database.write(ingest)
            self._poller.wakeup.notify(*delivery_topics(result.due_sides))

    async def _read(self, kind: str, refs: list[str]) -> list[Observation]:
        if isinstance(self._system, ComposesRecords):
            return await self._system.read_many(kind, refs)
        found = []
        waiting = self._backoff.active_refs()
        for ref in [ref for ref in refs if (kind, ref) not in waiting]:
            record = await attempt(partial(self._system.read, kind), ref)
            self._backoff.record_results([(kind, ref)], failed=[(kind, ref)])  # in case it stays invalid
            if isinstance(record, Observation) and record.ref == ref:
                found.append(record)
        return found

    def _next_ids(self, tx: Transaction, kind: str) -> list[int]:
        after = self._last_ids.get(kind, 0)
        if isinstance(self._system, ComposesRecords):
            invalid = causes.page(tx, [kind], [PairState.INVALID], NO_FILTER, after=after, limit=BATCH_SIZE)
            return sorted({*invalid, *reviews.awaiting_read(tx, kind, after, BATCH_SIZE)})[:BATCH_SIZE]
        detail = f"{self._poller.side} * {UNREADABLE}"
        return causes.invalid_with_detail(tx, kind, detail, after=after, limit=BATCH_SIZE)

    def _next_batch(self, tx: Transaction, kind: str) -> tuple[int, Held]:
        ids = self._next_ids(tx, kind)
        rows = pairs.by_ids(tx, self._context.cipher, ids)
        states = {id_: row.pair.side(self._poller.side) for id_, row in rows.items()}
        held = {
            state.ref: (id_, state.version)
            for id_, state in states.items()
            if state.ref and (state.problems or state.is_doubted)
        }
        return ids[-1] if len(ids) == BATCH_SIZE else 0, held

    def _ingest_valid(
        self, tx: Transaction, held: Held, observations: Sequence[Observation], requested_at: float
    ) -> IngestResult:
        work = UnitOfWork(tx, self._context, READ.action)
        valid = []
        work.load([pair for pair, __ in held.values()])
        for observation in observations:
            pair, version = held[observation.ref]
            state = work.rows[pair].pair.side(observation.side) if pair in work.rows else None
            if state is None or (state.ref, state.version) != (observation.ref, version):
                continue  # changed during the read
            record = self._context.map_observation(observation)
            if has_become_valid(state, record.reading):
                valid.append(record)
                # The version of an incomplete record is the time of its read, so it is too high.
                if observation.version < version and observation.modified_ms == state.modified_ms:
                    state.version = observation.version
                    work.dirty.add(pair)
            elif (
                state.is_doubted
                and record.reading
                and self._context.has_other_restriction(observation.kind, state, record.reading)
            ):
                record.requested_at = requested_at  # an Encounter is no part of the version
                valid.append(record)
        if not valid:
            return IngestResult(0)
        finish(work)
        return ingest_mapped(tx, self._context, valid, purpose=READ)
