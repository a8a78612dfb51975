"""No comment on a result is dropped silently, and none about another test or person is shown."""

import pytest

from support.memory.fhir import BASE
from support.memory.fhir_clinic import (
    OTHER_POLICY,
    FhirClinic,
    coded,
    observation,
    patient,
    policy,
    ref,
    report,
)

LINES = ["E. coli", "Ампициллин", "устойчив", "Klebsiella", "Ампициллин", "устойчив"]
NOTES = [{"text": line} for line in LINES]
TEXT = "\n".join(LINES)
NOT_SHOWN = "здесь не показано, полный результат можно получить в медицинской организации"
REPORT_NOTE = "http://hl7.org/fhir/5.0/StructureDefinition/extension-DiagnosticReport.note"
SPECIMEN = {"resourceType": "Specimen", "id": "u", "note": NOTES}


async def result(*resources: dict) -> dict:
    return await FhirClinic(patient(), *resources).fields("result", "r")


async def test_repeated_notes_on_values_are_retained() -> None:
    values = [observation(id_, code={"text": "Посев"}, valueString="E. coli", note=NOTES) for id_ in "ab"]
    fields = await result(*values, report("Observation/a", "Observation/b"))
    assert fields["conclusion"].splitlines() == [f"Посев: {'; '.join(LINES)}"] * 2
    assert len(fields["observations"]) == 2


async def test_one_of_several_notes_marks_a_critical_value() -> None:
    notes = [{"text": "критически высокое значение"}, {"text": "Врач извещён"}]
    fields = await result(observation(valueInteger=30, note=notes), report("Observation/o"))
    assert fields["conclusion"].startswith("Внимание")


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ([{"valueAnnotation": note} for note in NOTES], TEXT),
        ([{"valueString": TEXT}], TEXT),
        ([{"valueReference": ref("Basic/b")}], NOT_SHOWN),
    ],
)
async def test_note_on_the_report(values: list[dict], expected: str) -> None:
    fields = await result(report(extension=[{"url": REPORT_NOTE} | value for value in values]))
    assert fields["conclusion"] == f"Примечание к результату: {expected}"


@pytest.mark.parametrize(
    ("members", "is_shown"),
    [
        ({}, True),
        ({"subject": ref("Patient/p")}, True),
        ({"subject": ref(f"{BASE}/Patient/p/_history/1")}, True),
        ({"subject": {"identifier": policy()}}, True),
        ({"subject": {"identifier": policy(OTHER_POLICY)}}, False),
        ({"subject": ref("Patient/newborn") | {"identifier": policy()}}, False),
        ({"subject": ref("https://other.example/Patient/p")}, False),
        ({"subject": ref("Group/p")}, False),
        ({"subject": {"display": "Донор"}}, False),
        ({"status": "entered-in-error"}, False),
        ({"note": TEXT}, False),
    ],
)
async def test_note_on_a_contained_specimen_is_shown_only_to_its_patient(
    members: dict, is_shown: bool
) -> None:
    clinic = FhirClinic(
        patient(), patient("newborn"), report(specimen=[ref("#u")], contained=[SPECIMEN | members])
    )
    fields = await clinic.fields("result", "r")
    assert fields["conclusion"] == f"Примечание к биоматериалу: {TEXT if is_shown else NOT_SHOWN}"
    assert ("Klebsiella" in str((await clinic.record("result", "r")).doc)) == is_shown


@pytest.mark.parametrize("holder", ["report", "observation", "panel"])
@pytest.mark.parametrize(
    "reference", [ref("Specimen/u"), {"identifier": {"system": "urn:tube", "value": "7"}}]
)
async def test_note_on_a_specimen_that_reports_can_share_is_never_shown(holder: str, reference: dict) -> None:
    tube = SPECIMEN | {
        "identifier": [{"system": "urn:tube", "value": "7"}],
        "condition": [{"text": "Гемолиз"}],
    }
    clinic = FhirClinic(
        patient(),
        tube | {"subject": ref("Patient/p")},
        observation(valueInteger=5, specimen=reference if holder == "observation" else None),
        observation(
            "panel", hasMember=[ref("Observation/o")], specimen=reference if holder == "panel" else None
        ),
        report("Observation/panel", specimen=[reference] if holder == "report" else None),
    )
    conclusion = (await clinic.fields("result", "r"))["conclusion"]
    assert "Состояние биоматериала: Гемолиз" in conclusion
    assert conclusion.endswith(f"Примечание к биоматериалу: {NOT_SHOWN}")
    assert "Klebsiella" not in str((await clinic.record("result", "r")).doc)


