"""Decisions of the delivery loop: who owns a found record, when to claim and when to continue."""

import asyncio
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.domain.record import Observation, Side
from medmost.domain.states import SendResult
from medmost.domain.traffic.bulkheads import PREFETCH_PER_SLOT
from medmost.sync.outbound.broker_consumer import ClaimFilter
from medmost.sync.outbound.claim import EMPTY_CLAIM, Claimed
from medmost.sync.outbound.deliver import Deliverer
from medmost.sync.outbound.send import OutboundRequest, Outcome
from support.engine.scripted_system import ScriptedSystem, request
from support.memory.app import mappings, memory_env

BOOKED = {"status": "booked"}
CANCELLED = {"status": "cancelled"}


class FakeWakeup:
    """A wake-up signal that records the notified topics."""

    def __init__(self) -> None:
        self.notified: list[str] = []
        self.waited = 0

    def notify(self, *topics: str) -> None:
        self.notified += topics

    def forward(self, *_: str) -> None:
        pass

    def reset(self, _: str) -> None:
        pass

    async def wait(self, _: str, _seconds: float) -> None:
        self.waited += 1
        await asyncio.sleep(0)


class State:
    """A database stub that returns prepared results and records each transaction."""

    def __init__(self) -> None:
        self.found: Any = None
        self.claims: list[Claimed] = []
        self.due_sides: set[Side] = set()
        self.writes: list[dict[str, Any]] = []

    async def read(self, _: Any) -> Any:
        return self.found

    async def write(self, work: Any) -> Any:
        self.writes.append(work.keywords)
        return False, set(), self.due_sides, self.claims.pop(0) if self.claims else EMPTY_CLAIM


class Feed:
    """A broker feed stub that reports whether more messages are available."""

    def __init__(self, *, more: bool = False) -> None:
        self.more = more

    def next_filter(self, _: int) -> ClaimFilter:
        return ClaimFilter()

    async def acknowledge_claimed(self) -> bool:
        return self.more

    async def run(self, stop: asyncio.Event) -> None:
        await stop.wait()


def make_deliverer(
    feed: Any = None, on_results: Callable[[list[Outcome]], None] = lambda _: None, **context: Any
) -> Any:
    clock = SimpleNamespace(now=lambda: 0.0)
    attributes = {"clock": clock, "mappings": mappings(), "in_maintenance": lambda _: False} | context
    return Deliverer(
        SimpleNamespace(**attributes),  # type: ignore[arg-type]  # partial stub
        State(),  # type: ignore[arg-type]
        ScriptedSystem(),  # type: ignore[arg-type]
        FakeWakeup(),  # type: ignore[arg-type]
        in_flight=5,
        feed=feed,
        on_results=on_results,
    )


def put_request(pair: int = 1, **more: Any) -> OutboundRequest:
    return request("put", pair=pair, lease_until=1e12, **more)


# ---------------------------------------------------------------- record ownership
def visit(**changes: Any) -> dict[str, Any]:
    mapping = mappings()["visit"]
    fields = {rule.name: rule.example for rule in mapping.rule.fields} | changes
    return dict(mapping.write(Side.EMIAS, fields, None))


@pytest.mark.parametrize(
    ("local_doc", "remote_doc", "bound", "match_type"),
    [
        (visit(), visit(), None, "own"),
        (visit(), visit(), 1, "own"),
        (visit(), visit(), 2, "duplicate"),
        (visit(), visit(starts_at="2026-12-03T09:00:00+03:00"), None, "unrelated"),
        (None, visit(starts_at="2026-12-03T09:00:00+03:00"), None, "own"),
        (visit(), None, 2, "duplicate"),
        (visit(**CANCELLED), visit(**CANCELLED), None, "own"),
        (visit(**CANCELLED), visit(**CANCELLED), 2, "unrelated"),
        (visit(**CANCELLED), visit(**BOOKED), None, "unrelated"),
        (visit(**BOOKED), visit(**CANCELLED), None, "unrelated"),
    ],
)
async def test_record_is_adopted_if_unbound_and_equally_active(
    local_doc: Any, remote_doc: Any, bound: int | None, match_type: str
) -> None:
    deliverer = make_deliverer()
    deliverer.database.found = bound
    existing = Observation(side=Side.EMIAS, kind="visit", ref="x", version=1, doc=remote_doc)
    assert (
        await deliverer._classify_match(put_request(kind="visit", doc=local_doc, origin="mark"), existing)
        == match_type
    )


