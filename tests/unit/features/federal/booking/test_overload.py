"""An overloaded endpoint rejects only the new sessions that it would have to serve itself."""

import asyncio
from contextlib import ExitStack, contextmanager
from unittest.mock import AsyncMock

from medmost.features.federal.booking import admission
from medmost.features.federal.booking.codes import load_codes
from medmost.metrics import Metrics
from medmost.store.controls import stages
from medmost.systems.soap.envelope import IncomingCall
from medmost.systems.template_directory import BUILTIN_TEMPLATES_DIR
from support.fakes.fer_hub import ANNA, BORIS, CLINIC, booking_env, connect_hub, visits

BUSY = "Сервис записи перегружен: попробуйте через несколько минут"


@contextmanager
def overloaded(hub):
    overdue = IncomingCall({}, b"", "", asyncio.Event(), 0.0, 0.0)
    with ExitStack() as stack:
        for _ in range(admission.MIN_SLOW_REQUESTS):
            stack.enter_context(hub.bookings.admission.writes.of(overdue))
        yield


async def test_admitted_citizen_books_and_cancels_while_new_sessions_are_rejected(tmp_path):
    async with booking_env(tmp_path) as (env, default_hub):
        metrics = Metrics([])
        hub = connect_hub(env, default_hub.client, metrics=metrics)
        await hub.identify(ANNA)
        with overloaded(hub):
            rejected = await hub.identify(BORIS, session="boris")
            booked = await hub.book((await hub.free_times())[0])
            assert (booked.code, (await hub.cancel(booked.booking)).code) == ("SUCCESS", "SUCCESS")
        assert (rejected.code, rejected.first("Error_Message")) == ("INTERNAL_ERROR", BUSY)
        assert await hub.free_times(session="boris") == []
        assert (await hub.identify(BORIS, session="boris")).first("Patient_Id")
        assert metrics.registry.get_sample_value("medmost_fer_overload_rejections_total") == 1
        await hub.close()


async def test_requests_that_wait_for_the_database_are_an_overload(tmp_path, monkeypatch):
    monkeypatch.setattr(admission, "SLOW_TIME_FRACTION", 0)
    async with booking_env(tmp_path) as (_, hub):
        await hub.identify(ANNA)
        queries = (hub.free_times() for _ in range(5 * admission.MIN_SLOW_REQUESTS))
        *slots, response = await asyncio.gather(*queries, hub.identify(BORIS, session="boris"))
        assert (response.first("Error_Message"), all(slots)) == (BUSY, True)


async def test_forwarded_sessions_are_not_rejected(tmp_path):
    async with booking_env(tmp_path) as (env, default_hub):
        service = AsyncMock()
        service.send.return_value.configure_mock(status=200, headers={}, body=b"<other/>")
        hub = connect_hub(env, default_hub.client, forward=service)
        with overloaded(hub):
            assert (await hub.identify(ANNA)).first("Error_Message") == BUSY
            assert (await hub.identify("7756410834100027")).response.body == b"<other/>"
            await env.database.write(lambda tx: stages.set_stage(tx, "visit", "observe"))
            assert (await hub.identify(ANNA)).response.body == b"<other/>"
        await hub.close()


def test_own_codes_without_the_row_use_the_one_for_later(tmp_path):
    lines = (BUILTIN_TEMPLATES_DIR / "fer-codes.csv").read_text().splitlines()
    (tmp_path / "fer-codes.csv").write_text("\n".join(line for line in lines if not line.startswith("busy,")))
    rejections = load_codes(tmp_path).rejections
    assert rejections["busy"] == rejections["later"]


async def test_full_connections_reject_only_a_new_booking(tmp_path, monkeypatch):
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        slot, other, *_ = await hub.free_times()
        booking = (await hub.book(slot)).booking
        connections = hub.bookings.admission.connections
        monkeypatch.setattr(connections, "expected_seconds", lambda clinic: 4.0 if clinic else 0.0)
        turns = [await connections.take(CLINIC, 5) for _ in range(connections.count)]
        assert (await hub.book(other)).first("Comment") == BUSY
        assert (await hub.book(slot)).booking == booking
        assert (await hub.cancel(booking)).code == "SUCCESS"
        await env.synchronize()
        assert len(visits(env)) == 1
        connections.release(turns[0])
        assert (await hub.book(other)).booking == (await hub.book(other)).booking != ""
        assert (await connections.take(CLINIC, 5)).is_granted  # no request has retained the connection
