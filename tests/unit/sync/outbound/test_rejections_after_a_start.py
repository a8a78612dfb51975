"""After a shutdown, a booking without a link is rejected only once the clinic's new visits have been read."""

from functools import partial

import pytest

from medmost.domain.appointments.table import UnlinkedBookings
from medmost.domain.record import Side
from medmost.store.history import incidents
from medmost.sync.outbound.first_polls import CATCH_UP_SECONDS, MAX_CATCH_UP_SECONDS
from support.memory.app import ManualClock, memory_env
from support.memory.clinic import FIRST
from support.memory.patients import ANNA, register_patients, visit, visits


@pytest.mark.parametrize(
    ("clinic", "seconds", "status"),
    [
        ("has it", CATCH_UP_SECONDS / 2, "booked"),
        ("lacks it", CATCH_UP_SECONDS / 2, "rejected"),
        ("down", CATCH_UP_SECONDS, "rejected"),
        ("slow", 2 * CATCH_UP_SECONDS, "booked"),
        ("slow", MAX_CATCH_UP_SECONDS, "rejected"),
    ],
)
async def test_booking_made_during_a_shutdown_waits_for_the_clinics_list(tmp_path, clinic, seconds, status):
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        await env.synchronize()
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    if clinic == "has it":
        env.emias.put("visit", visit(Side.EMIAS, FIRST, 9))
    clock.at += 600
    async with memory_env(
        tmp_path, clock=clock, systems=env.systems, unlinked_bookings=UnlinkedBookings.DECLINE
    ) as restarted:
        deliverer = restarted.engine.deliverers[Side.GOSUSLUGI]
        await restarted.engine.pollers[Side.GOSUSLUGI].poll_once("visit")
        await deliverer.run_until_idle(0.0)
        assert visits(restarted, Side.GOSUSLUGI) == [(FIRST, 9, "booked")]
        if clinic == "down":
            outage = {"event": "unreachable", "system": "emias", "kind": "", "code": "MM-SYS-DOWN"}
            await restarted.database.write(partial(incidents.record_event, at=clock.at, **outage))
        elif clinic != "slow":
            await restarted.engine.pollers[Side.EMIAS].poll_once("visit")
        clock.at += seconds
        await deliverer.run_until_idle(0.0)
        assert visits(restarted, Side.GOSUSLUGI) == [(FIRST, 9, status)]


@pytest.mark.parametrize("event", ["restart", "clock set back"])
async def test_wait_is_not_prolonged(tmp_path, event):
    """Short runs of `medmost sync` would otherwise never answer a booking while the clinic is down."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        await env.synchronize()
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, FIRST, 9))
    clock.at += 600
    options = {"clock": clock, "systems": env.systems, "unlinked_bookings": UnlinkedBookings.DECLINE}
    async with memory_env(tmp_path, **options) as restarted:
        await restarted.engine.pollers[Side.GOSUSLUGI].poll_once("visit")
        if event == "clock set back":
            clock.at -= 300
            await restarted.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
    if event == "restart":
        clock.at += 1
        async with memory_env(tmp_path, **options) as restarted:
            await restarted.engine.deliverers[Side.GOSUSLUGI].run_until_idle(0.0)
    assert visits(env, Side.GOSUSLUGI) == [(FIRST, 9, "rejected")]


async def test_linked_citizens_booking_does_not_wait(tmp_path):
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        await register_patients(env)
    env.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA, 9))
    clock.at += 600
    async with memory_env(tmp_path, clock=clock, systems=env.systems) as restarted:
        await restarted.engine.pollers[Side.GOSUSLUGI].poll_once("visit")
        await restarted.engine.deliverers[Side.EMIAS].run_until_idle(0.0)
    assert visits(env, Side.EMIAS) == [(ANNA, 9, "booked")]


@pytest.mark.parametrize("moved", list(Side))
async def test_moved_visit_without_a_link_is_matched_by_its_current_time(tmp_path, moved):
    async with memory_env(tmp_path, unlinked_bookings=UnlinkedBookings.DECLINE) as env:
        await env.synchronize()
        system = env.systems[moved]
        system.put("visit", visit(moved, FIRST, 9))
        await env.engine.poll_once()
        system.edit("visit", system.refs("visit")[0], **visit(moved, FIRST, 11))
        await env.engine.poll_once()
        env.systems[moved.other].put("visit", visit(moved.other, FIRST, 11))
        await env.synchronize()
        assert visits(env, Side.GOSUSLUGI) == [(FIRST, 11, "booked")]
