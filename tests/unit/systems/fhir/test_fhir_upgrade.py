"""Visits and results that an earlier release has delivered gain details, which is not the clinic's edit."""

from contextlib import asynccontextmanager

import pytest

from medmost.domain.record import Side
from medmost.sync.rereads.promises import stated_times
from support.memory.fhir_clinic import FILE, POLICY, FhirClinic, observation, patient, ref, report
from support.memory.fhir_offices import (
    DOCTORS,
    actors_of,
    office,
    offices,
    participant,
    place,
    schedule,
    shown_visits,
    slot_of,
    visit,
)
from support.memory.fhir_upgrade import AUDIT, read_as_released, read_without_notes, verify
from support.memory.results import differences, repair, withdraw_consent

pytestmark = pytest.mark.slow

REFERRER = participant("Practitioner/d3", "REF")
ROOM = participant("Location/r1")
SERUM = {"resourceType": "Specimen", "id": "u", "type": {"text": "Сыворотка"}}
UNFIT = SERUM | {"status": "unsatisfactory", "condition": [{"text": "Гемолиз"}]}
WARNING = "Состояние биоматериала: признан непригодным; Гемолиз"


@asynccontextmanager
async def upgraded(clinic: FhirClinic, folder, release=read_as_released):
    """Yield a medmost whose records were delivered by an earlier release, by default 0.8.0."""
    times = stated_times(FILE.collections, FILE, AUDIT)
    with pytest.MonkeyPatch.context() as patch:
        release(patch)
        async with clinic.synchronized(folder, stated_times=times) as app:
            patch.undo()
            yield app


@pytest.mark.parametrize(
    ("resources", "before", "after"),
    [
        (visit(participant("Practitioner/d1"), ROOM), DOCTORS[1], office(1)),
        (visit(REFERRER, participant("Practitioner/d1"), ROOM), DOCTORS[3], office(1)),
        (visit(REFERRER), DOCTORS[3], office(1)),
        (visit(participant("Practitioner/d1", "17"), ROOM, slot=None), DOCTORS[1], office(1)),
        (
            visit(participant("Practitioner/d2", status="declined"), participant("Practitioner/d1", "SPRF")),
            DOCTORS[1],
            office(1),
        ),
        (visit(participant("PractitionerRole/vacant")), None, office(1)),
        (visit(REFERRER, ROOM, slot=None), DOCTORS[3], (None, None, "211")),
    ],
)
async def test_visit_gains_its_doctor_and_room(tmp_path, resources, before, after) -> None:
    clinic = FhirClinic(*offices(), {"resourceType": "PractitionerRole", "id": "vacant"}, *resources)
    async with upgraded(clinic, tmp_path) as app:
        copies = app.gosuslugi.refs("visit")
        assert [*map(actors_of, shown_visits(app))] == [(before, None, None)]
        assert await verify(clinic, app, "visit") == 0
        assert [(actors_of(shown), shown["status"]) for shown in shown_visits(app)] == [(after, "booked")]
        assert (app.gosuslugi.refs("visit"), clinic.server.written) == (copies, [])
        assert await app.states("visit") == {"level": 1}


@pytest.mark.parametrize(
    "skipped", [REFERRER, REFERRER | {"actor": ref("Practitioner/d3") | {"display": "Н."}}]
)
async def test_repair_does_not_make_the_referrer_the_doctor(tmp_path, skipped) -> None:
    clinic = FhirClinic(*offices(), *visit(skipped, ROOM, slot=None))
    async with upgraded(clinic, tmp_path) as app:
        await repair(app, "a", "visit")
        await app.synchronize()
        assert ([*map(actors_of, shown_visits(app))], clinic.server.written) == ([(None, None, "211")], [])


@pytest.mark.parametrize(("year", "status"), [("2020", "fulfilled"), ("2030", "booked")])
async def test_new_link_does_not_make_the_referrer_the_doctor(tmp_path, year, status) -> None:
    times = {"start": f"{year}-03-04T09:00:00+03:00", "end": f"{year}-03-04T09:15:00+03:00"}
    clinic = FhirClinic(*offices(), *visit(REFERRER, ROOM, slot=None, status=status, **times))
    async with upgraded(clinic, tmp_path) as app:
        await withdraw_consent(app)
        await app.synchronize()
        await app.link(POLICY)
        await app.synchronize()
        assert ([*map(actors_of, shown_visits(app))], clinic.server.written) == ([(None, None, "211")], [])


async def test_new_doctor_of_a_schedule_still_counts_as_a_change(tmp_path) -> None:
    clinic = FhirClinic(*offices(), *visit(REFERRER))
    async with upgraded(clinic, tmp_path) as app:
        assert await verify(clinic, app, "visit") == 0
        clinic.put(schedule(1, "Practitioner/d2", "Location/r1"))
        assert await verify(clinic, app, "visit") == 1


async def test_booking_of_a_patient_without_consent_stays(tmp_path) -> None:
    clinic = FhirClinic(*offices(), *visit(REFERRER))
    async with upgraded(clinic, tmp_path) as app:
        await withdraw_consent(app)
        await app.synchronize()
        before = shown_visits(app)
        for _ in range(2):
            assert await verify(clinic, app, "visit") == 0
        assert (len(before), shown_visits(app), clinic.server.written) == (1, before, [])


