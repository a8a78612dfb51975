"""Answers to events about requests, which come through СМЭВ's queue some time after the event has left.

That an event has arrived shows in the request's history. So only a refusal changes anything here.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

import structlog

from medmost.domain.errors import MedmostError, Refused, Unusable
from medmost.domain.record import Side
from medmost.domain.states import DeliveryState, SendResult
from medmost.store.database import Database
from medmost.store.leader import Leadership
from medmost.store.records import deliveries, inbox, pairs
from medmost.store.transaction import Transaction
from medmost.sync.outbound.results import settle
from medmost.sync.outbound.send import Outcome, Request
from medmost.sync.pairs.context import Context
from medmost.systems.gosuslugi.events import StatusEvents, order_of
from medmost.systems.gosuslugi.smev3 import Smev3Answer

log = structlog.get_logger()
G: Final = Side.GOSUSLUGI
KIND: Final = "request"
LOOK_SECONDS: Final = 30.0
REFUSED_EVENTS: Final = "smev3"
"""Under this name `store.inbox` keeps the messages that were refused."""


async def refused_events(database: Database, messages: Sequence[str]) -> set[str]:
    """Tells which of these messages were refused: they are never sent again under the same name."""
    return await database.read(lambda tx: inbox.known_webhooks(tx, REFUSED_EVENTS, messages))


class EventAnswers:
    """Empties the queue. `ring` wakes the deliveries to Gosuslugi."""

    def __init__(
        self, context: Context, database: Database, events: StatusEvents, ring: Callable[[], None]
    ) -> None:
        self._context, self._database, self._events, self._ring = context, database, events, ring

    async def run(self, stop: asyncio.Event, leader: Leadership) -> None:
        """Looks into the queue until the stop, where this process is the one of several that does."""
        try:
            while not stop.is_set():
                if await leader.leads():
                    await self.look()
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(stop.wait(), LOOK_SECONDS)
        finally:
            await self._events.close()

    async def look(self) -> int:
        """Takes all answers that wait, and returns how many there were.

        Each leaves the queue once it is kept.
        """
        taken = 0
        try:
            while (answer := await self._events.next_answer()) is not None:
                if await self._database.write(partial(take_answer, context=self._context, answer=answer)):
                    self._ring()
                await self._events.acknowledge(answer)
                taken += 1
        except Unusable:  # our own state, not СМЭВ
            raise
        except MedmostError as error:
            log.warning("answers to events are not read yet", code=error.code)
        return taken


def take_answer(tx: Transaction, context: Context, answer: Smev3Answer) -> bool:
    """Parks a request whose event was refused. Returns whether anything has changed.

    The same refusal again changes nothing.
    """
    fresh = answer.refusal and inbox.remember_webhooks(tx, REFUSED_EVENTS, [answer.to], context.clock.now())
    key = context.key_index(context.kind(KIND), {"order_id": order_of(answer.to)}) if fresh else None
    if key is None:
        return False
    refusal = answer.refusal
    error = Refused(
        "MM-SMEV-REFUSED", "портал отказал в статусе заявления", "the portal refuses a request's status",
        said="MM-SMEV-REFUSED", reason=refusal,
    )  # fmt: skip
    changed = False
    for pair in pairs.ids_by_keys(tx, KIND, [key]).get(key, ()):
        row = pairs.by_ids(tx, context.cipher, [pair]).get(pair)
        delivery = deliveries.of_pairs(tx, [pair]).get((pair, G.value))
        sent = None if row is None else row.pair.side(G).sent
        if delivery is None or sent is None or delivery.state is not DeliveryState.AWAITING:
            continue  # the history shows the row already, or it is being sent anew
        delivery.state, delivery.lease_until = DeliveryState.IN_FLIGHT, context.clock.now() + context.lease
        deliveries.save(tx, [delivery])
        flight = Request(
            pair=pair, side=G, kind=KIND, token=delivery.token, lease_until=0.0, op=sent.op, ref=sent.ref,
            doc=sent.doc, base=None, expected=sent.expected, key=sent.key, origin=sent.origin, natural=None,
            again=False, only_look=False, repeat=False, ended=True, correlation=delivery.correlation,
            first_at=delivery.first_at,
        )  # fmt: skip
        settle(tx, context, [Outcome(flight=flight, what=SendResult.REFUSED, error=error)])
        changed = True
    return changed
