"""Publish references to due deliveries to the broker, and republish those that are not consumed in time.

A delivery is marked as published in a transaction and then published. The mark is removed if the broker does
not confirm the message. If the process crashes between the two steps, the mark expires and the delivery is
published again. A duplicate reference only causes an extra claim attempt. The broker holds a bounded part of
the backlog, and the rest stays in the database.
"""

import asyncio
from functools import partial

import structlog

from medmost.domain.errors import MedmostError, Unusable
from medmost.domain.record import BOTH, Side
from medmost.domain.rollout.stages import Stage
from medmost.domain.traffic.rate_limits import OUTAGE
from medmost.queue.contract import Queue
from medmost.queue.embedded import Wakeup
from medmost.sleep import sleep_unless_stopped
from medmost.store.controls import stages
from medmost.store.database import Database
from medmost.store.records.outbox import broker_marks, deliveries
from medmost.store.timeouts import TimeoutGuard
from medmost.store.transaction import Transaction
from medmost.sync.outbound.broker_consumer import MIN_RECONNECT_SECONDS
from medmost.sync.pairs.context import Context

log = structlog.get_logger()
MAX_PUBLISHED_REFS = 2000
"""The maximum number of references for one side in the broker."""
IDLE_SECONDS = 0.5
"""The polling interval of a relay that receives no wake-up signal from its own process."""


class Relay:
    """The outbox relay for both sides. Any number of processes can run a relay concurrently."""

    def __init__(self, context: Context, database: Database, queue: Queue, wakeup: Wakeup) -> None:
        self._context = context
        self._database = database
        self._queue = queue
        self._wakeup = wakeup
        self.errors: dict[Side, MedmostError | None] = dict.fromkeys(BOTH)
        for side in BOTH:
            wakeup.forward(f"deliver.{side}", f"relay.{side}")

    def status(self) -> dict[str, str | None]:
        """Return the name of the broker and the current error code, which is None if there is no error."""
        codes = [error.code for error in self.errors.values() if error is not None]
        return {"broker": self._queue.name, "code": min(codes, default=None)}

    async def run(self, stop: asyncio.Event) -> None:
        """Publish references for both sides until `stop` is set."""
        timeouts = TimeoutGuard(self._database, self._context.clock)
        await asyncio.gather(
            *(timeouts.keep_running(f"relay.{side}", partial(self._loop, side, stop), stop) for side in BOTH)
        )

    async def _loop(self, side: Side, stop: asyncio.Event) -> None:
        attempts = 0
        while not stop.is_set():
            try:
                published = await self.publish_due(side)
                if not published and (last := self.errors[side]) and last.code != "MM-QUEUE-FULL":
                    await self._queue.prepare()  # otherwise, an idle relay would report the error forever
                    log.info("publishing to the broker resumed", side=side.value)
                    self.errors[side] = None
                    attempts = 0
            except Unusable:
                raise
            except MedmostError as error:
                attempts += 1
                if self.errors[side] is None:
                    log.warning(
                        "publishing to the broker failed, retrying",
                        side=side.value,
                        code=error.code,
                        why=error.en,
                    )
                self.errors[side] = error
                self._wakeup.notify(f"deliver.{side}")
                await sleep_unless_stopped(
                    stop, MIN_RECONNECT_SECONDS + OUTAGE.wait(attempts, self._context.jitter())
                )
                continue
            if not published:
                await self._wakeup.wait(f"relay.{side}", IDLE_SECONDS)
            elif self.errors[side] is not None:
                log.info("publishing to the broker resumed", side=side.value)
                self.errors[side] = None
                attempts = 0

    async def publish_due(self, side: Side) -> int:
        """Publish the due deliveries that are not in the broker and return their number.

        Raise `Transient` if the broker is unavailable. The deliveries then remain unpublished.
        """
        if self._context.in_maintenance(side) or not await self._database.read(
            partial(self._has_unpublished, side=side)
        ):
            return 0
        await self._queue.prepare()  # if the broker is unavailable, fail before marking any rows
        pairs = await self._database.write(partial(self._mark_published, side=side))
        if pairs:
            try:
                await self._queue.publish(f"deliver.{side}", pairs)
            except MedmostError:
                await self._database.write(
                    partial(broker_marks.unmark_published, side=side.value, pairs=pairs)
                )
                raise
        return len(pairs)

    def _has_unpublished(self, tx: Transaction, side: Side) -> bool:
        return broker_marks.has_unpublished(
            tx, side.value, self._writable_kinds(tx), self._context.clock.now()
        )

    def _mark_published(self, tx: Transaction, side: Side) -> list[int]:
        now = self._context.clock.now()
        deliveries.wake(tx, now)
        return broker_marks.mark_published(
            tx, side.value, self._writable_kinds(tx), now=now, limit=MAX_PUBLISHED_REFS
        )

    def _writable_kinds(self, tx: Transaction) -> dict[str, Stage]:
        return stages.stages(tx).open_kinds(self._context.mappings)
