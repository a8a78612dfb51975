"""By the stage of visits, medmost answers the hub or passes its calls on, word for word."""

from __future__ import annotations

from asyncio import Event
from pathlib import Path

import pytest

from medmost.config.settings import Gate
from medmost.domain.errors import Transient
from medmost.features.stages import gate
from medmost.store.controls import stages
from medmost.systems.http.transport import HttpResponse
from medmost.systems.soap.envelope import IncomingCall, enveloped
from support.fakes.fer_hub import ANNA, BORIS, Said, answering, at, at_gosuslugi, booking_town, record, visits
from support.memory.app import Town


class Other:
    """The service that answered the hub until now."""

    def __init__(self) -> None:
        self.asked: list[bytes] = []
        self.away, self.arrived = False, False

    async def send(self, body: bytes, headers: dict[str, str]) -> HttpResponse:
        if self.away:
            raise Transient("MM-SYS-UNREACHABLE", "нет соединения", "no connection", arrived=self.arrived)
        self.asked.append(body)
        return HttpResponse(200, {"Content-Type": "text/xml"}, b"<other/>")


def by_other(said: Said) -> bool:
    return said.answer.body == b"<other/>"


async def set_stage(here: Town, stage: str) -> None:
    await here.database.write(lambda tx: stages.set_stage(tx, "visit", stage))


@pytest.mark.parametrize("stage", ["stopped", "observe", "double-entry"])
async def test_other_service_answers_until_medmost_may(tmp_path: Path, stage: str) -> None:
    async with booking_town(tmp_path) as (here, plain):
        other = Other()
        hub = answering(here, plain.line, forward=other)
        await set_stage(here, stage)
        answers = [await hub.knows(ANNA), await hub.call("GetMOInfoExtended"), await hub.book("sch-1.5")]
        answers += [await hub.cancel("77-1"), await hub.call("GetReferralInfo")]
        assert all(map(by_other, answers))
        assert b"GetPatientInfoRequest" in other.asked[0]


async def test_without_another_service_there_is_no_free_time(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (here, hub):
        await hub.knows(ANNA)
        slot = (await hub.free_times())[0]
        await set_stage(here, "observe")
        assert (await hub.free_times(), (await hub.book(slot)).code) == ([], "ERROR_TRY_LATER")
        assert visits(here) == []


async def test_roll_out_divides_the_patients(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (here, plain):
        hub = answering(here, plain.line, forward=Other())
        query = "SELECT id, bucket FROM pair WHERE kind = 'policy' ORDER BY bucket"
        (low, _), _ = await here.database.read(lambda tx: tx.execute(query).fetchall())
        await here.database.write(
            lambda tx: tx.execute("UPDATE pair SET bucket = 9000 WHERE id != ?", (low,))
        )
        await here.database.write(lambda tx: tx.execute("UPDATE pair SET bucket = 10 WHERE id = ?", (low,)))
        await set_stage(here, "roll-out:25")
        found = {who: by_other(await hub.knows(who, session=who)) for who in (ANNA, BORIS)}
        assert sorted(found.values()) == [False, True]
        for who, others in found.items():
            assert by_other(await hub.call("GetMOInfoExtended", session=who)) == others


async def test_service_that_is_away_is_told_as_later(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (here, plain):
        other = Other()
        other.away = True
        await set_stage(here, "observe")
        assert (await answering(here, plain.line, forward=other).knows(ANNA)).code == "ERROR_TRY_LATER"


async def test_booking_whose_answer_is_lost_is_not_refused(tmp_path: Path) -> None:
    """The other service may have booked: the hub hears from medmost what it would hear without it."""
    async with booking_town(tmp_path) as (here, plain):
        other = Other()
        other.away = other.arrived = True
        await set_stage(here, "observe")
        hub = answering(here, plain.line, forward=other)
        call = IncomingCall({}, enveloped("<CreateAppointmentRequest/>"), "127.0.0.1", Event())
        answer = await hub.door(call)
        assert (answer.status, answer.body) == (504, b"")


async def test_what_is_no_call_gets_a_fault(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (_, hub):
        answer = Said(await hub.door(IncomingCall({}, b"<x/>", "127.0.0.1", Event())))
        assert (answer.answer.status, answer.one("faultstring")) == (
            400,
            "the message is not a SOAP envelope",
        )


# ---------------------------------------------------------------- the trial
class Answering(Other):
    """The other service with answers of its own: its names of times are not medmost's."""

    def __init__(self, starts: str) -> None:
        super().__init__()
        self.starts = starts

    async def send(self, body: bytes, headers: dict[str, str]) -> HttpResponse:
        answers = {
            b"GetPatientInfo": "<Patient_Id>p-1</Patient_Id>",
            b"GetScheduleInfo": f"<Slots><Slot_Id>x-7</Slot_Id><VisitTime>{self.starts}</VisitTime></Slots>",
            b"CreateAppointment": "<Status_Code>SUCCESS</Status_Code><Book_Id_Mis>77-1</Book_Id_Mis>",
            b"CancelAppointment": "<Status_Code>SUCCESS</Status_Code>",
        }
        told = next(answer for name, answer in answers.items() if name in body)
        return HttpResponse(200, {"Content-Type": "text/xml"}, enveloped(f"<Answer>{told}</Answer>"))


async def test_passing_bookings_are_compared_with_what_the_clinic_enters(tmp_path: Path) -> None:
    async with booking_town(tmp_path) as (here, plain):
        await set_stage(here, "double-entry")
        await here.database.write(lambda tx: gate.begin(tx, here.context, Gate(), "visit", "ann"))
        await here.database.write(
            lambda tx: tx.execute("UPDATE trial SET began_at = 0")
        )  # EMIAS has a clock of its own
        starts = at(None, 25)
        hub = answering(here, plain.line, forward=Answering(starts))
        await hub.knows(ANNA)
        await hub.free_times()
        assert (await hub.book("x-7")).booking == "77-1"
        assert (await here.states("visit"), visits(here)) == ({"behind": 1}, [])
        entered = record("visit", policy_number=ANNA, starts_at=starts, ends_at=at(None, 26), room="7")
        here.emias.put("visit", entered)
        await here.settles()
        (compared,) = await here.database.read(
            lambda tx: tx.execute("SELECT source, operation, answered FROM comparison").fetchall()
        )
        assert compared == ("gosuslugi", "create", 1)  # what differs waits for people, like any double entry
        assert (await hub.cancel("77-1")).code == "SUCCESS"
        shown = await at_gosuslugi(here, "77-1")
        assert shown is not None
        assert (shown.doc or {})["Статус записи"] == "Отменена"
        assert len(here.emias.written("visit")) == 0
