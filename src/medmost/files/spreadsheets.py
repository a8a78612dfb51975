"""Read user-supplied tables from CSV files of any dialect or from workbooks. All cells are read as text."""

from __future__ import annotations

import codecs
import csv
import io
import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import date, datetime, time
from pathlib import Path
from typing import Any, Final

import msgspec

NameOf = Callable[[str], str | None]
"""A function that maps a column header to the caller's name for it, or to None if it is unknown."""

_DELIMITERS: Final = (";", ",", "\t", "|")
_WORKBOOKS: Final = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")
"""File signatures of ZIP archives (.xlsx, .ods) and compound files (.xls or password-protected)."""
_MARKS: Final = (
    (codecs.BOM_UTF8, "utf-8-sig"),
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
_CODE_PAGES: Final = ("utf-8", "cp1251", "cp866", "mac_cyrillic")
_RUSSIAN: Final = re.compile(r"[А-Яа-яЁё№«»–—\u00a0]")
_FOREIGN: Final = re.compile(r"[^\x00-\x7fА-Яа-яЁё№«»–—\u00a0]")
_CONTROL: Final = re.compile(r"[\x00-\x08\x0b\x0e-\x1f]")
_CONTROLS_OF_TEXT: Final = 0.05
"""The largest share of control characters in a text file. Exports often contain a few stray ones."""
_SEPARATOR_LINE: Final = re.compile(r'"?sep=(.)"?\r?\n?', re.IGNORECASE)
_HEAD_WITHIN: Final = 30
"""The number of rows to search for the header, which may follow a title and notes."""
_ERROR_VALUE: Final = re.compile(
    r"#(?:Н/Д|N/A|(?:ДЕЛ|DIV)/0!?|(?:ИМЯ|NAME)\??"
    r"|(?:ССЫЛКА|ЗНАЧ|ЧИСЛО|ПУСТО|ПЕРЕНОС|ВЫЧИСЛ|ОШИБКА|REF|VALUE|NUM|NULL|SPILL|CALC|ERROR)!"
    r"|GETTING_DATA|#{2,})|(?:Err|Ошибка): ?\d{3}",
    re.IGNORECASE,
)
_MONTH: Final = (
    "(?:янв|фев|мар|апр|ма[йя]|июн|июл|авг|сен|окт|ноя|дек)[а-я]{0,5}"
    "|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec"
)
_DATE: Final = re.compile(
    rf"\d{{1,2}}[-. /](?:{_MONTH})\.?(?:[-. /]\d{{2,4}})?|(?:{_MONTH})[-. /]+\d{{2,4}}"
    r"|(?:(?:19|20)\d\d-\d\d-\d\d|(?:0[1-9]|[12]\d|3[01])[./](?:0[1-9]|1[0-2])[./](?:19|20)\d\d)(?: [\d:]+)?",
    re.IGNORECASE,
)
_EXPONENT: Final = re.compile(r"\d(?:[.,]\d+)?[EЕ]\+\d+", re.IGNORECASE)
_DIGIT_GROUPS: Final = re.compile(r"[1-9]\d{0,2}(?:[\s,]\d{3})+(?:[.,]0+)?")


class TableError(Exception):
    """An invalid table file. The message is in Russian and English and includes the line number if known."""

    def __init__(self, ru: str, en: str, line: int | None = None) -> None:
        super().__init__(en)
        self.ru = ru if line is None else f"строка {line}: {ru}"
        self.en = en if line is None else f"line {line}: {en}"


class Line(msgspec.Struct, frozen=True):
    """A row, with the number of the line on which it starts in the file or sheet."""

    number: int
    cells: list[str]
    hidden: bool = False
    """The row is hidden in its workbook, by a filter or by hand."""


class Sheet(msgspec.Struct, frozen=True):
    """The non-empty rows of a worksheet. A text file is one sheet without a name."""

    name: str
    lines: list[Line]
    hidden: bool = False


class Table(msgspec.Struct, frozen=True):
    """The non-empty rows below a header. `columns` maps the caller's column names to cell indexes."""

    head: Line
    columns: dict[str, int]
    unknown: list[str]
    lines: list[Line]
    sheet: str = ""
    other_sheets: list[Sheet] = []
    """The other non-empty sheets of the workbook. The caller must read them or report them."""

    def cell(self, line: Line, name: str) -> str:
        """Return a cell's text, or an empty string if the column is missing or the row is too short."""
        place = self.columns.get(name, len(line.cells))
        return line.cells[place] if place < len(line.cells) else ""

    def misfit(self, line: Line) -> tuple[int, int] | None:
        """Return the actual and expected number of cells in a row, or None if they are equal."""
        width = len(self.head.cells)
        return None if len(line.cells) == width else (len(line.cells), width)


def read_table(file: Path, name_of: NameOf, needed: Sequence[str], remark: str | None = None) -> Table:
    """Read the table in a file, finding the columns that `name_of` recognizes in any order.

    Any title above the header is skipped, as are rows that start with `remark`.

    Raises:
        OSError: The file cannot be read.
        TableError: The file is not a table, a required column is missing, or a column is duplicated.
    """
    body = file.read_bytes()
    workbook = body.startswith(_WORKBOOKS)
    sheets = _sheets(body) if workbook else [Sheet("", lines) for lines in _readings(decoded(body))]
    if remark is not None:
        sheets = [_without_remarks(sheet, remark) for sheet in sheets]
    sheets = [sheet for sheet in sheets if sheet.lines]
    visible = [sheet for sheet in sheets if not sheet.hidden]
    if not visible:
        ru, en = (
            "таблица пуста: нет строки с названиями столбцов",
            "the table is empty: no line of column names",
        )
        raise TableError(ru, en, 1)
    best = max(visible, key=lambda sheet: _head(sheet.lines, name_of)[1])
    others = [sheet for sheet in sheets if workbook and sheet is not best]
    return msgspec.structs.replace(table_of(best, name_of, needed), other_sheets=others)


def table_of(sheet: Sheet, name_of: NameOf, needed: Sequence[str]) -> Table:
    """Return the table on a sheet. Raise `TableError` if a needed column is missing or repeated."""
    position, _ = _head(sheet.lines, name_of)
    table = _table(sheet.lines[position], sheet.lines[position + 1 :], name_of, needed)
    return msgspec.structs.replace(table, sheet=sheet.name)


def _without_remarks(sheet: Sheet, remark: str) -> Sheet:
    """Drop the comment rows. An error value such as ``#N/A`` starts like a comment but is data."""

    def is_remark(line: Line) -> bool:
        first = line.cells[0]
        return first.startswith(remark) and not (is_error_value(first) and any(line.cells[1:]))

    return msgspec.structs.replace(sheet, lines=[line for line in sheet.lines if not is_remark(line)])


def is_error_value(cell: str) -> bool:
    """Return whether a cell contains the result of a failed formula, such as ``#N/A`` or ``#ССЫЛКА!``."""
    return _ERROR_VALUE.fullmatch(cell.strip()) is not None


def corruption_of(code: str) -> tuple[str, str] | None:
    """Explain in Russian and English how a spreadsheet has corrupted a code. Return None if it has not."""
    if is_error_value(code):
        return f"«{code}» — ошибка формулы, а не код", f'"{code}" is a formula error, not a code'
    for pattern, ru, en in (
        (_DATE, "превратила код в дату", "converted the code to the date"),
        (_EXPONENT, "сократила код до", "shortened the code to"),
        (_DIGIT_GROUPS, "разделила код на разряды:", "added thousands separators to the code"),
    ):
        if pattern.fullmatch(code.strip()):
            return (
                f"электронная таблица {ru} «{code}»; задайте столбцу текстовый формат и введите код заново",
                f'a spreadsheet has {en} "{code}"; format the column as text and enter the code again',
            )
    return None


def plain_name(cell: str) -> str:
    """Normalize a column name, ignoring case, spaces, punctuation, «ё» versus «е» and text in parentheses."""
    words = re.sub(r"\(.*?\)", " ", cell.casefold().replace("ё", "е").replace("№", "номер"), flags=re.DOTALL)
    return "".join(letter for letter in words if letter.isalnum())


# ---------------------------------------------------------------- header
def _head(lines: Sequence[Line], name_of: NameOf) -> tuple[int, int]:
    """Return the index of the first row with the most recognized column names, and their number."""
    known = [len({name for cell in line.cells if (name := name_of(cell))}) for line in lines[:_HEAD_WITHIN]]
    most = max(known, default=0)
    return (known.index(most) if known else 0), most


def _table(head: Line, lines: Iterable[Line], name_of: NameOf, needed: Sequence[str]) -> Table:
    head = Line(head.number, _without_end(head.cells, 0))
    names = [name_of(cell) for cell in head.cells]
    for name, times in Counter(names).items():
        if name is not None and times > 1:
            duplicates = ", ".join(
                f"«{cell.strip()}»" for cell, other in zip(head.cells, names, strict=True) if other == name
            )
            ru, en = (
                f"столбец {name} повторён: {duplicates}",
                f"the column {name} is there twice: {duplicates}",
            )
            raise TableError(ru, en, head.number)
    unknown = [
        cell.strip() for cell, name in zip(head.cells, names, strict=True) if name is None and cell.strip()
    ]
    for name in needed:
        if name not in names:
            others = f" ({', '.join(unknown)[:200]}?)" if unknown else ""
            raise TableError(f"нет столбца {name}{others}", f"no column {name}{others}", head.number)
    return Table(
        head=head,
        columns={name: place for place, name in enumerate(names) if name is not None},
        unknown=unknown,
        lines=[Line(line.number, _without_end(line.cells, len(head.cells)), line.hidden) for line in lines],
    )


def _without_end(cells: list[str], least: int) -> list[str]:
    """Remove trailing empty cells, but retain at least `least` cells."""
    end = len(cells)
    while end > least and not cells[end - 1].strip():
        end -= 1
    return cells[:end]


# ---------------------------------------------------------------- text
def decoded(body: bytes) -> str:
    """Detect a file's encoding and return its text. Raise `TableError` if it is not a text file."""
    encoding = next((name for mark, name in _MARKS if body.startswith(mark)), None) or _guessed(body)
    try:
        text = body.decode(encoding)
    except UnicodeDecodeError as error:
        raise _no_table() from error
    plain, controls = _CONTROL.subn(" ", text)
    if controls > max(1, _CONTROLS_OF_TEXT * len(text)):
        raise _no_table()
    return plain


def _guessed(body: bytes) -> str:
    """Return the most likely encoding of text that has no byte order mark."""
    zeros = (body[:1000:2].count(0), body[1:1000:2].count(0))
    if max(zeros) > len(body[:1000]) // 8:
        return "utf-16-be" if zeros[0] > zeros[1] else "utf-16-le"
    try:
        body.decode("utf-8")
    except UnicodeDecodeError:
        return max(_CODE_PAGES, key=lambda name: _likeness(body.decode(name, "replace")))
    return "utf-8"


def _likeness(text: str) -> int:
    """Return the number of Russian characters minus the number of other non-ASCII characters."""
    return len(_RUSSIAN.findall(text)) - len(_FOREIGN.findall(text))


def _no_table() -> TableError:
    return TableError(
        "это не таблица: сохраните её как .xlsx или CSV", "this is no table: save it as .xlsx or CSV"
    )


def _readings(text: str) -> Iterator[list[Line]]:
    """Yield the text parsed with each candidate delimiter, or only the one that a `sep=;` line specifies."""
    lines = list(io.StringIO(text, newline=""))
    declared = _SEPARATOR_LINE.fullmatch(lines[0]) if lines else None
    for delimiter in (declared[1],) if declared else _DELIMITERS:
        yield [
            line for line in _rows(lines, delimiter, 1 if declared else 0) if any(map(str.strip, line.cells))
        ]


def _rows(lines: list[str], delimiter: str, start: int) -> Iterator[Line]:
    """Yield the rows of a CSV file. A misplaced quote affects only its own line."""
    csv.field_size_limit(max(csv.field_size_limit(), 1 << 30))
    while start < len(lines):
        row = 0
        reader = csv.reader(
            map(lines.__getitem__, range(start, len(lines))), delimiter=delimiter, strict=True
        )
        try:
            for cells in reader:
                yield Line(start + row + 1, cells)
                row = reader.line_num
            return
        except csv.Error:
            start += row
            raw_line = lines[start].rstrip("\r\n")
            yield Line(start + 1, next(csv.reader([raw_line], delimiter=delimiter), []))
            start += 1


# ---------------------------------------------------------------- workbooks
def _sheets(body: bytes) -> list[Sheet]:
    """Return the worksheets of a workbook."""
    # Imported here because most calls read no workbook.
    from zipfile import BadZipFile

    from lxml.etree import LxmlError
    from python_calamine import CalamineError, SheetTypeEnum, SheetVisibleEnum, load_workbook

    from medmost.files.workbook_markup import SheetMarkup, read_markup

    try:
        book = load_workbook(io.BytesIO(body))
        worksheets = [info for info in book.sheets_metadata if info.typ == SheetTypeEnum.WorkSheet]
        rows = {
            info.name: book.get_sheet_by_name(info.name).to_python(skip_empty_area=False)
            for info in worksheets
        }
        markups = read_markup(body, {name: len(cells) for name, cells in rows.items()})
    except (CalamineError, BadZipFile, LxmlError) as error:
        ru = "книга не читается: сохраните её как .xlsx без пароля"
        raise TableError(ru, "the workbook cannot be read: save it as .xlsx without a password") from error
    sheets = []
    for info in worksheets:
        markup, lines = markups.get(info.name, SheetMarkup()), []
        for number, row in enumerate(rows[info.name], 1):
            cells = [markup.errors.get((number, column)) or _text(cell) for column, cell in enumerate(row)]
            if any(map(str.strip, cells)):
                lines.append(Line(number, cells, number in markup.hidden))
        sheets.append(Sheet(info.name, lines, info.visible != SheetVisibleEnum.Visible))
    return sheets


def _text(cell: Any) -> str:
    """Convert a cell value to text, writing integers in full."""
    if isinstance(cell, bool):
        return str(cell).lower()
    if isinstance(cell, float) and cell.is_integer():
        return str(int(cell))
    if isinstance(cell, datetime):
        return cell.date().isoformat() if cell.time() == time() else cell.isoformat(" ")
    return cell.isoformat() if isinstance(cell, date) else str(cell)
