"""Visit statuses are reported in the hub's message, and the hub's verdict is read."""

from pathlib import Path
from types import SimpleNamespace

import pytest
from lxml import etree

from medmost.domain.errors import Fatal, Refused, Transient
from medmost.domain.record import Side
from medmost.domain.routes import RouteName
from medmost.features.federal.booking.channel import Hub
from medmost.features.federal.booking.codes import load_codes
from medmost.features.federal.booking.places import VisitDetails
from medmost.features.setup.checks import federal_services
from medmost.systems.http.transport import HttpRequest, HttpResponse
from medmost.systems.route_calls import collecting_calls
from medmost.systems.settings import FerSettings
from medmost.systems.soap.client import FER, SoapClient
from medmost.systems.soap.envelope import Templates, build_envelope
from support.fakes.fer_hub import ANNA, CLINIC, DOCTOR, at, booking_env, record
from support.memory.app import ManualClock
from support.memory.visits import pass_minutes

TABLE = "status,code\nbooked,1\narrived,2\nfulfilled,3\nnoshow,4\ncancelled,5\nrejected,5\n"


class FakeTransport:
    """A transport that records requests to the hub and returns a fixed response."""

    def __init__(self, content: str = "<Status_Code>SUCCESS</Status_Code>") -> None:
        self.requests = list[etree._Element]()
        self.content = content

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        self.requests.append(etree.fromstring(request.body or b""))
        return HttpResponse(200, {}, build_envelope(f"<Answer>{self.content}</Answer>"))

    async def close(self) -> None:
        """Do nothing, because there is no connection to close."""


def make_hub(transport: FakeTransport, overrides: Path | None = None) -> Hub:
    client = SoapClient(FER, "https://hub.example/fer", transport, 5.0)
    return Hub(client, Templates(overrides), load_codes(overrides), "rmis-1")


@pytest.mark.parametrize(("custom", "code"), [(False, "PATIENT_NOT_ARRIVED"), (True, "4")])
async def test_status_codes_come_from_the_installations_table(
    tmp_path: Path, custom: bool, code: str
) -> None:
    (tmp_path / "fer-status.csv").write_text(TABLE)
    transport = FakeTransport()
    await make_hub(transport, tmp_path if custom else None).report_status("b-1", "noshow")
    fields = {name: transport.requests[0].findtext(f".//{{*}}{name}") for name in ("Book_Id_Mis", "Status")}
    assert fields == {"Book_Id_Mis": "b-1", "Status": code}


@pytest.mark.parametrize(("system", "severities"), [("", ["warning"]), ("rmis-1", [])])
async def test_check_warns_if_updates_do_not_name_the_system(monkeypatch, system, severities) -> None:
    monkeypatch.setattr(
        federal_services,
        "soap_client",
        lambda _, service, url: SoapClient(service, url, FakeTransport(), 5.0),
    )
    fer = FerSettings(hub_url="https://hub.example/fer", system=system)
    gosuslugi = SimpleNamespace(channels={"visit": "fer"}, fer=fer)
    app = SimpleNamespace(config=SimpleNamespace(systems=SimpleNamespace(gosuslugi=gosuslugi)))
    *warnings, _ = await federal_services._check_booking_services(app)
    assert [finding.severity for finding in warnings] == severities


async def test_table_with_a_missing_status_fails_to_load(tmp_path: Path) -> None:
    (tmp_path / "fer-status.csv").write_text(TABLE.replace("noshow,4\n", ""))
    with pytest.raises(Fatal, match="noshow") as raised:
        load_codes(tmp_path)
    assert raised.value.code == "MM-FER-TABLE"


@pytest.mark.parametrize(("custom", "count"), [(False, 0), (True, 1)])
async def test_arrival_is_sent_only_with_the_installations_code(tmp_path: Path, custom, count) -> None:
    (tmp_path / "fer-status.csv").write_text(TABLE)
    transport = FakeTransport()
    await make_hub(transport, tmp_path if custom else None).report_status("b-1", "arrived")
    assert len(transport.requests) == count


