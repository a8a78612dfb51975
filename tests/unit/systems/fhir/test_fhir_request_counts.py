"""The number of requests and downloads that polling and booking need on a FHIR server."""

from datetime import timedelta
from pathlib import Path

import pytest

from medmost.domain.record import Side
from medmost.store.records.reads import memberships
from medmost.systems.clock import MachineClock
from medmost.systems.contract import Cursor, no_records, reading
from support.memory.fhir_clinic import (
    BOOKING,
    MAPPINGS,
    FhirClinic,
    appointment,
    directory,
    observation,
    patient,
    ref,
    report,
    slot,
)
from support.memory.fhir_offices import offices, place, schedule, slot_of

pytestmark = pytest.mark.slow


async def poll(clinic: FhirClinic, cursor: Cursor | None) -> tuple[Cursor | None, list[str], int]:
    """Run a cycle, and return its cursor, the IDs of its records and the number of requests."""
    clinic.server.requested_urls.clear()
    with reading(known=no_records):
        pages = [page async for page in clinic.system.changes("result", cursor)]
    refs = [record.ref for page in pages for record in page.observations]
    return pages[-1].cursor, refs, len(clinic.server.requested_urls)


@pytest.mark.parametrize("count", [40, 400])
async def test_requests_per_new_and_unchanged_report(count: int, monkeypatch: pytest.MonkeyPatch) -> None:
    # The server's clock advances only on writes. During a slow cycle, it would appear to have been set back.
    monkeypatch.setattr(MachineClock, "monotonic", lambda _: 0.0)
    clinic = FhirClinic(patient(), overlap=1800.0, page_size=200)
    server = clinic.server
    server.tick = timedelta(milliseconds=10)
    server.page_size = 200
    server.lists_updates = True
    cursor = None
    for __ in range(3):
        cursor, __, idle = await poll(clinic, cursor)
    for number in range(count):
        ids = [f"o{number}-{index}" for index in range(10)]
        clinic.put(*(observation(id_, valueInteger=1) for id_ in ids))
        clinic.put(report(*(f"Observation/{id_}" for id_ in ids), id=f"r{number}"))
    cursor, refs, requests = await poll(clinic, cursor)
    assert len(refs) == count
    assert requests - idle <= 0.4 * count
    __, refs, requests = await poll(clinic, cursor)
    assert refs == []
    assert requests - idle <= 0.15 * count


async def test_shared_observations_and_rewound_cursors_are_not_skipped() -> None:
    clinic = FhirClinic(patient(), overlap=1800.0)
    start, __, __ = await poll(clinic, None)
    clinic.put(observation(valueInteger=1), report("Observation/o", id="old"))
    cursor, __, __ = await poll(clinic, start)
    clinic.put(observation(valueInteger=2), report("Observation/o", id="new"))
    assert set((await poll(clinic, cursor))[1]) == {"old", "new"}
    assert set((await poll(clinic, start))[1]) == {"old", "new"}


@pytest.mark.parametrize("count", [30, 300])
async def test_booking_downloads_nothing_about_other_patients(count: int) -> None:
    clinic = FhirClinic(*directory(), patient(), slot())
    for id_ in (f"other{number}" for number in range(count)):
        links = {"slot": [ref(f"Slot/{id_}")], "participant": [{"actor": ref(f"Patient/{id_}")}]}
        clinic.put(patient(id_, identifier=None), appointment(id=id_, **links))
    natural = MAPPINGS["visit"].write(Side.EMIAS, BOOKING, None)
    assert await clinic.system.find("visit", natural=natural) == []
    visit = await clinic.create("visit", BOOKING)
    assert len(clinic.server.requested_urls) <= 25
    assert [record.ref for record in await clinic.system.find("visit", natural=natural)] == [visit.ref]
    assert not [id_ for id_ in clinic.server.found_ids if id_.startswith("other")]


async def test_cost_of_a_booking_does_not_grow_with_past_schedules(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    seen: list[str] = []
    by_members = memberships.by_members
    monkeypatch.setattr(memberships, "by_members", lambda tx, keys: seen.extend(keys) or by_members(tx, keys))
    clinic = FhirClinic(*offices(), slot_of(1, "09:00"), slot_of(1, "09:15"), slot_of(1, "09:30"))
    clinic.server.page_size = 200
    key_counts = []
    async with clinic.synchronized(tmp_path) as app:
        for count, clock in ((0, "09:00"), (30, "09:15"), (45, "09:30")):
            clinic.put(*(schedule(1) | {"id": f"day{number}"} for number in range(count)))
            await app.engine.poll_once()
            seen.clear()
            clinic.server.requested_urls.clear()
            booking = BOOKING | place(1, clock)
            await clinic.system.find("visit", natural=MAPPINGS["visit"].write(Side.EMIAS, booking, None))
            await clinic.create("visit", booking, f"mm-{clock}")
            # The probe for Coverage adds one request each minute.
            assert sum("/Coverage" not in url for url in clinic.server.requested_urls) == 17
            key_counts.append(len(seen))
    assert key_counts[1] == key_counts[2]
