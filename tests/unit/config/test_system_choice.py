"""Tests that `system = "NAME"` selects the system file of a side and the available kinds."""

from pathlib import Path
from types import SimpleNamespace
from typing import cast

import pytest

from medmost.config import Config, write_defaults
from medmost.config.system_files import kind_folders, systems_in, validate_definitions
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.setup.checks.service import unsupported_guarantees
from medmost.mapping import load_mappings
from medmost.sync.engine.live_settings import RELEASED, record_layout_fingerprint, system_fingerprints
from medmost.systems.adapter.definition.load import SHIPPED, shipped


def folder_with(folder: Path, system: str) -> Path:
    (folder / "systems.toml").write_text(f'[emias]\nsystem = "{system}"\n', encoding="utf-8")
    return folder


def test_each_side_defaults_to_its_built_in_system(tmp_path: Path) -> None:
    assert {side: system.system for side, system in systems_in(tmp_path).items()} == {
        side: side for side in Side
    }
    assert load_mappings(kind_folders(tmp_path, systems_in(tmp_path))) == load_mappings()


def test_system_kinds_override_built_in_kinds_and_deployment_kinds_override_both(tmp_path: Path) -> None:
    directory = folder_with(tmp_path, "fhir-r4")
    (directory / "kinds").mkdir()
    override = "extends: policy\ncollection: insured\n"
    (directory / "kinds" / "policy.yaml").write_text(override, encoding="utf-8")
    mappings = load_mappings(kind_folders(directory, systems_in(directory)))
    assert mappings["policy"].kind.collection == "insured"
    assert mappings["policy"].write(Side.EMIAS, {"last_name": "Иванова"}, None)["resourceType"] == "Patient"


def test_kinds_that_the_system_does_not_support_are_omitted(tmp_path: Path) -> None:
    directory = folder_with(tmp_path, "fhir-r4")
    (directory / "systems").mkdir()
    text = (SHIPPED / "fhir-r4.yaml").read_text(encoding="utf-8").replace("  schedule: Schedule\n", "")
    (directory / "systems" / "fhir-r4.yaml").write_text(text, encoding="utf-8")
    mappings = load_mappings(kind_folders(directory, systems_in(directory)))
    assert set(mappings) == {"organization", "policy", "slot", "visit", "result", "vaccination"}
    assert "schedule" not in mappings["visit"].rule.parents.values()


def test_custom_system_provides_its_own_kinds(tmp_path: Path) -> None:
    directory = folder_with(tmp_path, "clinic")
    kinds = directory / "systems" / "clinic" / "kinds"
    kinds.mkdir(parents=True)
    text = (SHIPPED / "emias.yaml").read_text(encoding="utf-8").replace("system: emias", "system: clinic")
    (directory / "systems" / "clinic.yaml").write_text(text, encoding="utf-8")
    (kinds / "policy.yaml").write_text("extends: policy\ncollection: insured\n", encoding="utf-8")
    assert (
        load_mappings(kind_folders(directory, systems_in(directory)))["policy"].kind.collection == "insured"
    )


def test_unknown_system_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(Fatal, match="MM-SYSTEM-UNKNOWN"):
        systems_in(folder_with(tmp_path, "fihr-r4"))


def test_fingerprint_changes_only_with_the_record_layout(tmp_path: Path) -> None:
    """Also check that the built-in files still match the fingerprints stored by the previous release."""
    settings = SimpleNamespace(base_url="http://127.0.0.1:1", system="")
    config = cast(
        Config, SimpleNamespace(folder=tmp_path, systems=SimpleNamespace(gosuslugi=settings, emias=settings))
    )
    before = system_fingerprints(config)
    assert {side.value: record_layout_fingerprint(shipped(side.value)) for side in Side} == RELEASED
    (tmp_path / "systems").mkdir()
    text = (SHIPPED / "emias.yaml").read_text(encoding="utf-8")
    (tmp_path / "systems" / "emias.yaml").write_text(
        text.replace("clock: serverTime", "clock: now"), encoding="utf-8"
    )
    assert system_fingerprints(config) == before
    (tmp_path / "systems" / "emias.yaml").write_text(text.replace("  id: id", "  id: uid"), encoding="utf-8")
    after = system_fingerprints(config)
    assert (after["gosuslugi"], after["emias"] != before["emias"]) == (before["gosuslugi"], True)


