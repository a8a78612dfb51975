"""Admission in virtual time, with the connections to EMIAS as the bottleneck."""

import asyncio
import math
import random
from collections import Counter, defaultdict

import pytest

from medmost.features.federal.booking.admission import Admission
from medmost.systems.soap.envelope import IncomingCall
from simulation.loop import SimLoop

DEADLINE = 7.0
CONNECTIONS = 16
SLOW = 4.0
CAPACITY = CONNECTIONS / SLOW
CITY = [f"clinic-{number}" for number in range(200)]


class Morning:
    """Citizens who book after a pause. `seconds` has the duration of a booking at each clinic."""

    def __init__(self):
        self.rng = random.Random(1)
        self.loop = SimLoop(self.rng, shuffles=False)
        self.admission = Admission(CONNECTIONS)
        self.connections = self.admission.connections
        self.seconds = defaultdict(lambda: 0.4)

    async def respond(self, clinic, until):
        seconds = self.seconds[clinic] * self.rng.uniform(0.9, 1.1)
        await asyncio.sleep(min(seconds, until - self.loop.now))
        return self.loop.now < until - 1e-6

    async def book(self, clinic):
        call = IncomingCall({}, b"", "", asyncio.Event(), self.loop.now, self.loop.now + DEADLINE)
        turn = await self.connections.take(clinic, DEADLINE)
        await self.admission.start_call(call, lambda: asyncio.sleep(0.01, True), bool)
        if not turn.is_granted:
            return "busy" if self.connections.is_responding(clinic) else "outage"
        is_confirmed = await self.connections.send(turn, self.respond(clinic, call.until), bool)
        return "confirmed" if is_confirmed else "timeout"

    async def session(self, clinic, booking):
        if not self.admission.admit():
            return "rejected"
        await asyncio.sleep(self.rng.uniform(2, 8))
        return await self.book(clinic) if self.rng.random() < booking else "left"

    async def arrive(self, clinics, per_second, seconds, *, skip=0.0, booking=1.0):
        """Count the outcomes of the citizens who arrive after `skip` seconds."""
        started, sessions = self.loop.now, []
        while (at := self.loop.now - started) < seconds:
            sessions.append((at, asyncio.create_task(self.session(self.rng.choice(clinics), booking))))
            await asyncio.sleep(self.rng.expovariate(per_second))
        await asyncio.gather(*(task for _, task in sessions))
        return Counter(task.result() for at, task in sessions if at >= skip)

    def run(self, *coroutines):
        async def together():
            return await asyncio.gather(*coroutines)

        return self.loop.run_until_complete(together())


@pytest.fixture
def city():
    morning = Morning()
    yield morning
    morning.loop.close()


@pytest.mark.parametrize(("clinics", "multiple", "booking"), [(200, 1.5, 1), (3, 1.5, 1), (200, 3, 0.5)])
def test_excess_sessions_are_rejected_at_the_first_step_if_every_clinic_is_slow(
    city, clinics, multiple, booking
):
    city.seconds = defaultdict(lambda: SLOW)
    rate = multiple * CAPACITY / booking
    [outcomes] = city.run(city.arrive(CITY[:clinics], rate, 150, skip=50, booking=booking))
    assert outcomes["confirmed"] > 0.8 * CAPACITY * 100
    assert outcomes["busy"] < outcomes["rejected"] / 3
    assert outcomes["timeout"] == outcomes["outage"] == 0


def test_first_rush_of_a_process_is_soon_limited_at_the_first_step(city):
    city.seconds = defaultdict(lambda: SLOW)
    [outcomes] = city.run(city.arrive(CITY, 1.5 * CAPACITY, 45, skip=15))
    assert outcomes["confirmed"] > 0.75 * CAPACITY * 30
    assert outcomes["busy"] < outcomes["rejected"] / 2


def test_nobody_is_rejected_below_the_capacity_or_after_emias_has_recovered(city):
    city.seconds = defaultdict(lambda: SLOW)
    assert city.run(city.arrive(CITY, 0.5 * CAPACITY, 60))[0].keys() == {"confirmed"}
    assert city.run(city.arrive(CITY, 2 * CAPACITY, 30))[0]["rejected"]
    city.seconds = defaultdict(lambda: 0.4)
    assert city.run(city.arrive(CITY, 2 * CAPACITY, 30, skip=5))[0].keys() == {"confirmed"}


@pytest.mark.parametrize("seconds", [SLOW, math.inf])
def test_one_slow_or_hanging_clinic_fails_only_its_own_citizens_and_only_at_the_booking(city, seconds):
    city.seconds["slow"] = seconds
    own, others = city.run(city.arrive(["slow"], 3 * CAPACITY, 60), city.arrive(CITY, 2, 60))
    assert others.keys() == {"confirmed"}
    if seconds == SLOW:
        assert own.keys() == {"confirmed", "busy"}
        assert own["confirmed"] > 0.7 * CAPACITY * 60
    else:
        assert (own["rejected"], own["confirmed"]) == (0, 0)
        assert own["outage"] > 10 * own["timeout"]


def test_burst_at_a_clinic_that_has_just_begun_to_hang_leaves_connections_for_others(city):
    city.seconds["hanging"] = math.inf
    city.run(city.book("other"))
    outcomes = city.run(*(city.book("hanging") for _ in range(CONNECTIONS)), city.book("other"))
    assert outcomes[-1] == "confirmed"


def test_clinic_that_keeps_hanging_leaves_enough_connections_for_others_that_need_two_seconds(city):
    city.seconds = defaultdict(lambda: 2.0, hanging=math.inf)
    _, others = city.run(city.arrive(["hanging"], 3 * CAPACITY, 90), city.arrive(CITY, 2, 90, skip=15))
    assert others.keys() == {"confirmed"}


def test_outage_is_no_overload(city):
    city.run(city.arrive(CITY, CAPACITY, 10))
    city.seconds = defaultdict(lambda: math.inf)
    [outcomes] = city.run(city.arrive(CITY, 3 * CAPACITY, 40, skip=5))
    assert outcomes.keys() <= {"timeout", "outage"}


def test_free_connection_is_used_however_slow_the_last_bookings_were(city):
    city.seconds["only"] = 6.3
    assert city.run(city.book("only")) == ["confirmed"]
    outcomes = city.run(*(city.book("only") for _ in range(CONNECTIONS + 1)))
    assert outcomes == ["confirmed"] * CONNECTIONS + ["busy"]


def test_burst_waits_for_the_connections_of_a_clinic_that_has_recovered(city):
    city.seconds["only"] = math.inf
    assert set(city.run(*(city.book("only") for _ in range(5)))) == {"timeout"}
    city.seconds["only"] = 0.4
    assert set(city.run(*(city.book("only") for _ in range(3)))) == {"confirmed"}
    assert set(city.run(*(city.book("only") for _ in range(10 * CONNECTIONS)))) == {"confirmed"}


def test_released_connection_goes_to_the_clinic_with_the_fewest(city):
    async def scenario():
        held = [await city.connections.take("slow", DEADLINE) for _ in range(CONNECTIONS)]
        waiting = [asyncio.create_task(city.connections.take(name, DEADLINE)) for name in ("a", "slow", "b")]
        await asyncio.sleep(1)
        waiting[0].cancel()
        await asyncio.sleep(1)
        city.connections.release(held[0])
        return [turn.is_granted for turn in await asyncio.gather(*waiting[1:])]

    assert city.run(scenario()) == [[False, True]]
