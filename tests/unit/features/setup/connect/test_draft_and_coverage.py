"""Tests for drafting system files, and for the field coverage that reveals wrong paths."""

import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from medmost.config.guesses import guesses_of
from medmost.config.system_files import kind_folders, systems_in, validate_definitions
from medmost.domain.errors import Fatal
from medmost.domain.record import Observation, Side
from medmost.features.rollout.mappings.coverage import SAMPLE_SIZE, Sample, coverage_of
from medmost.features.setup.connect.draft.files import Draft, write_draft
from medmost.features.setup.connect.draft.vocabulary import SAVED_LISTS, kind_named
from medmost.mapping import load_mappings
from medmost.mapping.compiler import KindMapping

PATIENT = {
    "patientId": "card-81",
    "modified": "2026-01-02 10:00:00",
    "document": "7756410834123459",
    "surname": "Воробьёва",
    "givenName": "Алёна",
    "dateOfBirth": "15.03.1985",
    "gender": "female",
    "status": "Зверева",
    "mobile": "+79102206415",
    "relatives": {"Зверев Антон": {"role": "father"}, "7700123456150385": {"role": "son"}},
}


def draft(folder: Path, name: str, content: Any) -> Draft:
    (folder / name).write_text(content if isinstance(content, str) else json.dumps(content))
    return write_draft([folder / name], folder, "emias", "en")


def validated(folder: Path) -> dict[str, KindMapping]:
    mappings = load_mappings(kind_folders(folder, systems_in(folder)))
    validate_definitions(systems_in(folder), mappings)
    return mappings


def swagger(properties: dict[str, Any], *paths: str) -> dict[str, Any]:
    get = {"responses": {"200": {"schema": {"items": {"$ref": "#/definitions/Row"}}}}}
    row = {"properties": {"id": {"type": "integer"}, "updated_at": {}, **properties}}
    return {
        "swagger": "2.0",
        "basePath": "/v1",
        "paths": {path: {"get": get} for path in paths},
        "definitions": {"Row": row},
    }


def test_saved_response_is_mapped_without_copying_its_values(tmp_path: Path) -> None:
    written = draft(tmp_path, "Воробьёва-patients.json", {"data": {"rows": [PATIENT]}})
    fields = validated(tmp_path)["policy"].read(Side.EMIAS, PATIENT).fields
    names = ("policy_number", "first_name", "birth_date", "sex")
    assert [fields[name] for name in names] == ["7756410834123459", "Алёна", "1985-03-15", "female"]
    text = "".join(file.read_text() for file in written.files)
    assert not [
        value
        for value in ("card-81", "7756", "7700", "Вороб", "Алёна", "Зверев", "1985", "910")
        if value in text
    ]
    assert len(guesses_of(written.files[0], "emias")) == text.count("# GUESS:") > 0


def test_draft_of_every_kind_is_valid_even_if_few_fields_match(tmp_path: Path) -> None:
    paths = (
        "/clinics /patients /schedules /slots /visits /patients/{id}/results /vaccinations /requests".split()
    )
    rows = {"items": {"properties": {"name": {}, "value": {}}}}
    assert (
        draft(
            tmp_path, "api.json", swagger({"analytes": rows, "remark": {}, "doctor": {}}, *paths)
        ).missing_kinds
        == []
    )
    reading = validated(tmp_path)["result"].read(
        Side.EMIAS, {"id": 7, "remark": "x", "analytes": [{"odd": 1}]}
    )
    assert reading.fields["document_id"] == "7"
    assert {each.field for each in reading.problems if each.reason == "unmapped"} == {
        "remark",
        "analytes[0].odd",
    }


def json_api_list(name: str, /, *references: str, **attributes: str) -> dict[str, Any]:
    record = {
        "type": name,
        "id": "1",
        "attributes": {"updated_at": "2026-01-02T10:00:00Z", **attributes},
        "relationships": {other: {"data": {"type": f"{other}s", "id": "7"}} for other in references},
    }
    return {"data": [record]}


@pytest.mark.parametrize("attributes", [{}, {"type": "Поликлиника"}])
def test_json_api_resource_type_is_not_the_type_of_an_organization(
    tmp_path: Path, attributes: dict[str, str]
) -> None:
    clinics = json_api_list("clinics", "parent", name="ГП № 2", **attributes)
    overlay = draft(tmp_path, "clinics.json", clinics).files[1].read_text()
    reading = validated(tmp_path)["organization"].read(Side.EMIAS, clinics["data"][0])
    assert reading.fields.get("type") == attributes.get("type")
    line = next(line for line in overlay.splitlines() if "{name: type," in line)
    assert ("# GUESS:" if attributes else "emias: null") in line


