"""Valid R4 is either read correctly or held with the path of the member that cannot be read."""

import base64
import random
from typing import Any

import pytest

from medmost.systems.fhir.identifiers import N3_SNILS, OMS
from support.memory.fhir import BASE, Resource
from support.memory.fhir_clinic import (
    CLINIC,
    DOCTOR,
    OTHER_POLICY,
    POLICY,
    FhirClinic,
    appointment,
    coded,
    coverage,
    directory,
    immunization,
    observation,
    patient,
    policy,
    ref,
    report,
    slot,
)

pytestmark = pytest.mark.slow

FIVE = {"valueQuantity": {"value": 5, "unit": "г/л"}}
NOTICE = "Часть сведений здесь не показана: полный результат можно получить в медицинской организации"
MODIFIER = {"modifierExtension": [{"url": "urn:example:negated", "valueBoolean": True}]}
VALUES: list[tuple[Resource, tuple[str, str | None] | None]] = [
    (FIVE, ("5", "г/л")),
    ({"valueQuantity": {"value": 0, "code": "mmol/L"}}, ("0", "mmol/L")),
    ({"valueQuantity": {"value": 20, "comparator": "<", "unit": "МЕ/мл"}}, ("<20", "МЕ/мл")),
    ({"valueQuantity": {"value": 1e-7, "comparator": ">="}}, (">=0.0000001", None)),
    ({"valueCodeableConcept": {"text": "обнаружено"}}, ("обнаружено", None)),
    ({"valueCodeableConcept": {"coding": [{"code": "1"}, {"code": "2", "display": "A+"}]}}, ("A+", None)),
    ({"valueString": "следы"}, ("следы", None)),
    ({"valueBoolean": False}, ("нет", None)),
    ({"valueInteger": 0}, ("0", None)),
    ({"valueRange": {"low": {"value": 2, "unit": "шт"}, "high": {"value": 4, "unit": "шт"}}}, ("2–4", "шт")),
    ({"valueRange": {"high": {"value": 4}}}, ("до 4", None)),
    (
        {"valueRatio": {"numerator": {"value": 1, "comparator": "<"}, "denominator": {"value": 160}}},
        ("<1:160", None),
    ),
    ({"valueTime": "08:30:00"}, ("08:30:00", None)),
    ({"valueDateTime": "2026-03"}, ("03.2026", None)),
    (
        {"valuePeriod": {"start": "2026-03-01", "end": "2026-03-02T21:00:00Z"}},
        ("с 01.03.2026 по 03.03.2026 00:00", None),
    ),
    ({"valueCodeableConcept": coded("3092008", "http://snomed.info/sct")}, None),
    (
        {"valueSampledData": {"origin": {"value": 0}, "period": 1, "dimensions": 1, "data": "1 2"}},
        (None, None),
    ),
    ({"valueQuantity": {"unit": "г/л"}}, (None, None)),
    ({"valueRatio": {"numerator": {"value": 1}}}, None),
    ({}, (None, None)),
    ({"valueQuantity": {"value": 5, "code": "60"}}, None),
]
REPORT_STATUSES = {
    **dict.fromkeys(("final", "amended", "corrected", "appended"), "final"),
    **dict.fromkeys(("registered", "partial", "preliminary"), "preliminary"),
    "cancelled": "cancelled",
    "entered-in-error": "withdrawn",
    "unknown": None,
}
REFERENCE_FORMS = ("{}", BASE + "/{}", "{}/_history/1", BASE + "/{}/_history/1")


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.ci_variants(first=1)
async def test_mutated_report_is_correct_or_held(seed: int) -> None:
    """Every combination has a known outcome, so holding a readable report fails the test too."""
    rng = random.Random(seed)
    for _ in range(120):
        value, expected = rng.choice(VALUES)
        status = rng.choice([*REPORT_STATUSES, "final", "final"])
        own_status = rng.choice(["final", "final", "amended", "corrected", "entered-in-error", "unknown"])
        modified = rng.choice(["report", "observation", "", "", "", "", "", ""])
        form = rng.choice(["contained", "referenced", "panel", "component"])
        subject = rng.choice([*REFERENCE_FORMS, "https://other.invalid/fhir/{}"])
        target = rng.choice(REFERENCE_FORMS).format
        if form == "component":
            value = {"component": [{"code": {"text": "Глюкоза"}, **value}]}
        measured = observation(status=own_status, **value, **(MODIFIER if modified == "observation" else {}))
        panel = observation("panel", code={"text": "Панель"}, hasMember=[ref(target("Observation/o"))])
        result = {"contained": "#o", "panel": target("Observation/panel")}.get(form, target("Observation/o"))
        resource = report(
            result,
            status=status,
            subject=ref(subject.format("Patient/p")),
            contained=[measured] if form == "contained" else None,
            **(MODIFIER if modified == "report" else {}),
        )
        clinic = FhirClinic(patient(), measured, panel, resource)
        case = (resource, measured)
        if status == "entered-in-error":
            assert (await clinic.record("result", "r")).gone, case
            continue
        reading = await clinic.reading("result", "r")
        is_readable = own_status == "entered-in-error" or expected is not None
        is_deliverable = is_readable and not modified and "other" not in subject and status != "unknown"
        assert bool(reading.problems) != is_deliverable, case
        if is_deliverable:
            rows = [(row["value"], row["unit"]) for row in reading.fields["observations"]]
            assert rows == ([] if own_status == "entered-in-error" else [expected]), case
            conclusion = reading.fields["conclusion"] or ""
            assert ("в медицинской организации" in conclusion) == (rows == [(None, None)]), case
            assert ("статус неизвестен" in conclusion) == (own_status == "unknown"), case
            is_corrected = bool({status, own_status} & {"amended", "corrected"})
            assert ("исправлен, последнее изменение 23.11.2026 10:00" in conclusion) == is_corrected, case
            assert (reading.fields["status"], reading.fields["policy_number"]) == (
                REPORT_STATUSES[status],
                POLICY,
            )
        assert clinic.server.hosts == {"127.0.0.1:1"}


