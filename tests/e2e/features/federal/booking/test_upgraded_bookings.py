"""Bookings that release 0.9.0 stored can be canceled by either side after the upgrade."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from support.e2e.hub_client import BY_HUB, Hub, everything_read, patient, visits
from support.e2e.hub_workers import StatusReceiver
from support.e2e.processes import MedmostService, Process, medmost, simulator_process, until, wait_until_ready
from support.paths import ROOT

pytestmark = pytest.mark.slow
RELEASE_0_9_0 = "9290810a"


async def test_bookings_of_release_0_9_0_are_canceled_by_either_side(tmp_path: Path) -> None:
    archive = subprocess.run(
        ["git", "-C", ROOT, "archive", RELEASE_0_9_0, "src"], capture_output=True, check=False
    )
    if archive.returncode:
        pytest.skip("this copy of the repository has no history")
    subprocess.run(["tar", "-x", "-C", tmp_path], input=archive.stdout, check=True)
    receiver = StatusReceiver()
    async with simulator_process(tmp_path, people=10) as systems, receiver.served() as url:
        systems.environ |= BY_HUB | {"MEDMOST_SYSTEMS__GOSUSLUGI__FER__HUB_URL": url}
        # Release 0.9.0 cannot load some of the current dictionaries, and booking needs none.
        shutil.rmtree(systems.folder / "dictionaries")
        before = set(await visits(systems))
        environ = os.environ | systems.environ | {"MEDMOST_CONFIG": str(systems.folder)}
        environ["PYTHONPATH"] = str(tmp_path / "src")
        process = Process("old", ["medmost.cli.main", "run"], tmp_path / "old.log", environ, alone=True)
        await process.start()
        try:
            await wait_until_ready(f"{systems.console}/health/live", process)
            old = MedmostService(process, systems.console, systems.session)
            await until(lambda: everything_read(old), "everything read", 180)
            hub = Hub(old, validates=False)
            await hub.call("GetPatientInfo", await patient(systems))
            slots = (await hub.free_times())[-2:]
            assert all("." in slot for slot in slots), "these must be the slot IDs of the old release"
            responses = [await hub.call("CreateAppointment", f"<Slot_Id>{slot}</Slot_Id>") for slot in slots]
        finally:
            await process.stop()
        by_citizen, by_clinic = (response.findtext(".//{*}Book_Id_Mis") for response in responses)

        async def is_reported():
            return by_clinic in receiver.ended

        async with medmost(systems, poll=(1, 1)) as service:
            response = await Hub(service).call(
                "CancelAppointment", f"<Book_Id_Mis>{by_citizen}</Book_Id_Mis>"
            )
            assert response.findtext(".//{*}Status_Code") == "SUCCESS"
            created = [visit for ref, visit in (await visits(systems)).items() if ref not in before]
            first, second = sorted(created, key=lambda visit: visit["startTime"])
            assert (first["status"], second["status"]) == ("CANCELLED", "BOOKED")
            await systems.change("emias", "visits", second["id"], status="CANCELLED")
            await until(is_reported, "the hub receives the clinic's cancellation")
        assert receiver.ended == {by_clinic}
