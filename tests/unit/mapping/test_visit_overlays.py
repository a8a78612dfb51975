"""Visit overlays that were written for an earlier release keep working."""

import pytest

from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.rollout.mappings.cli import _mixed_slot
from medmost.mapping import load_mappings
from medmost.mapping.later_fields import DOCUMENT_FIELDS, LATER_FIELDS
from medmost.mapping.version import meaning, widens

pytestmark = pytest.mark.slow

FIELDS_OF_FIRST_RELEASE = 89


def with_overlay(folder, text):
    (folder / "visit.yaml").write_text(f"extends: visit\n{text}\n", encoding="utf-8")
    return load_mappings(folder)["visit"]


@pytest.mark.parametrize(
    ("name", "owner", "warns"),
    [
        ("starts_at", "gosuslugi", True),
        ("starts_at", "person", True),
        ("doctor_snils", "latest", True),
        ("room", "gosuslugi", True),
        ("doctor_snils", "emias", False),
        ("comment", "emias", False),
    ],
)
def test_owner_that_can_mix_two_slots_causes_a_warning(tmp_path, name, owner, warns):
    warnings = list(_mixed_slot(with_overlay(tmp_path, f"fields: [{{name: {name}, owner: {owner}}}]")))
    assert [name in warning for warning in warnings] == [True] * warns


def test_new_optional_fields_need_no_approval():
    new = meaning(load_mappings()["visit"].rule)
    old = new | {"fields": [field for field in new["fields"] if field["name"] not in LATER_FIELDS["visit"]]}
    assert widens(old, new)


def test_overlay_may_already_use_the_path_of_the_instructions(tmp_path):
    text = "fields: [{name: comment, emias: {at: patientInstruction}}]\n"
    mapping = with_overlay(tmp_path, text + "sample: {emias: {patientInstruction: Первичный приём}}")
    doc = mapping.write(Side.EMIAS, {field.name: field.example for field in mapping.rule.fields}, None)
    assert mapping.read(Side.EMIAS, doc).fields["comment"] == "Первичный приём"


def test_one_way_overlay_loads_and_can_explain_a_declined_move(tmp_path):
    owned = [field.name for field in load_mappings()["visit"].rule.fields if field.owner]
    fields = ", ".join(f"{{name: {name}, owner: null}}" for name in owned)
    mapping = with_overlay(tmp_path, f"source: emias\ncreates: [gosuslugi]\nfields: [{fields}]")
    assert mapping.kind.rejected_move_field == "comment"


def test_overlay_can_remove_a_new_field(tmp_path):
    mapping = with_overlay(tmp_path, "fields: [{name: visit_form, emias: null}]")
    assert mapping.kind.field("visit_form").only is Side.GOSUSLUGI


def own_field(name, portal_path, clinic_path="clinicNote"):
    return f"""
fields:
  - name: {name}
    title: {{ru: Подготовка, en: Preparation}}
    owner: emias
    gosuslugi: {{at: {portal_path}, as: text}}
    emias: {{at: {clinic_path}, as: text}}
"""


def at_portal(mapping, **members):
    """Return the copy of the sample visit with additional members."""
    fields = mapping.read(Side.EMIAS, mapping.rule.sample.emias | members).fields
    return mapping.write(Side.GOSUSLUGI, fields, None)


@pytest.mark.parametrize("name", ["patient_instructions", "visit_form", "preparation"])
@pytest.mark.parametrize("portal_path", ["Подготовка", "Вид приёма", "Указания пациенту", "Вид приёма.Текст"])
@pytest.mark.parametrize("clinic_path", ["clinicNote", "visitForm"])
def test_own_field_takes_precedence_over_a_later_one(tmp_path, name, portal_path, clinic_path):
    mapping = with_overlay(tmp_path, own_field(name, portal_path, clinic_path))
    members = {"visitForm": "На дому", "patientInstruction": "С паспортом", clinic_path: "Натощак"}
    copy = at_portal(mapping, **members)
    section, _, member = portal_path.partition(".")
    assert copy[section] == ({member: "Натощак"} if member else "Натощак")
    own = next(field for field in mapping.rule.fields if field.name == name)
    assert (own.source, own.on_invalid) == (None, None)


def test_alternative_path_takes_precedence_over_a_later_field(tmp_path):
    mapping = with_overlay(tmp_path, own_field("preparation", "Подготовка", "note, or: [patientInstruction]"))
    copy = at_portal(mapping, patientInstruction="Натощак")
    assert (copy["Подготовка"], copy.get("Указания пациенту")) == ("Натощак", None)


def test_later_field_that_clashes_with_nothing_is_still_sent(tmp_path):
    mapping = with_overlay(tmp_path, own_field("visit_type", "Вид приёма"))
    assert at_portal(mapping, patientInstruction="С паспортом")["Указания пациенту"] == "С паспортом"


@pytest.mark.parametrize(
    "change",
    ["emias: {at: note}", "title: {ru: Подготовка, en: Preparation}, emias: {at: note, as: text}"],
)
def test_overlay_can_change_a_later_field(tmp_path, change):
    mapping = with_overlay(tmp_path, f"fields: [{{name: patient_instructions, {change}}}]")
    assert at_portal(mapping, note="Натощак")["Указания пациенту"] == "Натощак"


def test_own_field_in_one_system_can_have_another_format(tmp_path):
    field = "{name: visit_form, title: {ru: Форма, en: Form}, emias: {at: form, as: whole}}"
    assert with_overlay(tmp_path, f"fields: [{field}]").kind.field("visit_form").only is Side.EMIAS


def test_constant_takes_precedence_over_a_later_field(tmp_path):
    text = "constants: [{side: gosuslugi, at: Вид приёма, value: Очный, reason: {ru: всегда, en: always}}]"
    mapping = with_overlay(tmp_path, text + "\nsample: {gosuslugi: {Вид приёма: Очный}}")
    assert at_portal(mapping, visitForm="На дому")["Вид приёма"] == "Очный"


def test_own_field_of_a_result_can_use_the_path_of_a_document_field(tmp_path):
    text = own_field("analyzer", "Анализатор", "device").replace("owner: emias", "example: XN-1000")
    (tmp_path / "result.yaml").write_text(f"extends: result{text}", encoding="utf-8")
    assert at_portal(load_mappings(tmp_path)["result"])["Анализатор"] == "XN-1000"


def test_clash_with_an_original_field_is_still_an_error(tmp_path):
    with pytest.raises(Fatal, match="overlaps"):
        with_overlay(tmp_path, own_field("note", "Подготовка", "comment"))


def test_every_field_since_the_first_release_gives_way_unless_it_withholds_records():
    original = [
        field.name
        for kind, mapping in load_mappings().items()
        for field in mapping.rule.fields
        if field.name not in {*LATER_FIELDS.get(kind, ()), *DOCUMENT_FIELDS.get(kind, ()), "access_label"}
    ]
    assert len(original) == FIELDS_OF_FIRST_RELEASE, "add the new field to LATER_FIELDS"


@pytest.mark.parametrize(("name", "path"), [("access_label", "access"), ("secrecy", "confidentialityCode")])
def test_own_field_can_have_the_name_or_the_path_of_the_label(tmp_path, name, path):
    mapping = with_overlay(tmp_path, own_field(name, "Доступ", path) + "    withhold: [закрыт]")
    assert at_portal(mapping, **{path: "открыт"})["Доступ"] == "открыт"
    assert mapping.read(Side.EMIAS, mapping.rule.sample.emias | {path: "закрыт"}).restricted
