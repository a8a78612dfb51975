"""Depending on the rollout stage of visits, medmost handles hub requests or forwards them unchanged."""

from asyncio import Event
from pathlib import Path
from typing import Any

import pytest

from medmost.config.settings import GateSettings
from medmost.domain.errors import Transient
from medmost.domain.record import Side
from medmost.features.daily_work.tasks import snapshot
from medmost.features.rollout.stages import gate
from medmost.store.controls import stages
from medmost.sync.pairs.appointments.forwarded_bookings import is_copy_outdated
from medmost.sync.pairs.working_set import WorkingSet
from medmost.systems.http.transport import HttpResponse
from medmost.systems.soap.envelope import CONTENT_TYPES, IncomingCall, build_envelope, read_message
from support.fakes.fer_hub import (
    ANNA,
    BORIS,
    HubResponse,
    at,
    at_gosuslugi,
    booking_env,
    connect_hub,
    record,
    visits,
)
from support.memory.app import MemoryEnv
from support.memory.double_entry import DEMO, Clerks


class ExistingService:
    """A fake of the booking service that handled the hub's requests before medmost."""

    def __init__(self) -> None:
        self.requests: list[bytes] = []
        self.unreachable = False
        self.arrived = False

    async def send(self, body: bytes, headers: dict[str, str]) -> HttpResponse:
        if self.unreachable:
            raise Transient("MM-SYS-UNREACHABLE", "нет соединения", "no connection", arrived=self.arrived)
        self.requests.append(body)
        return HttpResponse(200, {"Content-Type": "text/xml"}, b"<other/>")


def was_forwarded(response: HubResponse) -> bool:
    return response.response.body == b"<other/>"


async def set_stage(env: MemoryEnv, stage: str) -> None:
    await env.database.write(lambda tx: stages.set_stage(tx, "visit", stage))


@pytest.mark.parametrize("stage", ["stopped", "observe", "double-entry"])
async def test_requests_are_forwarded_before_rollout(tmp_path: Path, stage: str) -> None:
    async with booking_env(tmp_path) as (env, default_hub):
        service = ExistingService()
        hub = connect_hub(env, default_hub.client, forward=service)
        await set_stage(env, stage)
        responses = [await hub.identify(ANNA), await hub.call("GetMOInfoExtended"), await hub.book("sch-1.5")]
        responses += [await hub.cancel("77-1"), await hub.call("GetReferralInfo")]
        assert all(map(was_forwarded, responses))
        assert b"GetPatientInfoRequest" in service.requests[0]