async def test_mutated_immunization_is_correct_withdrawn_or_held() -> None:
    rng = random.Random(1)
    dates = {
        "2026-10-01": "2026-10-01",
        "2026-09-30T22:30:00Z": "2026-10-01",
        "2026-10": "2026-10",
        "2026": "2026",
        "2026-10-05T00:00:00+05:00": "2026-10-05",
        "2026-13": None,
    }
    modifiers: list[Resource] = [
        MODIFIER,
        {"isSubpotent": "true"},
        {"implicitRules": "urn:x"},
        {"refused": True},
    ]
    for _ in range(100):
        status = rng.choice(["completed", "completed", "not-done", "entered-in-error", None])
        date = rng.choice([*dates])
        extra = rng.choice([*modifiers, {"isSubpotent": True}, *[{"isSubpotent": False}] * 4])
        holder = ref(rng.choice(REFERENCE_FORMS).format("Patient/p"))
        clinic = FhirClinic(
            patient(), immunization(status=status, occurrenceDateTime=date, patient=holder, **extra)
        )
        if status in ("not-done", "entered-in-error") or extra.get("isSubpotent") is True:
            assert (await clinic.record("vaccination", "i")).gone
        elif status is None or dates[date] is None or extra in modifiers:
            assert await clinic.held_for("vaccination", "i")
        else:
            fields = await clinic.fields("vaccination", "i")
            assert (fields["date"], fields["policy_number"]) == (dates[date], POLICY)


