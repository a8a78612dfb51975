"""Lists as CSV in which no cell is a formula (OWASP, CSV injection)."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Iterable, Sequence
from typing import Any, Final

FORMULA: Final = ("=", "+", "-", "@", "\t", "\r", "\n")
"""A cell that begins so is run by a spreadsheet: it gets an apostrophe."""
_SPOILED: Final = re.compile(r"[0-9]{12,}|0[0-9]+|[0-9]+[eE][0-9]+|[0-9]{1,2}[-/.][0-9]{1,4}")
"""Long numbers, those that begin with 0, and codes that a spreadsheet takes for an exponent or a date."""
BOM: Final = b"\xef\xbb\xbf"  # by which a spreadsheet knows Cyrillic letters
CSV: Final = "text/csv"
XLSX: Final = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"


def as_csv(columns: Sequence[str], rows: Sequence[Sequence[Any]]) -> bytes:
    """Writes a table for programs: commas, and every number as it is."""
    return _csv(columns, ([no_formula(cell) for cell in row] for row in rows), ",")


def as_sheet_csv(columns: Sequence[str], rows: Sequence[Sequence[Any]], delimiter: str) -> bytes:
    """Writes a table that a spreadsheet opens by a double click: a Russian one expects semicolons.

    What the spreadsheet would round, shorten or take for a date stands as ``="…"``, which it shows as text.
    """
    return _csv(columns, ([_kept(cell) for cell in row] for row in rows), delimiter)


def _csv(columns: Sequence[str], rows: Iterable[Sequence[Any]], delimiter: str) -> bytes:
    out = io.StringIO()
    lines = csv.writer(out, delimiter=delimiter)
    lines.writerow(columns)
    lines.writerows(rows)
    return BOM + out.getvalue().encode()


def _kept(cell: Any) -> Any:
    number = isinstance(cell, str | int) and _SPOILED.fullmatch(str(cell))
    return f'="{cell}"' if number else no_formula(cell)


def no_formula(cell: Any) -> Any:
    """Numbers stay numbers; a text that a spreadsheet would run is one that it shows."""
    return f"'{cell}" if isinstance(cell, str) and cell.lstrip(" ").startswith(FORMULA) else cell
