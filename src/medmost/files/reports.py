"""Writes what people print, keep and send on: pages that need nothing else, and workbooks."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from io import BytesIO
from typing import Any, Final, NamedTuple

IDENTIFIERS: Final = frozenset({"id", "pair", "seq"})
"""Columns whose numbers are names: a spreadsheet keeps 15 digits of a number, the rest become zeros."""
MOST_DIGITS: Final = 10**15
"""From here on a spreadsheet no longer keeps every digit of a number."""
LONGEST_CELL: Final = 32_767
"""Signs that a cell of a spreadsheet holds; a longer text would be left out."""
WIDEST: Final = 330
"""Pixels of a column whose cells may take several lines."""
A4: Final = 9


class Sheet(NamedTuple):
    """A table with its heads. `above`: a sentence over it."""

    heads: Sequence[str]
    rows: Sequence[Sequence[Any]]
    above: str = ""


def page(template: str, package: str, **values: Any) -> str:
    """Renders a template of `package`. It fills `report.html`, which gives all reports one look."""
    from jinja2 import ChoiceLoader, Environment, PackageLoader, StrictUndefined

    loader = ChoiceLoader([PackageLoader(package), PackageLoader("medmost")])
    environment = Environment(loader=loader, autoescape=True, undefined=StrictUndefined, trim_blocks=True)
    return environment.get_template(template).render(**values)


def workbook(sheets: Mapping[str, Sheet], *, wrap: bool = True) -> bytes:
    """Makes a workbook of tables by their titles, each with heads that stay and filter.

    Texts stay texts, whatever they begin with (OWASP, CSV injection), and no identifier is rounded.
    `wrap`: a long cell takes several lines.
    """
    from xlsxwriter import Workbook  # half a second that only a workbook needs

    out = BytesIO()
    with Workbook(out, {"in_memory": True}) as book:
        cell_format = {"text_wrap": wrap, "valign": "top"}
        plain, bold = book.add_format(cell_format), book.add_format(cell_format | {"bold": True})
        for title, table in sheets.items():
            sheet, head = book.add_worksheet(title[:31]), 2 if table.above else 0
            for column, name in enumerate(table.heads):
                sheet.write_string(head, column, name, bold)
            for line, row in enumerate(table.rows, head + 1):
                for column, cell in enumerate(row):
                    if _is_number(cell) and table.heads[column] not in IDENTIFIERS:
                        sheet.write_number(line, column, cell, plain)
                    elif cell is not None:
                        sheet.write_string(line, column, _shortened(str(cell)), plain)
            sheet.autofit(WIDEST if wrap else None)
            if table.above:
                sheet.write_string(0, 0, table.above)
            sheet.ignore_errors({"number_stored_as_text": "A1:XFD1048576"})
            sheet.freeze_panes(head + 1, 0)
            sheet.autofilter(head, 0, head + max(len(table.rows), 1), len(table.heads) - 1)
            sheet.set_landscape()
            sheet.set_paper(A4)
    return out.getvalue()


def _is_number(cell: Any) -> bool:
    return isinstance(cell, int | float) and not isinstance(cell, bool) and abs(cell) < MOST_DIGITS


def _shortened(text: str) -> str:
    return text if len(text) <= LONGEST_CELL else f"{text[: LONGEST_CELL - 1]}…"
