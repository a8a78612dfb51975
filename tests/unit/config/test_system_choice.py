"""`system = "NAME"` chooses whose file describes a side, and which kinds there are."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import cast

import pytest

from medmost.config import Config, write_defaults
from medmost.config.system_files import check_together, kind_folders, systems_in
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.checks.service import not_promised
from medmost.mapping import load_mappings
from medmost.sync.engine.live_settings import RELEASED, record_layout_fingerprint, system_fingerprints
from medmost.systems.adapter.definition.load import SHIPPED, shipped

E = Side.EMIAS


def folder_with(folder: Path, system: str) -> Path:
    (folder / "systems.toml").write_text(f'[emias]\nsystem = "{system}"\n', encoding="utf-8")
    return folder


def test_without_a_word_each_side_is_itself(tmp_path: Path) -> None:
    assert {side: system.system for side, system in systems_in(tmp_path).items()} == {
        side: side for side in Side
    }
    assert load_mappings(kind_folders(tmp_path, systems_in(tmp_path))) == load_mappings()


def test_kinds_of_the_system_lie_between_ours_and_the_deployments(tmp_path: Path) -> None:
    folder = folder_with(tmp_path, "fhir-r4")
    (folder / "kinds").mkdir()
    own = "extends: policy\ncollection: insured\n"
    (folder / "kinds" / "policy.yaml").write_text(own, encoding="utf-8")
    mappings = load_mappings(kind_folders(folder, systems_in(folder)))
    assert mappings["policy"].kind.collection == "insured"
    assert mappings["policy"].write(E, {"last_name": "Иванова"}, None)["resourceType"] == "Patient"


def test_kinds_that_a_system_does_not_keep_are_left_out(tmp_path: Path) -> None:
    folder = folder_with(tmp_path, "fhir-r4")
    (folder / "systems").mkdir()
    text = (SHIPPED / "fhir-r4.yaml").read_text(encoding="utf-8").replace("  schedule: Schedule\n", "")
    (folder / "systems" / "fhir-r4.yaml").write_text(text, encoding="utf-8")
    mappings = load_mappings(kind_folders(folder, systems_in(folder)))
    assert set(mappings) == {"organization", "policy", "slot", "visit", "result", "vaccination"}
    assert "schedule" not in mappings["visit"].rule.parents.values()


def test_own_system_brings_its_own_kinds(tmp_path: Path) -> None:
    folder = folder_with(tmp_path, "clinic")
    kinds = folder / "systems" / "clinic" / "kinds"
    kinds.mkdir(parents=True)
    text = (SHIPPED / "emias.yaml").read_text(encoding="utf-8").replace("system: emias", "system: clinic")
    (folder / "systems" / "clinic.yaml").write_text(text, encoding="utf-8")
    (kinds / "policy.yaml").write_text("extends: policy\ncollection: insured\n", encoding="utf-8")
    assert load_mappings(kind_folders(folder, systems_in(folder)))["policy"].kind.collection == "insured"


def test_unknown_system_is_refused(tmp_path: Path) -> None:
    with pytest.raises(Fatal, match="MM-SYSTEM-UNKNOWN"):
        systems_in(folder_with(tmp_path, "fihr-r4"))


def test_file_that_finds_records_otherwise_waits_for_a_look(tmp_path: Path) -> None:
    """The shipped files change nothing for a state of the release before."""
    end = SimpleNamespace(base_url="http://127.0.0.1:1", system="")
    config = cast(Config, SimpleNamespace(folder=tmp_path, systems=SimpleNamespace(gosuslugi=end, emias=end)))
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


def test_field_on_the_systems_own_words_is_refused(tmp_path: Path) -> None:
    folder = folder_with(tmp_path, "fhir-r4")
    (folder / "kinds").mkdir()
    text = "extends: policy\nfields:\n  - {name: email, emias: {at: meta.versionId}}\n"
    (folder / "kinds" / "policy.yaml").write_text(text, encoding="utf-8")
    with pytest.raises(Fatal, match=r"line 3.*meta\.versionId"):
        load_mappings(kind_folders(folder, systems_in(folder)))


def test_check_says_what_cannot_be_promised(tmp_path: Path) -> None:
    def findings(emias: str) -> list[str]:
        ends = SimpleNamespace(gosuslugi=SimpleNamespace(system=""), emias=SimpleNamespace(system=emias))
        config = cast(Config, SimpleNamespace(folder=tmp_path, systems=ends))
        return [finding.en for finding in not_promised(config)]

    assert findings("") == []
    assert any("FHIR server: The system checks no condition" in finding for finding in findings("fhir-r4"))


@pytest.mark.parametrize(
    ("right", "wrong", "told"),
    [("slot: Slot", "slto: Slot", "slto"), ("      visit:\n", "      visits:\n", "visit")],
)
def test_kind_that_a_system_cannot_keep_is_refused(tmp_path: Path, right: str, wrong: str, told: str) -> None:
    folder = folder_with(tmp_path, "fhir-r4")
    (folder / "systems").mkdir()
    text = (SHIPPED / "fhir-r4.yaml").read_text(encoding="utf-8")
    assert right in text
    (folder / "systems" / "fhir-r4.yaml").write_text(text.replace(right, wrong), encoding="utf-8")
    systems = systems_in(folder)
    with pytest.raises(Fatal, match=f'MM-SYSTEM-RULE.*"{told}"'):
        check_together(systems, load_mappings(kind_folders(folder, systems)))


CALENDAR = """\
extends: visit
fields:
  - {name: policy_number, emias: {at: medmost.patient, or: []}}
"""


@pytest.mark.parametrize(
    ("ids", "search", "told"),
    [
        ("patient", "{patient_id}", ""),
        ("patient", "{medmost.patient}", "Policy number is personal"),
        ("doctor", "{patient_id}", "only medmost.doctor"),
    ],
)
def test_a_search_by_get_tells_nothing_of_a_person(tmp_path: Path, ids: str, search: str, told: str) -> None:
    """Nor does a data type read what medmost does not add."""
    folder = folder_with(tmp_path, "calendar")
    (folder / "systems" / "calendar" / "kinds").mkdir(parents=True)
    (folder / "systems" / "calendar" / "kinds" / "visit.yaml").write_text(CALENDAR, encoding="utf-8")
    emias = (SHIPPED / "emias.yaml").read_text(encoding="utf-8").replace("system: emias", "system: calendar")
    key = '  key: {method: POST, at: "{records}:search", body: key}\n'
    assert key in emias
    emias = emias.replace(key, f'  key: {{method: GET, fields: {{visit: {{patient: "{search}"}}}}}}\n')
    emias += (
        f"ids: {{{ids}: {{id: patient_id, of: patients, shows: number}}}}\ncollections: {{visit: visits}}\n"
    )
    (folder / "systems" / "calendar.yaml").write_text(emias, encoding="utf-8")
    systems = systems_in(folder)
    mappings = load_mappings(kind_folders(folder, systems))
    if not told:
        check_together(systems, mappings)
        return
    with pytest.raises(Fatal, match=told):
        check_together(systems, mappings)


def test_a_new_folder_may_hold_the_file_of_its_system(tmp_path: Path) -> None:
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


def test_shipped_systems_keep_what_they_say(tmp_path: Path) -> None:
    for name in ("emias", "fhir-r4"):
        systems = systems_in(folder_with(tmp_path, name))
        check_together(systems, load_mappings(kind_folders(tmp_path, systems)))
