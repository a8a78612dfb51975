"""Delivers to one side: claims what is due, sends it, and commits the answers in batches as they come in.

There is one loop for each side. No answer waits for the slowest request of its batch.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial

import structlog

from medmost.domain.bulkheads import SlotsSnapshot
from medmost.domain.record import Observation, Side
from medmost.queue.embedded import Doorbell
from medmost.store.database import Database
from medmost.store.records import deliveries, pairs, refs
from medmost.store.transaction import Transaction
from medmost.sync.outbound.broker_consumer import BrokerFeed, ClaimFilter
from medmost.sync.outbound.claim import NOTHING, Claimed, claim
from medmost.sync.outbound.results import settle
from medmost.sync.outbound.schema_check import ShownForm
from medmost.sync.outbound.send import Kinship, Outcome, Request, not_sent, send
from medmost.sync.outbound.send_slots import SendSlots
from medmost.sync.pairs.context import Context
from medmost.systems.contract import System
from medmost.systems.http.limits import ending_by

log = structlog.get_logger()
IDLE_SECONDS = 1.0  # the sweep: finds due rows though nobody rang


class Deliverer:
    """Brings one side level for as long as deliveries are due."""

    def __init__(
        self,
        context: Context,
        database: Database,
        system: System,
        bell: Doorbell,
        *,
        in_flight: int = 64,
        told: Callable[[list[Outcome]], None] = lambda _: None,
        feed: BrokerFeed | None = None,
    ) -> None:
        self.context, self.database, self.system, self.bell = context, database, system, bell
        self.side: Side = system.side
        self.topic = f"deliver.{self.side}"
        self._departures = SendSlots(in_flight)
        self._many = in_flight // 2  # so many answers are worth a commit of their own
        self._form = ShownForm(system, context.clock.now)
        self._landing = f"landed.{self.side}"
        bell.forward(self._landing, self.topic)
        self._told = told
        self._feed = feed
        self._fed = False  # while the feed reads: single passes take what is due straight
        self._flying: set[asyncio.Task[None]] = set()
        self._landed: list[Outcome] = []
        self._settling = asyncio.Lock()
        self._commit_took = 0.0
        self._broken: BaseException | None = None

    async def run(self, stop: asyncio.Event) -> None:
        """Delivers until `stop` is set, then waits for the requests in flight."""
        feeding = None if self._feed is None else asyncio.create_task(self._feed.run(stop))
        self._fed = feeding is not None
        try:
            while not stop.is_set():
                self.bell.reset(self.topic)
                if not await self._look():
                    await self.bell.wait(self.topic, IDLE_SECONDS)  # an answer that lands rings, too
                if feeding is not None and feeding.done() and not stop.is_set():
                    feeding.result()  # a feed ends with `stop` only; what it raised is a mistake of ours
        finally:
            self._fed = False
            if feeding is not None:
                stop.set()
                await asyncio.wait((feeding,))
        await self.drain_flights()

    async def _turn(self) -> bool:
        """Makes one round of a single pass. Returns False if there was nothing to do."""
        if await self._look():
            return True
        if self._flying:
            await asyncio.wait(self._flying, timeout=IDLE_SECONDS, return_when=asyncio.FIRST_COMPLETED)
            return True
        return False

    async def _look(self) -> bool:
        """Settles the answers that are in, and claims what there is room for.

        Returns whether to go on at once.
        """
        if self._broken is not None:
            raise self._broken
        # more of them in one commit, for no longer than one takes
        if self._flying and 0 < len(self._landed) < self._many:
            await asyncio.wait(self._flying, timeout=self._commit_took)
        room = self._room()
        claimed = await self._commit(room)
        self._departures.claimed(claimed.flights)
        self._depart()
        # What landed during the commit is settled by the next one, and may have left room for a claim that
        # had none.
        return claimed.more or bool(self._landed) or (not room and self._room() > 0)

    def _room(self) -> int:
        return 0 if self.context.in_maintenance(self.side) else self._departures.room()

    def _depart(self, *, ending: bool = False) -> None:
        """Starts the requests that have a free connection; gives back those that must not leave now."""
        now = self.context.clock.now()
        for flight in self._departures.leaving(now) if not ending else ():
            task = asyncio.create_task(self._fly(flight))
            self._flying.add(task)
            task.add_done_callback(self._ended)
        self._landed += map(not_sent, self._departures.give_back(now, all_of_them=ending))

    def _ended(self, task: asyncio.Task[None]) -> None:
        """Cleans up after a request. If it raised, the program is wrong: the next round raises it."""
        self._flying.discard(task)
        self._depart()
        self.bell.ring(self._landing)
        if not task.cancelled() and task.exception() is not None:
            self._broken = task.exception()

    async def _fly(self, flight: Request) -> None:
        try:
            outcome = await send(flight, self.system, self._related, self.context.clock.now, self._form)
            self._landed.append(outcome)  # in the list as it is now: a commit may have taken the former one
        finally:
            self._departures.landed(flight, self.context.clock.now())

    async def send_now(self, flight: Request, until: float) -> Outcome:
        """Sends a request for which a person waits, beside all others.

        Whoever has claimed it settles the answer. Its calls end by `until` (monotonic): one for which nobody
        waits any more takes no place on the wire.
        """
        with ending_by(until):
            return await send(
                flight, self.system, self._related, self.context.clock.now, self._form, "interactive"
            )

    async def _related(self, flight: Request, found: Observation) -> Kinship:
        """Tells whose record a look has found: ours, another pair's, or a stranger's.

        A record with our mark is ours. Else it is ours if it is free or bound to this pair. Where a kind
        gives up its keys (a cancelled visit frees its hour), both must also be live or both ended.
        """
        bound = await self.database.read(partial(self._owner, found=found))
        free = bound in (None, flight.pair)
        if free and found.origin is not None and found.origin == flight.origin:
            return "ours"
        mapping = self.context.mappings[flight.kind]
        if found.doc is not None and flight.doc is not None:
            ours, theirs = (mapping.read(flight.side, doc).fields for doc in (flight.doc, found.doc))
            if any(ours[name] != theirs[name] for name in mapping.kind.key):
                return "stranger"  # some systems search by a part of the key only
            if mapping.kind.key_released(ours) or mapping.kind.key_released(theirs):
                alike = mapping.kind.key_released(ours) == mapping.kind.key_released(theirs)
                return "ours" if alike and free else "stranger"
        return "ours" if free else "twin"

    def _owner(self, tx: Transaction, found: Observation) -> int | None:
        """Returns the pair that a found record belongs to, even if its answer is not committed yet."""
        bound = refs.holder(tx, found.kind, found.side, found.ref)
        marked = self.context.cipher.marked(found.origin)
        return bound if bound is not None or marked is None else pairs.still_open(tx, marked[0])

    async def _commit(self, room: int) -> Claimed:
        """Commits answers and new claims in one transaction, which halves the number of commits."""
        async with self._settling:
            landed, self._landed = self._landed, []
            choice = self._choice(room)
            if not landed and choice is None:
                return NOTHING
            began = self.context.clock.now()
            aloft, wire = self._departures.tokens(), self._departures.wire()
            for outcome in landed:
                aloft.pop(outcome.flight.pair, None)
            work = partial(self._work, landed=landed, room=room, choice=choice, wire=wire, aloft=aloft)
            owed, claimed = await self.database.write(work)
            self._commit_took = max(0.0, self.context.clock.now() - began)
            looked = await self._feed.looked() if self._feed is not None and choice is not None else False
            if landed:
                self._told(landed)
            if self.side.other in owed:  # this side has just claimed what it could
                self.bell.ring(f"deliver.{self.side.other}")
            return claimed._replace(more=claimed.more or looked)

    def _choice(self, room: int) -> ClaimFilter | None:
        """Returns how the next claim chooses its rows; None for no claim."""
        if not room:
            return None
        return self._feed.wanted(room) if self._feed is not None and self._fed else ClaimFilter()

    def _work(
        self,
        tx: Transaction,
        landed: list[Outcome],
        room: int,
        choice: ClaimFilter | None,
        wire: SlotsSnapshot,
        aloft: dict[int, int],
    ) -> tuple[set[Side], Claimed]:
        owed = settle(tx, self.context, landed) if landed else set()
        return owed, NOTHING if choice is None else claim(
            tx, self.context, self.side, room, choice.choose, wire, aloft
        )

    async def drain_flights(self) -> None:
        """Waits for the requests in flight and commits their answers; gives back those not yet sent."""
        self._depart(ending=True)
        while self._flying or self._landed:
            if self._flying:
                await asyncio.wait(self._flying)
            await self._commit(0)

    async def until_quiet(self, patience: float | None = None) -> bool:
        """Delivers until nothing is due. For single passes.

        Rows that wait are given `patience` seconds from the first moment that nothing else is left.
        """
        deadline = None
        while True:
            if await self._turn():
                continue
            if deadline is None:
                deadline = self.context.clock.now() + (
                    self.context.patience if patience is None else patience
                )
            wake = await self.database.read(deliveries.next_wake)
            if wake is None or wake > deadline:
                return wake is None
            await asyncio.sleep(max(0.01, min(wake - self.context.clock.now(), 1.0)))
