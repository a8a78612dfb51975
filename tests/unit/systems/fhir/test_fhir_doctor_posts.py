"""A document has the position that its doctor holds at the record's clinic."""

import re
from html import unescape
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from tools.ports import free_port

from medmost.config.settings import ConsoleSettings
from medmost.dispatch import run
from medmost.domain.record import Observation, Side
from medmost.domain.states import DocumentState, Presence
from medmost.features.daily_work.tasks.schemas import ListTasks
from medmost.features.federal.documents.signing_queue import retry_missing_data
from medmost.mapping.doctor_marks import doctor_has_left
from medmost.store.channels import documents
from medmost.store.records import pairs
from medmost.sync.pairs.results.document_doctors import has_other_facts
from support.console.server import CONFIG, app_of, serve_console
from support.console.users import add_accounts
from support.documents.clinic import (
    CHANNELS,
    DRAFTS,
    deliver,
    load_dictionaries,
    restart,
    send_documents,
    sign_all,
    waiting,
)
from support.documents.fhir_laboratory import NSI, documents_in, laboratory, signed_report
from support.documents.samples import codes_in
from support.memory.fhir_clinic import CLINIC, CLINICS, coded, directory, ref
from support.memory.fhir_upgrade import verify


@pytest.mark.parametrize(
    ("employer", "expected"), [(CLINIC + "1", {"35"}), (f"{CLINIC}.0.7", {"35"}), (CLINIC, None)]
)
async def test_second_position_counts_only_at_the_same_clinic(tmp_path, employer, expected) -> None:
    clinic = laboratory()
    if employer != CLINIC:
        identifier = [{"system": CLINICS, "value": employer}]
        clinic.put({"resourceType": "Organization", "id": "other", "identifier": identifier, "name": "ГП 2"})
    role = {
        "resourceType": "PractitionerRole",
        "id": "second",
        "practitioner": ref("Practitioner/doctor"),
        "organization": ref("Organization/clinic" if employer == CLINIC else "Organization/other"),
        "code": [coded("110", NSI + "11.1002")],
    }
    clinic.put(role)
    clinic.put(signed_report("Observation/o", resultsInterpreter=[ref("Practitioner/doctor")]))

    async def prepare(app) -> None:
        send_documents(app, tmp_path)
        await load_dictionaries(app)

    async with clinic.synchronized(tmp_path, prepare, channels=CHANNELS) as app:
        drafts = DRAFTS[app.engine]
        (draft,) = (
            await app.database.read(lambda tx: drafts.previews(tx, pairs.latest_ids(tx, "result", 1)))
        ).values()
    if expected:
        assert codes_in(draft.body, "11.1002") == expected
    else:
        assert ["several positions" in problem.en for problem in draft.problems] == [True]


ROLE = {
    "resourceType": "PractitionerRole",
    "id": "role",
    "practitioner": ref("Practitioner/doctor"),
    "organization": ref("Organization/clinic"),
    "code": [coded("35", NSI + "11.1002")],
}
ENDED_ROLE = ROLE | {"period": {"end": "2020-01-01"}}


async def rejections(app) -> list[str]:
    rows = await app.database.read(lambda tx: app.context.load_pairs(tx, pairs.latest_ids(tx, "result", 9)))
    return [row.pair.rejection.detail for row in rows.values() if row.pair.rejection]


@pytest.mark.parametrize("doctor", ["Practitioner/doctor", "PractitionerRole/role"])
@pytest.mark.parametrize(
    ("resources", "has_left"),
    [
        ([ENDED_ROLE], True),
        ([directory()[1] | {"active": False}], True),
        ([ENDED_ROLE, ROLE | {"id": "new"}], False),
    ],
)
async def test_former_doctors_result_is_rejected_with_that_reason(
    tmp_path, doctor, resources, has_left
) -> None:
    clinic = laboratory()
    report = signed_report("Observation/o", resultsInterpreter=[ref(doctor)])
    clinic.put(*resources, report)
    async with clinic.synchronized(tmp_path, documents_in(tmp_path), channels=CHANNELS) as app:
        await deliver(app)
        assert ["больше не работает" in reason for reason in await rejections(app)] == [True] * has_left
        assert len(await waiting(app)) == (not has_left)

        clinic.put(directory()[1], ROLE, report)
        await app.synchronize()
        assert (await rejections(app), len(await waiting(app))) == ([], 1)


