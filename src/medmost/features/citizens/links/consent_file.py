"""Parsing of a spreadsheet of paper consents into rows for the link import."""

import re
import zlib
from collections.abc import Iterator, Sequence
from contextlib import suppress
from difflib import get_close_matches
from itertools import chain, pairwise
from pathlib import Path
from typing import Any, Final, overload

import msgspec
import orjson

from medmost.domain.errors import Fatal
from medmost.features.citizens.links.consent_wording import is_denial, is_withdrawal, other_readings
from medmost.features.citizens.links.row_dates import ListedWithdrawals
from medmost.features.citizens.links.term_columns import TermColumn, names_other_document, term_column
from medmost.files.access import reason
from medmost.files.spreadsheets import SheetRow, Table, TableError, plain_name, stream_table, table_of
from medmost.translation import Message
from medmost.translation import gettext as _

_NAMES: Final = {
    "oid": (
        "oid", "esia", "esia oid", "oid esia", "esia id", "esia account", "account", "account id", "есиа",
        "oid есиа",
        "id есиа", "ид есиа", "номер есиа", "идентификатор есиа", "учётная запись", "учётная запись есиа",
        "номер учётной записи", "номер учётной записи есиа", "учётная запись госуслуг", "оид", "оид есиа",
        "есиа oid",
        "есиа оид", "есиа id", "оид учётной записи", "oid учётной записи", "oid пользователя",
        "оид пользователя",
        "аккаунт есиа", "идентификатор учётной записи", "идентификатор учётной записи есиа",
    ),
    "policy_number": (
        "policy number", "policy", "policy no", "enp", "oms", "oms policy", "полис", "номер полиса",
        "полис омс",
        "номер полиса омс", "енп", "номер енп", "номер омс", "единый номер полиса", "серия и номер полиса",
    ),
    "consent": (
        "consent", "consent text", "consent number", "согласие", "текст согласия", "слова согласия",
        "номер согласия",
        "согласие номер", "согласие на бумаге", "согласие гражданина", "согласие пациента",
        "реквизиты согласия", "документ о согласии",
        "номер и дата согласия",
    ),
    "birth_date": (
        "birth date", "date of birth", "birthday", "dob", "born", "дата рождения", "дата рожд", "д р", "др",
        "рождение",
        "дата рождения пациента", "дата рождения гражданина",
    ),
    "signed_on": (
        "signed on", "signed at", "date signed", "signed date", "signing date", "date of signing",
        "consent date", "date of consent", "дата согласия", "дата подписания", "дата подписания согласия",
        "дата подписи", "дата получения согласия", "дата оформления согласия", "согласие от",
    ),
    "expires_on": (
        "expires on", "expires at", "expires", "expiry", "expiry date", "expiration date", "valid until",
        "valid to", "действует до", "действует по", "действительно до", "согласие действует до",
        "срок действия", "срок действия до", "срок действия согласия", "срок согласия", "окончание действия",
        "дата окончания", "дата окончания согласия", "дата окончания действия",
        "дата окончания действия согласия", "дата окончания срока действия", "дата истечения", "истекает",
    ),
    "withdrawn_on": (
        "withdrawn on", "withdrawn at", "withdrawn", "withdrawal date", "date of withdrawal", "revoked",
        "revoked on", "revoked at", "revocation date", "дата отзыва", "дата отзыва согласия", "отозвано",
        "отзыв", "отзыв согласия", "согласие отозвано", "отметка об отзыве", "дата отказа",
        "дата аннулирования",
    ),
    "status": ("status", "consent status", "статус", "статус согласия", "состояние", "состояние согласия"),
}  # fmt: skip
_VALIDITY_COLUMNS: Final = ("signed_on", "expires_on", "withdrawn_on", "status")
_BORN: Final = re.compile(r"рожд[её]н|родил|^др|^д\.? ?р\b|birth|born|dob")
_OTHER_BORN: Final = re.compile(r"мест|город|страна|свидетельств|place|city|country|certificate")
_SLASHED_DATE: Final = re.compile(r"(?<![\d/])(\d\d?)/(\d\d?)/\d")
_COLUMNS: Final = {plain_name(name): column for column, names in _NAMES.items() for name in names}
NEEDED: Final = ("policy_number", "consent")
_IDENTIFYING: Final = ("oid", "birth_date")
"""A list needs one of these columns too."""
_HIDDEN: Final = _("the row is hidden: clear the filter or unhide the row to import it")
_DENIED: Final = _("its name suggests that it lists no valid consents; rename it if it does")


