"""CSV export with protection against formula injection (OWASP, CSV injection)."""

import csv
import io
import re
from collections.abc import Iterable, Sequence
from typing import Any, Final

FORMULA_PREFIXES: Final = ("=", "+", "-", "@", "\t", "\r", "\n")
"""Prefixes that make a spreadsheet evaluate a cell. Such cells are escaped with an apostrophe."""
_ALTERED_BY_SPREADSHEET: Final = re.compile(r"[0-9]{12,}|0[0-9]+|[0-9]+[eE][0-9]+|[0-9]{1,2}[-/.][0-9]{1,4}")
"""Values that a spreadsheet would alter: long numbers, leading zeros, and apparent exponents or dates."""
BOM: Final = b"\xef\xbb\xbf"  # makes spreadsheets decode Cyrillic as UTF-8
CSV: Final = "text/csv"
XLSX: Final = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"


def as_csv(columns: Sequence[str], rows: Sequence[Sequence[Any]]) -> bytes:
    """Return CSV for other programs, with commas as delimiters and numbers unchanged."""
    return _write_csv(columns, ([escape_formula(cell) for cell in row] for row in rows), ",")


def as_sheet_csv(columns: Sequence[str], rows: Sequence[Sequence[Any]], delimiter: str) -> bytes:
    """Return CSV that a spreadsheet can open directly. In the Russian locale, it expects semicolons.

    Values that the spreadsheet would round, shorten or parse as a date are written as ``="…"``, which it
    displays as text.
    """
    return _write_csv(columns, ([_preserve_as_text(cell) for cell in row] for row in rows), delimiter)


def _write_csv(columns: Sequence[str], rows: Iterable[Sequence[Any]], delimiter: str) -> bytes:
    buffer = io.StringIO()
    writer = csv.writer(buffer, delimiter=delimiter)
    writer.writerow(columns)
    writer.writerows(rows)
    return BOM + buffer.getvalue().encode()


def _preserve_as_text(cell: Any) -> Any:
    needs_quoting = isinstance(cell, str | int) and _ALTERED_BY_SPREADSHEET.fullmatch(str(cell))
    return f'="{cell}"' if needs_quoting else escape_formula(cell)


def escape_formula(cell: Any) -> Any:
    """Escape text that a spreadsheet would evaluate as a formula. Return other values unchanged."""
    return f"'{cell}" if isinstance(cell, str) and cell.lstrip(" ").startswith(FORMULA_PREFIXES) else cell
