"""Publishes due deliveries to the broker as references, and again where they lie there too long.

A row is marked in one transaction, published after it, and unmarked if the broker does not confirm. After a
crash in between the mark runs out and the row is published again; a second reference only causes a second
look. However long the backlog, only a part of it lies in the broker: the rest waits in its rows.
"""

from __future__ import annotations

import asyncio
from functools import partial

import structlog

from medmost.domain.errors import MedmostError, Unusable
from medmost.domain.rate_limits import OUTAGE
from medmost.domain.record import BOTH, Side
from medmost.domain.stages import Stage
from medmost.queue.contract import Queue
from medmost.queue.embedded import Doorbell
from medmost.store.controls import stages
from medmost.store.database import Database
from medmost.store.records import broker_marks, deliveries
from medmost.store.transaction import Transaction
from medmost.sync.outbound.broker_consumer import LEAST_PAUSE, pause
from medmost.sync.pairs.context import Context

log = structlog.get_logger()
WINDOW = 2000
"""References of one side in the broker at a time."""
IDLE_SECONDS = 0.5
"""A relay looks this often, though nobody in its own process rang."""


class Relay:
    """Publishes for both sides. Any number of processes may do so at once."""

    def __init__(self, context: Context, database: Database, queue: Queue, bell: Doorbell) -> None:
        self._context, self._database, self._queue, self._bell = context, database, queue, bell
        self.trouble: dict[Side, MedmostError | None] = dict.fromkeys(BOTH)
        for side in BOTH:
            bell.forward(f"deliver.{side}", f"relay.{side}")

    def status(self) -> dict[str, str | None]:
        """Returns the state of the broker, with the code of what is wrong."""
        codes = [error.code for error in self.trouble.values() if error is not None]
        return {"broker": self._queue.name, "code": min(codes, default=None)}

    async def run(self, stop: asyncio.Event) -> None:
        await asyncio.gather(*(self._loop(side, stop) for side in BOTH))

    async def _loop(self, side: Side, stop: asyncio.Event) -> None:
        tries = 0
        while not stop.is_set():
            try:
                moved = await self.turn(side)
            except Unusable:
                raise
            except MedmostError as error:
                tries += 1
                if self.trouble[side] is None:
                    log.warning("the broker takes nothing", side=side.value, code=error.code)
                self.trouble[side] = error
                self._bell.ring(f"deliver.{side}")
                await pause(stop, LEAST_PAUSE + OUTAGE.wait(tries, self._context.jitter()))
                continue
            if not moved:
                await self._bell.wait(f"relay.{side}", IDLE_SECONDS)
            elif self.trouble[side] is not None:
                log.info("the broker takes references again", side=side.value)
                self.trouble[side], tries = None, 0

    async def turn(self, side: Side) -> int:
        """Publishes due rows that the broker does not have, and returns how many.

        Raises Transient where the broker is lost; the rows count as unpublished then.
        """
        if self._context.in_maintenance(side) or not await self._database.read(partial(self._any, side=side)):
            return 0
        await self._queue.prepare()  # a broker that is lost costs no marks
        pairs = await self._database.write(partial(self._mark, side=side))
        if pairs:
            try:
                await self._queue.publish(f"deliver.{side}", pairs)
            except MedmostError:
                await self._database.write(partial(broker_marks.unmark, side=side.value, pairs=pairs))
                raise
        return len(pairs)

    def _any(self, tx: Transaction, side: Side) -> bool:
        return broker_marks.to_publish(tx, side.value, self._kinds(tx), self._context.clock.now())

    def _mark(self, tx: Transaction, side: Side) -> list[int]:
        now = self._context.clock.now()
        deliveries.wake(tx, now)
        return broker_marks.mark(tx, side.value, self._kinds(tx), now=now, most=WINDOW)

    def _kinds(self, tx: Transaction) -> dict[str, Stage]:
        return stages.stages(tx).open_kinds(self._context.mappings)
