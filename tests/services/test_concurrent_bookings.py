"""Two workers book on PostgreSQL without the global lock. A visit still has at most one open call."""

import asyncio
import threading
from contextlib import asynccontextmanager
from types import SimpleNamespace

import psycopg
import pytest

from medmost.domain.record import Side
from medmost.features.federal.booking.citizen_visits import CitizenVisits
from medmost.features.federal.booking.directory import moscow_time, parse_slot_id
from medmost.store import erasure
from medmost.store.backends.postgresql import WRITE_LOCK, PostgresqlDatabase
from medmost.store.channels import bookings
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.sync.drift import schema_drift
from medmost.systems.settings import FerSettings
from support.fakes.fer_hub import (
    ANNA,
    BORIS,
    CLINIC,
    OTHER_CLINIC,
    FakeHubClient,
    booking_env,
    connect_hub,
    record,
    visits,
)
from support.memory.app import mappings

pytestmark = pytest.mark.slow
SECONDS = 60.0
NEW_NUMBER = "7756410834100027"
BLOCKED = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"


@pytest.fixture
async def site(tmp_path, fresh_postgresql, monkeypatch):
    """Two workers with one EMIAS. Anna has the default session, and Boris has the session `boris`."""
    url = fresh_postgresql()
    # Learning a schema locks its row, which would hide a race between the bookings themselves.
    monkeypatch.setattr(schema_drift, "check_schema", lambda *_: None)
    database = await PostgresqlDatabase(url).open()
    async with booking_env(tmp_path, within=SECONDS, database=database) as (env, first):
        options = {"database": await PostgresqlDatabase(url).open(), "writer": "main-2"}
        async with booking_env(tmp_path, None, env.systems, SECONDS, **options) as (other, second):
            await env.database.write(lambda tx: pairs.start_epoch(tx, 1000.0))
            await first.identify(ANNA)
            await second.identify(BORIS, session="boris")
            slots = await first.free_times()
            await first.close()
            await second.close()
            yield SimpleNamespace(url=url, env=env, other=other, first=first, second=second, slots=slots)


async def until(site, query):
    with psycopg.connect(site.url, autocommit=True) as connection:
        async with asyncio.timeout(SECONDS):
            while connection.execute(query).fetchone() is None:
                await asyncio.sleep(0.01)


@asynccontextmanager
async def uncommitted(request):
    """Start a request, and keep the transaction that starts its call open until the block ends."""
    has_started, may_commit = threading.Event(), threading.Event()
    start_call = bookings.start_call

    def start_and_wait(*args):
        call = start_call(*args)
        if not has_started.is_set():
            has_started.set()
            may_commit.wait(SECONDS)
        return call

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(bookings, "start_call", start_and_wait)
        task = asyncio.create_task(request)
        try:
            assert await asyncio.to_thread(has_started.wait, SECONDS)
            yield task
        finally:
            may_commit.set()


def hold_writes(site):
    """Make EMIAS handle writes only after the returned event is set."""
    released = asyncio.Event()
    write = site.env.emias.write

    async def held_write(request):
        await released.wait()
        return await write(request)

    site.env.emias.write = held_write
    return released


async def calls(site):
    query = "SELECT act, outcome, callers FROM booking ORDER BY id"
    return await site.env.database.read(lambda tx: tx.execute(query).fetchall())


def statuses(site):
    return sorted(visit["status"] for visit in visits(site.env))


async def twice(site, first, second):
    """Send the second request before the first one has committed anything, and return both responses."""
    emias = hold_writes(site)
    async with uncommitted(first) as original:
        repeated = asyncio.create_task(second)
        await until(site, BLOCKED)
    await until(site, "SELECT 1 FROM booking WHERE callers = 2 AND outcome IS NULL")
    emias.set()
    return await asyncio.gather(original, repeated)


