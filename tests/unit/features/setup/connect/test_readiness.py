"""A drafted REST clinic can book and cancel, and `system try` prints working lines for what it lacks."""

import json
import re
from pathlib import Path
from typing import Any

import pytest

from medmost.config.system_files import kind_folders, systems_in, validate_definitions
from medmost.domain.appointments.specialties import specialty_key
from medmost.domain.record import Side
from medmost.features.federal.booking.directory import _doctor_names
from medmost.features.federal.booking.posts import load_posts
from medmost.features.rollout.mappings.coverage import coverage_of
from medmost.features.setup.connect.draft.files import write_draft
from medmost.features.setup.connect.readiness import Readiness
from medmost.features.setup.connect.schemas import Step
from medmost.mapping import load_mappings
from medmost.mapping.compiler import KindMapping
from medmost.systems.adapter.id_lookups import _comparable
from support.fakes.plain_clinic import CITIZEN, CLINIC_OID, LISTS, PlainClinic

pytestmark = pytest.mark.slow

Row = dict[str, Any]


def drafted(folder: Path, **changes: Row) -> dict[str, Row]:
    """Draft the files from one row of each list, and return those rows."""
    tables = PlainClinic().tables
    rows = {name: tables[name][1] | changes.get(name.replace("-", "_"), {}) for name in LISTS}
    for name, row in rows.items():
        (folder / f"{name}.json").write_text(json.dumps([row]))
    write_draft([folder], folder, "emias", "en")
    return rows


def mapping_of(folder: Path, kind: str) -> KindMapping:
    mappings = load_mappings(kind_folders(folder, systems_in(folder)))
    validate_definitions(systems_in(folder), mappings)
    return mappings[kind]


def failures(folder: Path, kind: str, *docs: Row) -> list[Step]:
    readiness = Readiness(mapping_of(folder, kind), systems_in(folder)[Side.EMIAS], docs, shows_values=False)
    return [step for step in readiness.steps({"remd", "fer"}, folder) if step.broken]


def replace_in(file: Path, pattern: str, line: str) -> None:
    text, count = re.subn(f"(?m)^{pattern}.*", lambda _: line, file.read_text())
    assert count == 1
    file.write_text(text)


def test_one_run_lists_every_line_that_a_result_lacks(tmp_path: Path) -> None:
    doctor = {"snils": "08765430300", "name": "Зверев Артём Дмитриевич"}
    added = {"patient": CITIZEN["policy_number"], "clinic": CLINIC_OID, "category": "LAB", "doctor": doctor}
    result = drafted(tmp_path)["lab-results"] | {"medmost": added, "confidential": "Секрет", "job": 35}
    invalid, incomplete = failures(tmp_path, "result", result)
    assert "Секрет" not in repr(invalid)
    assert incomplete.why == "no record has doctor_post"
    overlay = tmp_path / "systems/emias/kinds/result.yaml"
    __, parts, label = invalid.lines
    replace_in(overlay, "clinical_parts", parts)
    replace_in(overlay, "  - {name: access_label", label.replace("emias: false", "emias: Секрет"))
    replace_in(overlay, "  - {name: doctor_post", incomplete.lines[1].replace("TODO", "job, as: code"))
    assert failures(tmp_path, "result", result) == []


def test_visit_with_its_own_time_and_doctor_still_books_its_slot(tmp_path: Path) -> None:
    visit = drafted(tmp_path, appointments={"doctor_id": 1, "start": "2026-11-23T10:00:00"})["appointments"]
    fields = {"starts_at": "2026-11-24T09:00:00+03:00", "schedule_id": "1"}
    assert mapping_of(tmp_path, "visit").write(Side.EMIAS, fields, None) == {
        "start": "2026-11-24T09:00:00",
        "doctor_id": 1,
        "medmost": {"slot": {"start": "2026-11-24T09:00:00", "schedule": 1}},
    }
    overlay = tmp_path / "systems/emias/kinds/visit.yaml"
    overlay.write_text(re.sub(r", copies: \[.*?\]", "", overlay.read_text()))
    assert "would not send" in failures(tmp_path, "visit", visit)[-1].why


def test_request_that_only_cancels_needs_its_condition(tmp_path: Path) -> None:
    drafted(tmp_path)
    change = "change: {method: POST, at: '{records}/{id}/cancel', guard: read}"
    replace_in(tmp_path / "systems/emias.yaml", "change:", change)
    assert failures(tmp_path, "visit")[0].lines[1] == "    change: {when: {status: cancelled}}"


