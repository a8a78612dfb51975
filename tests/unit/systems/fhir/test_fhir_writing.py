"""Writes to a FHIR server change only what was edited, and a booking reserves its Slot."""

from pathlib import Path
from urllib.parse import parse_qsl

import pytest
from joserfc import jwt
from joserfc.jwk import ECKey, RSAKey

from medmost.domain.errors import Refused, Stale
from medmost.systems.adapter.definition.load import find_system, shipped
from medmost.systems.fhir.identifiers import N3_SNILS, SNILS
from medmost.systems.http.transport import HttpRequest, HttpResponse
from support.memory.fhir import BASE
from support.memory.fhir_clinic import (
    BOOKING,
    CLINIC,
    DOCTOR,
    MAPPINGS,
    OTHER_POLICY,
    FhirClinic,
    appointment,
    coverage,
    directory,
    patient,
    policy,
    ref,
    slot,
)

OWN_COMMENT = "[Госуслуги] Опоздаю [/Госуслуги]"
OLD_PHONE = {"system": "phone", "value": "+79100000001", "use": "old"}
PHONE = {"system": "phone", "value": "+79100000002", "use": "mobile"}
MAIDEN_NAME = {"use": "maiden", "family": "Старая"}


async def test_update_changes_the_current_entries_and_nothing_else() -> None:
    name = {"text": "Пробина Вера", "family": "Пробина", "given": ["Вера"]}
    stored = patient(
        identifier=[policy(OTHER_POLICY, use="old"), policy(period={"start": "2012"})],
        name=[MAIDEN_NAME, name],
        telecom=[OLD_PHONE, PHONE],
        generalPractitioner=[ref("Practitioner/doctor")],
        managingOrganization=ref("Organization/clinic"),
    )
    clinic = FhirClinic(*directory(), stored)
    written = await clinic.update("policy", "p", last_name="Новикова", phone="+79110000009", snils=DOCTOR)
    assert written == stored | {
        "identifier": [*stored["identifier"], {"system": SNILS, "value": DOCTOR}],
        "name": [MAIDEN_NAME, name | {"family": "Новикова", "text": "Новикова Вера"}],
        "telecom": [OLD_PHONE, PHONE | {"value": "+79110000009"}],
    }
    written = await clinic.update("policy", "p", phone=None, snils=None, clinic_oid=None)
    assert (written["telecom"], written["identifier"]) == ([OLD_PHONE], stored["identifier"])
    assert "managingOrganization" not in written
    written = await clinic.update("policy", "p", phone="+79110000008", clinic_oid=CLINIC)
    assert written["telecom"] == [OLD_PHONE, {"system": "phone", "value": "+79110000008"}]
    assert written["managingOrganization"]["reference"] == "Organization/clinic"


async def test_policy_from_a_coverage_is_not_copied_into_the_patient() -> None:
    clinic = FhirClinic(patient(identifier=None), coverage())
    assert await clinic.update("policy", "p", sex="male") == patient(identifier=None, gender="male")
    with pytest.raises(Refused) as caught:
        await clinic.update("policy", "p", policy_type="old")
    assert "Coverage" in caught.value.reason


async def test_n3_profile_writes_its_identifiers_and_reads_them_back() -> None:
    clinic = FhirClinic(file=shipped("fhir-n3"), client_secret="token")
    fields = {rule.name: rule.example for rule in MAPPINGS["policy"].rule.fields} | {"insurer_name": None}
    created = await clinic.create("policy", fields)
    systems = [identifier["system"] for identifier in clinic.server.written[0]["identifier"]]
    assert systems[:2] == ["urn:oid:1.2.643.2.69.1.1.1.6.228", N3_SNILS]
    assert await clinic.fields("policy", created.ref) == fields


@pytest.mark.parametrize("schedule", ["grid", None])
async def test_booking_reserves_its_slot_and_cancelling_frees_it(schedule: str | None) -> None:
    clinic = FhirClinic(*directory(), patient(), slot())
    booking = BOOKING | {"schedule_id": schedule}
    visit = await clinic.create("visit", booking)
    assert (await clinic.create("visit", booking)).ref == visit.ref  # a retry finds its own reservation
    assert clinic.server.records["Appointment"][visit.ref]["slot"] == [ref("Slot/s")]
    assert clinic.server.records["Slot"]["s"]["status"] == "busy"
    with pytest.raises(Refused) as caught:
        await clinic.create("visit", booking, "mm-2")
    assert caught.value.means == "slot_taken"
    assert await clinic.update("visit", visit.ref, status="cancelled") == slot()


