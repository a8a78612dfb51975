"""Tests that the published schema and the reference page match the mapping loader."""

from pathlib import Path
from typing import Any

import jsonschema_rs
import orjson
import pytest
from typer.testing import CliRunner

from medmost.cli.main import app
from medmost.features.rollout.mappings.reference import json_schema, page
from medmost.files.yaml_source import YamlSource
from medmost.mapping.load import BUILTIN_DIR, kind_files
from support.paths import ROOT

DOCS = ROOT / "docs"
SCHEMA = orjson.loads(orjson.dumps(json_schema()))
SLOT = YamlSource(BUILTIN_DIR / "slot.yaml").plain


@pytest.mark.parametrize("file", kind_files(BUILTIN_DIR), ids=lambda file: file.stem)
def test_shipped_file_matches_schema(file: Path) -> None:
    jsonschema_rs.validate(SCHEMA, YamlSource(file).plain)


@pytest.mark.parametrize(
    "invalid",
    [
        {"sorce": "emias"},
        {"source": "portal"},
        {"unknown": "drop"},
        {"key": "schedule_id"},
        {"title": {"ru": "Талон"}},
        {"fields": [{"name": "a", "title": {"ru": "а", "en": "a"}, "emias": {"att": "a"}}]},
    ],
)
def test_schema_rejects_what_loader_rejects(invalid: dict[str, Any]) -> None:
    with pytest.raises(jsonschema_rs.ValidationError):
        jsonschema_rs.validate(SCHEMA, {**SLOT, **invalid})


def test_published_schema_is_up_to_date() -> None:
    assert orjson.loads((DOCS / "kind.schema.json").read_bytes()) == SCHEMA
    result = CliRunner().invoke(app, ["mapping", "schema"])
    assert orjson.loads(result.stdout) == SCHEMA


@pytest.mark.parametrize("lang", ["ru", "en"])
def test_language_page_is_up_to_date(lang: str) -> None:
    assert (DOCS / lang / "mapping-language.md").read_text(encoding="utf-8") == page(lang)
