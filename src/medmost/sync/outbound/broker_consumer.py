"""Keeps the references that a broker has handed to this process until a claim has looked at them.

A reference only says "look": the row is claimed under its lease as without a broker, and the message is
acknowledged after the commit. Where the broker is lost or keeps something back, due rows are taken without
it.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Collection

import msgspec
import structlog

from medmost.domain.errors import MedmostError, Transient
from medmost.domain.rate_limits import OUTAGE
from medmost.domain.record import Side
from medmost.queue.contract import Batch, Consumer, Queue
from medmost.queue.embedded import Doorbell
from medmost.store.records import broker_marks
from medmost.store.records.deliveries import Delivery
from medmost.store.transaction import Transaction
from medmost.sync.outbound.claim import Choose, Room
from medmost.sync.pairs.context import Context

log = structlog.get_logger()
TAKE_SECONDS = 1.0
HELD = 200
"""References in hand at most: the others lie where another consumer can have them."""


Take = Callable[[list[int]], list[Delivery]]
LEAST_PAUSE = 0.2
"""Seconds between two tries to reach a broker at least."""


class PendingBatch(msgspec.Struct):
    batch: Batch
    left: list[int]


class ClaimFilter(msgspec.Struct, frozen=True):
    """Says how a claim chooses its rows; `choose` None takes whatever is due."""

    choose: Choose | None = None


class BrokerFeed:
    """Feeds one side of a process: `run` reads the broker; the deliverer calls `wanted`, then `looked`."""

    def __init__(self, context: Context, queue: Queue, side: Side, bell: Doorbell) -> None:
        self._context, self._queue, self._side, self._bell = context, queue, side, bell
        self.topic = f"deliver.{side}"
        self.lost = True
        """Until a consumer reads: then everything is taken straight."""
        self._held: deque[PendingBatch] = deque()
        self._asked: list[int] = []
        self._rest: set[int] = set()
        self._room = asyncio.Event()
        self._swept = 0.0

    # ------------------------------------------------------------ what the deliverer asks
    def wanted(self, limit: int) -> ClaimFilter | None:
        """Returns how the next claim chooses its rows; None while there is nothing to choose from."""
        self._asked = [pair for held in self._held for pair in held.left][: max(limit, 1)]
        if self._asked:
            return ClaimFilter(self._choose)
        if self.lost:
            return ClaimFilter()
        now = self._context.clock.now()
        if 0 <= now - self._swept < TAKE_SECONDS:
            return None
        self._swept = now
        return ClaimFilter(self._sweep)

    def _choose(self, tx: Transaction, kinds: Collection[str], room: Room, take: Take) -> list[Delivery]:
        """Takes the rows that were named, parents first. Those of a later kind, or locked, wait."""
        due = broker_marks.still_due(tx, self._side.value, kinds, self._asked)
        asking = list(dict.fromkeys(kind for kind, _ in due))
        first = next((kind for kind in asking if room(kind, asking)), None)
        rows = take([pair for kind, pair in due if kind == first][: room(first, asking)]) if first else []
        self._rest = {pair for _, pair in due} - {row.pair for row in rows}
        return rows

    def _sweep(self, tx: Transaction, kinds: Collection[str], room: Room, take: Take) -> list[Delivery]:
        """Takes due rows that the broker does not know of, of a kind that has connections left."""
        rooms = {kind: room(kind, ()) for kind in kinds}
        for kind, limit in rooms.items():
            found = broker_marks.left_over(
                tx, self._side.value, kind, now=self._context.clock.now(), limit=limit
            )
            if found:
                self._swept = 0.0  # there may be more: nobody waits for it
                return take(found)
        return []

    async def looked(self) -> bool:
        """Acknowledges the messages whose rows the last claim has committed. False where no claim had asked.

        An acknowledgement may fail: the message comes again, and the look finds nothing.
        """
        gone, self._asked = set(self._asked) - self._rest, []
        self._rest = set()
        ended = []
        for held in self._held:
            held.left = [pair for pair in held.left if pair not in gone]
        while self._held and not self._held[0].left:
            ended.append(self._held.popleft().batch)
        self._room.set()
        for batch in ended:
            try:
                await batch.ack()
            except Transient as error:
                log.info("not acknowledged: it comes again", topic=self.topic, code=error.code)
        return bool(gone)

    # ------------------------------------------------------------ reading
    async def run(self, stop: asyncio.Event) -> None:
        """Reads until `stop` is set; opens another consumer whenever one is lost."""
        tries = 0
        while not stop.is_set():
            consumer = None
            try:
                consumer = await self._queue.consume(self.topic)
                self._found()
                tries = 0
                await self._read(consumer, stop)
            except MedmostError as error:
                self._lose(error)
                tries += 1
            finally:
                self._held.clear()  # their messages go to the next consumer
                if consumer is not None:
                    await consumer.close()
            if not stop.is_set():
                await pause(stop, LEAST_PAUSE + OUTAGE.wait(tries, self._context.jitter()))

    async def _read(self, consumer: Consumer, stop: asyncio.Event) -> None:
        while not stop.is_set():
            if sum(len(held.left) for held in self._held) >= HELD:
                self._room.clear()
                await self._wait_for_room()
                continue
            batch = await consumer.take(TAKE_SECONDS)
            if batch is not None:
                self._held.append(PendingBatch(batch, list(dict.fromkeys(batch.refs))))
                self._bell.ring(self.topic)

    async def _wait_for_room(self) -> None:
        try:
            await asyncio.wait_for(self._room.wait(), TAKE_SECONDS)
        except TimeoutError:
            return

    def _found(self) -> None:
        if self.lost:
            log.info("the broker is read", topic=self.topic)
        self.lost = False

    def _lose(self, error: MedmostError) -> None:
        if not self.lost:
            log.warning("the broker is lost: rows are taken straight", topic=self.topic, code=error.code)
        self.lost = True
        self._bell.ring(self.topic)


async def pause(stop: asyncio.Event, seconds: float) -> None:
    try:
        await asyncio.wait_for(stop.wait(), seconds)
    except TimeoutError:
        return
