"""Tests that the mapping reference pages match the mapping files in both languages."""

import re
import zipfile
from html import unescape
from pathlib import Path

import pytest
from typer.testing import CliRunner

from medmost.cli.main import app
from medmost.features.rollout.mappings.table_files import html, write_xlsx
from medmost.features.rollout.mappings.tables import markdown, tables
from medmost.mapping import load_mappings
from support.paths import ROOT

MAPPINGS = load_mappings()
DOCS = ROOT / "docs"


@pytest.mark.parametrize("lang", ["ru", "en"])
def test_page_lists_every_field_path(lang: str) -> None:
    page = markdown(MAPPINGS, lang)
    for mapping in MAPPINGS.values():
        assert f"`{mapping.kind.name}`" in page
        for field in mapping.rule.fields:
            for location in (field.gosuslugi, field.emias):
                assert location is None or f"`{location.at}`" in page


@pytest.mark.parametrize("lang", ["ru", "en"])
def test_table_rows_have_the_same_number_of_cells(lang: str) -> None:
    rows = [line for line in markdown(MAPPINGS, lang).splitlines() if line.startswith("|")]
    assert {row.replace("\\|", "").count("|") for row in rows} == {8}


@pytest.mark.parametrize("lang", ["ru", "en"])
def test_page_in_docs_has_every_detail_of_every_field(lang: str) -> None:
    page = (DOCS / lang / "mapping.md").read_text(encoding="utf-8")
    for table, section in zip(tables(MAPPINGS, lang), page.split("\n## ")[1:], strict=True):
        lines = [line for line in section.splitlines() if line.startswith("| `")]
        has_owners = MAPPINGS[table.kind].rule.source is None
        for row, line in zip(table.rows, lines, strict=True):
            cells = row if has_owners else [*row[:3], *row[4:]]
            assert [detail for cell in cells for detail in cell.split("; ") if detail not in line] == []


@pytest.mark.parametrize("lang", ["ru", "en"])
def test_every_format_contains_the_same_cells(tmp_path: Path, lang: str) -> None:
    page = html(MAPPINGS, lang)
    write_xlsx(tmp_path / "tables.xlsx", MAPPINGS, lang)
    with zipfile.ZipFile(tmp_path / "tables.xlsx") as book:
        strings = set(
            unescape(re.sub("<[^>]*>", "\n", book.read("xl/sharedStrings.xml").decode())).split("\n")
        )
        assert len([name for name in book.namelist() if name.startswith("xl/worksheets/sheet")]) == len(
            MAPPINGS
        )
    for table in tables(MAPPINGS, lang):
        assert f'<h2 id="{table.kind}">' in page
        for cell in {cell.replace("`", "") for row in table.rows for cell in row if cell}:
            assert cell in strings
            assert cell in unescape(re.sub("<[^>]*>", "", page))


def test_every_field_has_its_classes() -> None:
    for table in tables(MAPPINGS, "en"):
        assert [row for row in table.rows if not row[4] or not row[5]] == []


def test_docs_command_writes_all_formats(tmp_path: Path) -> None:
    result = CliRunner().invoke(app, ["mapping", "docs", str(tmp_path / "out"), "--config", "/nonexistent"])
    assert result.exit_code == 0
    created_files = sorted(path.name for path in (tmp_path / "out").iterdir())
    assert created_files == [
        f"mapping.{lang}.{form}" for lang in ("en", "ru") for form in ("html", "md", "xlsx")
    ]