def test_json_api_relationships_become_references(tmp_path: Path) -> None:
    lists = {
        "clinics": json_api_list("clinics", oid="1.2.643.5.1.13.13.12.2.77.10425"),
        "patients": json_api_list("patients", "clinic", enp="7756410834123459"),
        "doctors": json_api_list("doctors", "clinic", snils="11223344595"),
        "slots": json_api_list("slots", "doctor", starts_at="2026-01-02T10:00:00Z"),
        "visits": json_api_list("visits", "patient", "slot"),
    }
    for name, content in lists.items():
        (tmp_path / f"{name}.json").write_text(json.dumps(content))
    write_draft([tmp_path], tmp_path, "emias", "en")
    validated(tmp_path)
    ids = systems_in(tmp_path)[Side.EMIAS].for_kind("visit").ids
    assert {name: (reference.id, reference.of) for name, reference in ids.items()} == {
        name: (f"relationships.{name}.data.id", f"{name}s")
        for name in ("patient", "slot", "doctor", "clinic")
    }


def test_draft_names_only_the_members_that_really_hold_a_result(tmp_path: Path) -> None:
    results = json_api_list("results", "patient", "panel", title="Калий", remark="гемолиз")
    results["data"][0]["warning"] = "повторить"
    overlay = draft(tmp_path, "results.json", results).files[1].read_text()
    problems = validated(tmp_path)["result"].read(Side.EMIAS, results["data"][0]).problems
    assert [problem.field for problem in problems if problem.reason == "unmapped"] == ["warning"]
    assert (
        "mapped or ignored: warning; these members are not transferred: "
        "attributes.remark, relationships.panel.data.id\n"
    ) in overlay


def test_external_and_recursive_references_are_not_followed(tmp_path: Path) -> None:
    (tmp_path / "other.json").write_text(json.dumps({"properties": {"surname": {}}}))
    references = {"a": "other.json", "b": (tmp_path / "other.json").as_uri(), "c": "#/definitions/Row"}
    written = draft(
        tmp_path, "api.json", swagger({name: {"$ref": to} for name, to in references.items()}, "/patients")
    )
    assert written.skipped_references == 2
    assert "surname" not in written.files[1].read_text()


@pytest.mark.parametrize(
    "content",
    [
        "",
        "{",
        "[" * 200 + "]" * 200,
        "a: &a [*a]",
        {"openapi": "3.0", "paths": [1]},
        {"openapi": "3.0"},
        {"a": 1},
    ],
    ids=["empty", "truncated", "deep", "recursive", "malformed", "no lists", "unknown"],
)
def test_unusable_input_writes_nothing(tmp_path: Path, content: Any) -> None:
    with pytest.raises(Fatal, match="MM-SYSTEM-"):
        draft(tmp_path, "api.json", content)
    assert not (tmp_path / "systems").exists()


def test_existing_file_is_not_overwritten(tmp_path: Path) -> None:
    file = draft(tmp_path, "patients.json", [PATIENT]).files[0]
    file.write_text("edited")
    with pytest.raises(Fatal, match="already exists"):
        draft(tmp_path, "patients.json", [PATIENT])
    assert file.read_text() == "edited"


def test_coverage_counts_values_and_suggests_members() -> None:
    docs = [PATIENT | {"email": email, "snils": None} for email in ("alena@example.ru", "broken", "")]
    coverage = coverage_of(load_mappings()["policy"], Side.EMIAS, docs, ["patientId"])
    fields = {field.field: field for field in coverage.fields}
    assert (fields["email"].present, fields["email"].valid, fields["snils"].absent) == (2, 1, False)
    assert [fields[name].suggestion for name in ("first_name", "phone", "patronymic")] == [
        "givenName",
        "mobile",
        None,
    ]
    assert (coverage.unmapped["mobile"], coverage.unmapped.get("patientId")) == (3, None)


def test_sample_includes_a_late_record_with_a_rare_field() -> None:
    sample = Sample(load_mappings()["policy"], Side.EMIAS)
    docs = [*[{"lastName": "Орлова"}] * (SAMPLE_SIZE + 5), {"phone": "+79102206415"}]
    sample.add(Observation(side=Side.EMIAS, kind="policy", ref="1", version=1, doc=doc) for doc in docs)
    assert sample.docs[SAMPLE_SIZE:] == docs[-1:]


@pytest.mark.parametrize(("kind", "is_reported"), [("result", True), ("vaccination", True), ("visit", False)])
def test_label_that_no_record_has_is_reported_except_for_visits(kind, is_reported):
    coverage = coverage_of(load_mappings()[kind], Side.EMIAS, [{"id": "1"}])
    assert [field.absent for field in coverage.fields if field.field == "access_label"] == [is_reported]


def test_unrecognized_lists_are_named_with_a_remedy(tmp_path: Path) -> None:
    with pytest.raises(Fatal) as caught:
        draft(tmp_path, "api.json", swagger({}, "/pacient", "/pacient/{id}", "/pacient/{id}/analiz"))
    assert "no data type: /v1/pacient, /v1/pacient/{id}/analiz\n" in caught.value.en
    assert "patients.json" in caught.value.en
    assert draft(tmp_path, "api.json", swagger({}, "/patients", "/priem")).unused_paths == ["/v1/priem"]
    assert [kind_named(Path(name).stem) for name in SAVED_LISTS.values()] == list(SAVED_LISTS)