@pytest.mark.parametrize(("path", "method"), [("/visits/{id}/cancel", "post"), ("/visits/{id}", "delete")])
def test_specification_without_an_update_can_cancel(tmp_path: Path, path: str, method: str) -> None:
    status = {"enum": ["booked", "canceled"]}
    row = {"properties": {"id": {}, "updated_at": {}, "patient_id": {}, "status": status}}
    listing = {
        "parameters": [{"name": name, "in": "query"} for name in ("patient_id", "since")],
        "responses": {"200": {"schema": {"items": row}}},
    }
    write = {"responses": {}}
    paths = {"/patients": {"get": listing}, "/visits": {"get": listing, "post": write}, path: {method: write}}
    (tmp_path / "api.json").write_text(json.dumps({"swagger": "2.0", "paths": paths}))
    write_draft([tmp_path / "api.json"], tmp_path, "emias", "en")
    change = systems_in(tmp_path)[Side.EMIAS].for_kind("visit").change
    assert (change.method, change.at) == (method.upper(), path.replace("/visits", "{records}"))
    assert change.when == {"status": ("canceled", "rejected")}
    assert failures(tmp_path, "visit") == []


def test_doctor_is_offered_by_position_instead_of_a_local_specialty_code(tmp_path: Path) -> None:
    doctor = drafted(tmp_path, doctors={"speciality_code": 11})["doctors"] | {
        "medmost": {"clinic": CLINIC_OID}
    }
    fields = mapping_of(tmp_path, "schedule").read(Side.EMIAS, doctor).fields
    assert load_posts().id_of(specialty_key(fields)) == "110"
    assert _doctor_names(fields) == ["Зверев", "Артём", "Дмитриевич"]
    assert failures(tmp_path, "schedule", doctor | {"position_code": None}) == []
    (step,) = failures(tmp_path, "schedule", doctor | {"position_code": None, "specialty": "Терапия"})
    assert step.lines[-1] == ",,Терапия,Терапия,,,"


@pytest.mark.parametrize(
    ("specialty", "post"), [(None, "110"), ("Терапия", "110"), ("Терапевт", "110"), ("Врач-кардиолог", "34")]
)
def test_doctor_is_offered_by_the_title_of_the_position(
    tmp_path: Path, specialty: str | None, post: str
) -> None:
    rows = drafted(tmp_path, doctors={"position_code": "Врач-терапевт участковый"})
    doctor = rows["doctors"] | {"specialty": specialty, "medmost": {"clinic": CLINIC_OID}}
    fields = mapping_of(tmp_path, "schedule").read(Side.EMIAS, doctor).fields
    assert load_posts().id_of(specialty_key(fields)) == post


def test_unknown_title_of_a_position_gets_a_line_that_offers_it(tmp_path: Path) -> None:
    added = {"specialty": None, "medmost": {"clinic": CLINIC_OID}}
    doctor = drafted(tmp_path)["doctors"] | added | {"position_code": "Семейный доктор"}
    (step,) = failures(tmp_path, "schedule", doctor)
    assert step.lines[-1] == ",,Семейный доктор,Семейный доктор,,,"
    (tmp_path / "kinds/crosswalks").mkdir(parents=True)
    (tmp_path / "kinds/crosswalks/post.csv").write_text("\n".join(step.lines).replace("\n,,", "\n49,49,"))
    assert failures(tmp_path, "schedule", doctor) == []

    (step,) = failures(tmp_path, "schedule", doctor | {"position_code": None})
    assert (step.lines, "map speciality_name" in step.why) == ([], True)


@pytest.mark.parametrize(("parent", "is_mapped"), [(7, False), ("1.2.643.5.1.13.13.12.2.77.1", True)])
def test_id_of_a_parent_is_not_taken_for_its_oid(tmp_path: Path, parent: object, is_mapped: bool) -> None:
    organization = drafted(tmp_path, clinics={"parent_id": parent})["clinics"]
    reading = mapping_of(tmp_path, "organization").read(Side.EMIAS, organization)
    assert (reading.fields.get("parent_oid") == parent, list(reading.errors)) == (is_mapped, [])


def test_draft_reads_the_usual_letters_of_a_flag(tmp_path: Path) -> None:
    tests = [{"name": "Гемоглобин", "value": n, "flag": flag} for n, flag in enumerate("NLHA")]
    result = drafted(tmp_path, lab_results={"tests": tests})["lab-results"]
    rows = mapping_of(tmp_path, "result").read(Side.EMIAS, result).fields["observations"]
    assert sorted((row["value"], row["flag"]) for row in rows) == [
        ("0", "normal"),
        ("1", "low"),
        ("2", "high"),
        ("3", "abnormal"),
    ]