@pytest.mark.parametrize(
    ("members", "row", "remark"),
    [
        (
            {"referenceRange": [{"low": {"value": 3}, "high": {"value": 6, "unit": "г/л"}}]},
            {"low": "3", "high": "6"},
            None,
        ),
        ({"referenceRange": [{"high": {"value": 600, "unit": "мг/дл"}}]}, {"high": None}, "до 600 мг/дл"),
        ({"referenceRange": [{"text": "менее 6"}]}, {"high": None}, "менее 6"),
        (
            {"referenceRange": [{"high": {"value": 9}, "type": coded("treatment")}]},
            {"high": None},
            "(treatment): до 9",
        ),
        (
            {"referenceRange": [{"high": {"value": 9}, "appliesTo": [{"text": "дети"}]}]},
            {"high": None},
            "(дети): до 9",
        ),
        ({"interpretation": [coded("A"), coded("HH")]}, {"flag": "high"}, "критически высокое"),
        ({"interpretation": [coded("POS")]}, {"flag": None}, "положительно"),
        ({"note": [{"text": "гемолиз"}]}, {"value": "5"}, "гемолиз"),
        ({"status": "preliminary"}, {"value": "5"}, "предварительное"),
        ({"status": "cancelled"}, {"value": None}, "отменено"),
        ({"valueQuantity": None, "dataAbsentReason": {"text": "сгусток"}}, {"value": None}, "сгусток"),
        ({"bodySite": {"text": "слева"}}, {"name": "Глюкоза (слева)"}, None),
    ],
)
async def test_finding_reaches_the_row_or_the_conclusion(
    members: Resource, row: Resource, remark: str | None
) -> None:
    clinic = FhirClinic(patient(), observation(**FIVE | members), report("Observation/o"))
    fields = await clinic.fields("result", "r")
    assert row.items() <= fields["observations"][0].items()
    assert remark in fields["conclusion"] if remark else fields["conclusion"] is None


@pytest.mark.parametrize(
    ("members", "path"),
    [
        ({"subject": ref("Patient/other")}, "result[0].subject"),
        ({"focus": [ref("Patient/other")]}, "contained[0].focus"),
        ({"hasMember": [ref("Observation/absent")]}, "result[0].hasMember[0]"),
        ({"interpretation": [coded("L"), coded("H")]}, "result[0].interpretation"),
        ({"interpretation": [coded("N", "urn:local"), coded("?")]}, "result[0].interpretation"),
        ({"component": "none"}, "result[0].component"),
        ({"code": coded("2345-7")}, "result[0].code"),
    ],
)
async def test_suspect_observation_holds_its_report(members: Resource, path: str) -> None:
    other = patient("other", identifier=[policy(OTHER_POLICY)])
    clinic = FhirClinic(patient(), other, observation(**FIVE | members), report("Observation/o"))
    assert await clinic.held_for("result", "r") == [path]


async def test_rows_with_same_name_keep_their_context() -> None:
    clinic = FhirClinic(
        patient(),
        observation(
            "blood", code={"text": "Кровь"}, hasMember=[ref("Observation/a"), ref("Observation/blood")]
        ),
        observation("germ", code={"text": "Посев"}, valueString="E. coli", hasMember=[ref("Observation/c")]),
        observation("a", **FIVE),
        observation("b", **FIVE),
        observation("c", code={"text": "Ампициллин"}, interpretation=[coded("R")]),
        report("Observation/blood", "Observation/b", "Observation/germ"),
    )
    fields = await clinic.fields("result", "r")
    names = [row["name"] for row in fields["observations"]]
    assert names == ["Кровь: Глюкоза", "Глюкоза", "Посев", "E. coli: Ампициллин — устойчив"]
    assert fields["conclusion"] == "E. coli: Ампициллин: устойчив"


async def test_versioned_reference_reads_that_version_unless_it_was_corrected() -> None:
    clinic = FhirClinic(
        patient(), observation(**FIVE), observation(valueInteger=6), report("Observation/o/_history/1")
    )
    assert (await clinic.fields("result", "r"))["observations"][0]["value"] == "5"
    clinic.put(observation(valueInteger=7, status="corrected"))
    assert await clinic.held_for("result", "r") == ["result[0].status"]


