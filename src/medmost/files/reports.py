"""Generate reports for printing and sharing: self-contained HTML pages and Excel workbooks."""

from collections.abc import Mapping, Sequence
from io import BytesIO
from typing import Any, Final, NamedTuple

IDENTIFIERS: Final = frozenset({"id", "pair", "seq"})
"""Columns whose numbers are written as text, because spreadsheets only store 15 significant digits."""
EXACT_NUMBER_LIMIT: Final = 10**15
"""The smallest number that a spreadsheet may not store exactly."""
MAX_CELL_LENGTH: Final = 32_767
"""The maximum number of characters in a cell. Longer text would be dropped, so it is truncated."""
MAX_COLUMN_PIXELS: Final = 330
"""The maximum width in pixels of a column with wrapped text."""
A4: Final = 9


class ReportTable(NamedTuple):
    """A table with column headers. `above` is an optional caption."""

    headers: Sequence[str]
    rows: Sequence[Sequence[Any]]
    above: str = ""


def page(template: str, package: str, **values: Any) -> str:
    """Render a template from `package`. Templates extend `report.html`, which provides the shared layout."""
    from jinja2 import ChoiceLoader, Environment, PackageLoader, StrictUndefined

    loader = ChoiceLoader([PackageLoader(package), PackageLoader("medmost")])
    environment = Environment(loader=loader, autoescape=True, undefined=StrictUndefined, trim_blocks=True)
    return environment.get_template(template).render(**values)


def workbook(sheets: Mapping[str, ReportTable], *, wrap: bool = True) -> bytes:
    """Create a workbook with one sheet per title. Each sheet has a frozen header row with filters.

    Strings are always written as text, which prevents formula injection (OWASP "CSV Injection"). Identifiers
    are never rounded. If `wrap` is true, long cells wrap onto several lines.
    """
    from xlsxwriter import Workbook  # imported lazily, because the import takes half a second

    buffer = BytesIO()
    with Workbook(buffer, {"in_memory": True}) as book:
        cell_format = {"text_wrap": wrap, "valign": "top"}
        plain = book.add_format(cell_format)
        bold = book.add_format(cell_format | {"bold": True})
        for title, table in sheets.items():
            sheet = book.add_worksheet(title[:31])
            header_row = 2 if table.above else 0
            for column, name in enumerate(table.headers):
                sheet.write_string(header_row, column, name, bold)
            for row_index, row in enumerate(table.rows, header_row + 1):
                for column, cell in enumerate(row):
                    if _is_number(cell) and table.headers[column] not in IDENTIFIERS:
                        sheet.write_number(row_index, column, cell, plain)
                    elif cell is not None:
                        sheet.write_string(row_index, column, _truncate(str(cell)), plain)
            sheet.autofit(MAX_COLUMN_PIXELS if wrap else None)
            if table.above:
                sheet.write_string(0, 0, table.above)
            sheet.ignore_errors({"number_stored_as_text": "A1:XFD1048576"})
            sheet.freeze_panes(header_row + 1, 0)
            sheet.autofilter(header_row, 0, header_row + max(len(table.rows), 1), len(table.headers) - 1)
            sheet.set_landscape()
            sheet.set_paper(A4)
    return buffer.getvalue()


def _is_number(cell: Any) -> bool:
    return isinstance(cell, int | float) and not isinstance(cell, bool) and abs(cell) < EXACT_NUMBER_LIMIT


def _truncate(text: str) -> str:
    return text if len(text) <= MAX_CELL_LENGTH else f"{text[: MAX_CELL_LENGTH - 1]}…"
