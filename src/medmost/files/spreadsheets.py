"""Read user-supplied tables from CSV files of any dialect or from workbooks. All cells are read as text."""

import io
import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import date, datetime, time
from functools import partial
from itertools import filterfalse, islice
from pathlib import Path
from typing import Any, Final

import msgspec

from medmost.domain.limits import MAX_TABLE_BYTES, MAX_TABLE_COLUMNS
from medmost.files.access import FileTooLarge, read_limited
from medmost.files.csv_stream import Opener, TextTable
from medmost.files.csv_stream import decoded as decoded  # noqa: PLC0414  # public re-export
from medmost.files.table_errors import TableError as TableError  # noqa: PLC0414  # public re-export
from medmost.files.table_errors import too_many_columns
from medmost.translation import Message
from medmost.translation import gettext as _

NameOf = Callable[[str], str | None]
"""A function that maps a column header to the caller's name for it, or to None if it is unknown."""

_PACKAGE_DIR: Final = Path(__file__).parents[1]
"""The directory with the built-in tables, which are in UTF-8."""
_WORKBOOKS: Final = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")
"""File signatures of ZIP archives (.xlsx, .ods) and compound files (.xls or password-protected)."""
_HEAD_WITHIN: Final = 30
"""The number of rows to search for the header, which may follow a title and notes."""
_MAX_HEADER_CHARACTERS: Final = 1000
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


class SheetRow(msgspec.Struct, frozen=True):
    """A row, with the number of the line on which it starts in the file or sheet."""

    number: int
    cells: list[str]
    hidden: bool = False
    """The row is hidden in its workbook, by a filter or by hand."""


class Lines:
    """Rows that are read from their file again for each iteration."""

    def __init__(self, read: Callable[[], Iterator[SheetRow]]) -> None:
        self._read = read

    def __iter__(self) -> Iterator[SheetRow]:
        return self._read()

    def __bool__(self) -> bool:
        return next(self._read(), None) is not None


class Sheet(msgspec.Struct, frozen=True):
    """The non-empty rows of a worksheet. A text file is one sheet without a name."""

    name: str
    lines: Iterable[SheetRow]
    hidden: bool = False


class Table(msgspec.Struct, frozen=True):
    """The non-empty rows below a header. `columns` maps the caller's column names to cell indexes."""

    head: SheetRow
    columns: dict[str, int]
    unknown: list[str]
    lines: Iterable[SheetRow]
    sheet: str = ""
    other_sheets: list[Sheet] = []
    """The other non-empty sheets of the workbook. The caller must read them or report them."""

    def cell(self, line: SheetRow, name: str) -> str:
        """Return a cell's text, or an empty string if the column is missing or the row is too short."""
        index = self.columns.get(name, len(line.cells))
        return line.cells[index] if index < len(line.cells) else ""

    def width_mismatch(self, line: SheetRow) -> tuple[int, int] | None:
        """Return the actual and expected number of cells in a row, or None if they are equal."""
        width = len(self.head.cells)
        return None if len(line.cells) == width else (len(line.cells), width)


def read_table(file: Path, name_of: NameOf, needed: Sequence[str], remark: str | None = None) -> Table:
    """Read a table into memory. The arguments and exceptions are those of `stream_table`."""
    table = stream_table(file, name_of, needed, remark)
    return msgspec.structs.replace(table, lines=list(table.lines))


