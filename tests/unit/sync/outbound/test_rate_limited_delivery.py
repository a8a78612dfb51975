"""Under a rate limit, writes stay in batches, and history leaves calls for current changes."""

import asyncio
from collections.abc import AsyncIterator
from datetime import UTC, datetime
from pathlib import Path

import pytest

from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.domain.traffic.priorities import FIRST_HISTORY_RANK
from medmost.store.controls import stages
from medmost.store.records.outbox import deliveries
from medmost.sync.inbound.poll import Poller
from medmost.sync.outbound.send import OutboundRequest
from medmost.sync.waits.postpone import FAIL_AFTER_SECONDS
from medmost.systems.contract import Page
from medmost.systems.http.limits import CallLimits, Operation, request_purpose
from medmost.systems.http.pacing import Caller, calling_as
from support.memory.app import MemoryEnv
from support.memory.backlog import add_organizations, days_ago
from support.memory.patients import ANNA, document, result, results
from support.memory.rate_limited import EngineClock, LimitedApi, LoopClock, limited_env, loop_time, simulated

pytestmark = pytest.mark.slow


async def add_old_organizations(env: MemoryEnv, count: int) -> float:
    """Add history that belongs to no patient, and return the time at which its delivery starts."""
    for number in range(count):
        doc = document("organization", Side.EMIAS, oid=f"1.2.4.{number}")
        env.emias.put("organization", doc, at=days_ago(400))
    await env.engine.poll_once()
    return loop_time()


async def seconds_until_written(env: MemoryEnv, kind: str) -> float:
    """Make a current change, and return how long it takes to reach Gosuslugi."""
    name = f"1.2.5.{round(loop_time() * 1000)}"
    doc = result(ANNA, name) if kind == "result" else document(kind, Side.EMIAS, oid=name)
    env.emias.put(kind, doc)
    start = loop_time()
    await env.engine.poll_once([kind])
    target = env.gosuslugi
    while not any(name in str(target.doc(kind, ref)) for ref in target.refs(kind)[-60:]):
        assert loop_time() - start < 60
        await asyncio.sleep(0.25)
    return loop_time() - start


async def count_failed(env: MemoryEnv) -> int:
    return await env.database.read(deliveries.count_failed)


@pytest.mark.slow
def test_history_uses_four_fifths_of_the_limit_in_full_batches(tmp_path: Path) -> None:
    api = LimitedApi(60)

    async def scenario() -> float:
        async with limited_env(tmp_path, api) as (env, _):
            start = await add_old_organizations(env, 3600)
            await asyncio.sleep(70)
            return start

    start = simulated(scenario())
    minute = api.between(start + 10, start + 70)
    assert 48 <= len(minute) <= 50
    assert sum(minute) / len(minute) >= 40
    assert all(7 <= len(api.between(start + offset, start + offset + 10)) <= 10 for offset in range(0, 60, 5))


@pytest.mark.parametrize(("has_bulk_api", "searches_first"), [(True, True), (False, False), (False, True)])
@pytest.mark.ci_variants(first=1)
def test_current_change_does_not_wait_for_history(
    tmp_path: Path, has_bulk_api: bool, searches_first: bool
) -> None:
    api = LimitedApi(60)

    async def scenario() -> None:
        async with limited_env(tmp_path, api) as (env, target):
            target.has_bulk_api = has_bulk_api
            target.searches_first = searches_first
            await add_old_organizations(env, 300)
            for kind in ("organization", "result") * 8:
                await asyncio.sleep(10)
                assert await seconds_until_written(env, kind) <= 1
            searches = sum(not records for _, records in api.calls)
            written = sum(records for _, records in api.calls)
            assert written >= 60
            assert searches - written <= 5, "a search was wasted"

    simulated(scenario())


async def queue_annas_history_behind_others(env: MemoryEnv) -> None:
    await add_old_organizations(env, 300)
    await asyncio.sleep(3)
    for number in range(200):
        env.emias.put("result", result(ANNA, f"old-{number}"), at=days_ago(5))
    await env.engine.poll_once()