@pytest.mark.parametrize(
    ("members", "expected"),
    [
        ({"category": [coded("RAD")]}, {"category": "diagnostic", "document_id": "r"}),
        ({"category": None, "specimen": [{"display": "Кровь"}]}, {"category": "laboratory"}),
        ({"category": None}, {"category": None}),
        (
            {"effectivePeriod": {"start": "2026-10-01T05:00:00.123456789Z"}},
            {"taken_at": "2026-10-01T08:00:00+03:00"},
        ),
        ({"effectiveDateTime": "2026-10"}, {"taken_at": None, "conclusion": "Дата исследования: 10.2026"}),
        ({"conclusionCode": [{"text": "Анемия"}]}, {"conclusion": "Анемия"}),
        (
            {
                "presentedForm": [
                    {"contentType": "text/plain", "data": base64.b64encode("Норма".encode()).decode()}
                ]
            },
            {"conclusion": "Норма"},
        ),
        (
            {"presentedForm": [{"contentType": "application/pdf", "data": "JVBERg=="}]},
            {"conclusion": NOTICE},
        ),
        ({"presentedForm": [{"url": f"{BASE}/Binary/1"}]}, {"document_url": None, "conclusion": NOTICE}),
        ({"text": {"status": "additional", "div": "<div>Киста</div>"}}, {"conclusion": NOTICE}),
        ({"category": [coded("18719-5", "http://loinc.org")]}, {"category": "laboratory"}),
        ({"performer": [{"display": "Лекарев П."}]}, {"doctor_name": "Лекарев П."}),
        (
            {"subject": {"identifier": {"system": "urn:card", "value": OTHER_POLICY}}},
            {"policy_number": POLICY},
        ),
        ({"subject": {"identifier": {"system": "urn:unknown", "value": POLICY}}}, "policy_number"),
        ({"subject": {"reference": "Group/p", "identifier": {"value": POLICY}}}, "policy_number"),
    ],
)
async def test_report_members(members: Resource, expected: Any) -> None:
    card = {"system": "urn:card", "value": OTHER_POLICY}
    clinic = FhirClinic(patient(identifier=[policy(), card]), report(**members))
    if isinstance(expected, str):
        assert await clinic.held_for("result", "r") == [expected]
    else:
        assert expected.items() <= (await clinic.fields("result", "r")).items()


async def test_combination_vaccine_counts_for_every_disease() -> None:
    protocols = [
        {"targetDisease": [{"text": "Корь"}, {"text": "Паротит"}], "doseNumberPositiveInt": 1},
        {"targetDisease": [{"coding": [{"code": "1", "display": "Краснуха"}]}], "doseNumberPositiveInt": 1},
    ]
    clinic = FhirClinic(patient(), immunization(protocolApplied=protocols))
    assert (await clinic.fields("vaccination", "i"))["infection"] == "Корь, Паротит, Краснуха"
    clinic.put(immunization(protocolApplied=[protocols[0], protocols[1] | {"doseNumberPositiveInt": 2}]))
    assert (await clinic.fields("vaccination", "i"))["dose"] == "1 (Корь, Паротит); 2 (Краснуха)"


def phone(number: str, **members: Any) -> Resource:
    return {"system": "phone", "value": number} | members


N3_POLICY = {"system": "urn:oid:1.2.643.2.69.1.1.1.6.228", "value": POLICY}


@pytest.mark.parametrize(
    ("members", "expected"),
    [
        ({"identifier": [policy(OTHER_POLICY, use="old"), policy()]}, {"status": "active"}),
        ({"identifier": [policy(), policy(OTHER_POLICY, period={"end": "2020"})]}, {"status": "active"}),
        (
            {"identifier": [policy(period={"start": "2012", "end": "2020-02"})]},
            {"status": "closed", "valid_from": "2012-01-01", "valid_to": "2020-02-29"},
        ),
        (
            {
                "identifier": [
                    {"system": OMS, "value": POLICY, "type": coded("1", "urn:oid:1.2.643.5.1.13.13.11.1035")}
                ]
            },
            {"policy_type": "old"},
        ),
        (
            {
                "identifier": [
                    N3_POLICY | {"assigner": {"display": "1.2.643.5.1.13.2.1.1.635.77013"}},
                    {"system": N3_SNILS, "value": DOCTOR},
                ]
            },
            {"policy_type": "single", "insurer_code": "77013", "snils": DOCTOR},
        ),
        (
            {"name": [{"family": ["Пробина", "Ильинична"], "given": ["Вера"]}]},
            {"last_name": "Пробина", "patronymic": "Ильинична"},
        ),
        (
            {
                "name": [
                    {"use": "official", "family": "Старая", "period": {"end": "2001"}},
                    {"use": "nickname", "given": ["В"]},
                    {"use": "usual", "family": "Новая"},
                ]
            },
            {"last_name": "Новая"},
        ),
        (
            {
                "telecom": [
                    phone("+79100000001", use="old"),
                    phone("+79100000002", rank=2),
                    phone("8 910 000-00-03", rank=1),
                ]
            },
            {"phone": "+79100000003"},
        ),
        ({"telecom": [phone("+31612345678"), phone("555-555-2003")]}, {"phone": None}),
        ({"telecom": [phone("4135682811")], "address": [{"country": "US"}]}, {"phone": None}),
        ({"deceasedDateTime": "2026"}, {"status": "closed"}),
        (
            {
                "deceasedBoolean": False,
                "active": True,
                "link": [{"type": "seealso", "other": ref("Patient/x")}],
            },
            {"status": "active"},
        ),
        ({"active": False}, "active"),
        ({"link": [{"type": "replaced-by", "other": ref("Patient/p")}]}, "link"),
        ({"name": [{"use": "old", "family": "Старая"}]}, "name.use"),
        ({"contact": [MODIFIER]}, "contact[0].modifierExtension"),
    ],
)
async def test_patient_members(members: Resource, expected: Any) -> None:
    clinic = FhirClinic(patient(**members), report())
    if isinstance(expected, str):
        assert await clinic.held_for("policy", "p") == [expected]
    else:
        assert (expected | {"policy_number": POLICY}).items() <= (await clinic.fields("policy", "p")).items()
        assert (await clinic.fields("result", "r"))["policy_number"] == POLICY


