"""The stand's hub makes mistakes when it is told to: the clinic's side sees each of them."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import pytest
from aiohttp import web
from lxml import etree

from medmost_stand.gosuslugi.fer.client import Dialogue
from medmost_stand.gosuslugi.fer.envelope import V1, V2, answer, parse
from medmost_stand.gosuslugi.fer.troubles import HubTroubles
from medmost_stand.refusal import Refusal
from stand.running import Client, running_stand
from support.ports import free_port

ANNA, BORIS = "7756410834100001", "7756410834100019"


class ClinicSide:
    """Answers a booking after a while, and keeps what it was asked."""

    def __init__(self) -> None:
        self.asked: list[tuple[str, str]] = []  # the version's namespace, and the time asked for
        self.at_once = self._open = 0
        self.takes = 0.02

    async def answers(self, request: web.Request) -> web.Response:
        question = parse(await request.read(), "")
        self.asked.append((question.namespace, question.text("Slot_Id")))
        self._open += 1
        self.at_once = max(self.at_once, self._open)
        await asyncio.sleep(self.takes)
        self._open -= 1
        body = answer(question, {"Status_Code": "SUCCESS", "Book_Id_Mis": "b-1"})
        return web.Response(body=body, content_type="text/xml")

    @asynccontextmanager
    async def served(self) -> AsyncIterator[str]:
        app, port = web.Application(), free_port()
        app.router.add_post("/fer", self.answers)
        runner = web.AppRunner(app)
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", port).start()
        try:
            yield f"http://127.0.0.1:{port}/fer"
        finally:
            await runner.cleanup()


class Told:
    """A call of `PUT /stand/fer`."""

    def __init__(self, body: Any) -> None:
        self._body = body

    async def json(self) -> Any:
        return self._body


async def book(troubles: HubTroubles, url: str, slot: str, patient: str = ANNA) -> etree._Element:
    return await troubles.ask(Dialogue(url), "CreateAppointment", {"Slot_Id": slot}, patient)


async def test_hub_repeats_doubles_and_speaks_the_other_version() -> None:
    clinic, troubles = ClinicSide(), HubTroubles()
    async with clinic.served() as url:
        await book(troubles, url, "t-1")
        assert clinic.asked == [(V2, "t-1")]
        await troubles.tell(Told({"repeat": True, "dialect": 1}))
        await book(troubles, url, "t-2")
        assert clinic.asked[1:] == [(V1, "t-2"), (V1, "t-2")]
        assert clinic.at_once == 1
        await troubles.tell(Told({"twice": True, "count": 2}))
        for _ in range(3):
            await book(troubles, url, "t-3")
        assert clinic.asked[3:] == [(V2, "t-3")] * 5, "two acts are doubled, the third is not"
        assert clinic.at_once == 2


async def test_hub_asks_for_a_time_that_another_citizen_has() -> None:
    clinic, troubles = ClinicSide(), HubTroubles()
    async with clinic.served() as url:
        for patient in (ANNA, BORIS):
            await troubles.tell(Told({"gone": True}))
            await book(troubles, url, "t-1", patient)
            await book(troubles, url, "t-2", patient)
        assert [slot for _, slot in clinic.asked] == ["0", "t-2", "t-2", "t-2"]


async def test_hub_hangs_up() -> None:
    clinic, troubles = ClinicSide(), HubTroubles()
    clinic.takes = 5
    async with clinic.served() as url:
        await troubles.tell(Told({"hang_up": 0.1}))
        with pytest.raises(Refusal, match="попробуйте позже"):
            await book(troubles, url, "t-1")


async def test_route_takes_what_it_knows_and_shows_it() -> None:
    async with running_stand(only="gosuslugi", hub=True) as running:
        client: Client = running["gosuslugi"]
        told = await client.call("PUT", "/stand/fer", {"hang_up": 0.5, "count": 2})
        assert told.status == 200
        assert (await client.call("GET", "/stand/fer")).json["next"]["hang_up"] == 0.5
        for wrong in ({"hang": 1}, {"dialect": 3}, {"count": 0}, {"hang_up": 0}, {"repeat": "yes"}, []):
            assert (await client.call("PUT", "/stand/fer", wrong)).status == 400
        assert (await client.call("GET", "/stand/fer")).json["next"]["count"] == 2
        assert (await client.call("PUT", "/stand/fer", {})).json["next"]["count"] == 1