@pytest.mark.parametrize(
    ("per_minute", "has_bulk_api", "searches_first"), [(60, False, True), (60, True, True), (20, True, False)]
)
def test_new_result_does_not_wait_for_the_history_of_its_patient(
    tmp_path: Path, per_minute: int, has_bulk_api: bool, searches_first: bool
) -> None:
    async def scenario() -> None:
        async with limited_env(tmp_path, LimitedApi(per_minute)) as (env, target):
            target.has_bulk_api = has_bulk_api
            target.searches_first = searches_first
            await queue_annas_history_behind_others(env)
            for _ in range(8):
                await asyncio.sleep(7)
                assert await seconds_until_written(env, "result") <= 1
            assert 8 < len(env.gosuslugi.refs("result")) < 200

    simulated(scenario())


def test_many_new_results_take_turns_only_with_each_other(tmp_path: Path) -> None:
    async def scenario() -> int:
        async with limited_env(tmp_path, LimitedApi(60)) as (env, target):
            target.searches_first = True
            await queue_annas_history_behind_others(env)
            await asyncio.sleep(14)
            for number in range(15):
                env.emias.put("result", result(ANNA, f"new-{number}"))
            await env.engine.poll_once()
            await asyncio.sleep(2)
            return sum(name.startswith("new-") for name, _ in results(env, Side.GOSUSLUGI))

    assert simulated(scenario()) == 15


