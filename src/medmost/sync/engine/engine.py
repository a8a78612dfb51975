"""The background loops: polling, delivery, health checks of both systems and housekeeping.

Each process has one engine. After `stop` is set, reads are canceled, in-flight writes get a grace period, and
`Engine.run` returns.
"""

import asyncio
import math
from collections.abc import Callable, Collection, Coroutine, Mapping, Sequence
from functools import partial
from typing import Any

import structlog

from medmost import failures
from medmost.domain.errors import Unusable
from medmost.domain.record import BOTH, Side
from medmost.domain.rollout.stages import Stage
from medmost.operations.progress import Progress, no_progress
from medmost.queue.contract import Queue
from medmost.queue.embedded import Wakeup
from medmost.sleep import sleep_unless_stopped
from medmost.store import settings
from medmost.store.controls import stages as kind_stages
from medmost.store.database import Database, timed_read
from medmost.store.history import stale_lists
from medmost.store.leader import Leaders, Leadership, SoleProcess
from medmost.store.poll_leases import PollLeases
from medmost.store.records import pairs
from medmost.store.records.outbox import deliveries, wakeups
from medmost.store.records.reads import cursors
from medmost.store.retention import DAY
from medmost.store.timeouts import TimeoutGuard
from medmost.store.transaction import Transaction
from medmost.sync.engine import housekeeping
from medmost.sync.engine.backlog import BacklogReader
from medmost.sync.engine.housekeeping import ClockMonitor
from medmost.sync.engine.lists import ListReaders
from medmost.sync.engine.outages import OutageMonitor, Subscribe
from medmost.sync.engine.quick_reads import QuickPlan, QuickReads
from medmost.sync.engine.roles import ALL
from medmost.sync.engine.schedule import Freshness, PollInterval, PollSchedule
from medmost.sync.engine.waiting_bookings import check_waiting_bookings
from medmost.sync.inbound.poll import Poller, PollResult, ProgressCallback
from medmost.sync.inbound.unannounced import UnannouncedChanges
from medmost.sync.outbound.broker_consumer import BrokerFeed
from medmost.sync.outbound.broker_relay import Relay
from medmost.sync.outbound.deliver import Deliverer
from medmost.sync.outbound.send import Outcome
from medmost.sync.pairs.context import Context
from medmost.sync.remapping import remap
from medmost.sync.remapping.end_dates import apply_end_dates
from medmost.sync.rereads.connections import plan_until_stopped
from medmost.sync.rereads.patient_links import read_pending_records
from medmost.sync.stops.environment import EnvironmentGuard
from medmost.systems.contract import System
from medmost.systems.http.page_sizes import PageTimeout
from medmost.systems.http.repeats import on_first_error
from medmost.systems.retries import MAX_SMALLER_PAGES

log = structlog.get_logger()
WATCH_SECONDS = 2.0
CHECKPOINT_SECONDS = 60.0
STANDBY_SECONDS = 5.0
"""The interval at which a standby poller tries to become the leader."""
READ_GRACE_SECONDS = 1.0
"""The time after `stop` at which the loops that only read from the systems are canceled."""


