"""A member of a clinical part is mapped, explicitly ignored, or holds its record."""

from pathlib import Path
from typing import Any

import pytest

from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.mapping.clinical_parts import is_declared
from medmost.mapping.compiler import KindMapping
from medmost.mapping.load import load_mappings
from medmost.mapping.version import meaning, widens
from medmost_demo.fhir_clinic import FHIR_KINDS


def overlaid(directory: Path, kind: str, text: str) -> KindMapping:
    (directory / f"{kind}.yaml").write_text(f"extends: {kind}\n{text}\n", encoding="utf-8")
    return load_mappings(directory)[kind]


def held_for(mapping: KindMapping, **members: Any) -> list[str]:
    assert mapping.rule.sample is not None
    problems = mapping.read(Side.EMIAS, mapping.rule.sample.emias | members).problems
    return [problem.field for problem in problems if problem.reason == "unmapped"]


def test_unknown_member_holds_the_record_with_its_path() -> None:
    mappings = load_mappings()
    rows = [{"name": "a", "value": 1}, {"name": "b", "value": 20, "comparator": "<"}]
    assert held_for(mappings["result"], observations=rows) == ["observations[1].comparator"]
    assert held_for(mappings["vaccination"], given=False) == ["given"]
    assert held_for(mappings["vaccination"], id="1", version=2, updatedAt="now", ehrId="e", note="") == []


@pytest.mark.parametrize("directory", [None, FHIR_KINDS])
def test_every_shipped_mapping_has_a_declaration(directory: Path | None) -> None:
    assert [kind for kind, mapping in load_mappings(directory).items() if not is_declared(mapping.rule)] == []


def test_overlay_extends_the_declaration_without_a_safety_stop(tmp_path: Path) -> None:
    mapping = overlaid(tmp_path, "vaccination", "clinical_parts: {emias: {.: {ignore: [audit*]}}}")
    assert held_for(mapping, auditUser="x", ehrId="e", refused=True) == ["refused"]
    assert widens(meaning(load_mappings()["vaccination"].rule), meaning(mapping.rule))


def test_overlay_for_different_schema_drops_declaration(tmp_path: Path) -> None:
    text = "fields: [{name: series, emias: {at: lot}}]\nsample: {emias: {lot: U120825}}"
    mapping = overlaid(tmp_path, "vaccination", text)
    assert (held_for(mapping, refused=True), is_declared(mapping.rule)) == ([], False)


def test_misspelled_part_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(Fatal) as caught:
        overlaid(tmp_path, "result", "clinical_parts: {emias: {observatoins: {}}}")
    assert "observatoins" in caught.value.en


def test_codes_accept_booleans(tmp_path: Path) -> None:
    text = (
        "fields: [{name: status, emias: {at: is_active},\n"
        "  codes: {active: {emias: true}, closed: {emias: false}}}]\n"
        "sample: {emias: {is_active: true}}"
    )
    mapping = overlaid(tmp_path, "policy", text)
    assert mapping.write(Side.EMIAS, {"status": "closed"}, None)["is_active"] is False
    assert mapping.read(Side.EMIAS, {"is_active": False}).fields["status"] == "closed"
    assert mapping.read(Side.EMIAS, {"is_active": 0}).fields["status"] is None
