"""Tests for the faults that can be injected into the simulated FER hub, as the clinic observes them."""

from __future__ import annotations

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
from medmost_stand.gosuslugi.fer.faults import HubFaultInjector
from stand.harness import Client, running_simulator

ANNA = "7756410834100001"
BORIS = "7756410834100019"


class FakeClinic:
    """A clinic endpoint that records each booking request and responds after a delay."""

    def __init__(self) -> None:
        self.requests: list[tuple[str, str]] = []  # the protocol namespace and the requested slot
        self.max_concurrent = self._active = 0
        self.delay_seconds = 0.02

    async def handle(self, request: web.Request) -> web.Response:
        soap_request = parse(await request.read(), "")
        self.requests.append((soap_request.namespace, soap_request.text("Slot_Id")))
        self._active += 1
        self.max_concurrent = max(self.max_concurrent, self._active)
        await asyncio.sleep(self.delay_seconds)
        self._active -= 1
        body = build_response(soap_request, {"Status_Code": "SUCCESS", "Book_Id_Mis": "b-1"})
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
        assert [slot for _, slot in clinic.requests] == ["0", "t-2", "t-2", "t-2"]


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
