"""Export the mapping tables as an HTML page or an XLSX workbook."""

from collections.abc import Mapping
from pathlib import Path

from medmost.features.rollout.mappings.tables import page_labels, tables
from medmost.files.reports import ReportTable, page, workbook
from medmost.mapping.compiler import KindMapping


def html(mappings: Mapping[str, KindMapping], lang: str) -> str:
    """Return a self-contained HTML page without scripts or external resources."""
    return page(
        "field_table_file.html",
        "medmost.features.rollout.mappings",
        lang=lang,
        labels=page_labels(lang),
        tables=tables(mappings, lang),
    )


def write_xlsx(target: Path, mappings: Mapping[str, KindMapping], lang: str) -> None:
    """Write a workbook with one sheet per kind. All cells are stored as text."""
    sheets = {
        table.kind: ReportTable(
            table.columns,
            [[cell.replace("`", "") for cell in row] for row in table.rows],
            f"{table.title}. {table.facts}".replace("`", ""),
        )
        for table in tables(mappings, lang)
    }
    target.write_bytes(workbook(sheets))
