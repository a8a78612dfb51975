"""The mapping tables as an HTML page and an XLSX workbook, for readers of neither YAML nor Markdown."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from medmost.features.mappings.tables import tables, words_of
from medmost.files.reports import Sheet, page, workbook
from medmost.mapping.compiler import KindMapping


def html(mappings: Mapping[str, KindMapping], lang: str) -> str:
    """A page by itself: no script, nothing from elsewhere."""
    return page(
        "field_table_file.html",
        "medmost.features.mappings",
        lang=lang,
        words=words_of(lang),
        tables=tables(mappings, lang),
    )


def write_xlsx(target: Path, mappings: Mapping[str, KindMapping], lang: str) -> None:
    """A sheet per kind; cells are text, whatever they look like."""
    sheets = {
        table.kind: Sheet(
            table.columns,
            [[cell.replace("`", "") for cell in row] for row in table.rows],
            f"{table.title}. {table.facts}".replace("`", ""),
        )
        for table in tables(mappings, lang)
    }
    target.write_bytes(workbook(sheets))
