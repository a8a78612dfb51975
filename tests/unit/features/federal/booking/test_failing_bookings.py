"""Bookings and cancellations that EMIAS fails or rejects count toward an incident, unless it is right to."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from structlog.testing import capture_logs

from medmost.domain import routes
from medmost.features.daily_work.status.route_monitor import review_routes
from medmost.store.history import incidents, streaks
from medmost.systems.settings import FerSettings
from support.fakes.fer_hub import ANNA, BORIS, booking_env, record
from support.memory.app import ManualClock

VERA = "7756410834100027"


@pytest.fixture
async def booked(tmp_path):
    async with booking_env(tmp_path, ManualClock()) as (env, hub):
        await hub.identify(ANNA)
        slot, *others = await hub.free_times()
        yield env, hub, (await hub.book(slot)).booking, others


async def book_as(hub, number, slot):
    await hub.identify(number, session=number)
    return await hub.book(slot, session=number)


async def failures(env):
    return (await env.database.read(lambda tx: streaks.of_route(tx, routes.BOOKINGS))).failures


async def open_incidents(env, route=routes.BOOKINGS):
    """Review the routes as the server does, and return the codes of the route's open incidents."""
    gosuslugi = SimpleNamespace(fer=FerSettings(), remd=SimpleNamespace(doctor_command=None))
    config = SimpleNamespace(systems=SimpleNamespace(gosuslugi=gosuslugi), audit=SimpleNamespace(at=""))
    notifier = SimpleNamespace(queued_addresses=AsyncMock(return_value=[]))
    await review_routes(
        SimpleNamespace(
            database=env.database,
            context=env.context,
            config=config,
            notifier=notifier,
            wakeup=env.engine.wakeup,
        )
    )
    ongoing = await env.database.read(lambda tx: incidents.ongoing(tx, [route.name.value]))
    return [incident.code for incident in ongoing]


async def test_rejections_and_failures_count_until_a_success(booked):
    env, hub, booking, slots = booked
    env.emias.reject_writes("visit")
    await book_as(hub, BORIS, slots[0])
    await hub.cancel(booking)
    assert await failures(env) == 2
    env.emias.accept_all_writes()
    booking = (await hub.book(slots[1])).booking
    assert await failures(env) == 0
    env.emias.drop_requests(1)
    await hub.cancel(booking)
    assert await failures(env) == 1


async def test_first_rejection_is_logged_with_its_code_and_field(booked):
    env, hub, _, slots = booked
    env.emias.reject_writes("visit", "SIM_UNKNOWN_REFERENCE", field="policyNumber")
    with capture_logs() as logs:
        await hub.book(slots[0])
    assert ("SIM_UNKNOWN_REFERENCE", "policyNumber") in [(log.get("code"), log.get("field")) for log in logs]


async def test_rejections_of_one_patient_count_once(booked):
    env, hub, booking, slots = booked
    env.emias.reject_writes("visit")
    assert [(await hub.cancel(booking)).code for _ in range(3)] == ["RECORD_CANNOT_CANCELED"] * 3
    assert [(await hub.book(slot)).code for slot in slots[:3]] == ["INTERNAL_ERROR"] * 3
    assert (await failures(env), await open_incidents(env)) == (1, [])


async def test_each_lost_request_of_one_patient_counts(booked):
    env, hub, booking, slots = booked
    env.emias.drop_requests(2)
    await hub.cancel(booking)
    await hub.book(slots[0])
    assert await failures(env) == 2


@pytest.mark.parametrize("field", ["policyNumber", None])
async def test_unknown_references_other_than_a_bookings_slot_open_an_incident(booked, field):
    env, hub, booking, slots = booked
    env.emias.put("policy", record("policy", policy_number=VERA, snils=None))
    await env.synchronize()
    env.emias.reject_writes("visit", "SIM_UNKNOWN_REFERENCE", times=1, field="scheduleId")
    await hub.cancel(booking)
    env.emias.reject_writes("visit", "SIM_UNKNOWN_REFERENCE", field=field)
    await book_as(hub, BORIS, slots[0])
    assert await open_incidents(env) == []
    await book_as(hub, VERA, slots[1])
    assert await open_incidents(env) == ["MM-SYS-REFUSED"]


async def test_cancellation_of_a_visit_that_the_clinic_has_just_changed_does_not_count(booked):
    env, hub, booking, _ = booked
    env.emias.edit("visit", env.emias.refs("visit")[0], roomNumber="9")
    assert (await hub.cancel(booking)).code != "SUCCESS"
    assert await failures(env) == 0


@pytest.mark.parametrize(
    ("code", "field"),
    [
        ("SIM_SLOT_TAKEN", None),
        ("SIM_DUPLICATE", None),
        ("SIM_UNKNOWN_REFERENCE", "scheduleId"),
        ("SIM_UNKNOWN_REFERENCE", "startTime"),
    ],
)
async def test_taken_or_removed_slot_does_not_count(booked, code, field):
    env, hub, _, slots = booked
    env.emias.reject_writes("visit", code, field=field)
    assert (await hub.book(slots[0])).code != "SUCCESS"
    assert await failures(env) == 0


@pytest.mark.parametrize("visit", ["completed", "past"])
async def test_cancellation_of_a_finished_visit_does_not_count(booked, visit):
    env, hub, booking, _ = booked
    if visit == "completed":  # medmost has not polled this change yet
        env.emias.edit("visit", env.emias.refs("visit")[0], status="FULFILLED")
    else:
        env.context.clock.at += 25 * 3600
        env.emias.reject_writes("visit")
    assert (await hub.cancel(booking)).code != "SUCCESS"
    assert await failures(env) == 0


async def test_only_a_lasting_overload_is_an_incident(booked, monkeypatch):
    env, hub, *_ = booked
    monkeypatch.setattr(hub.bookings.admission, "admit", lambda: False)

    async def incidents_after(seconds, *, is_rejected=True):
        env.context.clock.at += seconds
        if is_rejected:
            await hub.identify(BORIS)
            await hub.close()
        return await open_incidents(env, routes.OVERLOAD)

    assert await incidents_after(0) == []
    assert await incidents_after(200, is_rejected=False) == []
    assert [await incidents_after(100) for _ in range(4)] == [[], [], [], ["MM-FER-BUSY"]]
    assert await incidents_after(100, is_rejected=False) == ["MM-FER-BUSY"]
    assert await incidents_after(100, is_rejected=False) == []