async def test_policy_in_a_coverage_identifies_the_patient() -> None:
    clinic = FhirClinic(
        patient(identifier=None),
        coverage("mistake", status="entered-in-error", identifier=[policy(OTHER_POLICY)]),
        coverage(payor=[{"display": "СМО"}], period={"start": "2020-01-02"}),
        report(),
    )
    fields = await clinic.fields("policy", "p")
    assert (fields["policy_number"], fields["insurer_name"], fields["valid_from"]) == (
        POLICY,
        "СМО",
        "2020-01-02",
    )
    assert (await clinic.fields("result", "r"))["policy_number"] == POLICY
    assert [r.ref for r in await clinic.system.find("policy", natural={"identifier": [policy()]})] == ["p"]


async def test_directory_is_read_through_its_references() -> None:
    organization, *others = directory()
    address = {"line": ["ул. Мира, 1"], "city": "Москва", "postalCode": "101000"}
    role = {"resourceType": "PractitionerRole", "id": "role", "practitioner": ref("Practitioner/doctor")}
    horizon = {"start": "2030-03-03T21:00:00Z", "end": "2030-04"}
    organization["identifier"].append({"system": "urn:oid:1.2.643.100.1", "value": "1027700132195"})
    clinic = FhirClinic(
        organization | {"address": [{"use": "old", "text": "снесено"}, address]},
        *others,
        role | {"organization": ref("Organization/clinic")},
        {
            "resourceType": "Schedule",
            "id": "grid",
            "actor": [ref("PractitionerRole/role")],
            "planningHorizon": horizon,
        },
        patient(),
        slot(status="busy-tentative"),
        appointment(status="checked-in"),
    )
    expected = {
        ("organization", "clinic"): {
            "address": "101000, Москва, ул. Мира, 1",
            "active": True,
            "ogrn": "1027700132195",
        },
        ("schedule", "grid"): {
            "doctor_last_name": "Лекарев",
            "from_date": "2030-03-04",
            "to_date": "2030-04-30",
        },
        ("slot", "s"): {"schedule_id": "grid", "status": "busy"},
        ("visit", "a"): {"status": "arrived", "doctor_snils": DOCTOR, "organization_oid": CLINIC},
    }
    for (kind, id_), fields in expected.items():
        assert fields.items() <= (await clinic.fields(kind, id_)).items()
    clinic.put(slot(status="entered-in-error"), appointment(status="proposed"))
    assert (await clinic.record("slot", "s")).gone
    assert "status" in await clinic.held_for("visit", "a")
    clinic.put(appointment(participant=[{"actor": ref("Patient/p"), "status": "declined"}]))
    assert await clinic.held_for("visit", "a") == ["participant[0].status"]