async def test_nothing_is_shown_of_an_order_an_encounter_or_a_device_but_its_name() -> None:
    shared = {
        "note": NOTES,
        "reasonCode": [{"text": TEXT}],
        "code": {"text": TEXT},
        "subject": ref("Patient/p"),
    }
    links = {"basedOn": [ref("ServiceRequest/x")], "encounter": ref("Encounter/x")}
    clinic = FhirClinic(
        patient(),
        *({"resourceType": type_, "id": "x"} | shared for type_ in ("ServiceRequest", "Encounter")),
        {"resourceType": "Device", "id": "x", "modelNumber": "XN-1000", "note": NOTES},
        observation(valueInteger=5, device=ref("Device/x"), **links),
        report("Observation/o", **links),
    )
    assert (await clinic.fields("result", "r"))["device"] == "XN-1000"
    assert "Klebsiella" not in str((await clinic.record("result", "r")).doc)


@pytest.mark.parametrize("is_in_report", [True, False])
async def test_local_id_names_the_patient_only_within_the_report(is_in_report: bool) -> None:
    specimen = SPECIMEN | {"subject": ref("#p")}
    of_donor = specimen | {"contained": [patient(identifier=[policy(OTHER_POLICY)])]}
    contained = [patient(), specimen] if is_in_report else [patient()]
    reference = ref("#u" if is_in_report else "Specimen/u")
    fields = await result(of_donor, report(subject=ref("#p"), contained=contained, specimen=[reference]))
    assert fields["conclusion"] == f"Примечание к биоматериалу: {TEXT if is_in_report else NOT_SHOWN}"


async def test_notes_on_the_specimens_of_a_panel_and_its_member() -> None:
    fields = await result(
        observation(
            "panel",
            hasMember=[ref("Observation/o")],
            specimen=ref("#u"),
            contained=[SPECIMEN | {"type": {"text": "Кровь"}}],
        ),
        observation(
            valueInteger=5, specimen=ref("#u"), contained=[SPECIMEN | {"note": [{"text": "Гемолиз"}]}]
        ),
        report("Observation/panel"),
    )
    assert fields["conclusion"].endswith(f"(Кровь): {TEXT}\nПримечание к биоматериалу (Глюкоза): Гемолиз")


async def test_label_on_a_note_withholds_the_result() -> None:
    url = "http://hl7.org/fhir/uv/security-label-ds4p/StructureDefinition/extension-inline-sec-label"
    note = {"text": "Только врачу", "extension": [{"url": url, "valueCoding": {"code": "R"}}]}
    on_specimen = report(specimen=[ref("Specimen/u")])
    on_report = report(extension=[{"url": REPORT_NOTE, "valueAnnotation": note}])
    for labeled in (on_specimen, on_report):
        clinic = FhirClinic(patient(), SPECIMEN | {"note": [note]}, labeled)
        doc = (await clinic.record("result", "r")).doc
        assert doc["extension"][0] == {"url": "urn:medmost:confidentiality", "valueCode": "R"}


@pytest.mark.parametrize(
    ("text", "others", "flag", "is_critical"),
    [
        ("H", [], "high", False),
        ("LL", [], "low", True),
        ("HH", [coded("A")], "high", True),
        ("HH", [coded("L")], "low", False),
        ("H", [{"text": "L"}], None, False),
        ("\N{CYRILLIC CAPITAL LETTER EN}", [], None, False),
    ],
)
async def test_flag_without_a_code(text: str, others: list, flag: str | None, is_critical: bool) -> None:
    value = observation(valueInteger=5, interpretation=[{"text": text}, *others])
    fields = await result(value, report("Observation/o"))
    assert fields["observations"][0]["flag"] == flag
    assert fields["conclusion"].startswith("Внимание") == is_critical
    assert f"Глюкоза: {text}" in fields["conclusion"]