def test_format_of_another_type_is_rejected_with_the_formats_that_fit(tmp_path: Path) -> None:
    field = {"name": "taken_at", "emias": {"at": "taken", "as": "time YYYY-MM-DD HH:MM:SS"}}
    (tmp_path / "result.yaml").write_text(json.dumps({"extends": "result", "fields": [field]}))
    with pytest.raises(Fatal, match=r"moment \([^)]*`time or date ISO`"):
        load_mappings(tmp_path)
    del field["emias"]["as"]
    (tmp_path / "result.yaml").write_text(json.dumps({"extends": "result", "fields": [field]}))
    reading = load_mappings(tmp_path)["result"].read(Side.EMIAS, {"taken": "2026-03-02 08:10:00"})
    assert reading.fields["taken_at"] == "2026-03-02T08:10:00+03:00"


def test_laboratory_list_gets_the_fields_that_a_document_needs(tmp_path: Path) -> None:
    result = {
        "id": 1,
        "status": "corrected",
        "material": "Кровь венозная",
        "doctor_position": "35",
        "tests": [{"name": "Гемоглобин", "value": 131, "ref_min": 120, "ref_max": 150}],
    }
    draft(tmp_path, "lab_results.json", [result, result | {"status": "final"}, result | {"status": "draft"}])
    mapping = validated(tmp_path)["result"]
    constants = systems_in(tmp_path)[Side.EMIAS].for_kind("result").constants
    fields = mapping.read(Side.EMIAS, result | {"medmost": constants}).fields
    names = ("category", "status", "specimen", "doctor_post")
    assert [fields[name] for name in names] == ["laboratory", "final", "Кровь венозная", "35"]
    assert [(row["low"], row["high"]) for row in fields["observations"]] == [("120", "150")]
    assert mapping.read(Side.EMIAS, result | {"status": "draft"}).fields["status"] == "preliminary"


def test_category_of_other_results_is_marked_instead_of_assumed(tmp_path: Path) -> None:
    overlay = draft(tmp_path, "api.json", swagger({"title": {}}, "/studies")).files[1].read_text()
    assert "{name: category, emias: null}  # GUESS: not found, but important" in overlay


def test_name_beside_a_surname_is_the_first_name(tmp_path: Path) -> None:
    patient = {"id": 1, "surname": "Воробьёва", "name": "Алёна"}
    draft(tmp_path, "patients.json", [patient])
    assert validated(tmp_path)["policy"].read(Side.EMIAS, patient).fields["first_name"] == "Алёна"


def test_schedule_of_a_booking_is_not_looked_up_by_its_doctor(tmp_path: Path) -> None:
    lists = {
        "schedules": [{"id": id_, "doctor_snils": "11223344595"} for id_ in (1, 2)],
        "visits": [{"id": 1, "schedule_id": 2, "start": "2026-01-02T10:00:00Z"}],
    }
    for name, content in lists.items():
        (tmp_path / f"{name}.json").write_text(json.dumps(content))
    write_draft([tmp_path], tmp_path, "emias", "en")
    visit = validated(tmp_path)["visit"].read(Side.EMIAS, lists["visits"][0])
    doctor = systems_in(tmp_path)[Side.EMIAS].for_kind("visit").ids["doctor"]
    assert (visit.fields["schedule_id"], doctor.id, doctor.match) == ("2", "schedule_id", ())


def test_doctor_id_leads_to_the_doctors_if_the_api_also_has_schedules(tmp_path: Path) -> None:
    times = {"begin": "2026-01-05T09:00:00+03:00", "end": "2026-01-05T09:20:00+03:00"}
    lists = {
        "patients": PATIENT,
        "doctors": {"surname": "Белова", "firstname": "Елена", "snils": "112-233-445 95", "post": "Терапевт"},
        "schedules": {"doctor_id": 1, "cabinet": "101"},
        "slots": {"schedule_id": 1, "doctor_id": 1, **times},
        "appointments": {"patient_id": 1, "slot_id": 1, "doctor_id": 1, **times},
        "lab-results": {"patient_id": 1, "doctor_id": 1, "title": "Анализ"},
    }
    for name, row in lists.items():
        (tmp_path / f"{name}.json").write_text(json.dumps([{"id": 1, "updated_at": times["end"], **row}]))
    written = write_draft([tmp_path], tmp_path, "emias", "en")
    kinds = yaml.safe_load(written.files[0].read_text())["kinds"]
    assert {kinds[kind]["ids"]["doctor"]["of"] for kind in ("schedule", "visit", "result")} == {"doctors"}
    paths = {
        (kind, field.name): field.emias.at
        for kind, mapping in validated(tmp_path).items()
        for field in mapping.rule.fields
        if field.emias
    }
    assert paths["schedule", "doctor_snils"] == "medmost.doctor.snils"
    assert paths["schedule", "doctor_post"] == "medmost.doctor.post"
    assert paths["visit", "schedule_id"] == "medmost.slot.schedule"
    assert paths["result", "doctor_post"] == "medmost.doctor.post"
