"""Tests for a deployment's mapping files: overlays, replacements and custom kinds."""

import json
import re
import shutil
from pathlib import Path

import pytest

from medmost.config.settings import known_kinds
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.rollout.mappings.missing_required import unfilled
from medmost.mapping import load_mappings
from medmost.mapping.load import BUILTIN_DIR, try_mappings
from support.mapping_files import load_mapping
from support.paths import ROOT

DOCS = ROOT / "docs"
RENAMED = """\
extends: policy
fields:
  - name: policy_number
    emias: {at: omsNumber, or: [policyNumber]}
  - name: policy_type
    codes:
      electronic: {gosuslugi: Электронный полис, emias: "4"}
  - name: blood_group
    title: {ru: Группа крови, en: Blood group}
    gosuslugi: {at: Группа крови, as: text}
    emias: {at: person.bloodGroup, as: text}
"""
PRESCRIPTION = """\
kind: prescription
collection: prescriptions
title: {ru: Рецепт, en: Prescription}
fhir: MedicationRequest
key: [number]
parents: {policy_number: policy}
fields:
  - name: number
    title: {ru: Номер, en: Number}
    required: true
    gosuslugi: {at: Номер рецепта, as: code}
    emias: {at: number, as: code}
  - name: policy_number
    title: {ru: Номер полиса, en: Policy number}
    required: true
    gosuslugi: {at: Номер полиса, as: policy number}
    emias: {at: policyNumber, as: policy number}
"""


@pytest.fixture
def overlay(tmp_path: Path) -> Path:
    directory = tmp_path / "kinds"
    directory.mkdir()
    return directory


def test_overlay_changes_only_what_it_names(overlay: Path) -> None:
    (overlay / "policy.yaml").write_text(RENAMED)
    builtin = load_mappings()["policy"]
    overlaid = load_mappings(overlay)["policy"]
    shipped = [field for field in builtin.rule.fields if field.name not in ("policy_number", "policy_type")]
    assert [field for field in overlaid.rule.fields if field in builtin.rule.fields] == shipped
    assert overlaid.rule.fields[-1].name == "blood_group"
    read = overlaid.read(
        Side.EMIAS, {"omsNumber": "7756410834123459", "policyType": 4, "person": {"bloodGroup": "0(I)"}}
    )
    assert read.fields["policy_number"] == "7756410834123459"
    assert read.fields["policy_type"] == "electronic"
    assert read.fields["blood_group"] == "0(I)"
    assert overlaid.read(Side.EMIAS, {"policyType": "1"}).fields["policy_type"] == "old"


def test_overlay_applies_to_list_rows(overlay: Path) -> None:
    (overlay / "result.yaml").write_text(
        "extends: result\nfields:\n  - name: observations\n    rows:\n"
        "      - name: unit\n        emias: {at: unitOfMeasure, as: text}\n"
    )
    builtin = load_mappings()["result"]
    overlaid = load_mappings(overlay)["result"]
    doc = {"observations": [{"code": "A", "name": "Глюкоза", "value": 5.5, "unitOfMeasure": "ммоль/л"}]}
    (row,) = overlaid.read(Side.EMIAS, doc).fields["observations"]
    assert row["unit"] == "ммоль/л"
    assert [field.name for field in overlaid.rule.fields] == [field.name for field in builtin.rule.fields]


@pytest.mark.parametrize(
    ("old", "new", "line", "message"),
    [
        ("as: text}\n    emias: {at: person", "as: txt}\n    emias: {at: person", 10, "txt"),
        ("at: person.bloodGroup", "att: person.bloodGroup", 11, "att"),
        ("at: person.bloodGroup", "at: lastName", 11, "lastName"),
        ('emias: "4"', 'emias: "3"', 7, "electronic"),
        ("extends: policy", "extends: visit", 1, "policy"),
        ("    title: {ru: Группа крови, en: Blood group}\n", "", 8, "title"),
    ],
)
def test_error_is_reported_in_overlay_file(
    overlay: Path, old: str, new: str, line: int, message: str
) -> None:
    file = overlay / "policy.yaml"
    file.write_text(RENAMED.replace(old, new))
    with pytest.raises(Fatal) as caught:
        load_mappings(overlay)
    assert f"{file}, строка {line}" in caught.value.ru
    assert f"{file}, line {line}" in caught.value.en
    assert message in caught.value.ru


def test_clash_with_a_shipped_field_is_found(overlay: Path) -> None:
    (overlay / "policy.yaml").write_text(
        "extends: policy\nfields:\n  - name: snils\n    emias: {at: phone}\n"
    )
    with pytest.raises(Fatal) as caught:
        load_mappings(overlay)
    assert "phone" in caught.value.ru
    assert "policy.yaml, строка" in caught.value.ru


WITHOUT_TYPE = "extends: policy\nfields: [{name: policy_type, emias: null}]\n"
TYPE = """\
constants:
  - {side: gosuslugi, at: Вид полиса, value: Полис ОМС единого образца, reason: {ru: нет там, en: not there}}
"""