async def test_former_doctors_results_can_be_dismissed(tmp_path) -> None:
    clinic = laboratory()
    clinic.put(ENDED_ROLE, signed_report("Observation/o", id="second", issued="2026-09-02T14:30:00Z"))
    async with clinic.synchronized(tmp_path, documents_in(tmp_path), channels=CHANNELS) as env:
        await deliver(env)
        await env.database.write(add_accounts)
        port = free_port()
        settings = ConsoleSettings(port=port, public_url=f"http://127.0.0.1:{port}", second_factor=())
        app = app_of(env, tmp_path, replace(CONFIG, console=settings))
        (task,) = await run(app, ListTasks())
        assert (task.count, task.parties) == (2, ["operator"])
        async with serve_console(env, app) as console, console.browser("operator") as client:
            page = (await client.request("GET", f"/tasks/{task.id}?lang=en"))[1].decode()
            assert "The doctor has left" in page
            (action,) = re.findall(r'action="(/pairs/accept[^"]*)"', page)
            seen = [("seen", digest) for digest in re.findall(r'name="seen" value="([^"]*)"', page)]
            form = [("_csrf", client.csrf_token), ("all", "2"), *seen]
            async with client.session.post(unescape(action), data=form) as response:
                assert response.status == 200
        await env.database.write(lambda tx: retry_missing_data(tx, env.context))
        await restart(env, tmp_path)
        assert await run(app, ListTasks()) == []


@pytest.mark.parametrize("doctor", ["Practitioner/doctor", "PractitionerRole/role"])
async def test_unchanged_result_follows_its_doctors_leave_and_return(tmp_path, doctor) -> None:
    clinic = laboratory()
    clinic.put(signed_report("Observation/o", resultsInterpreter=[ref(doctor)]))
    async with clinic.synchronized(tmp_path, documents_in(tmp_path), channels=CHANNELS) as app:
        for is_active in (False, True):
            clinic.put(ROLE | {"active": is_active})
            await verify(clinic, app, "result")
            await restart(app, tmp_path)
            assert len(await rejections(app)) == (not is_active)
        await sign_all(app, tmp_path)
        assert await app.database.read(documents.count) == {DocumentState.SIGNED: 1}


@pytest.mark.parametrize("performer", ["Зверев", {"name": "Зверев"}, ["Зверев"], [{"actor": "Зверев"}]])
def test_performer_of_another_api_is_no_former_doctor(performer) -> None:
    assert not doctor_has_left({"performer": performer})


async def test_signed_document_outlasts_its_doctors_employment(tmp_path) -> None:
    clinic = laboratory()
    report = signed_report("Observation/o", resultsInterpreter=[ref("Practitioner/doctor")])
    clinic.put(report)
    async with clinic.synchronized(tmp_path, documents_in(tmp_path), channels=CHANNELS) as app:
        await deliver(app)
        await sign_all(app, tmp_path)
        clinic.put(ENDED_ROLE, directory()[1] | {"active": False}, report)
        await app.synchronize()
        await restart(app, tmp_path)
        assert await rejections(app) == []
        assert await app.database.read(documents.count) == {DocumentState.SIGNED: 1}


@pytest.mark.parametrize(("presence", "is_changed"), [(Presence.HERE, False), (Presence.GONE, True)])
def test_departure_changes_only_a_result_without_a_copy(presence, is_changed) -> None:
    has_left = {"resultsInterpreter": [{"extension": [{"url": "urn:medmost:has-left"}]}]}
    read = Observation(side=Side.EMIAS, kind="result", ref="r", version=1, doc=has_left)
    copy = SimpleNamespace(presence=presence)
    pair = SimpleNamespace(emias=SimpleNamespace(doc={}), gosuslugi=copy, rejection=None)
    assert has_other_facts(pair, read) == is_changed
