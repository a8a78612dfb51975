"""Everything that runs by itself: polling, delivering, watching both systems, keeping house.

One engine per process; `run` ends when `stop` is set and everything on the wire has been answered for.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial

import structlog

from medmost.domain.errors import MedmostError, Unusable
from medmost.domain.record import BOTH, Side
from medmost.domain.stages import Stage
from medmost.queue.contract import Queue
from medmost.queue.embedded import Doorbell
from medmost.store import settings
from medmost.store.controls import stages as kind_stages
from medmost.store.database import Database
from medmost.store.leader import Leaders, Leadership, SoleProcess
from medmost.store.records import cursors, deliveries, wakeups
from medmost.store.retention import DAY
from medmost.store.transaction import Transaction
from medmost.sync.engine import housekeeping, remap
from medmost.sync.engine.housekeeping import OwnClock
from medmost.sync.engine.outages import OutageWatch, Subscribe
from medmost.sync.engine.roles import ALL
from medmost.sync.engine.schedule import Freshness, Pace, Schedule
from medmost.sync.guards.environment import EnvironmentGuard
from medmost.sync.inbound.patient_links import read_left_over
from medmost.sync.inbound.poll import PassResult, Poller
from medmost.sync.outbound.broker_consumer import BrokerFeed
from medmost.sync.outbound.broker_relay import Relay
from medmost.sync.outbound.deliver import Deliverer
from medmost.sync.outbound.send import Outcome
from medmost.sync.pairs.context import Context
from medmost.systems.contract import System

log = structlog.get_logger()
WATCH_SECONDS, CHECKPOINT_SECONDS = 2.0, 60.0
STANDBY_SECONDS = 5.0
"""A poller that does not lead looks this often whether it may."""


class Engine:
    """Holds the loops. `subscribe` asks a system for its webhooks once it can be reached."""

    def __init__(
        self,
        context: Context,
        database: Database,
        systems: Mapping[Side, System],
        bell: Doorbell,
        pace: Pace,
        *,
        in_flight: int = 64,
        subscribe: Subscribe | None = None,
        told: Callable[[list[Outcome]], None] = lambda _: None,
        count_pass: Callable[[Side, str, PassResult, float], None] = lambda *_: None,
        lookout: EnvironmentGuard | None = None,
        alarm: float = 300.0,
        queue: Queue | None = None,
        leaders: Leaders | None = None,
    ) -> None:
        self.context, self.database, self.systems, self.bell = context, database, systems, bell
        self.leaders = leaders or Leaders(context.clock, context.writer, database)
        self.pollers = {side: Poller(context, database, system, bell) for side, system in systems.items()}
        self.deliverers = {
            side: Deliverer(
                context, database, system, bell, in_flight=in_flight, told=told,
                feed=None if queue is None else BrokerFeed(context, queue, side, bell),
            )
            for side, system in systems.items()
        }  # fmt: skip
        self.relay = None if queue is None else Relay(context, database, queue, bell)
        self.count_pass = count_pass
        self.schedule = Schedule(context, pace)
        self.next_poll = self.schedule.next_poll
        self.freshness = Freshness(context, database, pace, alarm)
        self.presence = OutageWatch(context, database, systems, bell, self._go_on, subscribe)
        self.reachable = self.presence.reachable
        self.left_over = context.watch.to_read
        self._own_clock = OwnClock(
            context, database, self.leaders.leader_for("clock"), self.schedule.clock_set_back
        )
        self.running = False
        self._lookout = lookout or EnvironmentGuard(context, database, systems)

    async def run(self, stop: asyncio.Event, roles: Collection[str] = ALL) -> None:
        """Raises what a loop raised: a wrong program stops loudly, its rows stay."""
        loops = [self._house_loop(stop, keeps="schedule" in roles), self._wake_at(stop)]
        loops.append(self.leaders.keep(stop, delivers="deliver" in roles))
        loops.append(remap.run(self.context, self.database, stop))
        if "deliver" in roles:
            loops += [deliverer.run(stop) for deliverer in self.deliverers.values()]
        if "poll" in roles:
            loops += [loop(side, stop) for side in BOTH for loop in (self._poll_loop, self._watch_loop)]
            self.schedule.begin()
        if self.relay is not None and "relay" in roles:
            loops.append(self.relay.run(stop))
        self.running = True
        await self._own_clock.look()  # before any wait is stored by the present time
        await self._lookout.look()  # before anything is sent
        tasks = [asyncio.create_task(loop) for loop in loops]
        await asyncio.wait(tasks, return_when=asyncio.FIRST_EXCEPTION)
        stop.set()
        await asyncio.wait(tasks)
        self.running = False
        troubles = [trouble for task in tasks if (trouble := task.exception()) is not None]
        if troubles:  # the others are most often about the same
            raise troubles[0]
        await self.leaders.give_up()
        await housekeeping.checkpoint(self.context, self.database)

    async def _wake_at(self, stop: asyncio.Event) -> None:
        """Loops that sleep until their next turn, a poll's up to a minute, hear of the end at once."""
        await stop.wait()
        self.bell.ring(
            *(f"{topic}.{side}" for topic in ("deliver", "relay", "poll", "watch") for side in BOTH)
        )

    # ------------------------------------------------------------ single passes
    async def until_quiet(self, patience: float | None = None) -> None:
        """Without running loops: delivers to both sides until nothing is due.

        Rows that wait are given `patience` seconds, and so are those that another process has in flight.
        """
        while True:
            await asyncio.gather(*(deliverer.until_quiet(patience) for deliverer in self.deliverers.values()))
            if await self.database.write(wakeups.go_on):
                continue
            if not await self.database.read(partial(self._sendable, states=("due",))):
                return

    async def quiet(self) -> bool:
        """With running loops: waits until nothing is due or on the wire.

        Returns False where nothing has got on for as long as a single pass is patient.
        """
        fewest, deadline = math.inf, 0.0
        while (
            (left := await self.database.read(self._sendable))
            or await self.database.read(deliveries.next_wake) is not None
            or self.context.rereading
        ):
            if left < fewest:
                fewest, deadline = left, self.context.clock.now() + self.context.patience
            elif self.context.clock.now() > deadline:
                return False
            await self.bell.wait("quiet", 0.1)
        return True

    def _sendable(self, tx: Transaction, states: Sequence[str] = ("due", "in_flight")) -> int:
        kinds = kind_stages.stages(tx).open_kinds(self.context.mappings)
        marks = ",".join("?" * len(states))
        query = f"SELECT kind, side, COUNT(*) FROM delivery WHERE state IN ({marks}) GROUP BY kind, side"  # noqa: S608  # marks
        resting = {
            side.value for side in BOTH if self.context.in_maintenance(side)
        } | settings.paused_systems(tx)
        return sum(
            number
            for kind, side, number in tx.execute(query, states)
            if kind in kinds and side not in resting
        )

    # ------------------------------------------------------------ polling
    async def poll_once(self, kinds: list[str] | None = None) -> dict[tuple[Side, str], PassResult]:
        """Both systems, every kind, once; the two sides at the same time.

        Then what has to be read by itself.
        """

        async def one_side(side: Side) -> dict[tuple[Side, str], PassResult]:
            return {
                (side, kind): await self._pass(side, kind)
                for kind in self.context.mappings
                if kinds is None or kind in kinds
            }

        await self._lookout.look()
        found: dict[tuple[Side, str], PassResult] = {}
        for result in await asyncio.gather(*(one_side(side) for side in BOTH)):
            found |= result
        await self.read_single_records()
        return found

    async def read_single_records(self) -> None:
        """Reads at both sides what is read by itself, such as slots that a delivered visit has taken."""
        for side in BOTH:
            asked: set[tuple[str, str]] = set()  # a body that does not come is asked for once
            while self.reachable[side] and await self._read_left_over(side, asked):
                continue

    async def _pass(self, side: Side, kind: str, leads: Leadership | None = None) -> PassResult:
        measured = self.systems[side].health().skew_seconds
        if measured is not None:
            self.context.skews[side] = measured
        began = self.context.clock.now()
        passed = await self.pollers[side].one_pass(kind, leads=leads or SoleProcess())
        self.count_pass(side, kind, passed, self.context.clock.now() - began)
        if passed.error is not None:
            log.warning("poll stopped", system=side.value, kind=kind, code=passed.error.code)
        await self.presence.after_pass(side, kind, passed.error)
        return passed

    async def _poll_loop(self, side: Side, stop: asyncio.Event) -> None:
        leader = self.leaders.leader_for(f"poll.{side}")
        while not stop.is_set():
            turn = not self.context.in_maintenance(side)
            if turn and self.schedule.due(side) and (turn := await leader.leads()):
                stages, ended = await self.database.read(
                    lambda tx: (kind_stages.stages(tx), cursors.passes(tx))
                )
                for kind in self.schedule.due(side, ended):
                    if stop.is_set() or stages[kind].stage == Stage.STOPPED:
                        self.schedule.postpone(side, kind)
                        continue
                    if not (turn := await leader.leads()):
                        break
                    passed = await self._pass(side, kind, leader.term())
                    overloaded = self.systems[side].health().overloaded
                    self.schedule.after(side, kind, passed.error, overloaded, reachable=self.reachable[side])
            wait = self.schedule.wait(side) if turn else STANDBY_SECONDS
            await self.bell.wait(f"poll.{side}", max(0.05, min(wait, 60.0)))

    def poll_now(self, side: Side, kinds: list[str] | None = None) -> None:
        self.schedule.hurry(side, kinds)
        self.bell.ring(f"poll.{side}")

    async def _go_on(self, side: Side) -> None:
        """A system is back: it is read and written to at once."""
        self.schedule.after_outage(side)
        self.pollers[side].resting.clear()
        self.bell.ring(f"poll.{side}", f"deliver.{side}")
        await self._read_left_over(side)

    async def _watch_loop(self, side: Side, stop: asyncio.Event) -> None:
        while not stop.is_set():
            await self._own_clock.look()
            await self.presence.look(side)
            if side in self.left_over and self.reachable[side]:
                await self._read_left_over(side)
            await self.bell.wait(f"watch.{side}", WATCH_SECONDS)

    # ------------------------------------------------------------ keeping house
    async def _house_loop(self, stop: asyncio.Event, *, keeps: bool) -> None:
        """Every process looks out for itself; `keeps`: this one may keep house for all."""
        leader, next_check = self.leaders.leader_for("schedule"), 0.0
        while not stop.is_set():
            if (now := self.context.clock.now()) >= next_check:
                await self.database.check()
                next_check = now + DAY
            await housekeeping.checkpoint(self.context, self.database)
            if leads := keeps and await leader.leads():
                await housekeeping.keep_house(self.context, self.database, leader)
            await self._lookout.look()
            if leads and await self.freshness.look(self.presence.since()):
                self.bell.ring("notify")
            for side in BOTH if leads else ():
                await self._read_left_over(side)
            try:
                await asyncio.wait_for(stop.wait(), CHECKPOINT_SECONDS)
            except TimeoutError:
                continue

    async def _read_left_over(self, side: Side, asked: set[tuple[str, str]] | None = None) -> bool:
        """Each side by itself: one that is away does not keep the other's backlog waiting.

        Whether to go on.
        """
        self.left_over.discard(side)  # before it is read: there may be more by the end
        asked = set() if asked is None else asked
        asked |= self.pollers[side].resting.now()
        try:
            more = await read_left_over(self.context, self.database, {side: self.pollers[side]}, asked) > 0
        except Unusable:
            raise
        except MedmostError as error:
            self.left_over.add(side)
            log.warning("single records not read yet", system=side.value, code=error.code)
            return False
        if more or self.pollers[side].resting.ends_soon():
            self.left_over.add(side)
        return more
