"""A restricted visit is not shown, and its withdrawal is never taken for the citizen's cancellation."""

from pathlib import Path

import pytest

from medmost.domain.record import Side
from medmost.features.federal.documents.dictionaries.loader import DictionaryCache
from medmost.mapping import load_mappings
from medmost.sync.inbound.fhir_state import FhirState
from support.memory.app import MemoryEnv, memory_env
from support.memory.fhir_clinic import (
    BOOKING,
    FOLDERS,
    MAPPINGS,
    POLICY,
    FhirClinic,
    appointment,
    directory,
    patient,
    slot,
)
from support.memory.fhir_offices import participant
from support.memory.fhir_upgrade import verify
from support.memory.samples import document

pytestmark = pytest.mark.slow

AT_PORTAL = MAPPINGS["visit"].write(Side.GOSUSLUGI, BOOKING, None)
MEETING = appointment(participant=[participant("Patient/p", required="information-only")])


def label(clinic: FhirClinic, code: str) -> None:
    (stored,) = clinic.server.records["Appointment"].values()
    clinic.put(stored | {"meta": {"security": [{"code": code}]}})


def shown(app: MemoryEnv) -> list[str]:
    return [app.gosuslugi.doc("visit", ref)["Статус записи"] for ref in app.gosuslugi.refs("visit")]


@pytest.mark.parametrize("code", ["R", "V", "NOPAT"])
async def test_labeled_visit_is_never_sent(tmp_path: Path, code: str) -> None:
    clinic = FhirClinic(*directory(), patient(), slot(status="busy"), appointment())
    label(clinic, code)
    async with clinic.synchronized(tmp_path) as app:
        assert (app.gosuslugi.written("visit"), await app.states("visit")) == ([], {"withheld": 1})


@pytest.mark.parametrize("booked_by", ["clinic", "citizen"])
@pytest.mark.parametrize("restarts", [False, True])
async def test_copy_follows_the_label(tmp_path: Path, booked_by: str, restarts: bool) -> None:
    visit = [slot(status="busy"), appointment()] if booked_by == "clinic" else [slot()]
    clinic = FhirClinic(*directory(), patient(), *visit)
    async with clinic.synchronized(tmp_path) as app:
        if booked_by == "citizen":
            app.gosuslugi.put("visit", AT_PORTAL)
            await app.synchronize()
            assert "medmost" not in clinic.server.written[-1]
        assert shown(app) == ["Записан"]
        clinic.server.written.clear()
        clinic.sent.clear()
        label(clinic, "NOPAT")
        await app.synchronize()
        assert (shown(app), clinic.sent, await app.states("visit")) == ([], [], {"withheld": 1})
        if not restarts:
            await unlabel_and_repeat(clinic, app)
    if restarts:
        async with memory_env(tmp_path, overlay=FOLDERS, systems=app.systems) as app:
            clinic.system.use_state(FhirState(app.database, app.context, DictionaryCache(), samples=True))
            await unlabel_and_repeat(clinic, app)


async def unlabel_and_repeat(clinic: FhirClinic, app: MemoryEnv) -> None:
    for code, expected in (("V", []), ("N", ["Записан"]), ("R", []), ("N", ["Записан"])):
        label(clinic, code)
        await app.synchronize()
        assert (shown(app), clinic.server.written) == (expected, [])
    assert await app.states("visit") == {"level": 1}
    assert not any(doc.get("Комментарий") or doc.get("Причина отмены") for doc in clinic.sent)


async def test_visit_that_both_systems_had_is_withdrawn(tmp_path: Path) -> None:
    clinic = FhirClinic(*directory(), patient(), slot(status="busy"))
    async with clinic.synchronized(tmp_path) as app:
        clinic.put(appointment(serviceType=[{"text": "Консилиум"}]))
        label(clinic, "NOPAT")
        app.gosuslugi.put("visit", AT_PORTAL)
        await app.synchronize()
        assert (shown(app), await app.states("visit")) == ([], {"withheld": 1})
        assert "Консилиум" not in str(clinic.sent)
        await unlabel_and_repeat(clinic, app)


async def test_write_keeps_the_label() -> None:
    clinic = FhirClinic(*directory(), patient(), slot(status="busy"), appointment())
    label(clinic, "N")
    written = await clinic.update("visit", "a", status="cancelled")
    assert not written.keys() & {"extension", "medmost"}
    assert clinic.server.records["Appointment"]["a"]["meta"]["security"] == [{"code": "N"}]


async def test_visit_of_the_built_in_mapping_follows_its_confidentiality_code(tmp_path: Path) -> None:
    mapping = load_mappings()["visit"]
    async with memory_env(tmp_path) as app:
        app.emias.put("policy", document("policy", Side.EMIAS))
        await app.link(POLICY)
        booking = BOOKING | {"schedule_id": None}
        app.emias.put("organization", document("organization", Side.EMIAS))
        ref = app.emias.put("visit", mapping.write(Side.EMIAS, booking, None))
        for code, expected in (("N", ["Записан"]), ("V", []), ("N", ["Записан"])):
            app.emias.edit("visit", ref, confidentialityCode=code)
            await app.synchronize()
            assert (shown(app), app.emias.written("visit")) == (expected, [])
        app.gosuslugi.edit("visit", app.gosuslugi.refs("visit")[0], **{"Статус записи": "Отменена"})
        await app.synchronize()
        stored = app.emias.doc("visit", ref)
        assert (stored["status"], stored["confidentialityCode"]) == ("CANCELLED", "N")


async def test_doctors_meeting_is_shown_only_once_the_patient_is_invited(tmp_path: Path) -> None:
    clinic = FhirClinic(*directory(), patient(), slot(status="busy"), MEETING)
    async with clinic.synchronized(tmp_path) as app:
        assert (app.gosuslugi.written("visit"), await app.states("visit")) == ([], {"withheld": 1})
        clinic.put(appointment(participant=[participant("Patient/p", required="optional")]))
        await app.synchronize()
        assert shown(app) == ["Записан"]


@pytest.mark.parametrize("action", ["none", "cancel", "comment", "delete"])
async def test_earlier_copy_of_a_meeting_is_withdrawn(tmp_path: Path, action: str) -> None:
    clinic = FhirClinic(*directory(), patient(), slot(status="busy"))
    async with clinic.synchronized(tmp_path) as app:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("medmost.systems.fhir.normalize.directory.excludes_patient", lambda _: False)
            clinic.put(MEETING)
            await app.synchronize()
        (copy,) = app.gosuslugi.refs("visit")
        edits = {"cancel": {"Статус записи": "Отменена"}, "comment": {"Комментарий": "Опоздаю"}}
        if action == "delete":
            app.gosuslugi.remove("visit", copy)
        elif action in edits:
            app.gosuslugi.edit("visit", copy, **edits[action])
        await app.synchronize()
        await verify(clinic, app, "visit")
        assert (shown(app), clinic.server.written, await app.states("visit")) == ([], [], {"withheld": 1})


async def test_visit_with_an_informed_relative_is_no_doctors_meeting() -> None:
    people = [participant("Patient/p"), participant("Patient/mother", required="information-only")]
    clinic = FhirClinic(*directory(), patient(), slot(status="busy"), appointment(participant=people))
    record = await clinic.system.read("visit", "a")
    assert not MAPPINGS["visit"].read(Side.EMIAS, record.doc).restricted