def stream_table(
    file: Path,
    name_of: NameOf,
    needed: Sequence[str],
    remark: str | None = None,
    *,
    content: bytes | None = None,
) -> Table:
    """Validate the header of the table in a file, finding the columns that `name_of` recognizes in any order.

    Any title above the header is skipped, as are rows that start with `remark`. The rows are read when
    `lines` is iterated, which can raise the same exceptions. `content` is read instead of the file, if given.

    Raises:
        OSError: The file cannot be read, or it is too large.
        TableError: The file is not a table or exceeds a limit, or a column is missing or duplicated.
    """
    open_file = _opener(file) if content is None else partial(io.BytesIO, content)
    with open_file() as stream:
        workbook = stream.read(4).startswith(_WORKBOOKS)
    encoding = "utf-8" if content is None and file.is_relative_to(_PACKAGE_DIR) else None
    sheets = _sheets(open_file) if workbook else _readings(TextTable(open_file, encoding))
    if remark is not None:
        sheets = [_without_remarks(sheet, remark) for sheet in sheets]
    sheets = [sheet for sheet in sheets if sheet.lines]
    visible = [sheet for sheet in sheets if not sheet.hidden]
    if not visible:
        raise TableError(_("the table is empty: the header row is missing"), 1)
    best = max(visible, key=lambda sheet: _head(sheet.lines, name_of)[1])
    others = [sheet for sheet in sheets if workbook and sheet is not best]
    return msgspec.structs.replace(table_of(best, name_of, needed), other_sheets=others)


def table_of(sheet: Sheet, name_of: NameOf, needed: Sequence[str]) -> Table:
    """Return the table on a sheet. Raise `TableError` if a needed column is missing or repeated."""
    position, __ = _head(sheet.lines, name_of)
    head = next(islice(sheet.lines, position, None))
    table = _table(head, Lines(lambda: islice(sheet.lines, position + 1, None)), name_of, needed)
    return msgspec.structs.replace(table, sheet=sheet.name)


def _opener(file: Path) -> Opener:
    """Check the size of a file, and return a function that opens it. A pipe is read into memory."""
    if not file.is_file():
        return partial(io.BytesIO, read_limited(file, MAX_TABLE_BYTES))
    if file.stat().st_size > MAX_TABLE_BYTES:
        raise FileTooLarge(file, MAX_TABLE_BYTES)
    return lambda: file.open("rb")


def _without_remarks(sheet: Sheet, remark: str) -> Sheet:
    """Drop the comment rows. An error value such as ``#N/A`` starts like a comment but is data."""

    def is_remark(line: SheetRow) -> bool:
        first = line.cells[0]
        return first.startswith(remark) and not (is_error_value(first) and any(line.cells[1:]))

    return msgspec.structs.replace(sheet, lines=Lines(lambda: filterfalse(is_remark, sheet.lines)))


def is_error_value(cell: str) -> bool:
    """Return whether a cell contains the result of a failed formula, such as ``#N/A`` or ``#ССЫЛКА!``."""
    return _ERROR_VALUE.fullmatch(cell.strip()) is not None


def corruption_of(code: str) -> Message | None:
    """Explain in Russian and English how a spreadsheet has corrupted a code. Return None if it has not."""
    if is_error_value(code):
        return _(t'"{code}" is a formula error, not a code')
    for pattern, message in (
        (_DATE, _("converted the code to the date")),
        (_EXPONENT, _("shortened the code to")),
        (_DIGIT_GROUPS, _("added thousands separators to the code")),
    ):
        if pattern.fullmatch(code.strip()):
            return _(
                t'a spreadsheet has {message} "{code}"; format the column as text and enter the code again'
            )
    return None


def plain_name(cell: str) -> str:
    """Normalize a column name, ignoring case, spaces, punctuation, «ё» versus «е» and text in parentheses."""
    words = re.sub(r"\(.*?\)", " ", cell.casefold().replace("ё", "е").replace("№", "номер"), flags=re.DOTALL)
    return "".join(letter for letter in words if letter.isalnum())


# ---------------------------------------------------------------- header
def _head(lines: Iterable[SheetRow], name_of: NameOf) -> tuple[int, int]:
    """Return the index of the first row with the most recognized column names, and their number."""
    known = [len({*filter(None, _names(line, name_of))}) for line in islice(lines, _HEAD_WITHIN)]
    most = max(known, default=0)
    return (known.index(most) if known else 0), most


def _names(line: SheetRow, name_of: NameOf) -> list[str | None]:
    cells = line.cells[:MAX_TABLE_COLUMNS]
    return [name_of(cell) if len(cell) <= _MAX_HEADER_CHARACTERS else None for cell in cells]