class Engine:
    """The owner of the background loops. `subscribe` registers webhooks once a system is reachable."""

    def __init__(
        self,
        context: Context,
        database: Database,
        systems: Mapping[Side, System],
        wakeup: Wakeup,
        poll_interval: PollInterval,
        *,
        in_flight: int = 64,
        connections: Mapping[Side, int] | None = None,
        subscribe: Subscribe | None = None,
        subscribed_kinds: Mapping[Side, Collection[str]] | None = None,
        on_results: Callable[[list[Outcome]], None] = lambda _: None,
        on_poll: Callable[[Side, str, PollResult, float], None] = lambda *_: None,
        environment_guard: EnvironmentGuard | None = None,
        stale_grace_seconds: float = 300.0,
        queue: Queue | None = None,
        leaders: Leaders | None = None,
        quick: QuickPlan | None = None,
    ) -> None:
        self.context = context
        self.database = database
        self.systems = systems
        context.health_views.update({side: system.health for side, system in systems.items()})
        self.wakeup = wakeup
        self.leaders = leaders or Leaders(context.clock, context.writer, database)
        self.pollers = {side: Poller(context, database, system, wakeup) for side, system in systems.items()}
        self._backlogs = {side: BacklogReader(poller, self.leaders) for side, poller in self.pollers.items()}
        self.deliverers = {
            side: Deliverer(
                context,
                database,
                system,
                wakeup,
                in_flight=in_flight,
                connections=None if connections is None else connections[side],
                on_results=on_results,
                feed=None if queue is None else BrokerFeed(context, queue, side, wakeup),
            )
            for side, system in systems.items()
        }
        self.relay = None if queue is None else Relay(context, database, queue, wakeup)
        self.on_poll = on_poll
        self._unannounced = UnannouncedChanges(context, database, subscribed_kinds or {})
        self.schedule = PollSchedule(context, poll_interval)
        self.next_poll = self.schedule.next_poll
        self.freshness = Freshness(context, database, poll_interval, stale_grace_seconds)
        self.outage_monitor = OutageMonitor(
            context, database, systems, wakeup, self._resume, subscribe=subscribe
        )
        self.reachable = self.outage_monitor.reachable
        self._quick_reads = QuickReads(
            self.pollers[Side.EMIAS], self.leaders, quick or QuickPlan(), lambda: self.reachable[Side.EMIAS]
        )
        self.pending_reads = context.schema_watch.to_read
        self._clock_monitor = ClockMonitor(
            context, database, self.leaders.leader_for("clock"), self.schedule.clock_set_back
        )
        self.running = False
        self._timeouts = TimeoutGuard(database, context.clock)
        self._environment_guard = environment_guard or EnvironmentGuard(context, database, systems)

    async def run(self, stop: asyncio.Event, roles: Collection[str] = ALL) -> None:
        """Run the loops for `roles` until `stop` is set.

        Polling, housekeeping and remapping restart after an unexpected exception, and a statement timeout
        affects only its own loop. Any other exception stops all loops and is propagated. Pending work remains
        in the database.
        """

        def restarting(name: str, loop: partial[Coroutine[Any, Any, None]]) -> Coroutine[Any, Any, None]:
            return self._timeouts.keep_running(name, partial(failures.restarting, loop, stop), stop)

        housekeeping_loop = restarting(
            "housekeeping", partial(self._housekeeping_loop, stop, may_lead="schedule" in roles)
        )
        loops = [cancel_on_stop(housekeeping_loop, stop), self._wake_on_stop(stop)]
        loops.append(self.leaders.run_until(stop, delivers="deliver" in roles, polls="poll" in roles))
        loops.append(restarting("remap", partial(remap.run, self.context, self.database, stop)))
        plan_connections = partial(plan_until_stopped, self.context, self.database, self.wakeup.notify, stop)
        loops.append(restarting("connections", plan_connections))
        loops += [
            cancel_on_stop(restarting(f"backlog.{side}", partial(backlog.run, stop)), stop)
            for side, backlog in self._backlogs.items()
        ]
        if "deliver" in roles:
            loops += [deliverer.run(stop) for deliverer in self.deliverers.values()]
        if "poll" in roles:
            loops += [
                cancel_on_stop(restarting(f"{name}.{side}", partial(loop, side, stop)), stop)
                for side in BOTH
                for name, loop in (("poll", self._poll_loop), ("watch", self._watch_loop))
            ]
            if self._quick_reads.is_enabled:
                quick_reads = restarting("quick_reads", partial(self._quick_reads.run, stop))
                loops.append(cancel_on_stop(quick_reads, stop))
            self.schedule.start()
        if self.relay is not None and "relay" in roles:
            loops.append(self.relay.run(stop))
        self.running = True
        await self._clock_monitor.check()  # must run before any deadline is stored using the current time
        await cancel_on_stop(self._environment_guard.check(), stop)  # must run before anything is sent
        tasks = [asyncio.create_task(loop) for loop in loops]
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_EXCEPTION)
            stop.set()
            await asyncio.wait(tasks)
        finally:
            for task in tasks:
                task.cancel()
            self.running = False
        errors = [error for task in tasks if (error := task.exception()) is not None]
        if errors:  # any other errors usually have the same cause
            raise errors[0]
        await self.leaders.release()
        await housekeeping.checkpoint(self.context, self.database)

    async def _wake_on_stop(self, stop: asyncio.Event) -> None:
        """Wake the sleeping loops when `stop` is set, because a polling loop can sleep for up to a minute."""
        await stop.wait()
        self.wake_backlog_readers()
        self.wakeup.notify(
            *(f"{topic}.{side}" for topic in ("deliver", "relay", "poll", "watch") for side in BOTH)
        )

    # ------------------------------------------------------------ one-time runs
    async def run_until_idle(self, timeout_seconds: float | None = None) -> None:
        """Deliver to both sides until nothing is due. Use this if the loops are not running.

        Wait up to `timeout_seconds` seconds for postponed deliveries and for those that another process has
        in flight.
        """
        while True:
            await asyncio.gather(
                *(deliverer.run_until_idle(timeout_seconds) for deliverer in self.deliverers.values())
            )
            if await self.database.write(wakeups.release_next_batch):
                continue
            if not await self.database.read(partial(self._count_sendable, states=("due",))):
                return

    async def wait_until_idle(self) -> bool:
        """Wait until no delivery is due or in flight. Use this while the loops are running.

        Return False if there is no progress for `context.wait_timeout` seconds.
        """
        await self._finish_backlogs()
        min_remaining = math.inf
        min_pending = math.inf
        deadline = 0.0
        while True:
            remaining, pause_seconds = await timed_read(self.database, self._count_sendable, 0.1)
            if not (
                remaining
                or await self.database.read(deliveries.next_wake) is not None
                or self.context.active_remaps
            ):
                return True
            postponed = (await self.database.read(deliveries.pending))["waiting"]
            if remaining < min_remaining or remaining + postponed < min_pending:
                min_remaining = min(remaining, min_remaining)
                min_pending = min(remaining + postponed, min_pending)
                deadline = self.context.clock.now() + self.context.wait_timeout
            elif self.context.clock.now() > deadline:
                return False
            await self.wakeup.wait("quiet", pause_seconds)

    def _count_sendable(self, tx: Transaction, states: Sequence[str] = ("due", "in_flight")) -> int:
        stages = kind_stages.stages(tx)
        kinds = stages.open_kinds(self.context.mappings)
        paused_sides = {
            side.value for side in BOTH if self.context.in_maintenance(side)
        } | settings.paused_systems(tx)
        trial_kinds = () if Side.GOSUSLUGI in paused_sides else stages.trial_kinds(self.context.mappings)
        in_trial = sum(
            deliveries.count_replacements(tx, kind, state) for kind in trial_kinds for state in states
        )
        return in_trial + sum(
            count
            for kind, side, count in deliveries.count_by_target(tx, states)
            if kind in kinds and side not in paused_sides
        )

    # ------------------------------------------------------------ polling
    async def poll_once(
        self, kinds: list[str] | None = None, progress: Progress = no_progress
    ) -> dict[tuple[Side, str], PollResult]:
        """Poll every kind once, both systems concurrently, and then run the pending single-record reads."""

        async def poll_kind(side: Side, kind: str, on_page: ProgressCallback) -> PollResult:
            def report(read: int, total: int | None) -> None:
                on_page(read, total)
                progress(f"{kind} {side}", read, total)

            return await self._poll_kind(side, kind, None, report)

        async def poll_side(side: Side) -> dict[tuple[Side, str], PollResult]:
            async with ListReaders[PollResult]() as lists:
                for kind in list(self.context.mappings):
                    if kinds is None or kind in kinds:
                        await lists.start(kind, partial(poll_kind, side, kind))
                return {(side, kind): result for kind, result in (await lists.results()).items()}

        await self._environment_guard.check()
        results: dict[tuple[Side, str], PollResult] = {}
        for result in await asyncio.gather(*(poll_side(side) for side in BOTH)):
            results |= result
        await self.read_single_records()
        return results

    async def poll_smaller_pages(self, side: Side, kind: str, total: PollResult) -> None:
        """Continue a command's poll that timed out, because the smaller page size ends with its process."""
        timeouts = 0
        while isinstance(total.error, PageTimeout) and timeouts < MAX_SMALLER_PAGES:
            if not (self.reachable[side] and await total.error.may_depend_on_size()):
                break
            result = await self._poll_kind(side, kind)
            total.add(result)
            timeouts = 0 if result.new else timeouts + 1
        await self.read_single_records()

    async def read_single_records(self) -> None:
        """Run the pending single-record reads on both sides, such as for slots taken by a delivered visit."""
        for side in BOTH:
            requested: set[tuple[str, str]] = set()  # request each record once, even if it is not returned
            while self.reachable[side] and await self._read_pending_records(side, requested):
                continue

    def wake_backlog_readers(self) -> None:
        """Let the running loops read the records of new links."""
        for backlog in self._backlogs.values():
            backlog.wake()

    async def _finish_backlogs(self) -> None:
        """Read the records of new links for as long as that makes progress."""
        previous: list[int] | None = None
        while (unread := await self.database.read(pairs.ids_newly_linked)) != previous:
            previous = unread
            for side, backlog in self._backlogs.items():
                if self.reachable[side]:
                    await backlog.finish()
            if unread:  # a pair with two records is no longer listed after the first is read
                await self.read_single_records()

    async def _poll_kind(
        self,
        side: Side,
        kind: str,
        leadership: Leadership | None = None,
        on_page: ProgressCallback = lambda _, __: None,
    ) -> PollResult:
        skew_seconds = self.systems[side].health().skew_seconds
        if skew_seconds is not None:
            self.context.skews[side] = skew_seconds
        started_at = self.context.clock.now()
        with on_first_error(partial(self.outage_monitor.check_now, side)):
            async with self._quick_reads.excluded(side, kind):
                result = await self.pollers[side].poll_once(
                    kind, leadership=leadership or SoleProcess(), on_progress=on_page
                )
        self.on_poll(side, kind, result, self.context.clock.now() - started_at)
        if result.error is not None:
            log.warning("poll stopped", system=side.value, kind=kind, code=result.error.code)
            record = partial(
                stale_lists.record_poll_error, system=side.value, kind=kind, code=result.error.code
            )
            await self.database.write(partial(record, now=self.context.clock.now()))
        await self.outage_monitor.after_poll(side, kind, result.error)
        return result

    async def _poll_loop(self, side: Side, stop: asyncio.Event) -> None:
        leases = PollLeases(self.leaders, side.value, self.context.mappings)
        async with ListReaders[None](partial(self.wakeup.notify, f"poll.{side}")) as lists:
            while not stop.is_set():
                await leases.release_surplus(lists.running())
                if self.context.in_maintenance(side):
                    wait_seconds = STANDBY_SECONDS
                else:
                    elsewhere = await self._start_due_lists(side, lists, leases, stop)
                    wait_seconds = self.schedule.wait(side, {*lists.running(), *elsewhere})
                    wait_seconds = min(wait_seconds, STANDBY_SECONDS) if elsewhere else wait_seconds
                if not stop.is_set():
                    await self.wakeup.wait(f"poll.{side}", max(0.05, min(wait_seconds, 60.0)))

    async def _start_due_lists(
        self, side: Side, lists: ListReaders[None], leases: PollLeases, stop: asyncio.Event
    ) -> list[str]:
        """Start a polling cycle for each due kind, and return the kinds that are left to other processes."""
        busy = lists.running()
        if all(kind in busy for kind in self.schedule.due(side)):
            return []
        stages, completed_at = await self.database.read(
            lambda tx: (kind_stages.stages(tx), cursors.cycle_finish_times(tx))
        )
        elsewhere = []
        for kind in self.schedule.due(side, completed_at):
            if kind in busy or stop.is_set():
                continue
            if stages[kind].stage == Stage.STOPPED:
                self.schedule.postpone(side, kind)
            elif (leader := await leases.acquire(kind)) is None:
                elsewhere.append(kind)
            else:
                await lists.start(kind, partial(self._poll_on_schedule, side, kind, leader.term()))
        return elsewhere

    async def _poll_on_schedule(
        self, side: Side, kind: str, leadership: Leadership, on_page: ProgressCallback
    ) -> None:
        started_at = self.context.clock.now()
        poll = partial(self._poll_kind, side, kind, leadership, on_page)
        result = await self._timeouts.attempt(f"poll.{side}.{kind}", poll)
        if result is None:
            self.schedule.postpone(side, kind)
            return
        seconds = self.context.clock.now() - started_at
        overloaded = self.systems[side].health().overloaded
        if result.new:
            self.schedule.record_progress(side, kind)
        if result.lease_lost:
            self.schedule.after_lost_lease(side, kind)
        else:
            self.schedule.reschedule(
                side, kind, result.error, overloaded, reachable=self.reachable[side], cycle_seconds=seconds
            )
        await self._unannounced.after_poll(side, kind, result, started_at)

    def poll_now(self, side: Side, kinds: list[str] | None = None) -> None:
        self.schedule.make_due(side, kinds)
        self.wakeup.notify(f"poll.{side}")

    async def _resume(self, side: Side) -> None:
        """Resume polling and delivery immediately after a system becomes available again."""
        self.schedule.after_outage(side)
        self.pollers[side].read_backoff.clear()
        self.wakeup.notify(f"poll.{side}", f"deliver.{side}")
        await self._read_pending_records(side)

    async def _watch_loop(self, side: Side, stop: asyncio.Event) -> None:
        while not stop.is_set():
            await self._clock_monitor.check()
            await self.outage_monitor.check(side)
            if side in self.pending_reads and self.reachable[side]:
                await self._attempt_pending_reads(side)
            await self.wakeup.wait(f"watch.{side}", WATCH_SECONDS)

    # ------------------------------------------------------------ housekeeping
    async def _housekeeping_loop(self, stop: asyncio.Event, *, may_lead: bool) -> None:
        """Run the periodic checks that every process needs.

        If `may_lead` is true, this process can also become the leader that runs the shared housekeeping.
        """
        leader = self.leaders.leader_for("schedule")
        attempt = self._timeouts.attempt
        purge = partial(housekeeping.run_housekeeping, self.context, self.database, leader, self._timeouts)
        monotonic = asyncio.get_running_loop().time
        next_check = 0.0
        while not stop.is_set():
            if (now := self.context.clock.now()) >= next_check:
                await self.database.check()
                next_check = now + DAY
            await attempt("checkpoint", partial(housekeeping.checkpoint, self.context, self.database))
            has_backlog = False
            if is_leader := may_lead and await leader.is_leader():
                has_backlog = await purge()
                if await attempt("end_dates", partial(apply_end_dates, self.context, self.database)):
                    self.wakeup.notify("deliver.gosuslugi", "deliver.emias")
            await attempt("environment", self._environment_guard.check)
            if is_leader:
                await self._run_leader_checks()
            # A large purge uses the time between two checkpoints.
            next_round = monotonic() + CHECKPOINT_SECONDS
            while has_backlog and monotonic() < next_round and not stop.is_set():
                has_backlog = await purge()
            await sleep_unless_stopped(stop, max(0.0, next_round - monotonic()))

    async def _run_leader_checks(self) -> None:
        attempt = self._timeouts.attempt
        if await attempt("freshness", partial(self.freshness.check, self.outage_monitor.available_since())):
            self.wakeup.notify("notify")
        if await attempt("waiting_bookings", partial(check_waiting_bookings, self.context, self.database)):
            self.wakeup.notify("notify")
        for side in BOTH:
            await self._attempt_pending_reads(side)

    async def _attempt_pending_reads(self, side: Side) -> None:
        if await self._timeouts.attempt(f"reads.{side}", partial(self._read_pending_records, side)) is None:
            self.pending_reads.add(side)

    async def _read_pending_records(self, side: Side, requested: set[tuple[str, str]] | None = None) -> bool:
        """Run pending single-record reads for one side, and return whether more may remain.

        The sides are processed separately so that an unavailable system does not delay the backlog of the
        other.
        """
        self.pending_reads.discard(side)  # clear the flag first, because more work may arrive during the read
        requested = set() if requested is None else requested
        requested |= self.pollers[side].read_backoff.active_refs()
        try:
            count = await read_pending_records(
                self.context,
                self.database,
                {side: self.pollers[side]},
                requested,
                with_links=not self.running,
            )
        except Unusable:
            raise
        except Exception as error:
            self.pending_reads.add(side)
            code = failures.contained(error, "reading single records failed", system=side.value).code
            log.warning("reading single records failed, will retry", system=side.value, code=code)
            return False
        finally:
            self._backlogs[side].wake()
        more = count > 0
        if more or self.pollers[side].read_backoff.ends_soon():
            self.pending_reads.add(side)
        return more


async def cancel_on_stop(work: Coroutine[Any, Any, object], stop: asyncio.Event) -> None:
    """Run work that is safe to interrupt, and cancel it if it is still running shortly after `stop`."""
    task = asyncio.create_task(work)
    stopping = asyncio.create_task(stop.wait())
    try:
        await asyncio.wait((task, stopping), return_when=asyncio.FIRST_COMPLETED)
        await asyncio.wait((task,), timeout=READ_GRACE_SECONDS)
    finally:
        stopping.cancel()
        task.cancel()
    await asyncio.wait((task,))
    if not task.cancelled():
        task.result()
