"""Scan workbooks before they are loaded.

The scan enforces the size limits, because the workbook reader allocates every sheet as a full rectangle. It
also finds hidden rows and error cells, which that reader does not report.
"""

import copy
import io
import posixpath
import re
import zipfile
from array import array
from collections.abc import Iterator, Mapping
from typing import IO, Final

import msgspec
from lxml import etree

from medmost.domain.limits import (
    MAX_TABLE_BYTES,
    MAX_TABLE_COLUMNS,
    MAX_TABLE_ROWS,
    MAX_WORKBOOK_CELLS,
    MB,
    megabytes,
)
from medmost.files.table_errors import TableError, too_many_columns, too_many_rows
from medmost.translation import gettext as _

_CELL_NAME: Final = re.compile(r"([A-Za-z]{1,7})(\d{1,12})")
Attributes = Mapping[str, str]


class SheetMarkup(msgspec.Struct):
    """Hidden rows and error values of one sheet. Rows count from 1 and columns from 0."""

    hidden: set[int] = set()
    errors: dict[tuple[int, int], str] = {}


def read_markup(file: IO[bytes]) -> dict[str, SheetMarkup]:
    """Return the markup of each sheet by name. The format .xlsb yields nothing.

    Raises:
        TableError: The workbook exceeds a limit.
        ValueError: An .xls file is damaged or encrypted.
    """
    if file.read(2) != b"PK":
        file.seek(0)
        return _xls_markup(file.read())
    with zipfile.ZipFile(file) as archive:
        _check_unpacked_size(archive)
        paths = {name.lower().replace("\\", "/"): name for name in archive.namelist()}

        def scan(path: str, scanner: _Scanner) -> None:
            parser = etree.XMLParser(
                target=scanner, resolve_entities=False, no_network=True, recover=True, huge_tree=True
            )
            if path.lower() in paths:
                for chunk in _chunks(archive, paths[path.lower()]):
                    parser.feed(chunk)

        size = _Size()
        scan("content.xml", ods := _OdsScanner(size))
        scan("xl/_rels/workbook.xml.rels", relations := _AttributeScanner("Relationship", "Id", "Target"))
        scan("xl/workbook.xml", sheets := _AttributeScanner("sheet", "name", "id"))
        scan("xl/sharedStrings.xml", strings := _StringScanner())
        markups = ods.sheets
        for name, relation in sheets.found.items():
            path = posixpath.normpath(posixpath.join("/xl", relations.found.get(relation, ""))).lstrip("/")
            size.start_sheet()
            scan(path, sheet := _SheetScanner(size, strings.lengths))
            markups[name] = sheet.markup
        return markups


def _xls_markup(contents: bytes) -> dict[str, SheetMarkup]:
    import xlrd

    try:
        book = xlrd.open_workbook(
            file_contents=contents,
            logfile=io.StringIO(),
            formatting_info=True,
            ragged_rows=True,
            ignore_workbook_corruption=True,  # some programs write containers that Excel still opens
        )
    except Exception as error:  # xlrd has no common class for the errors of a damaged file
        raise ValueError("the .xls file cannot be read") from error
    return {
        sheet.name: SheetMarkup(
            hidden={row + 1 for row, info in sheet.rowinfo_map.items() if info.hidden},
            errors={
                (row + 1, column): xlrd.error_text_from_code.get(sheet.cell_value(row, column), "#N/A")
                for row in range(sheet.nrows)
                for column, type_ in enumerate(sheet.row_types(row))
                if type_ == xlrd.XL_CELL_ERROR
            },
        )
        for sheet in book.sheets()
    }


def _chunks(archive: zipfile.ZipFile, member: str | zipfile.ZipInfo) -> Iterator[bytes]:
    with archive.open(member) as file:
        while chunk := file.read(MB):
            yield chunk


def _check_unpacked_size(archive: zipfile.ZipFile) -> None:
    """Check the declared size, which is quick, and then the real size, which can differ from it."""
    if sum(info.file_size for info in archive.infolist()) > MAX_TABLE_BYTES:
        raise _too_large()
    size = 0
    for info in map(copy.copy, archive.infolist()):
        info.file_size = 2 * MAX_TABLE_BYTES  # zipfile would stop reading at the declared size
        for chunk in _chunks(archive, info):
            size += len(chunk)
            if size > MAX_TABLE_BYTES:
                raise _too_large()


def _too_large() -> TableError:
    return TableError(
        _(t"the unpacked workbook is larger than {megabytes(MAX_TABLE_BYTES)}: split it into parts")
    )


class _Size:
    """The size that a workbook has in memory."""

    def __init__(self) -> None:
        self._earlier_cells = self._rows = self._columns = self._characters = 0

    def start_sheet(self) -> None:
        self._earlier_cells += self._rows * self._columns
        self._rows = self._columns = 0

    def add_cell(self, row: int, column: int) -> None:
        """Extend the current sheet to a cell that has a value. Both numbers count from 1."""
        if row <= self._rows and column <= self._columns:
            return
        self._rows = max(row, self._rows)
        self._columns = max(column, self._columns)
        if row > MAX_TABLE_ROWS:
            raise too_many_rows()
        if column > MAX_TABLE_COLUMNS:
            raise too_many_columns(row)
        if self._earlier_cells + self._rows * self._columns > MAX_WORKBOOK_CELLS:
            extent = f"{self._rows} × {self._columns}"
            raise TableError(
                _(
                    t"the workbook has more than {MAX_WORKBOOK_CELLS} cells, including empty ones (a sheet "
                    t"is {extent}): delete the values far outside the table, or save it as CSV"
                )
            )

    def add_text(self, characters: int) -> None:
        """Count text that the file stores once, but that is copied into each cell."""
        self._characters += characters
        if self._characters > MAX_TABLE_BYTES:
            raise _too_large()