async def test_booking_and_cancellation_wait_for_no_other_writer(site):
    """The other transaction has also locked the whole directory, as a polling cycle can."""
    site.env.emias.put("organization", record("organization", oid=OTHER_CLINIC, parent_oid=None))
    schedule = {"organization_oid": OTHER_CLINIC, "schedule_id": "other", "to_date": None}
    site.env.emias.put("schedule", record("schedule", **schedule))
    site.env.emias.put("policy", record("policy", policy_number=NEW_NUMBER, clinic_oid=CLINIC))
    await site.env.synchronize()
    hub = connect_hub(site.env, FakeHubClient(), settings=FerSettings(attached_only=True, answer_within=20))
    await hub.identify(NEW_NUMBER)
    with psycopg.connect(site.url) as other:
        other.execute("SELECT pg_advisory_xact_lock_shared(%s)", (WRITE_LOCK,))
        other.execute("SELECT 1 FROM pair WHERE kind IN ('organization', 'schedule') FOR UPDATE")
        booked = await hub.book(site.slots[0])
        assert (booked.code, (await hub.cancel(booked.booking)).code) == ("SUCCESS", "SUCCESS")
    await hub.close()


async def test_same_request_through_both_workers_makes_one_call(site):
    slot = site.slots[0]
    with psycopg.connect(site.url) as other:  # neither request may need the global lock
        other.execute("SELECT pg_advisory_xact_lock_shared(%s)", (WRITE_LOCK,))
        first, second = await twice(site, site.first.book(slot), site.second.book(slot))
    assert (first.code, second.code, second.booking) == ("SUCCESS", "SUCCESS", first.booking)
    assert statuses(site) == ["BOOKED"]
    responses = await twice(site, site.second.cancel(first.booking), site.first.cancel(first.booking))
    assert [response.code for response in responses] == ["SUCCESS", "SUCCESS"]
    assert statuses(site) == ["CANCELLED"]
    assert await calls(site) == [("book", "done", 2), ("cancel", "done", 2)]


async def test_two_citizens_for_one_slot_get_one_visit(site):
    env, slot = site.env, site.slots[0]
    env.emias.reject_writes("visit", "SIM_SLOT_TAKEN", "Это время уже занято", lambda _: bool(visits(env)))
    emias = hold_writes(site)
    requests = asyncio.gather(site.first.book(slot), site.second.book(slot, session="boris"))
    await until(site, "SELECT 1 FROM booking WHERE outcome IS NULL HAVING COUNT(*) = 2")
    emias.set()
    anna, boris = await requests
    assert sorted([anna.code, boris.code]) == ["APPOINT_TIME_IS_BUSY", "SUCCESS"]
    await env.synchronize()
    winner = ANNA if anna.code == "SUCCESS" else BORIS
    assert [(visit["policyNumber"], visit["status"]) for visit in visits(env)] == [(winner, "BOOKED")]


async def test_repeated_booking_is_not_confirmed_during_its_cancellation(site):
    booking = (await site.first.book(site.slots[0])).booking
    emias = hold_writes(site)
    async with uncommitted(site.first.cancel(booking)) as cancellation:
        repeated = asyncio.create_task(site.second.book(site.slots[0]))
        await until(site, BLOCKED)
    assert (await repeated).code != "SUCCESS"
    emias.set()
    assert (await cancellation).code == "SUCCESS"
    await site.env.synchronize()
    assert statuses(site) == ["CANCELLED"]


async def test_cancellation_starts_no_second_call_during_the_booking(site):
    emias = hold_writes(site)
    request = asyncio.create_task(site.first.book(site.slots[0]))
    await until(site, "SELECT 1 FROM booking")
    query = "SELECT g_ref FROM pair WHERE kind = 'visit'"
    (booking,) = await site.env.database.read(lambda tx: tx.execute(query).fetchone())
    assert (await site.second.cancel(booking)).code == "INTERNAL_ERROR"
    emias.set()
    assert (await request).booking == booking
    assert (statuses(site), await calls(site)) == (["BOOKED"], [("book", "done", 1)])


async def test_erasure_during_a_booking_stores_nothing_and_the_response_is_true(site):
    cipher = site.other.context.cipher
    patient = links.patient_index(cipher, ANNA)
    emias = hold_writes(site)
    async with uncommitted(site.first.book(site.slots[0])) as request:
        erased = asyncio.create_task(
            site.other.database.write(
                lambda tx: erasure.erase(tx, cipher, [patient], name="1", at=1.0, by="admin")
            )
        )
        await until(site, BLOCKED)
    await erased
    emias.set()
    response = await request
    await site.env.synchronize()
    assert await site.env.database.read(lambda tx: erasure.pairs_of(tx, [patient])) == {}
    assert (response.code, statuses(site)) == ("SUCCESS", ["BOOKED"])
    assert (await site.first.book(site.slots[1])).code != "SUCCESS"