class PackedRows(Sequence[dict[str, Any]]):
    """An append-only list of rows that is compressed in memory, because a file can have millions of them.

    The whole file is validated before the first link is made, and it is not read again after that.
    """

    _BLOCK_ROWS: Final = 1000

    def __init__(self) -> None:
        self._blocks: list[bytes] = []
        self._last: list[dict[str, Any]] = []

    def append(self, row: dict[str, Any]) -> None:
        self._last.append(row)
        if len(self._last) == self._BLOCK_ROWS:
            self._blocks.append(zlib.compress(orjson.dumps(self._last), 1))
            self._last = []

    def _block(self, number: int) -> list[dict[str, Any]]:
        return (
            orjson.loads(zlib.decompress(self._blocks[number])) if number < len(self._blocks) else self._last
        )

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Sequence) and list(self) == list(other)

    __hash__ = None  # type: ignore[assignment]  # mutable, like a list

    def __len__(self) -> int:
        return len(self._blocks) * self._BLOCK_ROWS + len(self._last)

    def __iter__(self) -> Iterator[dict[str, Any]]:
        return chain.from_iterable(map(self._block, range(len(self._blocks) + 1)))

    @overload
    def __getitem__(self, index: int) -> dict[str, Any]: ...
    @overload
    def __getitem__(self, index: slice) -> list[dict[str, Any]]: ...
    def __getitem__(self, index: int | slice) -> Any:
        if isinstance(index, slice):
            return list(self)[index]
        block, offset = divmod(range(len(self))[index], self._BLOCK_ROWS)
        return self._block(block)[offset]


class ConsentList(msgspec.Struct, frozen=True):
    """The contents of a consent file.

    `rows` are the import rows, each with its row number and line. `rejected_rows` are hidden or have the
    wrong number of cells. `unknown` lists the ignored columns. `short` lists the lines that end before the
    last column and are accepted as if the remaining cells were empty.
    """

    rows: PackedRows
    rejected_rows: list[dict[str, Any]]
    unknown: list[str]
    short: list[int]
    skipped: list[dict[str, str]] = []
    """Sheets that were not read: `sheet`, and the reason in `ru` and `en`."""
    ambiguous: list[str] = []
    """The headers of term columns that are applied although they can also refer to the policy."""
    withdrawals: ListedWithdrawals = msgspec.field(default_factory=ListedWithdrawals)
    """The withdrawals in the whole file, including those in hidden rows and on a sheet of withdrawals."""


def read_consents(file: Path, content: bytes | None = None) -> ConsentList:
    """Read a consent file, or the `content` of an upload with that name.

    Raises Fatal MM-CLI-FILE with the location and reason of an error.
    """
    try:
        return _consents_in(file, stream_table(file, _column, NEEDED, content=content))
    except OSError as error:
        raise unreadable(file, error) from error
    except TableError as error:
        columns = ", ".join(name for name in _NAMES if name not in _VALIDITY_COLUMNS)
        raise Fatal("MM-CLI-FILE", _(t"{file}: {error}; expected columns: {columns}")) from error