def test_field_mapped_to_system_metadata_is_rejected(tmp_path: Path) -> None:
    directory = folder_with(tmp_path, "fhir-r4")
    (directory / "kinds").mkdir()
    text = "extends: policy\nfields:\n  - {name: email, emias: {at: meta.versionId}}\n"
    (directory / "kinds" / "policy.yaml").write_text(text, encoding="utf-8")
    with pytest.raises(Fatal, match=r"line 3.*meta\.versionId"):
        load_mappings(kind_folders(directory, systems_in(directory)))


def test_check_reports_missing_guarantees(tmp_path: Path) -> None:
    def findings(emias: str) -> list[str]:
        systems = SimpleNamespace(gosuslugi=SimpleNamespace(system=""), emias=SimpleNamespace(system=emias))
        config = cast(Config, SimpleNamespace(folder=tmp_path, systems=systems))
        return [finding.en for finding in unsupported_guarantees(config)]

    assert findings("") == []
    assert findings("fhir-r4")
    assert not any("conditional writes" in finding for finding in findings("fhir-r4")), "it sends If-Match"
    (tmp_path / "systems").mkdir()
    (tmp_path / "systems/old.yaml").write_text("system: old\nextends: fhir-r4\nchange: {guard: read}\n")
    assert any("does not support conditional writes" in finding for finding in findings("old"))


@pytest.mark.parametrize(
    ("original", "replacement", "message"),
    [("slot: Slot", "slto: Slot", "slto"), ("      visit:\n", "      visits:\n", "visit")],
)
def test_kind_that_does_not_match_the_system_file_is_rejected(
    tmp_path: Path, original: str, replacement: str, message: str
) -> None:
    directory = folder_with(tmp_path, "fhir-r4")
    (directory / "systems").mkdir()
    text = (SHIPPED / "fhir-r4.yaml").read_text(encoding="utf-8")
    assert original in text
    (directory / "systems" / "fhir-r4.yaml").write_text(text.replace(original, replacement), encoding="utf-8")
    systems = systems_in(directory)
    with pytest.raises(Fatal, match=f'MM-SYSTEM-RULE.*"{message}"'):
        validate_definitions(systems, load_mappings(kind_folders(directory, systems)))


CALENDAR = """\
extends: visit
fields:
  - {name: policy_number, emias: {at: medmost.patient, or: []}}
"""


@pytest.mark.parametrize(
    ("ids", "search", "message"),
    [
        ("patient", "{patient_id}", ""),
        ("patient", "{medmost.patient}", "Policy number is personal"),
        ("doctor", "{patient_id}", "defined: medmost.doctor"),
    ],
)
def test_get_search_must_not_contain_personal_data(
    tmp_path: Path, ids: str, search: str, message: str
) -> None:
    """Also check that a kind cannot read a value that medmost does not add to the record."""
    directory = folder_with(tmp_path, "calendar")
    (directory / "systems" / "calendar" / "kinds").mkdir(parents=True)
    (directory / "systems" / "calendar" / "kinds" / "visit.yaml").write_text(CALENDAR, encoding="utf-8")
    emias = (SHIPPED / "emias.yaml").read_text(encoding="utf-8").replace("system: emias", "system: calendar")
    key = '  key: {method: POST, at: "{records}:search", body: key}\n'
    assert key in emias
    emias = emias.replace(key, f'  key: {{method: GET, fields: {{visit: {{patient: "{search}"}}}}}}\n')
    emias += (
        f"ids: {{{ids}: {{id: patient_id, of: patients, shows: number}}}}\ncollections: {{visit: visits}}\n"
    )
    (directory / "systems" / "calendar.yaml").write_text(emias, encoding="utf-8")
    systems = systems_in(directory)
    mappings = load_mappings(kind_folders(directory, systems))
    if not message:
        validate_definitions(systems, mappings)
        return
    with pytest.raises(Fatal, match=message):
        validate_definitions(systems, mappings)


def test_new_directory_may_already_contain_a_system_file(tmp_path: Path) -> None:
    (tmp_path / "systems").mkdir()
    text = (
        (SHIPPED / "fhir-r4.yaml")
        .read_text(encoding="utf-8")
        .replace("login: {by: none}", "login: {by: basic}")
    )
    (tmp_path / "systems" / "clinic.yaml").write_text(text, encoding="utf-8")
    write_defaults(tmp_path, "clinic")
    settings = (tmp_path / "systems.toml").read_text(encoding="utf-8")
    assert 'system = "clinic"' in settings
    assert 'client_id = ""\nclient_secret' in settings.partition("[emias]")[2]


def test_built_in_systems_are_consistent_with_their_kinds(tmp_path: Path) -> None:
    for name in ("emias", "fhir-r4"):
        systems = systems_in(folder_with(tmp_path, name))
        validate_definitions(systems, load_mappings(kind_folders(tmp_path, systems)))