@pytest.mark.parametrize(
    ("origin", "mark", "bound", "match_type"),
    [
        ("mark", "mark", None, "own"),
        ("mark", "mark", 2, "unrelated"),
        ("mark", "other", None, "unrelated"),
        (None, None, None, "unrelated"),
    ],
)
async def test_origin_id_matches_record_with_changed_key(
    origin: str | None, mark: str | None, bound: int | None, match_type: str
) -> None:
    deliverer = make_deliverer()
    deliverer.database.found = bound
    doc = visit(starts_at="2026-12-03T09:00:00+03:00")
    existing = Observation(side=Side.EMIAS, kind="visit", ref="x", version=1, doc=doc, origin=origin)
    assert (
        await deliverer._classify_match(put_request(kind="visit", doc=visit(), origin=mark), existing)
        == match_type
    )


# ---------------------------------------------------------------- when to claim
def test_nothing_is_claimed_without_capacity() -> None:
    deliverer = make_deliverer(Feed())
    assert (deliverer._claim_filter(0), deliverer._capacity()) == (None, PREFETCH_PER_SLOT * 5)
    assert make_deliverer(in_maintenance=lambda _: True)._capacity() == 0


def test_broker_filters_claims_only_while_feed_runs() -> None:
    wanted = ClaimFilter()
    feed = SimpleNamespace(next_filter=lambda _: None)
    deliverer = make_deliverer(feed)
    assert deliverer._claim_filter(5) == wanted
    deliverer._feed_running = True
    assert deliverer._claim_filter(5) is None
    deliverer._feed = None
    assert deliverer._claim_filter(5) == wanted


async def test_results_and_claims_share_a_transaction() -> None:
    reported: list[list[Outcome]] = []
    deliverer = make_deliverer(on_results=reported.append)
    assert (await deliverer._commit(0), deliverer.database.writes) == (EMPTY_CLAIM, [])
    landed = Outcome(request=put_request(), result=SendResult.OK)
    deliverer._results = [landed]
    deliverer.database.due_sides = {Side.EMIAS}
    await deliverer._commit(0)
    assert (reported, deliverer.wakeup.notified, deliverer.database.writes[0]["claim_filter"]) == (
        [[landed]],
        [],
        None,
    )
    deliverer.database.due_sides = {Side.GOSUSLUGI}
    await deliverer._commit(5)
    assert (reported, deliverer.wakeup.notified) == ([[landed]], ["deliver.gosuslugi"])


@pytest.mark.parametrize(
    ("more", "room", "polls_again"), [(True, 5, True), (False, 5, False), (True, 0, False)]
)
async def test_broker_with_more_messages_is_polled_again(more: bool, room: int, polls_again: bool) -> None:
    deliverer = make_deliverer(Feed(more=more))
    deliverer._results = [Outcome(request=put_request(), result=SendResult.OK)]
    assert (await deliverer._commit(room)).more is polls_again


