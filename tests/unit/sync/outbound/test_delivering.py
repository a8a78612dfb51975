"""What the loop of a side decides by itself: whose record a look has found, when to claim, when to go on."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.domain.bulkheads import PREFETCH_PER_SLOT
from medmost.domain.record import Observation, Side
from medmost.domain.states import SendResult
from medmost.sync.outbound.broker_consumer import ClaimFilter
from medmost.sync.outbound.claim import EMPTY_CLAIM, Claimed
from medmost.sync.outbound.deliver import Deliverer
from medmost.sync.outbound.send import Outcome, Request
from support.memory.app import mappings
from unit.sync.outbound.test_sending import Scripted, request

BOOKED = {"status": "booked"}
CANCELLED = {"status": "cancelled"}


class Bell:
    """Remembers who was called."""

    def __init__(self) -> None:
        self.rung: list[str] = []
        self.waited = 0

    def ring(self, *topics: str) -> None:
        self.rung += topics

    def forward(self, *_: str) -> None:
        pass

    def reset(self, _: str) -> None:
        pass

    async def wait(self, _: str, _seconds: float) -> None:
        self.waited += 1
        await asyncio.sleep(0)


class State:
    """Answers with what a test has prepared, and counts the transactions."""

    def __init__(self) -> None:
        self.found: Any = None
        self.claims: list[Claimed] = []
        self.owed: set[Side] = set()
        self.writes: list[dict[str, Any]] = []

    async def read(self, _: Any) -> Any:
        return self.found

    async def write(self, work: Any) -> Any:
        self.writes.append(work.keywords)
        return self.owed, self.claims.pop(0) if self.claims else EMPTY_CLAIM


class Feed:
    """A broker that has told of something, or not."""

    def __init__(self, *, more: bool = False) -> None:
        self.more = more

    def wanted(self, _: int) -> ClaimFilter:
        return ClaimFilter()

    async def looked(self) -> bool:
        return self.more

    async def run(self, stop: asyncio.Event) -> None:
        await stop.wait()


def loop(feed: Any = None, told: Callable[[list[Outcome]], None] = lambda _: None, **context: Any) -> Any:
    clock = SimpleNamespace(now=lambda: 0.0)
    given = {"clock": clock, "mappings": mappings(), "in_maintenance": lambda _: False} | context
    return Deliverer(
        SimpleNamespace(**given),  # type: ignore[arg-type]  # what the loop asks of it
        State(),  # type: ignore[arg-type]
        Scripted(),  # type: ignore[arg-type]
        Bell(),  # type: ignore[arg-type]
        in_flight=5,
        feed=feed,
        told=told,
    )


def flight(pair: int = 1, **more: Any) -> Request:
    return request("put", pair=pair, lease_until=1e12, **more)


# ---------------------------------------------------------------- whose record it is
def visit(**changes: Any) -> dict[str, Any]:
    mapping = mappings()["visit"]
    fields = {rule.name: rule.example for rule in mapping.rule.fields} | changes
    return dict(mapping.write(Side.EMIAS, fields, None))


@pytest.mark.parametrize(
    ("ours", "theirs", "bound", "whose"),
    [
        (visit(), visit(), None, "ours"),
        (visit(), visit(), 1, "ours"),
        (visit(), visit(), 2, "twin"),
        (visit(), visit(starts_at="2026-12-03T09:00:00+03:00"), None, "stranger"),
        (None, visit(starts_at="2026-12-03T09:00:00+03:00"), None, "ours"),
        (visit(), None, 2, "twin"),
        (visit(**CANCELLED), visit(**CANCELLED), None, "ours"),
        (visit(**CANCELLED), visit(**CANCELLED), 2, "stranger"),
        (visit(**CANCELLED), visit(**BOOKED), None, "stranger"),
        (visit(**BOOKED), visit(**CANCELLED), None, "stranger"),
    ],
)
async def test_a_record_is_ours_if_it_is_free_and_lives_as_ours(
    ours: Any, theirs: Any, bound: int | None, whose: str
) -> None:
    made = loop()
    made.database.found = bound
    found = Observation(side=Side.EMIAS, kind="visit", ref="x", version=1, doc=theirs)
    assert await made._classify_match(flight(kind="visit", doc=ours, origin="mark"), found) == whose


@pytest.mark.parametrize(
    ("origin", "mark", "bound", "whose"),
    [("mark", "mark", None, "ours"), ("mark", "mark", 2, "stranger"), ("mark", "other", None, "stranger"),
     (None, None, None, "stranger")],
)  # fmt: skip
async def test_our_mark_is_enough_where_the_key_has_changed(
    origin: str | None, mark: str | None, bound: int | None, whose: str
) -> None:
    made = loop()
    made.database.found = bound
    doc = visit(starts_at="2026-12-03T09:00:00+03:00")
    found = Observation(side=Side.EMIAS, kind="visit", ref="x", version=1, doc=doc, origin=origin)
    assert await made._classify_match(flight(kind="visit", doc=visit(), origin=mark), found) == whose


# ---------------------------------------------------------------- when to claim
def test_nothing_is_claimed_without_room() -> None:
    made = loop(Feed())
    assert (made._claim_filter(0), made._capacity()) == (None, PREFETCH_PER_SLOT * 5)
    assert loop(in_maintenance=lambda _: True)._capacity() == 0


def test_a_broker_chooses_only_while_it_is_read() -> None:
    wanted = ClaimFilter()
    feed = SimpleNamespace(wanted=lambda _: None)
    made = loop(feed)
    assert made._claim_filter(5) == wanted
    made._feed_running = True
    assert made._claim_filter(5) is None
    made._feed = None
    assert made._claim_filter(5) == wanted


async def test_answers_and_claims_share_a_transaction() -> None:
    settled: list[list[Outcome]] = []
    made = loop(told=settled.append)
    assert (await made._commit(0), made.database.writes) == (EMPTY_CLAIM, [])
    landed = Outcome(flight=flight(), what=SendResult.OK)
    made._results = [landed]
    made.database.owed = {Side.EMIAS}
    await made._commit(0)
    assert (settled, made.bell.rung, made.database.writes[0]["claim_filter"]) == ([[landed]], [], None)
    made.database.owed = {Side.GOSUSLUGI}
    await made._commit(5)
    assert (settled, made.bell.rung) == ([[landed]], ["deliver.gosuslugi"])


@pytest.mark.parametrize(("more", "room", "goes_on"), [(True, 5, True), (False, 5, False), (True, 0, False)])
async def test_a_broker_that_has_more_is_asked_again(more: bool, room: int, goes_on: bool) -> None:
    made = loop(Feed(more=more))
    made._results = [Outcome(flight=flight(), what=SendResult.OK)]
    assert (await made._commit(room)).more is goes_on


# ---------------------------------------------------------------- when to go on
async def test_a_round_goes_on_while_there_is_something_to_do() -> None:
    made = loop()
    assert not await made._commit_and_dispatch()
    made.database.claims = [Claimed([], more=True)]
    assert await made._commit_and_dispatch()


async def test_what_lands_during_a_commit_is_settled_at_once() -> None:
    made = loop()
    write = made.database.write

    async def landing(work: Any) -> Any:
        made._results.append(Outcome(flight=flight(), what=SendResult.OK))
        return await write(work)

    made.database.write = landing
    assert await made._commit_and_dispatch()


@pytest.mark.parametrize(("landed", "flying", "together"), [(1, 2, True), (2, 2, False), (1, 0, False)])
async def test_a_few_answers_wait_for_the_many_on_the_wire(landed: int, flying: int, together: bool) -> None:
    """They share a commit. As soon as there are many it begins, and the others travel on."""
    made = loop()
    made._last_commit_seconds = 60.0
    made._results = [Outcome(flight=flight(), what=SendResult.OK) for _ in range(landed)]
    made._in_flight = {asyncio.create_task(asyncio.sleep(0)) for _ in range(flying)}
    await made._commit_and_dispatch()
    assert all(task.done() for task in made._in_flight) is (together or not flying)
    await asyncio.sleep(0)


async def test_room_that_came_during_a_commit_is_used_at_once() -> None:
    made = loop()
    rooms = iter((0, 5))
    made._capacity = lambda: next(rooms)
    assert await made._commit_and_dispatch()
    rooms = iter((0, 0))
    assert not await made._commit_and_dispatch()


async def test_a_mistake_in_a_request_ends_the_loop() -> None:
    """A cancelled one is none."""
    made = loop()

    async def wrong() -> None:
        raise ValueError("a mistake")

    task = asyncio.create_task(wrong())
    await asyncio.wait((task,))
    made._on_request_done(task)
    right = asyncio.create_task(asyncio.sleep(0))
    await asyncio.wait((right,))
    made._on_request_done(right)
    with pytest.raises(ValueError, match="a mistake"):
        await made._commit_and_dispatch()
    made = loop()
    task = asyncio.create_task(asyncio.sleep(60))
    task.cancel()
    await asyncio.wait((task,))
    made._on_request_done(task)
    assert not await made._commit_and_dispatch()
    assert made.bell.rung == ["landed.emias"]


@pytest.mark.parametrize(("wake", "quiet"), [(None, True), (61.0, False)])
async def test_a_single_pass_ends_once_nothing_is_due_soon(wake: float | None, quiet: bool) -> None:
    made = loop()
    made.database.found = wake
    async with asyncio.timeout(10):
        assert await made.run_until_idle(60.0) is quiet


async def test_a_single_pass_waits_for_what_is_due_soon() -> None:
    made, turns = loop(), iter((True, False, False))
    wakes = iter((0.01, None))

    async def turn() -> bool:
        return next(turns)

    async def read(_: Any) -> float | None:
        return next(wakes)

    made._run_once, made.database.read = turn, read
    async with asyncio.timeout(10):
        assert await made.run_until_idle(60.0)
    assert next(turns, None) is None


async def test_a_turn_waits_for_requests_on_the_wire() -> None:
    made = loop()
    assert not await made._run_once()
    answer = asyncio.Event()
    task = asyncio.create_task(answer.wait())
    made._in_flight.add(task)
    answer.set()
    assert await made._run_once()
    made._in_flight.clear()
    made.database.claims = [Claimed([], more=True)]
    assert await made._run_once()


async def test_the_loop_ends_with_a_broker_that_has_failed() -> None:
    class Broken(Feed):
        async def run(self, _: asyncio.Event) -> None:
            raise ValueError("a mistake")

    with pytest.raises(ValueError, match="a mistake"):
        async with asyncio.timeout(10):
            await loop(Broken()).run(asyncio.Event())


async def test_the_loop_ends_after_its_broker() -> None:
    class Slow(Feed):
        ended = False

        async def run(self, stop: asyncio.Event) -> None:
            await stop.wait()
            for _ in range(5):
                await asyncio.sleep(0)
            self.ended = True

    feed, stop = Slow(), asyncio.Event()
    running = asyncio.create_task(loop(feed).run(stop))
    await asyncio.sleep(0)
    stop.set()
    async with asyncio.timeout(10):
        await running
    assert feed.ended


@pytest.mark.parametrize("feed", [None, Feed()])
async def test_the_loop_ends_when_it_is_told_to(feed: Feed | None) -> None:
    """And waits between rounds, unless there is more to do at once."""
    made, stop = loop(feed), asyncio.Event()
    looks = iter((True, True, False))

    async def look() -> bool:
        more = next(looks)
        if not more:
            stop.set()
        return more

    made._commit_and_dispatch = look
    async with asyncio.timeout(10):
        await made.run(stop)
    assert (made.bell.waited, made._feed_running) == (1, False)


async def test_an_end_gives_back_what_has_not_left() -> None:
    made = loop()
    made._slots.enqueue([flight(7)])
    await made.drain()
    (entry,) = made.database.writes
    assert [(one.flight.pair, one.what) for one in entry["results"]] == [(7, SendResult.WAIT)]
