"""Polling schedule, polling leases, staleness alerts and maintenance windows."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import datetime
from functools import partial
from pathlib import Path
from random import Random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from medmost.crypto.cipher import Cipher
from medmost.domain.errors import MedmostError, Transient
from medmost.domain.record import BOTH, Side
from medmost.domain.values.maintenance_windows import Window, parse
from medmost.domain.values.moscow_time import MOSCOW
from medmost.store import leader
from medmost.store.history import events
from medmost.store.leader import LEASE_SECONDS, Leader
from medmost.store.records.outbox import deliveries
from medmost.store.transaction import Transaction
from medmost.sync.engine.schedule import Freshness, PollInterval, PollSchedule
from medmost.sync.pairs.context import Context, Limits
from medmost.systems.contract import Cursor, Page
from support.clocks import ManualClock
from support.memory.app import MemoryEnv, mappings, memory_env


def schedule(poll_interval: PollInterval | None = None) -> tuple[PollSchedule, ManualClock]:
    clock = ManualClock()
    scheduler = PollSchedule(
        Context(dict(mappings()), Cipher(bytes(32)), clock, Random(7)), poll_interval or PollInterval()
    )
    scheduler.start()
    return scheduler, clock


def limited(seconds: float | None = None) -> Transient:
    return Transient(
        "MM-SYS-LIMIT", "слишком много вызовов", "too many calls", retry_after=seconds, arrived=False
    )


# ---------------------------------------------------------------- intervals
def test_interval_increases_under_load_and_recovers() -> None:
    scheduler, _ = schedule()
    intervals = []
    for error in [None, limited(), limited(), limited(), limited(), *[None] * 11]:
        scheduler.reschedule(Side.EMIAS, "policy", error, False)
        intervals.append(scheduler.intervals[Side.EMIAS, "policy"])
    assert intervals[:5] == [300, 450, 675, 900, 900]
    assert intervals[5:] == [840, 780, 720, 660, 600, 540, 480, 420, 360, 300, 300]


def test_failed_calls_for_any_kind_increase_interval() -> None:
    scheduler, _ = schedule()
    scheduler.reschedule(Side.EMIAS, "policy", None, False)
    scheduler.reschedule(Side.EMIAS, "policy", None, True)
    assert scheduler.intervals[Side.EMIAS, "policy"] == 450


def test_outage_does_not_change_interval() -> None:
    scheduler, _ = schedule()
    scheduler.reschedule(Side.EMIAS, "policy", None, False)
    scheduler.reschedule(
        Side.EMIAS, "policy", Transient("MM-SYS-UNREACHABLE", "нет", "no", arrived=False), False
    )
    assert scheduler.intervals[Side.EMIAS, "policy"] == 300


def test_server_error_does_not_change_interval_but_its_retry_after_applies():
    scheduler, clock = schedule()
    scheduler.reschedule(Side.EMIAS, "policy", None, False)
    error = Transient("MM-SYS-DOWN", "ошибка", "it failed", retry_after=40.0)
    scheduler.reschedule(Side.EMIAS, "policy", error, False)
    assert scheduler.intervals[Side.EMIAS, "policy"] == 300
    assert scheduler.next_poll[Side.EMIAS, "policy"] - clock.at == 40


@given(poll_results=st.lists(st.sampled_from([None, limited(), limited(30.0), "slow"]), max_size=60))
def test_polling_interval_stays_between_5_and_15_minutes(poll_results: list[Any]) -> None:
    scheduler, clock = schedule()
    for item in poll_results:
        error: MedmostError | None = None if item == "slow" else item
        scheduler.reschedule(Side.EMIAS, "policy", error, item == "slow")
        pause = scheduler.next_poll[Side.EMIAS, "policy"] - clock.at
        assert 300 <= pause <= 900
        clock.at += pause


def test_retry_after_takes_precedence() -> None:
    scheduler, clock = schedule()
    scheduler.reschedule(Side.EMIAS, "policy", limited(2000.0), False)
    assert 2000 <= scheduler.next_poll[Side.EMIAS, "policy"] - clock.at <= 2200


def test_fixed_interval_stays_fixed() -> None:
    scheduler, _ = schedule(PollInterval(60, 60))
    for error in (None, limited(), None):
        scheduler.reschedule(Side.EMIAS, "policy", error, False)
        assert scheduler.intervals[Side.EMIAS, "policy"] == 60


def test_clock_set_back_does_not_delay_poll() -> None:
    scheduler, clock = schedule()
    scheduler.reschedule(Side.EMIAS, "policy", None, False)
    assert "policy" not in scheduler.due(Side.EMIAS)
    clock.at -= 86_400
    assert "policy" in scheduler.due(Side.EMIAS)


def test_every_kind_is_polled_despite_frequent_restarts() -> None:
    """Every kind is due at startup, and the kinds that the previous run did not reach come first."""
    read: list[str] = []
    for _ in range(4):
        scheduler, clock = schedule()
        read += scheduler.due(Side.EMIAS, {("emias", kind): clock.at + at for at, kind in enumerate(read)})[
            :2
        ]
    assert read == list(scheduler.context.mappings)


def test_invalid_page_is_retried_soon() -> None:
    scheduler, clock = schedule()
    scheduler.reschedule(Side.EMIAS, "policy", Transient("MM-SYS-PAGE", "не то", "not it"), False)
    assert scheduler.next_poll[Side.EMIAS, "policy"] - clock.at <= 5


@pytest.mark.parametrize("code", ["MM-SYS-PAGE", "MM-SYS-DOWN", "MM-SYS-REFUSED", "MM-SYS-DENIED"])
def test_failing_list_is_retried_with_backoff(code: str) -> None:
    scheduler, clock = schedule(PollInterval(300, 300))
    pauses = []
    for _ in range(8):
        scheduler.reschedule(Side.EMIAS, "policy", MedmostError(code, "не то", "not it"), False)
        pauses.append(scheduler.next_poll[Side.EMIAS, "policy"] - clock.at)
    assert pauses == [5, 10, 20, 40, 80, 160, 300, 300]
    scheduler.reschedule(Side.EMIAS, "policy", None, False)
    scheduler.reschedule(Side.EMIAS, "policy", MedmostError(code, "не то", "not it"), False)
    assert scheduler.next_poll[Side.EMIAS, "policy"] - clock.at == 5


def test_end_of_outage_repeats_only_the_polls_that_it_interrupted() -> None:
    scheduler, _ = schedule()
    down = Transient("MM-SYS-DOWN", "ошибка", "it failed")
    for kind in scheduler.context.mappings:
        scheduler.reschedule(Side.EMIAS, kind, None, False)
    scheduler.reschedule(Side.EMIAS, "visit", down, False)
    scheduler.reschedule(Side.EMIAS, "policy", down, False, reachable=False)
    scheduler.after_outage(Side.EMIAS)
    assert scheduler.due(Side.EMIAS) == ["policy"]


async def test_one_of_many_processes_holds_polling_lease(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:

        async def acquire(holder: str, now: float, token: int | None = None) -> int | None:
            return await env.database.write(
                lambda tx: leader.acquire_lease(tx, "poll.emias", holder, now, 180, token=token)
            )

        assert await acquire("one", 0) == 1
        assert await acquire("two", 100) is None
        assert await acquire("one", 170, 1) == 1
        assert await acquire("two", 349) is None
        # The first holder's lease has expired, so its token is no longer valid.
        assert await acquire("two", 351) == 2
        assert await acquire("two", 352) == 3  # another process with the same name
        await env.database.write(lambda tx: leader.end_lease(tx, "poll.emias", "two"))
        assert await acquire("one", 353) == 4


async def test_clock_set_back_does_not_block_lease_takeover(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        take = partial(leader.acquire_lease, name="poll.emias", seconds=LEASE_SECONDS)
        assert await env.database.write(partial(take, holder="one", now=7200.0)) == 1
        assert await env.database.read(lambda tx: leader.count_leases(tx, "poll.", 7200.0)) == 1
        assert await env.database.read(lambda tx: leader.count_leases(tx, "poll.", 3600.0)) == 0
        assert await env.database.write(partial(take, holder="two", now=3600.0)) == 2


class ContendedLease:
    """A polling lease that another process tries to acquire before each page, after `silence` seconds."""

    def __init__(self, env: MemoryEnv, clock: ManualClock, silence: float = 0.0) -> None:
        self.own = Leader(env.context.clock, env.context.writer, env.database, "poll.emias")
        self._env = env
        self._clock = clock
        self._silence = silence
        self.denied: list[bool] = []

    async def is_leader(self) -> bool:
        self._clock.at += self._silence if self.denied else 0.0
        take = partial(
            leader.acquire_lease, name="poll.emias", holder="rival", now=self._clock.at, seconds=60
        )
        self.denied.append(await self._env.database.write(take) is None)
        return await self.own.is_leader()

    def holds(self, tx: Transaction) -> bool:
        return self.own.holds(tx)


async def test_long_polling_cycle_renews_its_lease(tmp_path: Path) -> None:
    clock = ManualClock()
    async with slow_pages(tmp_path, clock, each=LEASE_SECONDS - 1) as env:
        rival = ContendedLease(env, clock)
        assert await rival.own.is_leader()
        poll_result = await env.engine.pollers[Side.EMIAS].poll_once("policy", leadership=rival)
        assert (poll_result.read, poll_result.lease_lost) == (5, False)
        assert rival.denied == [True] * 5


async def test_poller_stops_after_losing_lease(tmp_path: Path) -> None:
    clock = ManualClock()
    async with slow_pages(tmp_path, clock, each=1.0) as env:
        rival = ContendedLease(env, clock, silence=LEASE_SECONDS)
        assert await rival.own.is_leader()
        poll_result = await env.engine.pollers[Side.EMIAS].poll_once("policy", leadership=rival)
        assert (rival.denied, poll_result.read, poll_result.lease_lost) == ([True, False], 1, True)
        clock.at += 61
        rest = await env.engine.pollers[Side.EMIAS].poll_once("policy")
        assert (rest.lease_lost, len(env.emias.refs("policy"))) == (False, 5)
        assert await env.database.read(lambda tx: tx.execute("SELECT COUNT(*) FROM pair").fetchone()) == (5,)


async def test_page_read_after_lease_expiry_is_not_stored(tmp_path: Path) -> None:
    """The process pauses for three lease durations between its last lease check and the commit."""
    clock = ManualClock()
    async with slow_pages(tmp_path, clock, each=0.0) as env:

        class SuspendedLeader(Leader):
            async def is_leader(self) -> bool:
                was_leader = await super().is_leader()
                clock.at += 3 * LEASE_SECONDS
                return was_leader

        before = await env.database.read(all_rows)
        leader = SuspendedLeader(env.context.clock, env.context.writer, env.database, "poll.emias")
        assert await Leader.is_leader(leader)
        poll_result = await env.engine.pollers[Side.EMIAS].poll_once("policy", leadership=leader)
        assert (poll_result.read, poll_result.lease_lost) == (0, True)
        assert await env.database.read(all_rows) == before


async def test_page_from_previous_lease_term_is_not_stored(tmp_path: Path) -> None:
    """The process pauses after it reads a page.

    Another process could have polled and exited in the meantime, so the page is stale even though the
    lease is free.
    """
    clock = ManualClock()
    async with slow_pages(tmp_path, clock, each=0.0) as env:
        leader = Leader(env.context.clock, env.context.writer, env.database, "poll.emias")
        assert await leader.is_leader()
        changes = env.emias.changes

        async def stopped(kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
            async for page in changes(kind, cursor):
                clock.at += 3 * LEASE_SECONDS
                yield page

        env.emias.changes = stopped  # type: ignore[method-assign]  # advances the clock for each page
        poll_result = await env.engine.pollers[Side.EMIAS].poll_once("policy", leadership=leader.term())
        assert (poll_result.read, poll_result.lease_lost) == (0, True)
        assert await leader.is_leader()


async def test_cycle_that_lost_its_lease_in_a_stall_is_retried_with_backoff(tmp_path):
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        env.emias.put("policy", {"policyNumber": "7756410834123450", "lastName": "Мостова"})
        leader = Leader(clock, env.context.writer, env.database, "poll.emias.policy")
        changes = env.emias.changes

        async def stalled(kind, cursor):
            async for page in changes(kind, cursor):
                clock.at += 3 * LEASE_SECONDS
                yield page

        async def stalled_after_a_page(kind, cursor):
            async for page in changes(kind, cursor):
                yield page
                clock.at += 3 * LEASE_SECONDS

        async def delay_after_cycle(pages):
            env.emias.changes = pages
            assert await leader.is_leader()
            await env.engine._poll_on_schedule(Side.EMIAS, "policy", leader.term(), lambda *_: None)
            return round(env.engine.schedule.next_poll[Side.EMIAS, "policy"] - clock.at)

        assert [await delay_after_cycle(stalled) for _ in range(8)] == [5, 10, 20, 40, 80, 160, 300, 300]
        assert await delay_after_cycle(stalled_after_a_page) == 5
        assert await delay_after_cycle(changes) >= 300
        assert await delay_after_cycle(stalled) == 5


def all_rows(tx: Transaction) -> list[int]:
    queries = [f"SELECT COUNT(*) FROM {table}" for table in ("pair", "delivery", "journal")]  # noqa: S608
    return [tx.execute(query).fetchone()[0] for query in queries]


@asynccontextmanager
async def slow_pages(directory: Path, clock: ManualClock, each: float) -> AsyncIterator[MemoryEnv]:
    """Yield a test environment with five EMIAS policies, one per page. Each page takes `each` seconds."""
    async with memory_env(directory, clock=clock) as env:
        for n in range(5):
            env.emias.put("policy", {"policyNumber": f"775641083412345{n}", "lastName": f"Мостова {n}"})
        pages = env.emias.changes
        env.emias.page = 1

        async def slowly(kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
            async for page in pages(kind, cursor):
                clock.at += each
                yield page

        env.emias.changes = slowly  # type: ignore[method-assign]  # delays each page
        yield env


# ---------------------------------------------------------------- freshness
async def test_stale_data_is_reported_once(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        fresh = Freshness(env.context, env.database, PollInterval(), stale_grace_seconds=300)
        reachable_since: dict[Side, float | None] = dict.fromkeys(BOTH, clock.at)
        await env.engine.poll_once()
        clock.at += fresh.limit
        await fresh.check(reachable_since)
        assert not fresh.stale
        await env.engine.poll_once(["policy"])
        clock.at += 10
        for _ in range(2):
            await fresh.check(reachable_since)
        assert len(fresh.stale) == 2 * (len(env.context.mappings) - 1)
        assert await poll_results(env, "stale") == len(fresh.stale)
        await env.engine.poll_once()
        await fresh.check(reachable_since)
        assert (fresh.stale, await poll_results(env, "stale-ok")) == (set(), 30)


async def poll_results(env: MemoryEnv, event: str) -> int:
    return sum(row[2] == event for row in await env.database.read(lambda tx: events.events_after(tx, 0)))


async def test_outage_postpones_staleness_by_its_own_length(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        fresh = Freshness(env.context, env.database, PollInterval())
        available = dict.fromkeys(BOTH, clock.at)
        await env.engine.poll_once()
        clock.at += fresh.limit - 10
        await fresh.check(dict.fromkeys(BOTH))
        for seconds, is_stale in ((10_000, False), (20, True)):
            clock.at += seconds
            await fresh.check(available)
            assert bool(fresh.stale) == is_stale


async def test_unavailable_system_is_not_reported_as_stale(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        fresh = Freshness(env.context, env.database, PollInterval())
        clock.at += 10_000
        await fresh.check({Side.GOSUSLUGI: None, Side.EMIAS: clock.at - 60})
        assert not fresh.stale


# ---------------------------------------------------------------- maintenance windows
def at(text: str) -> float:
    return datetime.strptime(text, "%Y-%m-%d %H:%M").replace(tzinfo=MOSCOW).timestamp()


@pytest.mark.parametrize(
    ("window", "inside", "outside"),
    [
        (
            "daily 02:00-04:00",
            ["2026-11-23 02:00", "2026-11-24 03:59"],
            ["2026-11-23 01:59", "2026-11-23 04:00"],
        ),
        ("sun 01:00-05:30", ["2026-11-22 05:29"], ["2026-11-23 02:00", "2026-11-22 05:30"]),
        (
            "sat 23:00-03:00",
            ["2026-11-21 23:30", "2026-11-22 02:59"],
            ["2026-11-22 23:30", "2026-11-21 02:00"],
        ),
        (
            "2026-11-21 22:00-06:00",
            ["2026-11-21 22:00", "2026-11-22 05:59"],
            ["2026-11-22 22:30", "2026-11-28 23:00"],
        ),
        ("daily 00:00-24:00", ["2026-11-23 12:00", "2026-11-23 00:00"], []),
    ],
)
def test_windows_use_moscow_time(window: str, inside: list[str], outside: list[str]) -> None:
    item = parse(window)
    assert item is not None
    assert [item.holds(at(text)) for text in [*inside, *outside]] == [True] * len(inside) + [False] * len(
        outside
    )


@pytest.mark.parametrize(
    "text",
    [
        "",
        "daily",
        "night 02:00-04:00",
        "daily 25:00-26:00",
        "daily 02:00-02:00",
        "02:00",
        "2026-02-30 01:00-02:00",
    ],
)
def test_invalid_window_is_rejected(text: str) -> None:
    assert parse(text) is None


async def test_planned_work_is_not_reported_as_outage(tmp_path: Path) -> None:
    """Nothing is sent and no alert is raised. Pending deliveries resume automatically afterward."""
    clock = ManualClock(at("2026-11-23 02:30"))
    windows = {Side.GOSUSLUGI: (Window(None, 120, 120),)}
    async with memory_env(
        tmp_path,
        clock=clock,
        limits=Limits(windows=windows),
        poll_interval=PollInterval(3600, 3600),
        threads=True,
    ) as env:
        example = {rule.name: rule.example for rule in mappings()["policy"].rule.fields}
        env.gosuslugi.start_outage()
        stop = asyncio.Event()
        running = asyncio.create_task(env.engine.run(stop))
        env.emias.put("policy", mappings()["policy"].write(Side.EMIAS, example, None))
        env.engine.poll_now(Side.EMIAS)
        async with asyncio.timeout(20):
            while not (await env.database.read(deliveries.pending))["due"]:
                await asyncio.sleep(0.02)
            await asyncio.sleep(2.5)  # one monitoring cycle, whose probe fails
            assert (await poll_results(env, "unreachable"), env.gosuslugi.calls["write"]) == (0, 0)
            env.gosuslugi.end_outage()
            clock.at = at("2026-11-23 04:01")
            while not env.gosuslugi.written():
                clock.at += 0.1
                await asyncio.sleep(0.02)
        stop.set()
        await running
        assert await poll_results(env, "unreachable") == 0