def _consents_in(file: Path, table: Table) -> ConsentList:
    consents = ConsentList(rows=PackedRows(), rejected_rows=[], unknown=[], short=[])
    tables = _tables(table, consents.skipped)
    denied = [other for other in tables if len(tables) > 1 and is_denial(other.sheet)]
    for readable in (other for other in tables if other not in denied):
        terms = _term_columns(readable)
        headers = {column.header for column in terms}
        unknown = [name for name in readable.unknown if name not in headers]
        _reject_misspelled(file, readable, unknown)
        consents.unknown.extend(name for name in unknown if name not in consents.unknown)
        ambiguous = (column.header for column in terms if column.is_ambiguous)
        consents.ambiguous.extend(name for name in ambiguous if name not in consents.ambiguous)
        _add_rows(consents, readable, terms, {"sheet": readable.sheet} if table.other_sheets else {})
    _reject_month_first(file, consents.rows)
    after_last = len(consents.rows) + len(consents.rejected_rows) + 1
    for other in denied:
        consents.skipped.append({"sheet": other.sheet, **_DENIED.as_dict()})
    for other in (*denied, *_partial_tables(table, {other.sheet for other in tables})):
        position = {
            "row": after_last,
            "sheet": other.sheet,
            "on_withdrawal_sheet": is_withdrawal(other.sheet),
        }
        for line in other.lines:
            row = position | {"line": line.number} | _row(other, line)
            consents.withdrawals.collect(row, is_imported=False)
    return consents


def _reject_month_first(file: Path, rows: PackedRows) -> None:
    """Reject a list that was saved with American dates, if reading the day first could change a term."""
    line, is_ambiguous = None, False
    for row in rows:
        dates = " ".join([*(row.get(name, "") for name in _VALIDITY_COLUMNS), *row.get("terms", ())])
        is_ambiguous |= any(a != b and max(a, b) <= 12 for a, b in _slashed_dates(dates))
        if any(a <= 12 < b for a, b in _slashed_dates(f"{dates} {row['birth_date']}")):
            line = line or row["line"]
        if line and is_ambiguous:
            message = _(t"{file}: line {line}: a date starts with the month: write all dates as DD.MM.YYYY")
            raise Fatal("MM-CLI-FILE", message)


def _slashed_dates(text: str) -> list[tuple[int, int]]:
    return [(int(first), int(second)) for first, second in _SLASHED_DATE.findall(text)]


def _partial_tables(first: Table, complete: set[str]) -> Iterator[Table]:
    """Yield the visible sheets that lack a required column, but list withdrawals."""
    for sheet in first.other_sheets:
        if not sheet.hidden and sheet.name not in complete:
            with suppress(TableError):
                table = table_of(sheet, _column, ())
                if is_withdrawal(sheet.name) or "withdrawn_on" in table.columns:
                    yield table


def _tables(first: Table, skipped: list[dict[str, str]]) -> list[Table]:
    """Return the tables of all sheets with the required columns, and add the other sheets to `skipped`."""
    tables = [_identifying(first)]
    for sheet in first.other_sheets:
        if sheet.hidden:
            skipped.append({"sheet": sheet.name, **_("the sheet is hidden").as_dict()})
            continue
        try:
            tables.append(_identifying(table_of(sheet, _column, NEEDED)))
        except TableError as error:
            # The column names in the message would be cells of an arbitrary sheet.
            reason = Message.of(error).map(lambda text: text.partition(" (")[0])
            skipped.append({"sheet": sheet.name, **reason.as_dict()})
    return tables


def _identifying(table: Table) -> Table:
    if table.columns.keys().isdisjoint(_IDENTIFYING):
        raise TableError(_("the column birth_date or oid is missing"))
    return table


def _term_columns(table: Table) -> list[TermColumn]:
    """Return the columns that state a term. Next to the consent's own, an ambiguous one is the policy's."""
    main = table.columns.get("expires_on")
    columns = [
        column._replace(is_ambiguous=column.is_ambiguous and position != main)
        for position, header in enumerate(table.head.cells)
        if (position == main or header.strip() in table.unknown) and (column := term_column(position, header))
    ]
    certain = [column for column in columns if not column.is_ambiguous]
    return certain if certain or main is not None else columns


def _terms(table: Table, line: SheetRow, columns: list[TermColumn]) -> dict[str, Any]:
    cells: dict[str, Any] = {}
    for column in columns:
        text = column.text(line.cells)
        if column.position == table.columns.get("expires_on"):
            cells["expires_on"] = text
        else:
            cells.setdefault("terms", []).append(text)
    return cells