def _table(head: SheetRow, lines: Iterable[SheetRow], name_of: NameOf, needed: Sequence[str]) -> Table:
    head = _trimmed(head, 0)
    names = _names(head, name_of)
    for name, times in Counter(names).items():
        if name is not None and times > 1:
            duplicates = ", ".join(
                f"«{cell.strip()}»" for cell, other in zip(head.cells, names, strict=True) if other == name
            )
            raise TableError(_(t"the column {name} appears twice: {duplicates}"), head.number)
    unknown = [
        cell.strip()[:_MAX_HEADER_CHARACTERS]
        for cell, name in zip(head.cells, names, strict=True)
        if name is None and cell.strip()
    ]
    for name in needed:
        if name not in names:
            others = f" ({', '.join(unknown)[:200]}?)" if unknown else ""
            raise TableError(_(t"the column {name} is missing{others}"), head.number)
    return Table(
        head=head,
        columns={name: index for index, name in enumerate(names) if name is not None},
        unknown=unknown,
        lines=Lines(lambda: (_trimmed(line, len(head.cells)) for line in lines)),
    )


def _trimmed(line: SheetRow, min_cells: int) -> SheetRow:
    """Remove trailing empty cells, but retain at least `min_cells` cells."""
    cells = line.cells
    end = len(line.cells)
    while end > min_cells and not cells[end - 1].strip():
        end -= 1
    if end > MAX_TABLE_COLUMNS:
        raise too_many_columns(line.number)
    return line if end == len(cells) else SheetRow(line.number, cells[:end], line.hidden)


# ---------------------------------------------------------------- text
def _readings(text: TextTable) -> list[Sheet]:
    """Return one sheet for each candidate delimiter."""

    def lines(delimiter: str) -> Iterator[SheetRow]:
        return (
            SheetRow(number, cells) for number, cells in text.rows(delimiter) if any(map(str.strip, cells))
        )

    return [Sheet("", Lines(partial(lines, delimiter))) for delimiter in text.delimiters]


# ---------------------------------------------------------------- workbooks
def _sheets(open_file: Opener) -> list[Sheet]:
    """Return the worksheets of a workbook. Their cells are converted to text one row at a time."""
    # Imported here because most calls read no workbook.
    import zlib
    from zipfile import BadZipFile

    from lxml.etree import LxmlError
    from python_calamine import CalamineError, SheetTypeEnum, SheetVisibleEnum, load_workbook

    from medmost.files.workbook_markup import SheetMarkup, read_markup

    def lines(sheet: Any, markup: SheetMarkup) -> Iterator[SheetRow]:
        for number, row in enumerate(sheet.iter_rows() if sheet.start else (), 1):
            values = [""] * (sheet.end[1] + 1 - len(row)) + row  # rows omit the leading empty columns
            cells = [markup.errors.get((number, column)) or _text(cell) for column, cell in enumerate(values)]
            if any(map(str.strip, cells)):
                yield SheetRow(number, cells, number in markup.hidden)

    try:
        with open_file() as file:
            markups = read_markup(file)
            file.seek(0)
            book = load_workbook(file)
        return [
            Sheet(
                info.name,
                Lines(
                    partial(
                        lines,
                        book.get_sheet_by_name(info.name, load_merged_cells=False),
                        markups.get(info.name, SheetMarkup()),
                    )
                ),
                info.visible != SheetVisibleEnum.Visible,
            )
            for info in book.sheets_metadata
            if info.typ == SheetTypeEnum.WorkSheet
        ]
    except (CalamineError, BadZipFile, LxmlError, zlib.error, EOFError, RuntimeError, ValueError) as error:
        raise TableError(_("the workbook cannot be read: save it as .xlsx without a password")) from error


def _text(cell: Any) -> str:
    """Convert a cell value to text, writing integers in full."""
    if isinstance(cell, bool):
        return str(cell).lower()
    if isinstance(cell, float) and cell.is_integer():
        return str(int(cell))
    if isinstance(cell, datetime):
        return cell.date().isoformat() if cell.time() == time() else cell.isoformat(" ")
    return cell.isoformat() if isinstance(cell, date) else str(cell)