async def test_move_before_the_first_pass_retains_the_referrer(tmp_path) -> None:
    clinic = FhirClinic(
        *offices(), slot_of(2, "13:00"), *visit(REFERRER, participant("Practitioner/d1"), ROOM)
    )
    with pytest.MonkeyPatch.context() as patch:
        read_as_released(patch)
        base = await clinic.record("visit", "a")

    async def stored_record(*_):
        return base

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(clinic, "record", stored_record)
        await clinic.update("visit", "a", **place(2, "13:00"))
    assert clinic.server.records["Appointment"]["a"]["participant"][1] == REFERRER
    assert actors_of(await clinic.fields("visit", "a")) == office(2)


def laboratory(specimen: dict) -> FhirClinic:
    return FhirClinic(
        patient(),
        specimen,
        observation(valueInteger=7),
        report("Observation/o", specimen=[ref("Specimen/u")]),
    )


def sign_results(app) -> None:
    mappings = app.context.mappings
    mappings["result"] = mappings["result"].with_kind(sole_writer_sides=(Side.GOSUSLUGI,))


def conclusion(app) -> str:
    (id_,) = app.gosuslugi.refs("result")
    return app.gosuslugi.doc("result", id_)["Заключение"]


@pytest.mark.parametrize("is_signed", [False, True])
async def test_result_gains_the_condition_and_a_document_with_its_next_correction(
    tmp_path, is_signed
) -> None:
    clinic = laboratory(UNFIT)
    async with upgraded(clinic, tmp_path) as app:
        if is_signed:
            sign_results(app)
            assert await differences(app) == []
        assert await verify(clinic, app, "result") == 0
        assert conclusion(app).splitlines()[1:] == ([] if is_signed else [WARNING])
        assert (len(app.gosuslugi.written("result")), await differences(app)) == (1 if is_signed else 2, [])
        clinic.put(observation(valueInteger=8))
        await app.synchronize()
        assert conclusion(app).startswith("Результат исправлен")
        assert WARNING in conclusion(app)


async def test_repair_before_the_first_pass_needs_no_signature(tmp_path) -> None:
    async with upgraded(laboratory(UNFIT), tmp_path) as app:
        sign_results(app)
        await repair(app, "r")
        await app.synchronize()
        assert (len(app.gosuslugi.written("result")), await differences(app)) == (1, [])


@pytest.mark.parametrize("is_signed", [False, True])
async def test_warning_after_the_upgrade_is_a_correction(tmp_path, is_signed) -> None:
    clinic = laboratory(SERUM)
    async with upgraded(clinic, tmp_path) as app:
        if is_signed:
            sign_results(app)
        assert (await verify(clinic, app, "result"), len(app.gosuslugi.written("result"))) == (0, 1)
        clotted = UNFIT | {"condition": [{"text": "Сгусток"}]}
        for specimen, word in ((UNFIT, "дополнен"), (clotted, "исправлен")):
            clinic.put(specimen)
            await verify(clinic, app, "result")
            assert conclusion(app).startswith(f"Результат {word}")
            assert (WARNING in conclusion(app)) == (specimen is UNFIT)


@pytest.mark.parametrize("is_signed", [False, True])
async def test_notes_and_flags_of_a_delivered_result_are_no_correction(tmp_path, is_signed) -> None:
    clinic = laboratory(SERUM)
    own = {"specimen": ref("#u"), "contained": [SERUM | {"note": [{"text": "Пересдать"}]}]}
    clinic.put(observation(valueInteger=7, interpretation=[{"text": "LL"}], note=[{"text": "R"}] * 2, **own))
    async with upgraded(clinic, tmp_path, read_without_notes) as app:
        if is_signed:
            sign_results(app)
        assert await verify(clinic, app, "result") == 0
        await withdraw_consent(app)
        await app.synchronize()
        await app.link(POLICY)
        await app.synchronize()
        assert (len(app.gosuslugi.written("result")), await differences(app)) == (1 if is_signed else 2, [])
        assert {text in conclusion(app) for text in ("Пересдать", "R; R", "Внимание")} == {not is_signed}
        assert "Результат" not in conclusion(app)


async def test_note_after_the_upgrade_corrects_a_signed_document(tmp_path) -> None:
    untyped = {"resourceType": "Specimen", "id": "u"}
    clinic = laboratory(untyped)
    own = {"valueInteger": 7, "specimen": ref("#u")}
    clinic.put(observation(contained=[untyped], **own))
    async with upgraded(clinic, tmp_path, read_without_notes) as app:
        sign_results(app)
        assert (await verify(clinic, app, "result"), len(app.gosuslugi.written("result"))) == (0, 1)
        for text, word in (("Пересдать", "дополнен"), ("Не пересдавать", "исправлен")):
            clinic.put(observation(contained=[untyped | {"note": [{"text": text}]}], **own))
            await app.synchronize()
            assert conclusion(app).startswith(f"Результат {word}")
            assert conclusion(app).endswith(text)
