"""Tests for booking and canceling through the hub, with medmost and the simulator on real sockets."""

import asyncio
from pathlib import Path

import aiohttp
import pytest
import zeep
from lxml import etree

from support.e2e.hub_client import BY_HUB, Hub, everything_read, patient, visits
from support.e2e.processes import MedmostService, Systems, medmost, run_operation, simulator_process, until

pytestmark = pytest.mark.slow


@pytest.mark.smoke
async def test_booking_and_cancellation_work_and_abandoned_booking_is_undone(tmp_path: Path) -> None:
    async with (
        simulator_process(tmp_path, people=10) as systems,
        medmost(systems, poll=(3, 3), **BY_HUB) as service,
    ):
        hub = Hub(service)

        await until(lambda: everything_read(service), "everything read", 60)
        before = set(await visits(systems))
        assert (await hub.call("GetPatientInfo", await patient(systems))).findtext(".//{*}Patient_Id")
        first, second, *_ = await hub.free_times()
        booked = await hub.call("CreateAppointment", f"<Slot_Id>{first}</Slot_Id>")
        assert booked.findtext(".//{*}Status_Code") == "SUCCESS", etree.tostring(booked, encoding="unicode")
        (created_ref,) = set(await visits(systems)) - before
        assert (await visits(systems))[created_ref]["status"] == "BOOKED"
        booking = f"<Book_Id_Mis>{booked.findtext('.//{*}Book_Id_Mis')}</Book_Id_Mis>"
        cancelled = await hub.call("CancelAppointment", booking)
        assert cancelled.findtext(".//{*}Status_Code") == "SUCCESS"
        assert (await visits(systems))[created_ref]["status"] == "CANCELLED"

        await systems.faults(
            "emias", {"method": "POST", "collection": "visits", "effect": "latency", "ms": 3000}
        )
        with pytest.raises(asyncio.TimeoutError):
            await hub.call("CreateAppointment", f"<Slot_Id>{second}</Slot_Id>", seconds=1)

        async def is_withdrawn() -> bool:
            fresh = [
                visit
                for ref, visit in (await visits(systems)).items()
                if ref not in before and ref != created_ref
            ]
            return bool(fresh) and all(visit["status"] in ("REJECTED", "CANCELLED") for visit in fresh)

        await until(is_withdrawn, "the unconfirmed visit is canceled", 30)
        summary = await run_operation(systems, "bookings.show")
        counts = {(entry["act"], entry["outcome"]): entry["number"] for entry in summary["counts"]}
        assert counts == {("book", "done"): 1, ("cancel", "done"): 1, ("book", "hung_up"): 1}
        assert summary["called_off"] == 1
        assert "Госуслуги не дождались ответа" in await fetch_systems_page(service, systems)


async def test_stock_client_books_and_cancels_from_the_wsdl(tmp_path: Path) -> None:
    def book_and_cancel(url: str, patient_data: dict[str, str]) -> list[str]:
        with zeep.Client(f"{url}/fer/ErWebService?wsdl") as client:
            service = client.service
            session = {"Session_ID": "zeep"}
            assert service.GetPatientInfo(**session, Patient_Data=patient_data).Patient_Id
            clinics = [clinic.MO_OID for clinic in service.GetMOInfoExtended(**session).MO_List.MO]
            resources = service.GetMOResourceInfo(**session, MO_OID_List={"MO_OID": clinics}).MO_Resource_List
            doctors = [
                item for clinic in resources.MO_Available for item in clinic.Resource_Available.Resource
            ]
            snils = next(doctor.Specialist.SNILS for doctor in doctors if doctor.Available_Dates)
            slot = service.GetScheduleInfo(**session, Specialist_SNILS=snils).Schedule.Slots[-1]
            booked = service.CreateAppointment(**session, Slot_Id=slot.Slot_Id)
            assert booked.Visit_Time == slot.VisitTime
            canceled = service.CancelAppointment(Book_Id_Mis=booked.Book_Id_Mis)
        return [booked.Status.Status_Code, canceled.Status_Code]

    async with (
        simulator_process(tmp_path, people=10) as systems,
        medmost(systems, poll=(3, 3), **BY_HUB) as server,
    ):
        await until(lambda: everything_read(server), "everything read", 60)
        before = set(await visits(systems))
        patient_data = {element.tag: element.text for element in etree.fromstring(await patient(systems))}
        assert await asyncio.to_thread(book_and_cancel, server.url, patient_data) == ["SUCCESS", "SUCCESS"]
        assert [visit["status"] for ref, visit in (await visits(systems)).items() if ref not in before] == [
            "CANCELLED"
        ]


async def test_kill_during_booking_leaves_no_active_visit(tmp_path: Path) -> None:
    async with simulator_process(tmp_path, people=10) as systems:
        async with medmost(systems, poll=(3, 3), **BY_HUB) as service:
            hub = Hub(service)
            await until(lambda: everything_read(service), "everything read", 60)
            await hub.call("GetPatientInfo", await patient(systems))
            slot = (await hub.free_times())[0]
            before = set(await visits(systems))
            await systems.faults("emias", {"method": "POST", "path": "/api/v1/visits", "effect": "slow-drip"})
            calling = asyncio.create_task(hub.call("CreateAppointment", f"<Slot_Id>{slot}</Slot_Id>"))

            async def booked() -> bool:
                return set(await visits(systems)) != before

            await until(booked, "the visit in EMIAS, whose response is still in transit")
            await service.process.kill()
            with pytest.raises(aiohttp.ClientError):
                await calling
        await systems.faults("emias")

        async def called_off() -> bool:
            new_visits = [visit for ref, visit in (await visits(systems)).items() if ref not in before]
            return bool(new_visits) and all(
                observation["status"] in ("REJECTED", "CANCELLED") for observation in new_visits
            )

        async with medmost(systems, poll=(3, 3), **BY_HUB):
            await until(called_off, "the unconfirmed visit is canceled", 60)


async def fetch_systems_page(service: MedmostService, systems: Systems) -> str:
    """Return the console's systems page as an operator sees it."""
    await run_operation(systems, "user.add", name="ann", role="operator", password="Stand-pult-1")
    login = {"name": "ann", "password": "Stand-pult-1"}
    async with service.session.post(f"{service.url}/api/v1/session", json=login) as response:
        token = (await response.json())["token"]
    headers = {"Authorization": f"Bearer {token}", "Accept": "text/html"}
    async with service.session.get(f"{service.url}/systems", headers=headers) as response:
        assert response.status == 200
        return await response.text()
