"""The requests of quick reads yield to other work, and leave the state of polling cycles alone."""

import asyncio
from datetime import timedelta

import pytest

from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.systems.clock_skew import RemoteClock
from medmost.systems.contract import no_records, reading
from medmost.systems.error_mapping import TimedOut
from medmost.systems.http.limits import CallLimits, gather_requests, request_purpose
from medmost.systems.http.page_sizes import PageSizes, PageTimeout
from support.clocks import ManualSystemClock
from support.memory.fhir_clinic import FhirClinic, observation, patient, report


async def test_quick_request_fails_instead_of_waiting_for_a_slot():
    limits = CallLimits(Side.EMIAS, ManualSystemClock(), per_minute=600, in_flight=1)
    await limits.acquire("read", 20)
    assert not limits.has_spare_capacity()
    with request_purpose("quick"), pytest.raises(Transient, match="MM-SYS-BUSY"):
        await limits.acquire("read", 3600)
    limits.release()
    assert limits.has_spare_capacity()


async def test_status_429_of_any_request_stops_quick_requests_but_not_their_sign_in():
    clock = ManualSystemClock()
    limits = CallLimits(Side.EMIAS, clock, per_minute=600, in_flight=4)
    limits.back_off("write", 1)
    clock.seconds = 59
    with request_purpose("quick"):
        await limits.acquire("auth", 100)
        with pytest.raises(Transient, match="MM-SYS-BUSY"):
            await limits.acquire("read", 100)
        clock.seconds = 60
        await limits.acquire("read", 100)


async def test_quick_read_sends_one_request_at_a_time():
    events = []

    async def request():
        events.append("sent")
        await asyncio.sleep(0)
        events.append("received")

    with request_purpose("quick"):
        await gather_requests([request, request])
    assert events == ["sent", "received"] * 2


def test_quick_reads_do_not_change_the_page_size():
    sizes = PageSizes(ManualSystemClock())
    with pytest.raises(PageTimeout), sizes.requesting("result", 100):
        raise TimedOut("MM-SYS-LOST", "", "")
    with request_purpose("quick"):
        for _ in range(4):
            with sizes.requesting("result", 50):
                pass
        with pytest.raises(TimedOut), sizes.requesting("result", 50):
            raise TimedOut("MM-SYS-LOST", "", "")
    assert sizes.limit("result", 100) == 50


def test_quick_read_leaves_a_clock_jump_to_the_next_cycle():
    clock = ManualSystemClock()
    remote = RemoteClock(clock)
    remote.finished("result", clock.now(), 0)
    set_back = clock.now() - timedelta(hours=1)
    with request_purpose("quick"):
        assert not remote.backward_jump("result", set_back, 10)
        remote.finished("result", set_back, 10)
    assert remote.backward_jump("result", set_back, 20) > timedelta(hours=1)


async def test_fhir_cycle_and_quick_reads_do_not_share_their_version_caches():
    clinic = FhirClinic(patient(), overlap=1800.0)
    system = clinic.system

    async def refs(pages):
        return [record.ref async for page in pages for record in page.observations]

    async def quick_read():
        with request_purpose("quick"):
            return await refs(system.recent_changes("result", 60))

    with reading(known=no_records):
        clinic.put(observation("old"), report("Observation/old", id="old"))
        cursor = [page.cursor async for page in system.changes("result", None)][-1]
        clinic.server.now += timedelta(minutes=5)
        await system.probe()
        clinic.put(observation("new"), report("Observation/new", id="new"))
        assert set(await quick_read()) == {"new"}
        assert await quick_read() == []
        assert set(await refs(system.changes("result", cursor))) == {"new"}