def _add_rows(consents: ConsentList, table: Table, terms: list[TermColumn], sheet: dict[str, str]) -> None:
    for line, following in pairwise(chain(table.lines, [None])):
        assert line is not None
        position = {"row": len(consents.rows) + len(consents.rejected_rows) + 1, "line": line.number, **sheet}
        row = position | _row(table, line) | _terms(table, line, terms)
        consents.withdrawals.collect(row, is_imported=not line.hidden)
        if line.hidden:
            consents.rejected_rows.append(position | _rejected(table, line, _HIDDEN))
            continue
        if table.width_mismatch(line) is not None:
            if not _is_complete_short_row(table, line, following):
                consents.rejected_rows.append(position | _cell_count_error(table, line))
                continue
            consents.short.append(line.number)
        consents.rows.append(row)


def _is_complete_short_row(table: Table, line: SheetRow, following: SheetRow | None) -> bool:
    """Return whether a short row has all required columns.

    If the next row does not, a stray line break may have truncated this row, so the result is False.
    """
    required = 1 + max(table.columns[name] for name in (*NEEDED, "oid") if name in table.columns)
    truncated = following is not None and len(following.cells) < required
    return required <= len(line.cells) < len(table.head.cells) and not truncated


def _column(header: str) -> str | None:
    name = _COLUMNS.get(plain_name(header))
    return None if name == "expires_on" and names_other_document(header) else name


def _reject_misspelled(file: Path, table: Table, unknown: list[str]) -> None:
    """Reject a misspelled or garbled header. Ignoring the column would silently skip a check."""
    missing = [name for name in _NAMES if name not in table.columns]
    for header in unknown:
        if name := _resembled_column(header, missing) or _garbled_column(header, missing):
            raise Fatal(
                "MM-CLI-FILE",
                _(
                    t'{file}: line {table.head.number}: the column "{header}" looks like {name}: rename it '
                    t"to {name} or remove it"
                ),
            )


def _resembled_column(header: str, missing: list[str]) -> str | None:
    """Return the missing column that an unknown header probably means, or None."""
    if "birth_date" in missing and _is_birth_date_header(header):
        return "birth_date"
    if "withdrawn_on" in missing and is_withdrawal(header):
        return "withdrawn_on"
    for name in missing:
        if name == "expires_on" and names_other_document(header):
            continue
        cutoff = 0.9 if name in _VALIDITY_COLUMNS else 0.8  # the headers of unrelated dates are similar too
        if get_close_matches(plain_name(header), map(plain_name, _NAMES[name]), 1, cutoff):
            return name
    return None


def _garbled_column(header: str, missing: list[str]) -> str | None:
    """Return the column that a header names in another code page, or None."""
    for reading in other_readings(header):
        if name := _resembled_column(reading, missing):
            return name
        if term_column(0, reading):
            return "expires_on"
    return None


def _is_birth_date_header(header: str) -> bool:
    """Return whether a header appears to refer to birth dates."""
    text = header.casefold()
    return _BORN.search(text) is not None and _OTHER_BORN.search(text) is None


def _row(table: Table, line: SheetRow) -> dict[str, Any]:
    return {
        "oid": table.cell(line, "oid").strip(),
        "policy_number": table.cell(line, "policy_number").strip(),
        "birth_date": table.cell(line, "birth_date").strip(),
        "consent": {"text": table.cell(line, "consent").strip()},
        **{name: table.cell(line, name).strip() for name in _VALIDITY_COLUMNS if name in table.columns},
    }


def _cell_count_error(table: Table, line: SheetRow) -> dict[str, Any]:
    cells, columns = table.width_mismatch(line) or (0, 0)
    return _rejected(
        table,
        line,
        _(
            t"the row has {cells} cells, but the header has {columns} columns: quote any value that contains "
            t"the delimiter"
        ),
    )


def _rejected(table: Table, line: SheetRow, message: Message) -> dict[str, Any]:
    from medmost.features.citizens.links.service import masked  # slow to import, and few lists need it

    number = masked(table.cell(line, "policy_number").strip())
    return {"policy_number": number, "field": None, "code": "MM-LINK-ROW", **message.as_dict()}


def unreadable(file: Path, error: OSError) -> Fatal:
    """Return the error for a file that cannot be opened or read."""
    return Fatal("MM-CLI-FILE", reason(file, error))
