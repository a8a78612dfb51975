"""Visit overlays that were written for an earlier release keep working."""

from __future__ import annotations

import pytest

from medmost.domain.record import Side
from medmost.features.mappings.cli import _mixed_slot
from medmost.mapping import load_mappings
from medmost.mapping.version import VISIT_EXTRAS, meaning, widens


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
    old = new | {"fields": [field for field in new["fields"] if field["name"] not in VISIT_EXTRAS]}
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
