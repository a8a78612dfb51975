"""Hidden rows and error cells of .xlsx and .ods workbooks, which the workbook reader does not report."""

from __future__ import annotations

import io
import posixpath
import re
import zipfile
from collections.abc import Iterator
from typing import Any, Final

import msgspec
from lxml import etree

_CELL_NAME: Final = re.compile(r"([A-Z]{1,3})(\d+)")


class SheetMarkup(msgspec.Struct):
    """Hidden rows and error values of one sheet. Rows count from 1 and columns from 0."""

    hidden: set[int] = set()
    errors: dict[tuple[int, int], str] = {}


def read_markup(body: bytes, last_rows: dict[str, int]) -> dict[str, SheetMarkup]:
    """Return the markup of each sheet by name. Binary formats (.xls, .xlsb) yield nothing.

    Args:
        body: A workbook that the workbook reader has already opened.
        last_rows: The number of rows with data in each sheet of interest.
    """
    if not body.startswith(b"PK"):
        return {}
    with zipfile.ZipFile(io.BytesIO(body)) as archive:
        names = set(archive.namelist())
        if "content.xml" in names:
            return _ods(archive, last_rows)
        if {"xl/workbook.xml", "xl/_rels/workbook.xml.rels"} <= names:
            paths = _xlsx_paths(archive)
            return {name: _xlsx_sheet(archive, paths[name]) for name in last_rows if paths.get(name) in names}
    return {}


def _elements(archive: zipfile.ZipFile, path: str, tag: str) -> Iterator[Any]:
    with archive.open(path) as file:
        for _, element in etree.iterparse(file, tag=f"{{*}}{tag}", resolve_entities=False, recover=True):
            yield element
            element.clear()


def _attribute(element: Any, name: str, default: str = "") -> str:
    """Return an attribute by its local name. Namespaces differ between versions of the formats."""
    return next((str(value) for key, value in element.items() if key.rpartition("}")[2] == name), default)


def _count(text: str, default: int) -> int:
    return int(text) if text.isdecimal() else default


def _xlsx_paths(archive: zipfile.ZipFile) -> dict[str, str]:
    targets = {
        _attribute(relation, "Id"): posixpath.join("/xl", _attribute(relation, "Target"))
        for relation in _elements(archive, "xl/_rels/workbook.xml.rels", "Relationship")
    }
    return {
        _attribute(sheet, "name"): posixpath.normpath(targets.get(_attribute(sheet, "id"), "")).lstrip("/")
        for sheet in _elements(archive, "xl/workbook.xml", "sheet")
    }


def _xlsx_sheet(archive: zipfile.ZipFile, path: str) -> SheetMarkup:
    markup, number = SheetMarkup(), 0
    for row in _elements(archive, path, "row"):
        number = _count(row.get("r", ""), number + 1)
        if row.get("hidden") in ("1", "true"):
            markup.hidden.add(number)
        for position, cell in enumerate(row.iterfind("{*}c")):
            if cell.get("t") == "e":
                name = _CELL_NAME.fullmatch(cell.get("r", ""))
                column = _column_number(name[1]) if name else position
                markup.errors[number, column] = cell.findtext("{*}v") or "#N/A"
    return markup


def _column_number(letters: str) -> int:
    number = 0
    for letter in letters:
        number = number * 26 + ord(letter) - ord("A") + 1
    return number - 1


def _ods(archive: zipfile.ZipFile, last_rows: dict[str, int]) -> dict[str, SheetMarkup]:
    sheets: dict[str, SheetMarkup] = {}
    for table in _elements(archive, "content.xml", "table"):
        name, number = _attribute(table, "name"), 1
        markup = sheets[name] = SheetMarkup()
        for row in table.iter("{*}table-row"):
            end = number + _count(_attribute(row, "number-rows-repeated"), 1)
            if _attribute(row, "visibility") in ("collapse", "filter"):
                markup.hidden.update(range(number, min(end, last_rows.get(name, 0) + 1)))
            number = end
    return sheets