async def test_installations_template_gets_the_comment_and_a_record_can_supply_the_payment(tmp_path) -> None:
    (tmp_path / "fer-update.xml").write_text(
        "<R><Comment>{{ booking }} {{ status }} {{ comment }}</Comment></R>"
    )
    transport = FakeTransport()
    await make_hub(transport, tmp_path).report_status("b-1", "cancelled", "Врач заболел")
    await make_hub(transport).report_status("b-1", "cancelled", "", VisitDetails({"payment_source_id": 2}))
    custom, builtin = transport.requests
    assert custom.findtext(".//Comment") == "b-1 CANCELED Врач заболел"
    assert builtin.findtext(".//{*}Payment_Source_Id") == "2"


VERDICTS = [
    "<Error><Error_Code>{}</Error_Code><Error_Message>Нет такого</Error_Message></Error>",
    "<Status_Code>{}</Status_Code><Comment>Нет такого</Comment>",
    "<errorDetail><errorCode>{}</errorCode><errorMessage>Нет такого</errorMessage></errorDetail>",
]


@pytest.mark.parametrize("verdict", VERDICTS)
async def test_hubs_verdict_is_read_in_every_form(verdict: str) -> None:
    async def report(code):
        await make_hub(FakeTransport(verdict.format(code))).report_status("b-1", "cancelled")

    await report("SUCCESS")
    await report("0")
    with pytest.raises(Refused) as raised:
        await report("RECORD_NOT_FOUND")
    assert (raised.value.said, raised.value.reason) == ("RECORD_NOT_FOUND", "Нет такого")
    with collecting_calls() as calls, pytest.raises(Transient):
        await report("INTERNAL_ERROR")
    assert calls == {RouteName.FER: False}, "a lasting internal error must open an incident"


# ---------------------------------------------------------------- changes at the clinic
@pytest.fixture
async def booked(tmp_path):
    transport = FakeTransport()
    async with booking_env(tmp_path, ManualClock(), line=make_hub(transport)) as (env, hub):
        await hub.identify(ANNA)
        await hub.book((await hub.free_times())[0])
        await env.synchronize()
        yield env, transport


async def edit_visit(env, **changes):
    env.emias.edit("visit", env.emias.refs("visit")[0], **changes)
    await env.synchronize()


def new_time(env, hours):
    return {"startTime": at(env.context.clock, hours), "endTime": at(env.context.clock, hours + 1)}


def sent(transport, *names):
    return [tuple(request.findtext(f".//{{*}}{name}") for name in names) for request in transport.requests]


async def test_update_names_the_booking_even_if_its_schedule_is_closed(booked) -> None:
    env, transport = booked
    env.emias.edit("schedule", env.emias.refs("schedule")[0], period={"dateTo": "2020-01-01"})
    await env.synchronize()
    await edit_visit(env, status="CANCELLED")
    (request,) = (envelope.find("{*}Body/*") for envelope in transport.requests)
    leaves = {etree.QName(leaf).localname: leaf.text for leaf in request.iter() if not len(leaf)}
    assert leaves.pop("Book_Id_Mis")
    assert list(leaves.items()) == [
        ("Rmis_Id", "rmis-1"),
        ("Visit_Time", at(env.context.clock, 24)),
        ("Status", "CANCELED"),
        ("MO_Id", CLINIC),
        ("MO_OID", CLINIC),
        ("MO_Name", "ГП 62 Ф 1"),
        ("Last_Name", "Зверев"),
        ("First_Name", "Артём"),
        ("Middle_Name", "Дмитриевич"),
        ("SNILS", DOCTOR),
        ("Post_Id", "110"),
        ("Source_Code", "EPGU"),
    ]


async def test_update_names_the_doctor_whose_schedule_is_deleted(booked) -> None:
    env, transport = booked
    env.emias.remove("schedule", env.emias.refs("schedule")[0])
    colleague = {"schedule_id": "sch-2", "doctor_snils": "11223344595", "doctor_last_name": "Лекарев"}
    env.emias.put("schedule", record("schedule", organization_oid=CLINIC, **colleague))
    await env.synchronize()
    await edit_visit(env, status="CANCELLED")
    assert sent(transport, "SNILS", "Last_Name", "First_Name", "Post_Id") == [(DOCTOR, "Зверев", "А.", "110")]