def test_current_change_does_not_wait_for_a_batch_of_history(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with limited_env(tmp_path, LimitedApi(12)) as (env, _):
            await add_old_organizations(env, 700)
            for kind in ("organization", "result") * 2:
                await asyncio.sleep(17)
                assert await seconds_until_written(env, kind) <= 1
            assert len(env.gosuslugi.refs("organization")) < 700

    simulated(scenario())


def test_status_429_does_not_end_batching(tmp_path: Path) -> None:
    api = LimitedApi(60_000)
    api.statuses[2] = 429

    async def scenario() -> int:
        async with limited_env(tmp_path, api) as (env, _):
            add_organizations(env, 600)
            await env.engine.poll_once()
            await asyncio.sleep(30)
            return len(env.gosuslugi.refs("organization"))

    assert simulated(scenario()) == 600
    assert len(api.calls) <= 60


@pytest.mark.parametrize(
    ("status", "next_calls"), [(429, [3]), (503, [3]), (401, [3]), (500, [1, 1, 1]), (400, [1, 1, 1])]
)
def test_only_an_error_that_a_record_can_cause_splits_batches(status: int, next_calls: list[int]) -> None:
    api = LimitedApi(1000)
    api.statuses[1] = status

    async def scenario() -> None:
        await asyncio.gather(*(api.write("slot") for _ in range(3)), return_exceptions=True)
        await asyncio.sleep(5)
        await asyncio.gather(*(api.write("slot") for _ in range(3)))

    simulated(scenario())
    assert api.between(5, 10) == next_calls


def test_current_changes_burst_and_then_fill_a_batch_while_they_wait() -> None:
    api = LimitedApi(60)

    async def write_after(seconds: float) -> None:
        await asyncio.sleep(seconds)
        await api.write("slot")

    async def scenario() -> None:
        await asyncio.gather(*(api.call() for _ in range(54)))
        rejected = await asyncio.gather(api.write("slot"), api.write("slot"), return_exceptions=True)
        assert [error.code for error in rejected if isinstance(error, Transient)] == ["MM-SYS-BUSY"] * 2
        await asyncio.gather(*(write_after(50 + offset) for offset in range(5)))

    simulated(scenario())
    assert len(api.between(0, 1)) == 54
    assert api.between(1, 70) == [5]


async def call_as_history(api: LimitedApi, until: float) -> None:
    while loop_time() < until:
        with calling_as(Caller(is_history=True)):
            await asyncio.gather(api.call(1), return_exceptions=True)


def test_workers_together_leave_the_reserve_for_interactive_calls() -> None:
    workers = [LimitedApi(120, processes=2) for _ in range(2)]

    async def book(api: LimitedApi) -> None:
        await asyncio.sleep(100)
        with request_purpose("interactive"):
            await asyncio.gather(*(api.call(2, until=loop_time() + 0.5) for _ in range(6)))

    async def scenario() -> None:
        await asyncio.gather(*(call_as_history(api, 200) for api in workers * 20), *map(book, workers))

    simulated(scenario())
    per_minute = [sum(len(api.between(start, start + 60)) for api in workers) for start in range(140)]
    assert 96 <= min(per_minute) <= max(per_minute) <= 120


def test_history_yields_its_turns_to_current_calls() -> None:
    api = LimitedApi(60)

    async def call_steadily() -> None:
        while loop_time() < 180:
            await asyncio.gather(api.call(until=loop_time() + 0.5), asyncio.sleep(3))

    async def scenario() -> None:
        await asyncio.gather(call_steadily(), call_as_history(api, 180))

    simulated(scenario())
    assert sum(api.between(120, 180)) in (28, 29)


def test_only_the_first_read_of_a_list_is_spread(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    api = LimitedApi(60)

    async def changes(_kind: str, _position: object) -> AsyncIterator[Page]:
        for _ in range(10):
            await api.call()
            yield Page((), {"page": 1}, None)

    async def seconds_to_poll(poller: Poller) -> float:
        start = loop_time()
        assert (await poller.poll_once("slot")).error is None
        return loop_time() - start

    async def scenario() -> tuple[float, float]:
        async with limited_env(tmp_path, LimitedApi(60)) as (env, _):
            await env.database.write(lambda tx: tx.execute("DELETE FROM cursor"))
            monkeypatch.setattr(env.emias, "changes", changes)
            poller = env.engine.pollers[Side.EMIAS]
            return await seconds_to_poll(poller), await seconds_to_poll(poller)

    first, second = simulated(scenario())
    assert first > 9
    assert second < 2


@pytest.mark.parametrize(
    ("is_history", "status", "fails"),
    [(True, 200, False), (True, 429, False), (True, 503, False), (False, 200, True)],
)
def test_history_that_waits_days_for_the_limit_does_not_fail(
    tmp_path: Path, is_history: bool, status: int, fails: bool
) -> None:
    api = LimitedApi(60)
    api.statuses[20] = status

    async def scenario() -> int:
        async with limited_env(tmp_path, api) as (env, target):
            target.has_bulk_api = False
            if is_history:
                await add_old_organizations(env, 100)
            else:
                add_organizations(env, 200)
                await env.engine.poll_once()
            age = "UPDATE delivery SET first_at = first_at - ?"
            await env.database.write(lambda tx: tx.execute(age, (FAIL_AFTER_SECONDS,)))
            await asyncio.sleep(40)
            return await count_failed(env)

    assert (simulated(scenario()) > 0) == fails


@pytest.mark.parametrize("becomes_current", [False, True])
def test_retry_period_of_history_does_not_include_its_time_in_the_queue(
    tmp_path: Path, becomes_current: bool
) -> None:
    api = LimitedApi(60)
    api.statuses = dict.fromkeys(range(1000), 503)

    async def scenario() -> list[int]:
        async with limited_env(tmp_path, api) as (env, _):
            clock = env.context.clock
            assert isinstance(clock, EngineClock)
            await env.database.write(lambda tx: stages.set_paused(tx, "result", True))
            env.emias.put("result", result(ANNA, "old"), at=days_ago(400))
            await env.engine.poll_once()
            clock.skip(2 * FAIL_AFTER_SECONDS)
            if becomes_current:
                (ref,) = env.emias.refs("result")
                changed_at = datetime.fromtimestamp(clock.now(), UTC)
                env.emias.put("result", result(ANNA, "old", conclusion="Норма"), ref, at=changed_at)
                await env.engine.poll_once()
            ranks = await env.database.read(lambda tx: list(tx.execute("SELECT rank FROM delivery")))
            assert [rank < FIRST_HISTORY_RANK for (rank,) in ranks] == [becomes_current]
            await env.database.write(lambda tx: stages.set_paused(tx, "result", False))
            counts = []
            for seconds in (0, FAIL_AFTER_SECONDS - 600, 600):
                clock.skip(seconds)
                call_count = len(api.calls)
                await asyncio.sleep(60)
                assert len(api.calls) > call_count
                counts.append(await count_failed(env))
            return counts

    assert simulated(scenario()) == [0, 0, 1]


def test_history_that_is_alone_in_its_batch_takes_one_turn() -> None:
    api = LimitedApi(60)

    async def scenario() -> None:
        while loop_time() < 70:
            with calling_as(Caller(is_history=True)):
                await api.write("slot")

    simulated(scenario())
    assert 48 <= len(api.between(10, 70)) <= 50


def test_token_for_history_takes_no_turn() -> None:
    async def seconds_for_ten_calls(operation: Operation) -> float:
        limits = CallLimits(Side.GOSUSLUGI, LoopClock(), per_minute=60, in_flight=64)
        start = loop_time()
        with calling_as(Caller(is_history=True)):
            for _ in range(10):
                await limits.acquire(operation, loop_time() + 20)
        return loop_time() - start

    assert simulated(seconds_for_ten_calls("auth")) < 1
    assert simulated(seconds_for_ten_calls("read")) > 9


def test_history_that_gives_up_its_turn_does_not_blame_the_system(tmp_path: Path) -> None:
    async def scenario() -> set[str]:
        async with limited_env(tmp_path, LimitedApi(60)) as (env, target):
            target.has_bulk_api = False
            await add_old_organizations(env, 100)
            await asyncio.sleep(40)
            query = "SELECT reason FROM delivery WHERE reason != ''"
            return await env.database.read(lambda tx: {reason for (reason,) in tx.execute(query)})

    assert simulated(scenario()) == {"rate"}


CONNECTIONS = {Side.GOSUSLUGI: 32, Side.EMIAS: 2}


@pytest.mark.parametrize(
    ("in_flight", "has_bulk_api", "expected"),
    [(256, True, 208), (64, True, 52), (10, True, 8), (256, False, 26)],
)
def test_only_batched_records_share_a_connection(
    tmp_path: Path, in_flight: int, has_bulk_api: bool, expected: int
) -> None:
    api = LimitedApi(600_000)

    async def scenario() -> None:
        async with limited_env(tmp_path, api, in_flight=in_flight, connections=CONNECTIONS) as (env, target):
            target.has_bulk_api = has_bulk_api
            await add_old_organizations(env, 4 * expected)
            await asyncio.sleep(3)

    simulated(scenario())
    assert max(sum(api.between(at, at + 0.09)) for at, _ in api.calls) == expected


@pytest.mark.parametrize("keeps_batching", [True, False])
def test_large_claims_keep_their_leases_and_let_current_changes_pass(
    tmp_path: Path, keeps_batching: bool
) -> None:
    expired = "SELECT 1 FROM delivery WHERE state = 'in_flight' AND lease_until <= ?"

    async def scenario() -> None:
        async with limited_env(tmp_path, LimitedApi(12), in_flight=256, connections=CONNECTIONS) as (
            env,
            target,
        ):
            await add_old_organizations(env, 900)
            await asyncio.sleep(1)
            target.has_bulk_api = keeps_batching
            for second in range(1, 60):
                await asyncio.sleep(1)
                soon = env.engine.context.clock.now() + 2
                assert not await env.database.read(lambda tx, at=soon: list(tx.execute(expired, (at,))))
                if second % 17 == 0:
                    assert await seconds_until_written(env, "organization") <= 1

    simulated(scenario())


def test_queued_requests_are_released_in_time_if_batching_ends_after_their_claim(tmp_path: Path) -> None:
    first_expiry = "SELECT MIN(lease_until) FROM delivery WHERE state = 'in_flight'"

    async def scenario() -> None:
        limited = limited_env(
            tmp_path, LimitedApi(60), in_flight=256, connections={**CONNECTIONS, Side.GOSUSLUGI: 4}
        )
        async with limited as (env, target):
            slots = env.engine.deliverers[Side.GOSUSLUGI]._slots
            enqueue = slots.enqueue

            def end_batching_after_large_claim(requests: list[OutboundRequest]) -> None:
                enqueue(requests)
                target.has_bulk_api &= len(requests) < 60

            slots.enqueue = end_batching_after_large_claim
            await add_old_organizations(env, 400)
            for _ in range(int(env.engine.context.lease) + 10):
                await asyncio.sleep(1)
                (expiry,) = await env.database.read(lambda tx: tx.execute(first_expiry).fetchone())
                assert expiry is None or expiry > env.engine.context.clock.now() + 2
            assert not target.has_bulk_api

    simulated(scenario())
