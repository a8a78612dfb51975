"""Consume delivery references from a broker and buffer them until a claim has processed them.

A reference is a pair ID that only prompts a claim. The delivery is claimed under a lease, as it is without a
broker, and the message is acknowledged after the commit. If the broker is unavailable, delays a message or
supplies less urgent work first, due deliveries are claimed directly from the database.
"""

import asyncio
from collections import deque
from collections.abc import Collection, Sequence

import msgspec
import structlog

from medmost.domain.errors import MedmostError, Transient
from medmost.domain.record import Side
from medmost.domain.traffic.rate_limits import OUTAGE
from medmost.queue.contract import Batch, Consumer, Queue
from medmost.queue.embedded import Wakeup
from medmost.sleep import sleep_unless_stopped
from medmost.store.records.outbox import broker_marks
from medmost.store.records.outbox.deliveries import Delivery
from medmost.store.transaction import Transaction
from medmost.sync.outbound.claim import Candidate, ClaimByPairIds, DeliverySelector
from medmost.sync.pairs.context import Context

log = structlog.get_logger()
RECEIVE_TIMEOUT_SECONDS = 1.0
MAX_BUFFERED_REFS = 200
"""The number of buffered references at which consuming pauses, leaving the rest to other consumers."""
MIN_RECONNECT_SECONDS = 0.2
"""The minimum delay between two attempts to reach the broker, in seconds."""


class PendingBatch(msgspec.Struct):
    """An unacknowledged batch of messages and the pair IDs in it that are still unprocessed."""

    batch: Batch
    remaining: list[int]


class ClaimFilter(msgspec.Struct, frozen=True):
    """The selection of deliveries for a claim. If `choose` is None, any due delivery is eligible."""

    choose: DeliverySelector | None = None


class BrokerFeed:
    """A broker consumer that supplies references to the delivery loop of one side.

    `run` reads from the broker. The delivery loop calls `next_filter` before each claim and
    `acknowledge_claimed` after it.
    """

    def __init__(self, context: Context, queue: Queue, side: Side, wakeup: Wakeup) -> None:
        self._context = context
        self._queue = queue
        self._side = side
        self._wakeup = wakeup
        self.topic = f"deliver.{side}"
        self.disconnected = True
        """True while no consumer is connected. Deliveries are then claimed directly from the database."""
        self._logged_code = ""
        self._pending: deque[PendingBatch] = deque()
        self._requested: list[int] = []
        self._unclaimed: set[int] = set()
        self._capacity_freed = asyncio.Event()
        self._last_sweep_at = 0.0

    # ------------------------------------------------------------ interface for the delivery loop
    def next_filter(self, limit: int) -> ClaimFilter | None:
        """Return the filter for the next claim, or None if there is nothing to claim yet."""
        self._requested = [pair for pending in self._pending for pair in pending.remaining][: max(limit, 1)]
        if self._requested:
            return ClaimFilter(self._choose)
        if self.disconnected:
            return ClaimFilter()
        now = self._context.clock.now()
        if 0 <= now - self._last_sweep_at < RECEIVE_TIMEOUT_SECONDS:
            return None
        self._last_sweep_at = now
        return ClaimFilter(self._sweep)

    def _choose(
        self, tx: Transaction, kinds: Collection[str], candidates: Sequence[Candidate], take: ClaimByPairIds
    ) -> list[Delivery]:
        """Claim the referenced deliveries of the first lane, or let that lane overtake the references.

        A broker has no priorities, so the lane's references may be behind any number of others. References to
        other lanes and to locked rows stay in the buffer.
        """
        due = broker_marks.still_due(tx, self._side.value, kinds, self._requested)
        rows: list[Delivery] = []
        for lane, limit, take_first in candidates if due else ():
            in_lane = [pair for kind, rank, pair in due if lane.contains(kind, rank)]
            if rows := take(in_lane[:limit]) if in_lane else take_first():
                break
        self._unclaimed = {pair for _, _, pair in due} - {row.pair for row in rows}
        return rows

    def _sweep(
        self, tx: Transaction, _: Collection[str], candidates: Sequence[Candidate], take: ClaimByPairIds
    ) -> list[Delivery]:
        """Claim overdue deliveries from the first lane that has any."""
        now = self._context.clock.now()
        for candidate in candidates:
            pair_ids = broker_marks.overdue_ids(
                tx, self._side.value, candidate.lane, now=now, limit=candidate.limit
            )
            if pair_ids:
                self._last_sweep_at = 0.0  # more may be due, so sweep again without delay
                return take(pair_ids)
        return []

    async def acknowledge_claimed(self) -> bool:
        """Acknowledge the messages whose deliveries the last claim has committed.

        Return False if the claim processed no references. A failed acknowledgment is harmless because the
        redelivered message causes a claim that finds nothing to do.
        """
        processed = set(self._requested) - self._unclaimed
        self._requested = []
        self._unclaimed = set()
        completed = []
        for pending in self._pending:
            pending.remaining = [pair for pair in pending.remaining if pair not in processed]
        while self._pending and not self._pending[0].remaining:
            completed.append(self._pending.popleft().batch)
        self._capacity_freed.set()
        for batch in completed:
            try:
                await batch.ack()
            except Transient as error:
                log.info(
                    "broker acknowledgment failed, message will be redelivered",
                    topic=self.topic,
                    code=error.code,
                )
        return bool(processed)

    # ------------------------------------------------------------ consuming
    async def run(self, stop: asyncio.Event) -> None:
        """Consume messages until `stop` is set, reconnecting with backoff after a failure."""
        attempts = 0
        while not stop.is_set():
            consumer = None
            try:
                consumer = await self._queue.consume(self.topic)
                self._mark_connected()
                attempts = 0
                await self._consume(consumer, stop)
            except MedmostError as error:
                self._mark_disconnected(error)
                attempts += 1
            finally:
                self._pending.clear()  # the broker redelivers these messages to the next consumer
                if consumer is not None:
                    await consumer.close()
            if not stop.is_set():
                await sleep_unless_stopped(
                    stop, MIN_RECONNECT_SECONDS + OUTAGE.wait(attempts, self._context.jitter())
                )

    async def _consume(self, consumer: Consumer, stop: asyncio.Event) -> None:
        while not stop.is_set():
            if sum(len(pending.remaining) for pending in self._pending) >= MAX_BUFFERED_REFS:
                self._capacity_freed.clear()
                await self._wait_for_capacity()
                continue
            batch = await consumer.take(RECEIVE_TIMEOUT_SECONDS)
            if batch is not None:
                self._pending.append(PendingBatch(batch, list(dict.fromkeys(batch.refs))))
                self._wakeup.notify(self.topic)

    async def _wait_for_capacity(self) -> None:
        try:
            await asyncio.wait_for(self._capacity_freed.wait(), RECEIVE_TIMEOUT_SECONDS)
        except TimeoutError:
            return

    def _mark_connected(self) -> None:
        if self.disconnected:
            log.info("broker consumer connected", topic=self.topic)
        self.disconnected = False
        self._logged_code = ""

    def _mark_disconnected(self, error: MedmostError) -> None:
        if error.code != self._logged_code:
            self._logged_code = error.code
            log.warning(
                "broker unavailable, polling the database for deliveries instead",
                topic=self.topic,
                code=error.code,
                why=error.en,
            )
        self.disconnected = True
        self._wakeup.notify(self.topic)
