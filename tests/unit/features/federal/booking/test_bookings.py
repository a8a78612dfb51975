"""Tests for booking and canceling visits through КУ ФЭР.

A confirmed booking must exist in EMIAS, and a rejected booking must leave no active visit there.
"""

import asyncio
import time
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from medmost.domain.record import Side
from medmost.features.federal.booking.directory import parse_slot_id, slot_id
from medmost.store import settings
from medmost.store.controls import drift, mapping_versions
from medmost.store.records.outbox import deliveries
from medmost.store.records.reads import pending_reads
from medmost.sync.waits.taken_slots import WITHHELD_SECONDS
from medmost.systems.soap.envelope import IncomingCall
from support.fakes.fer_hub import (
    ANNA,
    BORIS,
    OTHER_CLINIC,
    V1,
    HubCalls,
    at,
    at_gosuslugi,
    booking_env,
    record,
    visits,
)
from support.fakes.fer_schema import slot_start
from support.memory.app import ManualClock, MemoryEnv
from support.memory.visits import pass_minutes

pytestmark = pytest.mark.slow


async def statuses(env: MemoryEnv) -> list[str]:
    return sorted(str(visit["status"]) for visit in visits(env))


async def test_booked_visit_exists_in_emias_and_has_a_booking_id(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        slot, *others = await hub.free_times()
        booked = await hub.book(slot)
        assert (booked.code, len(booked.booking), booked.first("Slot_Id")) == ("SUCCESS", 36, slot)
        (visit,) = visits(env)
        assert (visit["policyNumber"], visit["status"]) == (ANNA, "BOOKED")
        assert await env.states("visit") == {"level": 1}
        assert await hub.free_times() == others


async def test_repeated_request_returns_the_same_booking_id(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        slot = (await hub.free_times())[0]
        responses = await asyncio.gather(*(hub.book(slot) for _ in range(5)))
        responses.append(await hub.book(slot))
        assert len({response.booking for response in responses}) == 1
        assert (responses[0].code, await statuses(env)) == ("SUCCESS", ["BOOKED"])


async def test_concurrent_requests_for_one_slot_book_one_patient(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA, session="a")
        await hub.identify(BORIS, session="b")
        slot = (await hub.free_times(session="a"))[0]
        creates = {"n": 0}

        def is_second_create(doc: dict[str, Any]) -> bool:
            creates["n"] += "id" not in doc
            return creates["n"] > 1

        env.emias.reject_writes("visit", "SIM_SLOT_TAKEN", "Это время уже занято", is_second_create)
        responses = await asyncio.gather(hub.book(slot, session="a"), hub.book(slot, session="b"))
        assert sorted(response.code for response in responses) == ["APPOINT_TIME_IS_BUSY", "SUCCESS"]
        assert await statuses(env) == ["BOOKED"]


@pytest.mark.parametrize("lost", ["response", "request"])
async def test_unconfirmed_booking_leaves_no_active_visit(tmp_path: Path, lost: str) -> None:
    clock = ManualClock()
    async with booking_env(tmp_path, clock) as (env, hub):
        await hub.identify(ANNA)
        {"response": env.emias.drop_responses, "request": env.emias.drop_requests}[lost](1)
        assert (await hub.book((await hub.free_times())[0])).code == "INTERNAL_ERROR"
        await pass_minutes(env, clock, Side.EMIAS, 5)
        assert await statuses(env) == (["REJECTED"] if lost == "response" else [])


async def book_within(hub: HubCalls, slot: Any, seconds: float) -> str:
    """Book with a short deadline and return the result code. Other calls retain the usual deadline."""
    with patch.object(hub.endpoint, "_timeout_seconds", seconds):
        async with asyncio.timeout(60):
            return (await hub.book(slot)).code


async def test_slow_emias_does_not_delay_the_response_past_the_deadline(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        slot = (await hub.free_times())[0]
        original_write = env.emias.write
        responded = asyncio.Event()

        async def slow_write(write: Any) -> Any:
            await responded.wait()
            return await original_write(write)

        env.emias.write = slow_write  # type: ignore[method-assign]
        assert await book_within(hub, slot, seconds=3) == "INTERNAL_ERROR"
        responded.set()
        await hub.bookings.close()
        await env.engine.run_until_idle(1.0)
        assert await statuses(env) == ["REJECTED"]


async def test_hub_disconnect_rolls_back_the_booking(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        disconnected = asyncio.Event()
        original_write = env.emias.write

        async def disconnect_and_write(write: Any) -> Any:
            disconnected.set()
            await asyncio.sleep(0.05)
            return await original_write(write)

        env.emias.write = disconnect_and_write  # type: ignore[method-assign]
        await hub.book((await hub.free_times())[0], gone=disconnected)
        env.emias.write = original_write  # type: ignore[method-assign]
        await hub.bookings.close()
        await env.engine.run_until_idle(1.0)
        assert await statuses(env) == ["REJECTED"]


async def test_booking_of_a_killed_process_is_rolled_back(tmp_path: Path) -> None:
    clock = ManualClock()
    async with booking_env(tmp_path, clock) as (env, hub):
        await hub.identify(ANNA)
        slot = (await hub.free_times())[0]
        policy = await env.database.read(lambda tx: tx.execute("SELECT policy FROM dialogue").fetchone()[0])
        now = time.monotonic()
        call = IncomingCall({}, b"", "127.0.0.1", asyncio.Event(), now, now + 8)
        started = await env.database.write(
            lambda tx: hub.bookings._start_booking(tx, call, policy, "sch-20417", slot_start(slot))
        )
        # EMIAS receives the request, and then the process dies.
        await env.engine.deliverers[Side.EMIAS].send_now(started.request, call.until)
        systems = env.systems
    async with booking_env(tmp_path, clock, systems) as (env, hub):
        await env.database.write(deliveries.release_in_flight)
        assert await statuses(env) == ["BOOKED"]
        assert await hub.bookings.sweep(only_process=True) == 1
        await pass_minutes(env, clock, Side.EMIAS, 5)
        assert (await statuses(env), await hub.bookings.sweep(only_process=True)) == (["REJECTED"], 0)


async def test_invalid_slot_or_wrong_organization_is_rejected(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        slot = (await hub.free_times())[0]
        assert (await hub.book(slot, OTHER_CLINIC)).code == "APPOINT_TIME_IS_BUSY"
        assert (await hub.book("sch-20417.x")).code == "APPOINT_TIME_IS_BUSY"
        schedule, _ = parse_slot_id(slot)
        assert (await hub.book(slot_id(schedule, 1_700_000_000))).code == "APPOINT_VISIT_TIME_HAS_PASSED"
        assert await statuses(env) == []


@pytest.mark.parametrize("kind", ["result", "policy", "organization", "schedule", "slot", "visit"])
async def test_bookings_wait_only_for_the_remapping_of_their_own_kinds(tmp_path: Path, kind: str) -> None:
    """An upgrade changes the mapping of results, which no booking uses."""
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        first, second = (await hub.free_times())[:2]
        booking = (await hub.book(first)).booking
        await env.database.write(lambda tx: mapping_versions.set_remap_progress(tx, kind, "new", 0))
        codes = [(await hub.cancel(booking)).code, (await hub.book(second)).code]
        if kind == "result":
            assert (codes, sorted(await statuses(env))) == (["SUCCESS"] * 2, ["BOOKED", "CANCELLED"])
        else:
            assert (codes, await statuses(env)) == (["INTERNAL_ERROR"] * 2, ["BOOKED"])


async def test_booking_an_already_synchronized_visit_returns_the_same_id(tmp_path: Path) -> None:
    """A second request for the patient's existing visit succeeds without creating another visit."""
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        slot = (await hub.free_times())[0]
        first = await hub.book(slot)
        await env.synchronize()
        assert (await hub.book(slot)).booking == first.booking
        assert await statuses(env) == ["BOOKED"]


# ---------------------------------------------------------------- cancellation
async def test_canceled_visit_frees_its_slot(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        slot = (await hub.free_times())[0]
        booking = (await hub.book(slot)).booking
        assert (await hub.cancel(booking)).code == "SUCCESS"
        assert (await hub.cancel(booking)).code == "SUCCESS"
        assert await statuses(env) == ["CANCELLED"]
        await env.synchronize()
        assert slot in await hub.free_times()
        rebooked = await hub.book(slot)
        assert (rebooked.code, rebooked.booking != booking) == ("SUCCESS", True)
        assert hub.client.notifications == []


async def test_rejected_cancellation_leaves_the_visit_booked(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        booking = (await hub.book((await hub.free_times())[0])).booking
        env.emias.reject_writes("visit", "SIM_ARRIVED", "Пациент уже пришёл")
        assert (await hub.cancel(booking)).code == "RECORD_CANNOT_CANCELED"
        env.emias.accept_all_writes()
        await env.synchronize()
        observation = await at_gosuslugi(env, booking)
        assert observation is not None
        assert (observation.doc or {})["Статус записи"] == "Записан"
        assert await statuses(env) == ["BOOKED"]
        assert await env.states("visit") == {"level": 1}


async def test_late_cancellation_is_reported_to_the_hub(tmp_path: Path) -> None:
    clock = ManualClock()
    async with booking_env(tmp_path, clock) as (env, hub):
        await hub.identify(ANNA)
        booking = (await hub.book((await hub.free_times())[0])).booking
        env.emias.drop_responses(1)
        assert (await hub.cancel(booking)).code == "INTERNAL_ERROR"
        await pass_minutes(env, clock, Side.EMIAS, 5)
        await pass_minutes(env, clock, Side.GOSUSLUGI, 5)
        assert await statuses(env) == ["CANCELLED"]
        assert [(update[0], update[1]) for update in hub.client.notifications] == [(booking, "cancelled")]


async def test_canceling_an_unknown_booking_fails(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (_, hub):
        assert (await hub.cancel("77-000451")).code == "RECORD_NOT_FOUND"


# ---------------------------------------------------------------- status updates
async def test_status_changes_are_reported_to_the_hub(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        booking = (await hub.book((await hub.free_times())[0])).booking
        ref = env.emias.refs("visit")[0]
        for status in ("ARRIVED", "FULFILLED"):
            env.emias.edit("visit", ref, status=status)
            await env.synchronize()
        env.emias.edit("visit", ref, roomNumber="7")
        await env.synchronize()
        assert hub.client.notifications == [(booking, "arrived", ""), (booking, "fulfilled", "")]
        assert await env.states("visit") == {"level": 1}


async def test_visits_booked_elsewhere_are_not_reported_to_the_hub(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        await env.link(ANNA)
        env.emias.put(
            "visit", record("visit", policy_number=ANNA, starts_at=at(None, 24), ends_at=at(None, 25))
        )
        await env.synchronize()
        assert (await env.states("visit"), hub.client.notifications) == ({"level": 1}, [])


async def test_other_visits_of_an_unlinked_patient_are_not_synchronized(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        env.emias.put(
            "visit", record("visit", policy_number=ANNA, starts_at=at(None, 90), ends_at=at(None, 91))
        )
        await hub.identify(ANNA)
        await hub.book((await hub.free_times())[0])
        await env.synchronize()
        assert await env.states("visit") == {"level": 1, "no_consent": 1}


# ---------------------------------------------------------------- paused or rejected writes
async def test_paused_system_serves_queries_but_books_nothing(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        slot = (await hub.free_times())[0]
        await env.database.write(lambda tx: settings.pause_system(tx, "emias", True))
        assert (await hub.book(slot)).code == "INTERNAL_ERROR"
        assert slot in await hub.free_times()
        assert await env.states("visit") == {}


async def test_rolled_back_cancellations_are_not_schema_drift(tmp_path: Path) -> None:
    """Fields of locally stored Gosuslugi visits appear and disappear, which must not count as drift."""
    async with booking_env(tmp_path, hours=12) as (env, hub):
        await hub.identify(ANNA)
        booked = [(await hub.book(slot)).booking for slot in await hub.free_times()]
        env.emias.reject_writes(
            "visit", "SIM_ARRIVED", "Пациент уже пришёл", lambda doc: doc["status"] != "BOOKED"
        )
        for booking in booked:
            assert (await hub.cancel(booking)).code != "SUCCESS"
        assert await env.database.read(drift.active) == []
        for booking in booked:
            observation = await at_gosuslugi(env, booking)
            assert observation is not None, "the visit must be readable from the local database"


# ---------------------------------------------------------------- busy database
class BusyDatabase:
    """A database wrapper that blocks the operations of the function `caller` until `free` is set."""

    def __init__(self, env: MemoryEnv, caller: str) -> None:
        self.free = asyncio.Event()
        self._caller = caller
        for method in ("read", "write"):
            setattr(env.database, method, partial(self._wait_and_run, getattr(env.database, method)))

    async def _wait_and_run(self, original: Any, operation: Any) -> Any:
        if self._caller in getattr(getattr(operation, "func", operation), "__qualname__", ""):
            await self.free.wait()
        return await original(operation)


@pytest.mark.parametrize(
    "step", ["FerEndpoint._read_for_session", "BookingHandler._start", "BookingHandler._execute"]
)
async def test_busy_database_does_not_delay_the_response(tmp_path: Path, step: str) -> None:
    """The hub gets "try later" before the deadline, and writes that complete afterward leave no visit."""
    clock = ManualClock()
    async with booking_env(tmp_path, clock) as (env, hub):
        await hub.identify(ANNA)
        slot = (await hub.free_times())[0]
        busy = BusyDatabase(env, step)
        assert await book_within(hub, slot, seconds=0.3) == "INTERNAL_ERROR"
        busy.free.set()
        await hub.close()
        await pass_minutes(env, clock, Side.EMIAS, 5)
        assert "BOOKED" not in await statuses(env)
        await env.synchronize()
        assert (await hub.book(slot)).code == "SUCCESS"
        assert (await statuses(env)).count("BOOKED") == 1


async def test_request_that_waited_too_long_is_not_started(tmp_path: Path) -> None:
    """Under load, no booking would succeed if every request were started and then rolled back."""
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        slot = (await hub.free_times())[0]
        busy = BusyDatabase(env, "BookingHandler._start")
        asyncio.get_running_loop().call_later(0.6, busy.free.set)
        assert await book_within(hub, slot, seconds=1) == "INTERNAL_ERROR"
        booking_count = await env.database.read(
            lambda tx: tx.execute("SELECT COUNT(*) FROM booking").fetchone()[0]
        )
        assert booking_count == 0


async def test_protocol_v1_booking_response_includes_the_visit_time(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (_, hub):
        await hub.identify(ANNA)
        slot, other = (await hub.free_times())[:2]
        booked = await hub.book(slot, namespace=V1)
        assert (booked.code, booked.first("VisitTime")) == ("0", f"{at(None, 24)[:19]}.000")
        assert (await hub.cancel(booked.booking, namespace=V1)).code == "0"
        assert (await hub.book(other)).all("VisitTime") == []


async def test_nothing_is_booked_or_canceled_once_the_policy_is_quarantined(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        first, second, *_ = await hub.free_times()
        booked = await hub.book(first)
        (ref,) = (ref for ref in env.emias.refs("policy") if ANNA in str(env.emias.doc("policy", ref)))
        env.emias.edit("policy", ref, firstName="Зоя", birthDate="1944-01-01", snils="20000000119")
        await env.synchronize()
        assert (await hub.book(second)).code != "SUCCESS"
        assert (await hub.cancel(booked.booking)).code != "SUCCESS"
        assert await statuses(env) == ["BOOKED"]


async def test_slot_id_outlasts_a_schedule_that_is_entered_again(tmp_path):
    async with booking_env(tmp_path, ManualClock()) as (env, hub):
        await hub.identify(ANNA)
        offered = await hub.free_times()
        (deleted,) = env.emias.refs("schedule")
        schedule = env.emias.doc("schedule", deleted)
        env.emias.remove("schedule", deleted)
        await env.synchronize()
        assert (await hub.book(offered[0])).code == "APPOINT_TIME_IS_BUSY"
        env.emias.put("schedule", schedule)
        await env.synchronize()
        assert offered[0] not in await hub.free_times()
        assert (await hub.book(offered[0])).code == "SUCCESS"


@pytest.mark.parametrize("is_listed_as_free", [True, False])
async def test_time_that_is_rejected_as_taken_is_read_again_and_not_offered(tmp_path, is_listed_as_free):
    clock = ManualClock()
    async with booking_env(tmp_path, clock) as (env, hub):
        await hub.identify(ANNA)
        first, *others = await hub.free_times()
        env.emias.reject_writes("visit", "SIM_SLOT_TAKEN", times=1)
        assert (await hub.book(first)).code == "APPOINT_TIME_IS_BUSY"
        assert await hub.free_times() == others
        ref = env.emias.refs("slot")[0]
        reads = partial(pending_reads.next_batch, side="emias", kinds=["slot"])
        assert await env.database.read(reads) == [("slot", ref)]
        if not is_listed_as_free:
            env.emias.edit("slot", ref, status="BUSY")
        await env.synchronize()
        assert (await hub.free_times(), await env.database.read(reads)) == (others, [])
        clock.at += WITHHELD_SECONDS
        await env.synchronize()
        assert await hub.free_times() == [first] * is_listed_as_free + others