async def test_no_slots_are_offered_before_rollout_without_an_existing_service(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        slot = (await hub.free_times())[0]
        await set_stage(env, "observe")
        assert (await hub.free_times(), (await hub.book(slot)).code) == ([], "INTERNAL_ERROR")
        assert visits(env) == []


async def test_partial_rollout_splits_patients_between_services(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, default_hub):
        hub = connect_hub(env, default_hub.client, forward=ExistingService())
        query = "SELECT id, bucket FROM pair WHERE kind = 'policy' ORDER BY bucket"
        (first_id, _), _ = await env.database.read(lambda tx: tx.execute(query).fetchall())
        await env.database.write(
            lambda tx: tx.execute("UPDATE pair SET bucket = 9000 WHERE id != ?", (first_id,))
        )
        await env.database.write(
            lambda tx: tx.execute("UPDATE pair SET bucket = 10 WHERE id = ?", (first_id,))
        )
        await set_stage(env, "roll-out:25")
        forwarded = {
            patient: was_forwarded(await hub.identify(patient, session=patient)) for patient in (ANNA, BORIS)
        }
        assert sorted(forwarded.values()) == [False, True]
        for patient, expected in forwarded.items():
            assert was_forwarded(await hub.call("GetMOInfoExtended", session=patient)) == expected


async def test_unsupported_requests_are_forwarded_if_the_session_can_be_known(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, default_hub):
        hub = connect_hub(env, default_hub.client, forward=ExistingService())
        assert not was_forwarded(await hub.identify(ANNA))
        service = "<Service_Specialty><Specialty_Id>35</Specialty_Id></Service_Specialty>"
        queries = [
            ("GetMOInfoExtended", service),
            ("GetMOInfoExtended", "<Booking_Type>VACCINATION</Booking_Type>"),
            ("GetScheduleInfo", "<Room_OID>1.2.3</Room_OID>"),
        ]
        for query in queries:  # the existing service has not seen medmost's session
            assert (await hub.call(*query)).code == "UNDEFINED_ERROR"
            assert was_forwarded(await hub.call(*query, session="other"))
        assert was_forwarded(await hub.call("GetReferralInfo"))
        assert was_forwarded(await hub.call("GetMOResourceInfo", f"{service}<Referral_Id>7</Referral_Id>"))
        assert was_forwarded(await hub.call("GetPatientInfo", "<Pass_referral>1</Pass_referral>"))
        for query in queries:
            assert was_forwarded(await hub.call(*query))


async def test_unreachable_service_returns_try_later(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (env, default_hub):
        service = ExistingService()
        service.unreachable = True
        await set_stage(env, "observe")
        assert (
            await connect_hub(env, default_hub.client, forward=service).identify(ANNA)
        ).code == "INTERNAL_ERROR"


async def test_forwarded_booking_with_lost_response_is_not_rejected(tmp_path: Path) -> None:
    """The existing service may have booked the visit, so the hub gets a timeout and not a rejection."""
    async with booking_env(tmp_path) as (env, default_hub):
        service = ExistingService()
        service.unreachable = service.arrived = True
        await set_stage(env, "observe")
        hub = connect_hub(env, default_hub.client, forward=service)
        call = IncomingCall({}, build_envelope("<CreateAppointmentRequest/>"), "127.0.0.1", Event())
        response = await hub.endpoint(call)
        assert (response.status, response.body) == (504, b"")


async def test_non_soap_request_gets_a_fault(tmp_path: Path) -> None:
    async with booking_env(tmp_path) as (_, hub):
        response = HubResponse(await hub.endpoint(IncomingCall({}, b"<x/>", "127.0.0.1", Event())))
        assert (response.response.status, response.first("faultstring")) == (
            500,
            "the message is not a SOAP envelope",
        )


async def test_unknown_soap_version_gets_its_own_fault(tmp_path: Path) -> None:
    body = b'<Envelope xmlns="http://www.w3.org/2001/12/soap-envelope"><Body><x/></Body></Envelope>'
    async with booking_env(tmp_path) as (_, hub):
        for headers, element in (({}, "faultcode"), ({"content-type": "application/soap+xml"}, "Value")):
            response = HubResponse(await hub.endpoint(IncomingCall(headers, body, "127.0.0.1", Event())))
            assert (response.response.status, response.first(element)) == (500, "s:VersionMismatch")


@pytest.mark.parametrize(("version", "status"), [("1.1", 500), ("1.2", 400)])
async def test_fault_has_the_version_of_its_request(tmp_path: Path, version: Any, status: int) -> None:
    requests = [
        ({}, build_envelope("", version)),
        ({"content-type": "text/xml"}, build_envelope("<unclosed>", version)),
        ({"content-type": CONTENT_TYPES[version]}, b""),
    ]
    async with booking_env(tmp_path) as (_, hub):
        for headers, body in requests:
            for address, expected in (("127.0.0.1", status), ("192.0.2.7", 403)):
                response = await hub.endpoint(IncomingCall(headers, body, address, Event()))
                assert (response.status, response.content_type) == (expected, CONTENT_TYPES[version])
                assert read_message(response.body).version == version


# ---------------------------------------------------------------- double entry
class RespondingService(ExistingService):
    """An existing service that returns real responses, with slot IDs that differ from medmost's."""

    def __init__(self, starts: str, success: str) -> None:
        super().__init__()
        self.success = success
        self.starts = starts

    async def send(self, body: bytes, headers: dict[str, str]) -> HttpResponse:
        responses = {
            b"GetPatientInfo": "<Patient_Id>p-1</Patient_Id>",
            b"GetScheduleInfo": f"<Slots><Slot_Id>x-7</Slot_Id><VisitTime>{self.starts}</VisitTime></Slots>",
            b"CreateAppointment": f"<Status_Code>{self.success}</Status_Code><Book_Id_Mis>77-1</Book_Id_Mis>",
            b"CancelAppointment": f"<Status_Code>{self.success}</Status_Code>",
        }
        content = next(response for name, response in responses.items() if name in body)
        return HttpResponse(200, {"Content-Type": "text/xml"}, build_envelope(f"<Other>{content}</Other>"))


@pytest.mark.parametrize("success", ["SUCCESS", "0"])
async def test_forwarded_bookings_are_compared_with_the_clinics_entries(tmp_path: Path, success: str) -> None:
    async with booking_env(tmp_path) as (env, default_hub):
        await set_stage(env, "double-entry")
        await env.database.write(lambda tx: gate.start_round(tx, env.context, GateSettings(), "visit", "ann"))
        await env.database.write(
            lambda tx: tx.execute("UPDATE trial SET began_at = 0")
        )  # EMIAS has its own clock
        starts = at(None, 25)
        hub = connect_hub(env, default_hub.client, forward=RespondingService(starts, success))
        await hub.identify(ANNA)
        await hub.free_times()
        assert (await hub.book("x-7")).booking == "77-1"
        assert (await env.states("visit"), visits(env)) == ({"behind": 1}, [])
        visit = record("visit", policy_number=ANNA, starts_at=starts, ends_at=at(None, 26), room="7")
        env.emias.put("visit", visit)
        await env.synchronize()
        (comparison,) = await env.database.read(
            lambda tx: tx.execute("SELECT source, operation, answered FROM comparison").fetchall()
        )
        assert comparison == ("gosuslugi", "create", 1)  # differences await review, as in any double entry
        assert (await hub.cancel("77-1")).code == success
        observation = await at_gosuslugi(env, "77-1")
        assert observation is not None
        assert (observation.doc or {})["Статус записи"] == "Отменена"
        assert len(env.emias.written("visit")) == 0


async def outdated_copies(env):
    """Return the count in `status`, and what the patient's and the citizen's pages say of the only visit."""

    def read(tx):
        ids = [id_ for (id_,) in tx.execute("SELECT id FROM pair WHERE kind = 'visit'")]
        (row,) = env.context.load_pairs(tx, ids).values()
        count = snapshot.take(tx, env.engine).counts.outdated_copies
        return count, is_copy_outdated(WorkingSet(tx, env.context), row)

    return await env.database.read(read)


async def test_forwarded_booking_needs_no_review(tmp_path):
    async with booking_env(tmp_path) as (env, default_hub):
        await env.link(ANNA)
        staff = Clerks(env, DEMO)
        await staff.stage("visit", "double-entry")
        await env.database.write(lambda tx: tx.execute("UPDATE trial SET began_at = 0"))  # EMIAS' own clock
        await env.database.write(lambda tx: tx.execute("UPDATE link SET created_at = 0"))
        starts = at(None, 25)
        hub = connect_hub(env, default_hub.client, forward=RespondingService(starts, "SUCCESS"))
        await hub.identify(ANNA)
        await hub.free_times()
        await hub.book("x-7")
        visit = {"policy_number": ANNA, "starts_at": starts, "ends_at": at(None, 26), "speciality_name": None}
        visit |= dict.fromkeys(("comment", "cancel_reason", "visit_form", "patient_instructions"))
        ref = env.emias.put("visit", record("visit", **visit, status="booked"))
        await env.synchronize()
        env.emias.edit("visit", ref, **record("visit", **visit, status="cancelled"))
        await env.synchronize()
        assert (len(await staff.comparisons("equal")), await staff.comparisons("waiting")) == (1, [])
        assert await outdated_copies(env) == (0, False)
        await staff.record_audit("visit", {"emias": ref})
        assert [item.holds for item in (await staff.gate("visit")).conditions if item.name == "audit"] == [
            True
        ]


async def test_clinics_change_to_a_booking_by_medmost_is_compared(tmp_path):
    """No other service reports it to the hub."""
    async with booking_env(tmp_path) as (env, hub):
        await env.link(ANNA)
        await hub.identify(ANNA)
        await hub.book((await hub.free_times())[0])
        await env.synchronize()
        staff = Clerks(env, DEMO)
        await staff.stage("visit", "double-entry")
        await env.database.write(lambda tx: tx.execute("UPDATE trial SET began_at = 0"))  # EMIAS' own clock
        await env.database.write(lambda tx: tx.execute("UPDATE link SET created_at = 0"))
        (ref,) = env.emias.refs("visit")
        staff.change(Side.EMIAS, "visit", ref, status="cancelled")
        await env.synchronize()
        assert [item.operation for item in await staff.comparisons("waiting")] == ["update"]
        assert await outdated_copies(env) == (1, True)


async def test_reading_the_lists_from_the_start_does_not_stop_bookings(tmp_path: Path) -> None:
    """The hub has no list, so its empty one is not a lost one."""
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        first, second, *_ = await hub.free_times()
        await hub.book(first)
        await env.database.write(lambda tx: tx.execute("DELETE FROM cursor"))
        await env.synchronize()
        assert (await hub.book(second)).code == "SUCCESS"