async def test_policy_that_is_renumbered_during_a_booking_keeps_one_visit(site):
    env, slot = site.env, site.slots[0]
    env.emias.reject_writes("visit", "SIM_SLOT_TAKEN", "Это время уже занято", lambda _: bool(visits(env)))
    (ref,) = (ref for ref in env.emias.refs("policy") if ANNA in str(env.emias.doc("policy", ref)))
    emias = hold_writes(site)
    async with uncommitted(site.first.book(slot)) as request:
        env.emias.edit("policy", ref, policyNumber=NEW_NUMBER)
        poll = asyncio.create_task(site.other.engine.poll_once())
        await until(site, BLOCKED)
    await poll
    emias.set()
    booked = await request
    assert booked.code == "SUCCESS"
    repeated = await site.second.book(slot)
    assert repeated.code != "SUCCESS" or repeated.booking == booked.booking
    env.emias.accept_all_writes()
    await env.synchronize()
    assert statuses(site) == ["BOOKED"]
    assert (await site.second.cancel(booked.booking)).code == "SUCCESS"
    assert statuses(site) == ["CANCELLED"]


async def test_withdrawal_during_a_booking_waits_for_it_and_keeps_the_visit(site):
    await site.env.link(ANNA)
    (link,) = await site.env.database.read(lambda tx: tx.execute("SELECT id FROM link").fetchone())
    emias = hold_writes(site)
    async with uncommitted(site.first.book(site.slots[0])) as request:
        withdrawn = asyncio.create_task(site.other.database.write(lambda tx: links.revoke(tx, link, 1.0)))
        await until(site, BLOCKED)
    assert await withdrawn
    emias.set()
    response = await request
    await site.env.synchronize()
    assert (response.code, statuses(site)) == ("SUCCESS", ["BOOKED"])


async def test_visit_that_is_polled_during_its_booking_is_stored_once(site):
    """The clinic has entered the same visit, and the other worker reads it before the call commits."""
    env, slot = site.env, site.slots[0]
    _, at = parse_slot_id(slot)
    visit = record("visit", policy_number=ANNA, starts_at=moscow_time(at), ends_at=moscow_time(at + 3600))
    env.emias.reject_writes("visit", "SIM_SLOT_TAKEN", "Это время уже занято", lambda _: bool(visits(env)))
    emias = hold_writes(site)
    async with uncommitted(site.first.book(slot)) as request:
        env.emias.put("visit", visit)
        poll = asyncio.create_task(site.other.engine.poll_once())
        await until(site, BLOCKED)
    await poll
    emias.set()
    response = await request
    env.emias.accept_all_writes()
    await env.synchronize()
    assert (response.code, statuses(site), await env.states("visit")) == ("SUCCESS", ["BOOKED"], {"level": 1})


async def test_booking_waits_for_the_same_visit_from_the_existing_service(site):
    """The other worker stores a forwarded booking, which locks no policy."""
    _, at = parse_slot_id(site.slots[0])
    visit = record("visit", policy_number=ANNA, starts_at=moscow_time(at), ends_at=moscow_time(at + 3600))
    fields = mappings()["visit"].read(Side.EMIAS, visit).fields
    has_stored, may_commit = threading.Event(), threading.Event()

    def store(tx):
        CitizenVisits(site.other.context).show(tx, "77-1", fields)
        has_stored.set()
        may_commit.wait(SECONDS)

    stored = asyncio.create_task(site.other.database.write(store))
    try:
        assert await asyncio.to_thread(has_stored.wait, SECONDS)
        request = asyncio.create_task(site.first.book(site.slots[0]))
        await until(site, BLOCKED)
    finally:
        may_commit.set()
    await asyncio.gather(stored, request)
    assert (await calls(site), sum((await site.env.states("visit")).values())) == ([], 1)


async def test_two_workers_book_one_visit_to_a_position(site):
    settings = FerSettings(answer_within=SECONDS)
    hubs = [connect_hub(env, FakeHubClient(), settings=settings) for env in (site.env, site.other)]
    responses = await asyncio.gather(*(hub.book(slot) for hub, slot in zip(hubs, site.slots, strict=False)))
    assert sorted(response.code for response in responses) == [
        "APPOINT_PATIENT_REGISTERED_SPECIALIST",
        "SUCCESS",
    ]
    for hub in hubs:
        await hub.close()
