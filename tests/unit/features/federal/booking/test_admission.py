"""Load shedding in virtual time, with a read and a write connection that share one core."""

import asyncio
import math
import random
from collections import Counter

import pytest

from medmost.features.federal.booking.admission import MAX_STARTING_CALLS, Admission
from medmost.systems.soap.envelope import IncomingCall
from simulation.loop import SimLoop

DEADLINE = 7.5
QUERIES = 6
CAPACITY = 1 / (0.12 + 0.01 * (QUERIES + 2))
"""A session takes three writes, its queries, and two reads for its booking."""


class Rush:
    """Citizens who pause for `pause` seconds in all, and of whom the share `booking` go on to book."""

    def __init__(self, pause, booking=1.0):
        self.pause, self.booking = pause, booking
        self.slowdown = 1
        self.rng = random.Random(1)
        self.loop = SimLoop(self.rng, shuffles=False)
        self.admission = Admission(connections=32)
        self.reader, self.writer, self.cpu = asyncio.Lock(), asyncio.Lock(), asyncio.Lock()

    async def compute(self, seconds):
        async with self.cpu:
            await asyncio.sleep(seconds * self.slowdown)

    async def read(self):
        async with self.reader:
            await self.compute(0.01)

    async def write(self, steps, until=math.inf):
        async with self.writer:
            is_in_time = self.loop.now < until
            for _ in range(steps if is_in_time else 1):
                await self.compute(0.01)
        return is_in_time

    def request(self):
        return IncomingCall({}, b"", "", asyncio.Event(), self.loop.now, self.loop.now + DEADLINE)

    async def session(self):
        if not self.admission.admit():
            return "rejected"
        with self.admission.writes.of(call := self.request()):
            await self.write(1)
        if self.loop.now > call.until:
            return "failed"
        for _ in range(QUERIES):
            await self.admission.query(call := self.request(), self.read)
            if self.loop.now > call.until:
                return "failed"
            await asyncio.sleep(self.pause / QUERIES * self.rng.uniform(0, 2))
        if self.rng.random() > self.booking:
            return "left"
        call = self.request()
        await self.read()
        await self.read()
        if not await self.admission.start_call(call, lambda: self.write(7, call.until - DEADLINE / 2), bool):
            return "failed"
        await asyncio.sleep(0.2)
        await self.write(4)
        return "confirmed" if self.loop.now < call.until else "failed"

    def run(self, per_second, seconds, *, skip=0.0, stall=0.0):
        """Count the outcomes of the citizens who arrive after `skip` seconds."""

        async def arrive():
            started, sessions = self.loop.now, []
            stalled = asyncio.create_task(self.compute(stall))
            while (at := self.loop.now - started) < seconds:
                sessions.append((at, asyncio.create_task(self.session())))
                await asyncio.sleep(self.rng.expovariate(per_second))
            await asyncio.gather(stalled, *(task for _, task in sessions))
            return Counter(task.result() for at, task in sessions if at >= skip)

        return self.loop.run_until_complete(arrive())


@pytest.fixture
def rush():
    created = []
    yield lambda *args: created.append(Rush(*args)) or created[-1]
    for item in created:
        item.loop.close()


@pytest.mark.parametrize(("multiple", "pause", "booking"), [(2, 0, 1), (3, 5, 1), (2, 20, 1), (2, 5, 0.5)])
@pytest.mark.ci_variants(first=2)
def test_admitted_citizens_finish_above_the_capacity(rush, multiple, pause, booking):
    outcomes = rush(pause, booking).run(multiple * CAPACITY / booking, 100, skip=50)
    assert outcomes["confirmed"] > 0.7 * CAPACITY * 50 * booking
    assert outcomes["failed"] < 0.05 * outcomes["confirmed"]


def test_nobody_is_rejected_below_the_capacity_before_or_after_an_overload(rush):
    city = rush(5)
    assert city.run(0.6 * CAPACITY, 30).keys() == {"confirmed"}
    assert city.run(3 * CAPACITY, 20)["rejected"]
    assert city.run(0.5 * CAPACITY, 30).keys() == {"confirmed"}


def test_quiet_period_after_an_overload_saves_up_only_a_small_burst(rush):
    city = rush(5)
    assert city.run(3 * CAPACITY, 20)["rejected"]

    async def burst():
        await asyncio.sleep(25)
        return sum(city.admission.admit() for _ in range(1000))

    assert MAX_STARTING_CALLS <= city.loop.run_until_complete(burst()) < 5 * CAPACITY


def test_stalled_database_rejects_nobody_in_a_quiet_service(rush):
    assert rush(5).run(0.5, 30, stall=3).keys() == {"confirmed"}


@pytest.mark.parametrize(("stall", "skip"), [(4, 10), (20, 20), (60, 60)])
def test_stalled_database_rejects_nobody_afterward_in_a_busy_service(rush, stall, skip):
    city = rush(5)
    assert city.run(0.5 * CAPACITY, skip + 30, skip=skip, stall=stall).keys() == {"confirmed"}


def test_one_slow_statement_rejects_nobody_in_a_busy_service(rush):
    assert "rejected" not in rush(5).run(0.6 * CAPACITY, 20, stall=7)


def test_limit_ends_soon_after_a_slow_database_has_recovered(rush):
    city = rush(5)
    city.slowdown = 6
    assert city.run(0.5 * CAPACITY, 40)["rejected"]
    city.slowdown = 1
    assert city.run(0.5 * CAPACITY, 70, skip=40).keys() == {"confirmed"}


def test_only_the_wait_after_a_stall_counts(rush):
    city = rush(0)

    async def finish_after(seconds):
        with city.admission.writes.of(city.request()):
            await asyncio.sleep(seconds)
        return city.admission.admit()

    async def drain():
        return await asyncio.gather(*(finish_after(4 + 0.4 * position) for position in range(10)))

    assert city.loop.run_until_complete(drain())[:5] == [True, True, True, True, False]
