"""A city's list of clinics is cached, but a booking checks its own clinic, schedule and slot again."""

from unittest.mock import Mock

import pytest

from medmost.features.federal.booking import clinics
from medmost.store.channels import availability
from medmost.systems.settings import FerSettings
from support.fakes.fer_hub import (
    ANNA,
    CLINIC,
    DOCTOR,
    OTHER_CLINIC,
    FakeHubClient,
    booking_env,
    connect_hub,
    record,
    visits,
)
from support.memory.app import ManualClock

ATTACHED = "7756410834100027"
ANY_CLINIC = f"<Specialist_SNILS>{DOCTOR}</Specialist_SNILS>"


@pytest.fixture
async def city(tmp_path, monkeypatch):
    """A medmost for which one schedule makes a city. `ATTACHED` is a patient of `OTHER_CLINIC`."""
    monkeypatch.setattr(clinics, "MIN_CACHED_SCHEDULES", 1)
    async with booking_env(tmp_path, ManualClock()) as (env, _):
        env.emias.put("organization", record("organization", oid=OTHER_CLINIC, parent_oid=None))
        env.emias.put("policy", record("policy", policy_number=ATTACHED, clinic_oid=OTHER_CLINIC))
        await env.synchronize()
        hub = connect_hub(env, FakeHubClient(), settings=FerSettings(attached_only=True))
        yield env, hub
        await hub.close()


async def open_other_clinic(env):
    schedule = {"organization_oid": OTHER_CLINIC, "schedule_id": "other", "to_date": None}
    ref = env.emias.put("schedule", record("schedule", **schedule))
    await env.synchronize()
    return ref


async def offered(hub):
    return (await hub.call("GetMOInfoExtended")).all("MO_OID")


@pytest.mark.parametrize("seconds", [clinics.CACHE_SECONDS, -1])
async def test_sessions_share_one_reading_of_all_schedules(city, monkeypatch, seconds):
    env, hub = city
    scans = [Mock(wraps=getattr(availability, name)) for name in ("schedule_counts", "open_schedules")]
    monkeypatch.setattr(availability, "schedule_counts", scans[0])
    monkeypatch.setattr(availability, "open_schedules", scans[1])
    for number in (ANNA, ATTACHED):
        await hub.identify(number)
        assert await offered(hub) == [CLINIC]
        assert (await hub.call("GetServicePostSpecsInfo", f"<MO_Id>{CLINIC}</MO_Id>")).all("Post_Id")
        assert (await hub.call("GetMOResourceInfo", f"<MO_OID>{CLINIC}</MO_OID>")).all("SNILS")
        slots = await hub.free_times()
        assert (await hub.call("GetScheduleInfo", ANY_CLINIC)).all("Slot_Id") == slots
        assert (await hub.book(slots[0])).code == "SUCCESS"
    assert [scan.call_count for scan in scans] == [1, 1]
    await open_other_clinic(env)
    env.context.clock.at += seconds
    assert await offered(hub) == [OTHER_CLINIC]


async def test_requests_for_one_clinic_never_read_all_schedules(tmp_path, monkeypatch):
    async with booking_env(tmp_path) as (_, hub):
        for name in ("schedule_counts", "open_schedules"):
            monkeypatch.delattr(availability, name)
        await hub.identify(ANNA)
        assert (await hub.call("GetServicePostSpecsInfo", f"<MO_Id>{CLINIC}</MO_Id>")).all("Post_Id")
        assert (await hub.call("GetMOResourceInfo", f"<MO_OID>{CLINIC}</MO_OID>")).all("SNILS")
        assert (await hub.book((await hub.free_times())[0])).code == "SUCCESS"


@pytest.mark.parametrize("change", ["closed clinic", "deleted clinic", "schedule", "slot", "attachment"])
async def test_booking_does_not_rely_on_the_cached_list(city, change):
    env, hub = city
    await hub.identify(ATTACHED)
    slot = (await hub.free_times())[0]
    clinic = next(
        ref for ref in env.emias.refs("organization") if CLINIC in str(env.emias.doc("organization", ref))
    )
    if change == "closed clinic":
        env.emias.edit("organization", clinic, deleteDate="2020-01-01")
    elif change == "deleted clinic":
        env.emias.remove("organization", clinic)
    elif change == "attachment":
        await open_other_clinic(env)
    else:
        for ref in env.emias.refs(change):
            env.emias.remove(change, ref)
    await env.synchronize()
    assert await offered(hub) == [CLINIC]
    assert ((await hub.book(slot)).code, visits(env)) == ("APPOINT_TIME_IS_BUSY", [])


async def test_patient_may_book_elsewhere_as_soon_as_their_clinic_has_no_schedules(city):
    env, hub = city
    await hub.identify(ATTACHED)
    slot = (await hub.free_times())[0]
    schedule = await open_other_clinic(env)
    env.context.clock.at += clinics.CACHE_SECONDS
    assert await offered(hub) == [OTHER_CLINIC]
    env.emias.remove("schedule", schedule)
    await env.synchronize()
    assert (await hub.book(slot)).code == "SUCCESS"


async def test_booking_uses_the_current_fields_of_a_cached_schedule(city):
    env, hub = city
    await hub.identify(ANNA)
    slot = (await hub.free_times())[0]
    (ref,) = env.emias.refs("schedule")
    changed = record("schedule", organization_oid=CLINIC, from_date=None, to_date=None, room="999")
    env.emias.edit("schedule", ref, **changed)
    await env.synchronize()
    assert (await hub.book(slot)).first("Room") == "999"
