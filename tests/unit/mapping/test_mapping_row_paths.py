"""Tests for paths that select list rows, as the FHIR mappings do.

A missing row is created, and a row that becomes empty is removed.
"""

import copy
from pathlib import Path
from typing import Any

import pytest

import medmost.systems
from medmost.domain.record import Side
from medmost.domain.values import path_writer, paths
from medmost.files.yaml_source import YamlSource
from medmost.mapping import load_mappings
from medmost.mapping.compiler import KindMapping

FHIR = Path(medmost.systems.__file__).parent / "fhir-r4" / "kinds"
KINDS = sorted(file.stem for file in FHIR.glob("*.yaml"))
MAPPINGS = load_mappings(FHIR)
OMS = "identifier[system=https://fhir.ru/ig/core/systems/oms]"


def keys(text: str) -> path_writer.Keys:
    path = paths.parse(text)
    assert path is not None, text
    return path_writer.keys_of(path)


def put(doc: dict[str, Any], text: str, wire: Any, constants: path_writer.Constants = {}) -> dict[str, Any]:  # noqa: B006
    copied = dict(doc)
    path_writer.put(copied, keys(text), wire, constants)
    return copied


def drop(doc: dict[str, Any], text: str, constants: path_writer.Constants = {}) -> dict[str, Any]:  # noqa: B006
    copied = dict(doc)
    path_writer.drop(copied, keys(text), constants)
    return copied


@pytest.mark.parametrize(
    ("text", "created"),
    [
        ("a[k=urn:x/1.2].v", {"a": [{"k": "urn:x/1.2", "v": 1}]}),
        ("a[b.k=x].b.v", {"a": [{"b": {"k": "x", "v": 1}}]}),
        ("a[k=x].b[k=y=z].v", {"a": [{"k": "x", "b": [{"k": "y=z", "v": 1}]}]}),
        ("s.a[0]", {"s": {"a": [1]}}),
        ("a[0].b[0].v", {"a": [{"b": [{"v": 1}]}]}),
    ],
)
def test_row_is_created_and_removed(text: str, created: dict[str, Any]) -> None:
    doc = {"own": [1]}
    written = put(doc, text, 1)
    assert written == {"own": [1], **created}
    assert path_writer.value_at(written, keys(text)) == 1
    assert drop(written, text) == doc
    assert doc == {"own": [1]}


def test_other_rows_are_unchanged() -> None:
    doc = {"a": [{"k": "y", "v": 2}, {"k": "x", "own": True}]}
    before = copy.deepcopy(doc)
    written = put(doc, "a[k=x].v", 1)
    assert written == {"a": [{"k": "y", "v": 2}, {"k": "x", "own": True, "v": 1}]}
    assert drop(written, "a[k=x].v") == before == doc
    assert drop(doc, "a[k=z].v") == before


@pytest.mark.parametrize(
    "text",
    ["", ".", "a.", ".a", "a..b", "a[", "a[]", "a[k=]", "a[=v].b", "a[k=v]", "a[-1]", "a[0]b", "a [0]"],
)
def test_invalid_path_is_rejected(text: str) -> None:
    assert paths.parse(text) is None


def test_constants_are_added_and_removed_with_their_row() -> None:
    visit = MAPPINGS["visit"]
    doc = copy.deepcopy(visit.rule.sample.emias)  # an existing appointment; its doctor is removed below
    doc["participant"] = [row for row in doc["participant"] if row["actor"]["type"] != "Practitioner"]
    written = visit.write(Side.EMIAS, {"doctor_snils": "08765430300"}, doc)
    assert written["participant"][:-1] == doc["participant"]
    snils = {"system": "https://fhir.ru/ig/core/systems/snils", "value": "08765430300"}
    assert written["participant"][-1] == {
        "actor": {"type": "Practitioner", "identifier": snils},
        "status": "accepted",
    }
    assert visit.write(Side.EMIAS, {"doctor_snils": None}, written) == doc


@pytest.mark.parametrize("kind", KINDS)
def test_fhir_kind_round_trips(kind: str) -> None:
    mapping = MAPPINGS[kind]
    doc = YamlSource(FHIR / f"{kind}.yaml").plain["sample"]["emias"]  # without the base's sample
    reading = mapping.read(Side.EMIAS, doc)
    assert reading.problems == ()
    assert mapping.write(Side.EMIAS, reading.fields, doc) == doc
    new_doc = mapping.write(Side.EMIAS, reading.fields, None)
    assert new_doc["resourceType"] == doc["resourceType"]
    assert mapping.read(Side.EMIAS, new_doc) == reading
    at_both = {rule.name for rule in mapping.rule.fields if rule.location(Side.GOSUSLUGI) is not None}
    portal_fields = mapping.read(Side.GOSUSLUGI, mapping.write(Side.GOSUSLUGI, reading.fields, None)).fields
    assert {name: portal_fields[name] for name in at_both} == {name: reading.fields[name] for name in at_both}


@pytest.mark.parametrize("kind", KINDS)
def test_cleared_fields_leave_no_empty_containers(kind: str) -> None:
    """FHIR allows neither empty objects nor empty lists."""
    mapping: KindMapping = MAPPINGS[kind]
    fields = mapping.read(Side.EMIAS, mapping.rule.sample.emias).fields
    full_doc = mapping.write(Side.EMIAS, fields, None)
    for rule in mapping.rule.fields:
        if rule.required or rule.rows or rule.emias is None:
            continue
        cleared = mapping.write(Side.EMIAS, {rule.name: None}, full_doc)
        assert not list(_empty(cleared)), rule.name
        assert mapping.read(Side.EMIAS, cleared).fields == {**fields, rule.name: None}
        assert (
            mapping.read(
                Side.EMIAS, mapping.write(Side.EMIAS, {rule.name: fields[rule.name]}, cleared)
            ).fields
            == fields
        )


def _empty(value: Any) -> Any:
    if value in ({}, [], None, ""):
        yield value
    for inner in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from _empty(inner)


def test_null_removes_inherited_keyword(tmp_path: Path) -> None:
    text = "extends: {}\nmoved_from: null\nmoved_to: null\nparents: {{organization_oid: null}}\n"
    (tmp_path / "visit.yaml").write_text(text.format("visit"), encoding="utf-8")
    (tmp_path / "result.yaml").write_text("extends: result\nparents: null\n", encoding="utf-8")
    custom = load_mappings(tmp_path)
    builtin = load_mappings()
    assert custom["result"].rule.parents == {}
    visit = custom["visit"].rule
    assert (visit.moved_from, visit.moved_to) == (None, None)
    assert visit.parents == {
        name: kind for name, kind in builtin["visit"].rule.parents.items() if name != "organization_oid"
    }
    assert visit.on_rejection == builtin["visit"].rule.on_rejection


@pytest.mark.parametrize("side", list(Side))
def test_plain_paths_are_written_without_row_lookup(side: Side) -> None:
    """Row lookups would make each write of a shipped kind a third slower."""
    for name, mapping in load_mappings().items():
        assert " put(doc" not in mapping.source(side), name


@pytest.mark.parametrize("text", ["a", "a.b", "own.b", "text.b.c"])
def test_plain_and_general_writers_agree(text: str) -> None:
    doc = {"own": {"kept": 1}, "text": "x"}
    plain = copy.deepcopy(doc)
    path_writer.put_plain(plain, text.split("."), 1)
    assert plain == put(doc, text, 1)
