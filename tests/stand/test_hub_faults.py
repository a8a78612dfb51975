"""Tests for the faults that can be injected into the simulated FER hub, as the clinic observes them."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import pytest
from aiohttp import web
from lxml import etree
from tools.ports import free_port

from medmost_stand.data.rejection import RequestRejected
from medmost_stand.gosuslugi.fer.client import HubSession
from medmost_stand.gosuslugi.fer.envelope import V1, V2, build_response, parse
from medmost_stand.gosuslugi.fer.faults import NONEXISTENT_SLOT, HubFaultInjector
from stand.harness import Client, running_simulator

ANNA = "7756410834100001"
BORIS = "7756410834100019"
BOOKED = {
    "Session_ID": "s-1",
    "Book_Id_Mis": "b-1",
    "Status": {"Status_Code": "SUCCESS"},
    "Slot_Id": "adeaf34a-0000-4000-8000-000000000001",
    "Visit_Time": "2027-01-15T09:30:00+03:00",
}
BOOKED_V1 = {"Book_Id_Mis": "b-1", "Status_Code": "0"}


class FakeClinic:
    """A clinic endpoint that records each booking request and responds after a delay."""

    def __init__(self) -> None:
        self.requests: list[tuple[str, str]] = []  # the protocol namespace and the requested slot
        self.max_concurrent = self._active = 0
        self.delay_seconds = 0.02
        self.response = BOOKED

    async def handle(self, request: web.Request) -> web.Response:
        soap_request = parse(await request.read(), "")
        self.requests.append((soap_request.namespace, soap_request.text("Slot_Id")))
        self._active += 1
        self.max_concurrent = max(self.max_concurrent, self._active)
        await asyncio.sleep(self.delay_seconds)
        self._active -= 1
        self.last = soap_request
        body = build_response(soap_request, self.response if soap_request.namespace == V2 else BOOKED_V1)
        return web.Response(body=body, content_type="text/xml")

    @asynccontextmanager
    async def serve(self) -> AsyncIterator[str]:
        app = web.Application()
        port = free_port()
        app.router.add_post("/fer", self.handle)
        runner = web.AppRunner(app)
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", port).start()
        try:
            yield f"http://127.0.0.1:{port}/fer"
        finally:
            await runner.cleanup()


class FakeRequest:
    """A stand-in for a `PUT /stand/fer` request."""

    def __init__(self, body: Any) -> None:
        self._body = body

    async def json(self) -> Any:
        return self._body


async def book(faults: HubFaultInjector, url: str, slot: str, patient: str = ANNA) -> etree._Element:
    return await faults.call_method(HubSession(url), "CreateAppointment", {"Slot_Id": slot}, patient)


async def test_hub_repeats_requests_sends_them_concurrently_and_switches_version() -> None:
    clinic = FakeClinic()
    faults = HubFaultInjector()
    async with clinic.serve() as url:
        await book(faults, url, "t-1")
        assert clinic.requests == [(V2, "t-1")]
        await faults.configure(FakeRequest({"repeat": True, "dialect": 1}))
        await book(faults, url, "t-2")
        assert clinic.requests[1:] == [(V1, "t-2"), (V1, "t-2")]
        assert clinic.max_concurrent == 1
        await faults.configure(FakeRequest({"twice": True, "count": 2}))
        for _ in range(3):
            await book(faults, url, "t-3")
        assert clinic.requests[3:] == [(V2, "t-3")] * 5, "only the first two bookings are duplicated"
        assert clinic.max_concurrent == 2


async def test_hub_requests_a_slot_that_another_citizen_has_booked() -> None:
    clinic = FakeClinic()
    faults = HubFaultInjector()
    async with clinic.serve() as url:
        for patient in (ANNA, BORIS):
            await faults.configure(FakeRequest({"gone": True}))
            await book(faults, url, "t-1", patient)
            await book(faults, url, "t-2", patient)
        assert [slot for _, slot in clinic.requests] == [NONEXISTENT_SLOT, "t-2", "t-2", "t-2"]


@pytest.mark.parametrize(
    "response",
    [
        {"Session_ID": "s-1", "Status": BOOKED["Status"]} | BOOKED,
        BOOKED | {"Slot_Id": "4711.1799994600"},
        BOOKED | {"Room": ""},
    ],
)
async def test_hub_cancels_a_booking_whose_response_is_invalid(response: dict[str, Any]) -> None:
    clinic = FakeClinic()
    clinic.response = response
    async with clinic.serve() as url:
        with pytest.raises(RequestRejected, match="не соответствует схеме"):
            await book(HubFaultInjector(), url, "t-1")
    assert (clinic.last.method, clinic.last.text("Canceled_Reason")) == (
        "CancelAppointment",
        "ERROR_DATA_MIS",
    )


@pytest.mark.parametrize(
    ("method", "fields"),
    [
        ("GetPatientInfo", {"Error": {"errorDetail": {"errorCode": "ERROR_NO_DATA_FOUND"}}}),
        ("GetServicePostSpecsInfo", {"Post": {"Post_Id": "110", "Post_Name": "Терапевт"}}),
        ("GetMOResourceInfo", {"MO_Resource_List": {"MO_Available": {"MO_OID": "1.2"}}}),
        ("CancelAppointment", {"Status": {"Status_Code": "SUCCESS"}, "Book_Id_Mis": "b-1"}),
    ],
)
async def test_hub_rejects_the_responses_of_earlier_releases(method: str, fields: dict[str, Any]) -> None:
    clinic = FakeClinic()
    clinic.response = {"Session_ID": "s-1"} | fields
    async with clinic.serve() as url:
        with pytest.raises(RequestRejected, match="не соответствует схеме"):
            await HubSession(url).call_method(method, {})


async def test_hub_disconnects_before_the_response() -> None:
    clinic = FakeClinic()
    faults = HubFaultInjector()
    clinic.delay_seconds = 5
    async with clinic.serve() as url:
        await faults.configure(FakeRequest({"hang_up": 0.1}))
        with pytest.raises(RequestRejected, match="попробуйте позже"):
            await book(faults, url, "t-1")


async def test_endpoint_validates_and_returns_the_fault_settings() -> None:
    async with running_simulator(only="gosuslugi", hub=True) as simulator:
        client: Client = simulator["gosuslugi"]
        response = await client.call("PUT", "/stand/fer", {"hang_up": 0.5, "count": 2})
        assert response.status == 200
        assert (await client.call("GET", "/stand/fer")).json["next"]["hang_up"] == 0.5
        for invalid in ({"hang": 1}, {"dialect": 3}, {"count": 0}, {"hang_up": 0}, {"repeat": "yes"}, []):
            assert (await client.call("PUT", "/stand/fer", invalid)).status == 400
        assert (await client.call("GET", "/stand/fer")).json["next"]["count"] == 2
        assert (await client.call("PUT", "/stand/fer", {})).json["next"]["count"] == 1
