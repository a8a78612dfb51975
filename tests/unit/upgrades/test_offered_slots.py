"""The upgrade closes the slots that an earlier release has offered although citizens must not book them."""

from pathlib import Path
from unittest.mock import patch

import pytest

from medmost.domain.record import Side
from medmost.mapping import time_zones
from medmost.systems.fhir.normalize import directory as normalizers
from medmost.upgrades import offered_slots
from support.memory.fhir_clinic import FhirClinic, coded, directory, slot
from support.memory.fhir_upgrade import verify
from support.memory.patients import records, stops
from support.memory.upgrades import run_step


@pytest.mark.parametrize(
    ("offset", "code", "states"),
    [("+03:00", "WALKIN", {"level": 4}), ("+05:00", "ROUTINE", {"level": 1, "invalid": 3})],
)
async def test_offered_slots_are_closed(
    tmp_path: Path, offset: str, code: str, states: dict[str, int]
) -> None:
    times = [
        {"start": f"2030-03-05T{hour}:00:00{offset}", "end": f"2030-03-05T{hour}:15:00{offset}"}
        for hour in (10, 11, 12)
    ]
    offered = [slot(id=f"s{n}", appointmentType=coded(code), **time) for n, time in enumerate(times)]
    clinic = FhirClinic(*directory(), slot(), *offered)
    with pytest.MonkeyPatch.context() as earlier_release:
        earlier_release.setattr(time_zones, "_has_other_offset", lambda _: False)
        earlier_release.setattr(normalizers, "is_set_aside", lambda _: False)
        async with clinic.synchronized(tmp_path) as app:
            earlier_release.undo()
            assert [copy["status"] for copy in records(app, Side.GOSUSLUGI, "slot")] == ["free"] * 4
            with patch.object(offered_slots, "BATCH_SIZE", 2):
                await run_step(app, "upgrade.offered_slots")
            await app.synchronize()
            shown = sorted(copy["status"] for copy in records(app, Side.GOSUSLUGI, "slot"))
            assert (shown, await app.states("slot")) == (["closed"] * 3 + ["free"], states)
            assert (await verify(clinic, app, "slot"), await stops(app)) == (0, [])