def test_field_missing_in_one_system_is_disabled_with_null(overlay: Path) -> None:
    """The field is no longer merged. If the other system requires it, a constant can fill it."""
    (overlay / "policy.yaml").write_text(WITHOUT_TYPE, encoding="utf-8")
    mapping = load_mappings(overlay)["policy"]
    assert [field.name for field in unfilled(mapping, Side.GOSUSLUGI)] == ["policy_type"]
    assert unfilled(mapping, Side.EMIAS) == []
    (overlay / "policy.yaml").write_text(WITHOUT_TYPE + TYPE, encoding="utf-8")
    mapping = load_mappings(overlay)["policy"]
    assert unfilled(mapping, Side.GOSUSLUGI) == []
    assert mapping.write(Side.GOSUSLUGI, {}, None)["Вид полиса"] == "Полис ОМС единого образца"


def test_new_kind_needs_only_a_file(overlay: Path) -> None:
    (overlay / "prescription.yaml").write_text(PRESCRIPTION)
    mappings = load_mappings(overlay)
    assert list(mappings)[:-1] == list(load_mappings())
    assert mappings["prescription"].kind.collection == "prescriptions"
    assert known_kinds(overlay.parent) == [*known_kinds(Path("/nonexistent")), "prescription"]


def test_parents_come_before_their_children(overlay: Path) -> None:
    (overlay / "aid.yaml").write_text(
        PRESCRIPTION.replace("prescription", "aid").replace(
            "parents: {policy_number: policy}", "parents: {number: prescription}"
        )
    )
    (overlay / "prescription.yaml").write_text(PRESCRIPTION)
    names = list(load_mappings(overlay))
    assert names.index("policy") < names.index("prescription") < names.index("aid")


def test_all_invalid_files_are_reported_together(overlay: Path) -> None:
    (overlay / "policy.yaml").write_text(RENAMED.replace("as: text", "as: txt", 1))
    (overlay / "prescription.yaml").write_text(PRESCRIPTION.replace("as: code", "as: cod", 1))
    shutil.copyfile(BUILTIN_DIR / "visit.yaml", overlay / "visit.yaml")
    mappings, errors = try_mappings(overlay)
    assert "visit" in mappings
    assert [error.code for error in errors] == ["MM-MAP-RULE", "MM-MAP-RULE"]
    assert ["policy.yaml" in errors[0].ru, "prescription.yaml" in errors[1].ru] == [True, True]


@pytest.mark.parametrize("lang", ["ru", "en"])
def test_documented_example_kind_loads(overlay: Path, lang: str) -> None:
    text = (DOCS / lang / "change-mapping.md").read_text(encoding="utf-8")
    file = overlay / "referral.yaml"
    file.write_text(re.findall(r"```yaml\n(kind: referral.*?)```", text, re.DOTALL)[0], encoding="utf-8")
    assert load_mapping(file).kind.patient == "policy_number"


def test_two_files_for_one_kind_are_rejected(overlay: Path) -> None:
    for ending in ("yaml", "yml"):
        (overlay / f"policy.{ending}").write_text("extends: policy\n")
    (error,) = try_mappings(overlay)[1]
    assert "policy.yaml, line 1: another file in the directory defines this data type" in error.en
    (overlay / "policy.yaml").unlink()
    assert try_mappings(overlay)[1] == []


def test_all_misspelled_keywords_are_reported_together(overlay: Path) -> None:
    content = "extends: policy\nfields:\n  - name: phone\n    emias: {att: x}\n    onwer: emias\nkey_: 1\n"
    (overlay / "policy.yaml").write_text(content)
    (error,) = try_mappings(overlay)[1]
    assert [
        re.search(r'line (\d).*unknown keyword "(\w+)"', line).groups() for line in error.en.splitlines()
    ] == [
        ("4", "att"),
        ("5", "onwer"),
        ("6", "key_"),
    ]


HOSTILE = [
    "'); import builtins; builtins.crept_in = 1; ('",
    '"]; __import__("builtins").crept_in = 1; x["',
    "{crept_in}",
]


@pytest.mark.parametrize("text", HOSTILE)
@pytest.mark.parametrize(
    "location", ["name: {}", "emias: {{at: {}}}", "codes: {{electronic: {{gosuslugi: x, emias: {}}}}}"]
)
def test_mapping_file_cannot_inject_code(overlay: Path, location: str, text: str) -> None:
    """Mappings are compiled, so their text must be treated as a name, path or value, or be rejected."""
    import builtins

    name = "" if location.startswith("name") else "name: policy_type\n    "
    (overlay / "policy.yaml").write_text(
        f"extends: policy\nfields:\n  - {name}{location.format(json.dumps(text))}\n"
    )
    try:
        mapping = load_mappings(overlay)["policy"]
    except Fatal:
        return
    mapping.read(Side.EMIAS, {"policyNumber": "7756410834123467", "policyType": "4"})
    assert not hasattr(builtins, "crept_in")
