"""The number of requests and downloads that polling and booking need on a FHIR server."""

from __future__ import annotations

from datetime import timedelta

import pytest

from medmost.domain.record import Side
from medmost.systems.clock import MachineClock
from medmost.systems.contract import Cursor, no_records, reading
from support.memory.fhir_clinic import (
    BOOKING,
    MAPPINGS,
    Clinic,
    appointment,
    directory,
    observation,
    patient,
    ref,
    report,
    slot,
)


async def poll(clinic: Clinic, cursor: Cursor | None) -> tuple[Cursor | None, list[str], int]:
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
    clinic = Clinic(patient(), overlap=1800.0, page_size=200)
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
    clinic = Clinic(patient(), overlap=1800.0)
    start, __, __ = await poll(clinic, None)
    clinic.put(observation(valueInteger=1), report("Observation/o", id="old"))
    cursor, __, __ = await poll(clinic, start)
    clinic.put(observation(valueInteger=2), report("Observation/o", id="new"))
    assert set((await poll(clinic, cursor))[1]) == {"old", "new"}
    assert set((await poll(clinic, start))[1]) == {"old", "new"}


@pytest.mark.parametrize("count", [30, 300])
async def test_booking_downloads_nothing_about_other_patients(count: int) -> None:
    clinic = Clinic(*directory(), patient(), slot())
    for id_ in (f"other{number}" for number in range(count)):
        links = {"slot": [ref(f"Slot/{id_}")], "participant": [{"actor": ref(f"Patient/{id_}")}]}
        clinic.put(patient(id_, identifier=None), appointment(id=id_, **links))
    natural = MAPPINGS["visit"].write(Side.EMIAS, BOOKING, None)
    assert await clinic.system.find("visit", natural=natural) == []
    visit = await clinic.create("visit", BOOKING)
    assert len(clinic.server.requested_urls) <= 25
    assert [record.ref for record in await clinic.system.find("visit", natural=natural)] == [visit.ref]
    assert not [id_ for id_ in clinic.server.found_ids if id_.startswith("other")]