async def test_commit_without_filter_claims_nothing(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        mapping = mappings()["organization"]
        fields = {rule.name: rule.example for rule in mapping.rule.fields}
        env.emias.put("organization", mapping.write(Side.EMIAS, fields, None))
        await env.engine.poll_once()
        deliverer = Deliverer(env.context, env.database, env.gosuslugi, env.engine.wakeup)

        async def claimed(claim_filter: ClaimFilter | None) -> int:
            slots = deliverer._slots.snapshot()
            *_, result = await env.database.write(
                lambda tx: deliverer._apply_and_claim(
                    tx, [], 5, turns=[], claim_filter=claim_filter, slots=slots, active_tokens={}
                )
            )
            return len(result.requests)

        assert (await claimed(None), await claimed(ClaimFilter())) == (0, 1)


# ---------------------------------------------------------------- when to continue
async def test_iteration_continues_while_work_remains() -> None:
    deliverer = make_deliverer()
    assert not await deliverer._commit_and_dispatch()
    deliverer.database.claims = [Claimed([], more=True)]
    assert await deliverer._commit_and_dispatch()


async def test_response_during_commit_is_processed_immediately() -> None:
    deliverer = make_deliverer()
    write = deliverer.database.write

    async def landing(work: Any) -> Any:
        deliverer._results.append(Outcome(request=put_request(), result=SendResult.OK))
        return await write(work)

    deliverer.database.write = landing
    assert await deliverer._commit_and_dispatch()


@pytest.mark.parametrize(
    ("landed", "pending_count", "together"), [(1, 2, True), (2, 2, False), (1, 0, False)]
)
async def test_few_results_wait_for_many_requests_in_flight(
    landed: int, pending_count: int, together: bool
) -> None:
    """Results share a commit. It starts once there are enough, while other requests stay in flight."""
    deliverer = make_deliverer()
    deliverer._last_commit_seconds = 60.0
    deliverer._results = [Outcome(request=put_request(), result=SendResult.OK) for _ in range(landed)]
    deliverer._in_flight = {asyncio.create_task(asyncio.sleep(0)) for _ in range(pending_count)}
    await deliverer._commit_and_dispatch()
    assert all(task.done() for task in deliverer._in_flight) is (together or not pending_count)
    await asyncio.sleep(0)


async def test_capacity_freed_during_commit_is_used_immediately() -> None:
    deliverer = make_deliverer()
    capacities = iter((0, 5))
    deliverer._capacity = lambda: next(capacities)
    assert await deliverer._commit_and_dispatch()
    capacities = iter((0, 0))
    assert not await deliverer._commit_and_dispatch()


async def test_unexpected_error_in_request_stops_loop() -> None:
    """Cancellation is not an error."""
    deliverer = make_deliverer()

    async def fail() -> None:
        raise ValueError("a mistake")

    task = asyncio.create_task(fail())
    await asyncio.wait((task,))
    deliverer._on_request_done(task)
    right = asyncio.create_task(asyncio.sleep(0))
    await asyncio.wait((right,))
    deliverer._on_request_done(right)
    with pytest.raises(ValueError, match="a mistake"):
        await deliverer._commit_and_dispatch()
    deliverer = make_deliverer()
    task = asyncio.create_task(asyncio.sleep(60))
    task.cancel()
    await asyncio.wait((task,))
    deliverer._on_request_done(task)
    assert not await deliverer._commit_and_dispatch()
    assert deliverer.wakeup.notified == ["landed.emias"]


@pytest.mark.parametrize(("wake", "quiet"), [(None, True), (61.0, False)])
async def test_single_run_ends_if_nothing_is_due_soon(wake: float | None, quiet: bool) -> None:
    deliverer = make_deliverer()
    deliverer.database.found = wake
    async with asyncio.timeout(10):
        assert await deliverer.run_until_idle(60.0) is quiet


async def test_single_run_waits_for_delivery_due_soon() -> None:
    deliverer = make_deliverer()
    turns = iter((True, False, False))
    wakes = iter((0.01, None))

    async def turn() -> bool:
        return next(turns)

    async def read(_: Any) -> float | None:
        return next(wakes)

    deliverer._run_once = turn
    deliverer.database.read = read
    async with asyncio.timeout(10):
        assert await deliverer.run_until_idle(60.0)
    assert next(turns, None) is None


@pytest.mark.parametrize(("timeout", "quiet"), [(None, True), (0.0, False)])
async def test_single_run_uses_default_timeout_unless_given(timeout: float | None, quiet: bool) -> None:
    deliverer = make_deliverer(wait_timeout=60.0)
    wakes = iter((0.01, None))

    async def read(_: Any) -> float | None:
        return next(wakes)

    deliverer.database.read = read
    assert await deliverer.run_until_idle(timeout) is quiet


async def test_repeated_postponement_does_not_extend_single_run() -> None:
    deliverer = make_deliverer()
    wakes = iter((50.0, 100.0, None))

    async def read(_: Any) -> float | None:
        deliverer.context.clock.now = lambda: 50.0
        return next(wakes)

    deliverer.database.read = read
    assert not await deliverer.run_until_idle(60.0)


async def test_iteration_waits_for_requests_in_flight() -> None:
    deliverer = make_deliverer()
    assert not await deliverer._run_once()
    response = asyncio.Event()
    task = asyncio.create_task(response.wait())
    deliverer._in_flight.add(task)
    response.set()
    assert await deliverer._run_once()
    deliverer._in_flight.clear()
    deliverer.database.claims = [Claimed([], more=True)]
    assert await deliverer._run_once()


async def test_broker_failure_stops_loop() -> None:
    class FailingFeed(Feed):
        async def run(self, _: asyncio.Event) -> None:
            raise ValueError("a mistake")

    with pytest.raises(ValueError, match="a mistake"):
        async with asyncio.timeout(10):
            await make_deliverer(FailingFeed()).run(asyncio.Event())


async def test_loop_waits_for_broker_to_stop() -> None:
    class SlowFeed(Feed):
        ended = False

        async def run(self, stop: asyncio.Event) -> None:
            await stop.wait()
            for _ in range(5):
                await asyncio.sleep(0)
            self.ended = True

    feed = SlowFeed()
    stop = asyncio.Event()
    running = asyncio.create_task(make_deliverer(feed).run(stop))
    await asyncio.sleep(0)
    stop.set()
    async with asyncio.timeout(10):
        await running
    assert feed.ended


@pytest.mark.parametrize("feed", [None, Feed()])
async def test_loop_stops_on_request(feed: Feed | None) -> None:
    """The loop waits between iterations unless more work is available immediately."""
    deliverer = make_deliverer(feed)
    stop = asyncio.Event()
    results = iter((True, True, False))

    async def iterate() -> bool:
        more = next(results)
        if not more:
            stop.set()
        return more

    deliverer._commit_and_dispatch = iterate
    async with asyncio.timeout(10):
        await deliverer.run(stop)
    assert (deliverer.wakeup.waited, deliverer._feed_running) == (1, False)


async def test_shutdown_releases_unsent_requests() -> None:
    deliverer = make_deliverer()
    deliverer._slots.enqueue([put_request(7)])
    await deliverer.drain()
    (entry,) = deliverer.database.writes
    assert [(result.request.pair, result.result) for result in entry["results"]] == [(7, SendResult.WAIT)]


async def test_shutdown_waits_until_canceled_requests_have_ended(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("medmost.sync.outbound.deliver.DRAIN_SECONDS", 0.0)
    deliverer = make_deliverer()
    hanging = asyncio.create_task(asyncio.Event().wait())
    deliverer._in_flight.add(hanging)
    async with asyncio.timeout(10):
        await deliverer.drain()
    assert hanging.cancelled()


# ---------------------------------------------------------------- unexpected exceptions in a claim
@pytest.mark.parametrize(
    ("selections", "capacities"),
    [([[1], [2], [3], [4]], [5, 1, 1, 1, 5]), ([[1], [], [4]], [5, 1, 1, 5])],
    ids=["all are still due", "the rest is no longer due"],
)
async def test_deliveries_of_failed_claim_are_claimed_one_by_one(
    selections: list[list[int]], capacities: list[int]
) -> None:
    deliverer = make_deliverer()
    remaining = iter([[1, 2, 3], *selections])
    write = deliverer.database.write

    async def select(work: Any) -> Any:
        result = await write(work)
        pair_ids = next(remaining)
        deliverer._on_taken(pair_ids)
        if len(pair_ids) > 1:
            raise ZeroDivisionError
        return result

    deliverer.database.write = select
    for _ in capacities:
        await deliverer._commit(5)
    assert [entry["capacity"] for entry in deliverer.database.writes] == capacities


async def test_exception_that_involves_no_delivery_is_raised() -> None:
    async def fail(_: Any) -> None:
        raise ZeroDivisionError

    deliverer = make_deliverer()
    deliverer.database.write = fail
    with pytest.raises(ZeroDivisionError):
        await deliverer._commit(5)