@pytest.mark.parametrize("rival", ["race", "appointment on a free slot"])
async def test_slot_taken_by_front_desk_is_rejected(rival: str) -> None:
    clinic = FhirClinic(*directory(), patient(), slot())
    if rival == "race":
        clinic.server.before = lambda r: clinic.put(slot(status="busy")) if r.method == "PUT" else None
    else:
        clinic.put(appointment())
    with pytest.raises(Refused) as caught:
        await clinic.create("visit", BOOKING)
    assert (caught.value.means, clinic.server.written) == ("slot_taken", [])


async def test_rejected_appointment_releases_its_slot_and_reports_the_reason() -> None:
    clinic = FhirClinic(*directory(), patient(), slot())
    server = clinic.server
    server.before = lambda r: (
        server.reject(422, "Нужно направление") if r.url.endswith("/Appointment") else None
    )
    with pytest.raises(Refused) as caught:
        await clinic.create("visit", BOOKING)
    assert (caught.value.reason, server.records["Slot"]["s"]["status"]) == ("Нужно направление", "free")


async def test_update_of_an_appointment_adds_nothing_from_its_slot() -> None:
    clinic = FhirClinic(*directory(), patient(), slot(status="busy"), appointment())
    assert await clinic.update("visit", "a", comment="Опоздаю") == appointment(comment=OWN_COMMENT)


async def test_citizen_sees_instructions_and_their_own_comment_but_no_staff_notes() -> None:
    forms = [{"text": "Терапия"}, {"coding": [{"display": "Телемедицина"}]}]
    notes = "Конфликтный пациент"
    stored = appointment(serviceType=forms, patientInstruction="https://video.example/17", comment=notes)
    clinic = FhirClinic(*directory(), patient(), slot(status="busy"), stored)
    names = ("visit_form", "patient_instructions", "comment")
    shown = ["Терапия; Телемедицина", "https://video.example/17", None]
    assert [*map((await clinic.fields("visit", "a")).get, names)] == shown
    assert await clinic.update("visit", "a", comment="Опоздаю") == stored | {
        "comment": f"{notes}\n{OWN_COMMENT}"
    }
    assert (await clinic.fields("visit", "a"))["comment"] == "Опоздаю"
    assert await clinic.update("visit", "a", comment=None) == stored


async def test_comment_of_a_new_booking_is_read_back() -> None:
    clinic = FhirClinic(*directory(), patient(), slot())
    created = await clinic.create("visit", BOOKING | {"comment": "Опоздаю"})
    assert (await clinic.fields("visit", created.ref))["comment"] == "Опоздаю"


async def test_version_conflict_is_recognized_without_its_message() -> None:
    clinic = FhirClinic(patient())
    clinic.server.before = lambda request: clinic.put(patient()) if request.method == "PUT" else None
    with pytest.raises(Stale):
        await clinic.update("policy", "p", sex="male")


@pytest.mark.parametrize("key", [RSAKey.generate_key(2048), ECKey.generate_key("P-384")], ids=["RSA", "EC"])
async def test_smart_login_is_configured_by_extending_the_shipped_file(
    tmp_path: Path, key: RSAKey | ECKey
) -> None:
    text = "extends: fhir-r4\nlogin: {by: smart, key_id: k1, form: {scope: system/*.cruds}}\n"
    (tmp_path / "fhir-r4.yaml").write_text(text)
    token_url = f"{BASE}/auth/token"
    secret = key.as_pem(private=True).decode()
    file = find_system("fhir-r4", tmp_path)
    clinic = FhirClinic(patient(), file=file, client_id="medmost", client_secret=secret, token_url=token_url)

    def authorize(request: HttpRequest) -> HttpResponse | None:
        if request.url != token_url:
            return (
                None if request.headers["Authorization"] == "Bearer granted" else clinic.server.respond(401)
            )
        form = dict(parse_qsl((request.body or b"").decode()))
        token = jwt.decode(form["client_assertion"], key, algorithms=["RS384", "ES384"])
        assert (token.header["kid"], token.claims["iss"], token.claims["aud"]) == ("k1", "medmost", token_url)
        assert form["scope"] == "system/*.cruds"
        return clinic.server.respond(200, {"access_token": "granted", "expires_in": 300})

    clinic.server.before = authorize
    assert (await clinic.record("policy", "p")).version == 1