async def test_update_names_the_substitute_who_saw_the_patient(booked) -> None:
    env, transport = booked
    substitute = {"schedule_id": "sch-2", "doctor_snils": "11223344595", "doctor_last_name": "Лекарев"}
    env.emias.put("schedule", record("schedule", organization_oid=CLINIC, **substitute))
    await env.synchronize()
    await edit_visit(env, status="FULFILLED", doctor={"snils": "11223344595"})
    assert sent(transport, "Status", "SNILS", "Last_Name") == [("SUCCESS", "11223344595", "Лекарев")]


@pytest.mark.parametrize("end", ["NOSHOW", "FULFILLED", "CANCELLED", "deleted"])
@pytest.mark.ci_variants(every=3)
async def test_moved_booking_is_canceled_at_its_booked_time_and_stays_canceled(booked, end: str) -> None:
    env, transport = booked
    for hours in (48, 72, 24):
        await edit_visit(env, **new_time(env, hours))
    if end == "deleted":
        env.emias.remove("visit", env.emias.refs("visit")[0])
        await env.synchronize()
    else:
        await edit_visit(env, status=end)
        assert await env.states("visit") == {"level": 1}
    assert sent(transport, "Status", "Visit_Time") == [("CANCELED", at(env.context.clock, 24))]


@pytest.mark.parametrize("moves", [[27], [27, 24]])
async def test_moved_booking_that_is_booked_again_gets_its_statuses(tmp_path, moves) -> None:
    transport = FakeTransport()
    async with booking_env(tmp_path, ManualClock(), line=make_hub(transport)) as (env, hub):
        await hub.identify(ANNA)
        slots = await hub.free_times()
        booking = (await hub.book(slots[0])).booking
        for hours in moves:
            await edit_visit(env, **new_time(env, hours))
        assert (await hub.book(slots[moves[-1] - 24])).booking == booking
        await edit_visit(env, status="CANCELLED")
        assert sent(transport, "Status", "Visit_Time") == [
            ("CANCELED", at(env.context.clock, hours)) for hours in (24, moves[-1])
        ]
        assert await env.states("visit") == {"level": 1}


async def test_booking_is_not_confirmed_while_its_move_has_yet_to_be_reported(tmp_path) -> None:
    transport = FakeTransport("<Status_Code>INTERNAL_ERROR</Status_Code>")
    async with booking_env(tmp_path, ManualClock(), line=make_hub(transport)) as (env, hub):
        await hub.identify(ANNA)
        slots = await hub.free_times()
        booking = (await hub.book(slots[0])).booking
        await edit_visit(env, **new_time(env, 27))
        assert (await hub.book(slots[3])).code == "INTERNAL_ERROR"
        transport.content = "<Status_Code>SUCCESS</Status_Code>"
        await pass_minutes(env, env.context.clock, Side.GOSUSLUGI, 3)
        assert (await hub.book(slots[3])).booking == booking


async def test_patient_who_is_seen_at_another_time_is_reported_as_served(booked) -> None:
    env, transport = booked
    await edit_visit(env, status="ARRIVED", **new_time(env, 23))
    await edit_visit(env, status="FULFILLED", **new_time(env, 22))
    assert sent(transport, "Status") == [("SUCCESS",)]


async def test_deleted_visit_is_canceled_with_its_time(booked) -> None:
    env, transport = booked
    env.emias.remove("visit", env.emias.refs("visit")[0])
    await env.synchronize()
    assert sent(transport, "Status", "Visit_Time", "SNILS") == [
        ("CANCELED", at(env.context.clock, 24), DOCTOR)
    ]


async def test_update_is_repeated_after_the_hubs_internal_error(booked) -> None:
    env, transport = booked
    transport.content = "<Status_Code>INTERNAL_ERROR</Status_Code>"
    await edit_visit(env, status="CANCELLED")
    transport.content = "<Status_Code>SUCCESS</Status_Code>"
    await pass_minutes(env, env.context.clock, Side.GOSUSLUGI, 3)
    assert sent(transport, "Status") == [("CANCELED",)] * 2
    assert await env.states("visit") == {"level": 1}


async def test_rejected_update_is_listed(booked) -> None:
    env, transport = booked
    transport.content = "<Status_Code>RECORD_NOT_FOUND</Status_Code>"
    await edit_visit(env, status="CANCELLED")
    assert await env.states("visit") == {"refused": 1}