@pytest.mark.parametrize(
    ("key", "post"),
    [
        ("Терапевт", "109"),
        ("врач - терапевт участковый", "110"),
        ("Детский кардиолог", "25"),
        ("Стоматолог-терапевт", "103"),
        ("Хирург (детский)", ""),
        ("Врач", ""),
        ("Терапевт\trole|116", ""),
    ],
)
def test_specialty_without_a_code_needs_an_exact_official_title(key: str, post: str) -> None:
    assert load_posts().id_of(key) == post


def result_with(result: Row, *norms: object) -> Row:
    added = {"patient": CITIZEN["policy_number"], "clinic": CLINIC_OID, "category": "LAB"}
    return result | {"medmost": added, "tests": [result["tests"][0] | {"norm": norm} for norm in norms]}


@pytest.mark.parametrize(
    ("norm", "bounds", "remark"),
    [
        ("120-150", ("120", "150"), None),
        ("3,50 – 5,0", ("3.50", "5.0"), None),
        ("-2-3", ("-2", "3"), None),
        ("—", (None, None), None),
        (None, (None, None), None),
        *((text, (None, None), str(text)) for text in ("<5", "150-120", "м: 1-2; ж: 3-4", "1-2 г/л", 0)),
    ],
)
def test_range_in_one_text_becomes_bounds_or_is_quoted(tmp_path: Path, norm, bounds, remark) -> None:
    result = result_with(drafted(tmp_path)["lab-results"], norm)
    reading = mapping_of(tmp_path, "result").read(Side.EMIAS, result)
    (row,) = reading.fields["observations"]
    assert (row["low"], row["high"]) == bounds
    assert reading.fields["conclusion"] == (remark and f"Гемоглобин: референсные значения: {remark}")
    assert [problem.field for problem in reading.errors] == ["tests[0].barcode"]


def test_range_under_an_unknown_name_gets_its_lines(tmp_path: Path) -> None:
    tests = [{"code": "1017128", "name": "Гемоглобин", "value": 131, "limits": "120-150"}]
    result = result_with(drafted(tmp_path, lab_results={"tests": tests})["lab-results"]) | {"tests": tests}
    __, low, high = failures(tmp_path, "result", result)[0].lines
    overlay = tmp_path / "systems/emias/kinds/result.yaml"
    replace_in(overlay, " +- {name: low", low)
    replace_in(overlay, " +- {name: high", high)
    reading = mapping_of(tmp_path, "result").read(Side.EMIAS, result)
    assert (reading.errors, reading.fields["observations"][0]["high"]) == ((), "150")


@pytest.mark.parametrize(
    ("lists", "target"),
    [({"departments": 2}, "departments"), ({"clinics": 2}, "TODO"), ({"clinics": 1, "departments": 2}, None)],
)
def test_department_is_never_taken_for_a_clinic_with_its_id(tmp_path: Path, lists, target) -> None:
    tables = PlainClinic().tables
    for name, count in lists.items():
        (tmp_path / f"{name}.json").write_text(json.dumps([tables["clinics"][1]] * count))
    result = {key.replace("clinic", "department"): value for key, value in tables["lab-results"][1].items()}
    (tmp_path / "lab-results.json").write_text(json.dumps([result]))
    write_draft([tmp_path], tmp_path, "emias", "en")
    system = (tmp_path / "systems/emias.yaml").read_text()
    assert re.findall(r"id: department_id, of: (\w+)", system) == ([target] if target else [])
    assert "department_id]" in (tmp_path / "systems/emias/kinds/result.yaml").read_text()


def test_organization_without_a_closing_date_lacks_no_field(tmp_path: Path) -> None:
    clinic = drafted(tmp_path)["clinics"]
    coverage = coverage_of(mapping_of(tmp_path, "organization"), Side.EMIAS, [clinic])
    assert [field.field for field in coverage.fields if field.absent] == []


@pytest.mark.parametrize(
    ("stored", "wanted"),
    [
        ("087-654-303 00", "08765430300"),
        ("7756 4108 3412 3459", "7756410834123459"),
        ("2026-11-23 10:00:00", "2026-11-23T07:00:00Z"),
    ],
)
def test_reference_is_found_in_any_notation(stored: str, wanted: str) -> None:
    assert _comparable(stored) == _comparable(wanted)
