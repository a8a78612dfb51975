"""Load shedding in virtual time, with a database that runs one transaction at a time."""

from __future__ import annotations

import asyncio
import random
from collections import Counter

import pytest

from medmost.features.booking.admission import Admission
from medmost.systems.soap.envelope import IncomingCall
from simulation.loop import SimLoop

DEADLINE = 7.5
CAPACITY = 1 / (0.01 + 0.07 + 0.04)  # the session, the start of its booking, and the outcome


class Rush:
    """Citizens who pause for `pause` seconds on average, and of whom the share `booking` go on to book."""

    def __init__(self, pause, booking=1.0):
        self.pause, self.booking = pause, booking
        self.rng = random.Random(1)
        self.loop = SimLoop(self.rng, shuffles=False)
        self.admission = Admission()
        self.database = asyncio.Lock()
        self.outcomes = []

    async def write(self, seconds):
        async with self.database:
            await asyncio.sleep(seconds)

    def request(self):
        return IncomingCall({}, b"", "", asyncio.Event(), self.loop.now, self.loop.now + DEADLINE)

    async def session(self):
        if not self.admission.admit():
            return "rejected"
        with self.admission.waiting(self.request()):
            await self.write(0.01)
        await asyncio.sleep(self.pause * self.rng.uniform(0.5, 1.5))
        if self.rng.random() > self.booking:
            return "left"
        call = self.request()

        async def start():
            async with self.database:
                is_in_time = self.loop.now < call.since + DEADLINE / 2
                await asyncio.sleep(0.07 if is_in_time else 0.005)
            return is_in_time

        if not await self.admission.in_turn(call, start, bool):
            return "failed"
        await asyncio.sleep(0.2)
        await self.write(0.04)
        return "confirmed" if self.loop.now < call.until else "failed"

    def run(self, per_second, seconds, *, skip=0.0, stall=0.0):
        """Count the outcomes of the citizens who arrive after `skip` seconds."""

        async def arrive():
            started, sessions = self.loop.now, []
            stalled = asyncio.create_task(self.write(stall))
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
def test_admitted_citizens_finish_above_the_capacity(rush, multiple, pause, booking):
    outcomes = rush(pause, booking).run(multiple * CAPACITY / booking, 100, skip=50)
    assert outcomes["confirmed"] > 0.7 * CAPACITY * 50
    assert outcomes["failed"] < 0.05 * outcomes["confirmed"]


def test_nobody_is_rejected_below_the_capacity_before_or_after_an_overload(rush):
    city = rush(5)
    assert city.run(0.6 * CAPACITY, 30).keys() == {"confirmed"}
    assert city.run(3 * CAPACITY, 20)["rejected"]
    assert city.run(0.5 * CAPACITY, 30).keys() == {"confirmed"}


def test_stalled_database_rejects_nobody_in_a_quiet_service(rush):
    assert rush(5).run(0.5, 30, stall=6).keys() == {"confirmed"}


def test_stalled_database_rejects_nobody_afterward_in_a_busy_service(rush):
    city = rush(5)
    assert city.run(0.5 * CAPACITY, 40, skip=10, stall=4).keys() == {"confirmed"}