def _local(name: str) -> str:
    """Return a name without its namespace, which differs between versions of the formats."""
    return name.rpartition("}")[2].rpartition(":")[2]


def _attribute(attributes: Attributes, name: str) -> str:
    return next((value for key, value in attributes.items() if _local(key) == name), "")


def _count(text: str, default: int) -> int:
    return int(text[:20]) if text.isdecimal() else default


def _column_number(letters: str) -> int:
    number = 0
    for letter in letters.upper():
        number = number * 26 + ord(letter) - ord("A") + 1
    return number


class _Scanner:
    """A target for the XML parser. It builds no tree, so memory use does not depend on the file's size."""

    def close(self) -> None:
        """Do nothing. The parser calls this method after an error."""


class _AttributeScanner(_Scanner):
    """A scanner that maps one attribute to another for each element with a name."""

    def __init__(self, tag: str, key: str, value: str) -> None:
        self._tag = tag
        self._key = key
        self._value = value
        self.found: dict[str, str] = {}

    def start(self, tag: str, attributes: Attributes) -> None:
        if _local(tag) == self._tag:
            self.found[_attribute(attributes, self._key)] = _attribute(attributes, self._value)


class _StringScanner(_Scanner):
    """A scanner that measures the shared strings of an .xlsx workbook."""

    def __init__(self) -> None:
        self.lengths = array("L")

    def start(self, tag: str, _: Attributes) -> None:
        if _local(tag) == "si":
            self.lengths.append(0)
            if len(self.lengths) > MAX_WORKBOOK_CELLS:
                raise _too_large()

    def data(self, text: str) -> None:
        if self.lengths:
            self.lengths[-1] += len(text)


class _SheetScanner(_Scanner):
    """A scanner for one sheet of an .xlsx workbook."""

    def __init__(self, size: _Size, string_lengths: array[int]) -> None:
        self._size = size
        self._string_lengths = string_lengths
        self.markup = SheetMarkup()
        self._row = self._column = 0
        self._type = ""
        # The text of an error or the index of a shared string, while it is read.
        self._value: str | None = None

    def start(self, tag: str, attributes: Attributes) -> None:
        name = _local(tag)
        if name == "c":
            self._type = attributes.get("t", "")
            self._column = self._column + 1
            if cell := _CELL_NAME.fullmatch(attributes.get("r", "")):
                self._row = int(cell[2])
                self._column = _column_number(cell[1])
            if self._type == "e":
                self._size.add_cell(self._row, self._column)
                self.markup.errors[self._row, self._column - 1] = "#N/A"
        elif name in ("v", "is"):
            self._size.add_cell(self._row, self._column)
            self._value = "" if self._type in ("s", "e") else None
        elif name == "row":
            self._row = _count(attributes.get("r", ""), self._row + 1)
            self._column = 0
            if attributes.get("hidden") in ("1", "true") and self._row <= MAX_TABLE_ROWS:
                self.markup.hidden.add(self._row)

    def data(self, text: str) -> None:
        if self._value is not None:
            self._value += text

    def end(self, _: str) -> None:
        value = self._value
        self._value = None
        if value and self._type == "e":
            self.markup.errors[self._row, self._column - 1] = value
        elif value and (index := _count(value, len(self._string_lengths))) < len(self._string_lengths):
            self._size.add_text(self._string_lengths[index])


class _OdsScanner(_Scanner):
    """A scanner for all sheets of an .ods workbook, in which rows and cells have repeat counts."""

    def __init__(self, size: _Size) -> None:
        self._size = size
        self.sheets: dict[str, SheetMarkup] = {}
        self._markup = SheetMarkup()
        self._rows = range(1, 1)
        self._hidden = False
        self._column = self._copies = 0

    def start(self, tag: str, attributes: Attributes) -> None:
        name = _local(tag)
        if name in ("table-cell", "covered-table-cell"):
            repeated = _count(_attribute(attributes, "number-columns-repeated"), 1)
            self._column = self._column + repeated
            self._copies = 0
            if any(_local(key).endswith(("value", "value-type")) for key in attributes):
                self._size.add_cell(self._rows.stop - 1, self._column)
                self._copies = repeated * len(self._rows)
                self.data(_attribute(attributes, "string-value"))
                if self._hidden:
                    self._markup.hidden.update(self._rows)
        elif name == "s":  # a run of spaces
            self._size.add_text(self._copies * _count(_attribute(attributes, "c"), 1))
        elif name == "table-row":
            first = self._rows.stop
            repeated = _count(_attribute(attributes, "number-rows-repeated"), 1)
            self._rows = range(first, first + repeated)
            self._column = 0
            self._hidden = _attribute(attributes, "visibility") in ("collapse", "filter")
        elif name == "table":
            self._size.start_sheet()
            self._markup = self.sheets[_attribute(attributes, "name")] = SheetMarkup()
            self._rows = range(1, 1)
            self._copies = 0

    def data(self, text: str) -> None:
        self._size.add_text(self._copies * len(text))
