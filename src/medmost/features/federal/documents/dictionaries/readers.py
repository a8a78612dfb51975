"""Read official dictionaries from the registry's JSON responses (`passport` and `data`) or from tables.

A download (CSV, XLSX or JSON without a passport) does not contain its version. The version comes from
`index.json` in the same directory or from the file name, as in `1.2.643.5.1.13.13.11.1002_9.6.csv`.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import msgspec
import orjson

from medmost.domain.errors import Fatal
from medmost.domain.limits import MAX_DEPTH, MAX_TABLE_BYTES, is_too_deep
from medmost.features.federal.documents.dictionaries.archives import file_error, unpacked
from medmost.features.federal.documents.dictionaries.model import Dictionary, column_names, version_order
from medmost.features.federal.documents.dictionaries.titles import Titles, needed_columns
from medmost.files.access import read_limited, reason
from medmost.files.spreadsheets import (
    NameOf,
    SheetRow,
    Table,
    TableError,
    corruption_of,
    decoded,
    is_error_value,
    plain_name,
    read_table,
    table_of,
)
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

INDEX: Final = "index.json"
TABLES: Final = frozenset({".csv", ".xlsx", ".xls", ".ods"})
_OID: Final = re.compile(r"\d+(?:\.\d+){5,}")
_NAMED: Final = re.compile(r"(?P<oid>\d+(?:\.\d+){5,})(?:_(?P<version>\d+(?:\.\d+)*))?")
_VERSION: Final = re.compile(r"\d+(\.\d+)*")
_WITH_POINT: Final = re.compile(r"(\d+)[.,]0+")
_NUMBER_IN_SHORT: Final = re.compile(r"\d([.,]\d+)?E\+\d+", re.IGNORECASE)
_COLUMN: Final = re.compile(r"[A-Za-z][\w-]*")


def read_dictionaries(
    paths: Iterable[Path], on_skipped: Callable[[Fatal], None] = lambda _: None
) -> list[Dictionary]:
    """Return the dictionaries in these files, archives and directories.

    A directory can contain an archive next to its unpacked files, or an unrelated one. An archive therefore
    counts only if it has the newest version, and an unusable one is passed to `on_skipped`.

    Raises:
        Fatal: MM-DICT-FILE if a dictionary is invalid or incomplete. The message names the file and the
            cause.
    """
    named = list(paths)
    files = [file for path in named for file in _files(path)]
    by_oid = _read_files([file for file in files if not _is_archive(file)])
    errors = []
    for archive in filter(_is_archive, files):
        try:
            contents = _read_archive(archive)
        except Fatal as error:
            if archive in named:
                raise
            errors.append(error)
            continue
        for oid, dictionary in contents.items():
            if oid not in by_oid or version_order(by_oid[oid].version) < version_order(dictionary.version):
                by_oid[oid] = dictionary
    for skipped in errors:
        if not by_oid:
            raise skipped
        on_skipped(skipped)
    return list(by_oid.values())


def is_dictionary_file(file: Path) -> bool:
    """Return whether a file's name is that of a dictionary or an archive."""
    is_auxiliary = file.name == INDEX or file.name.startswith((".", "~$"))
    return file.suffix.lower() in (".json", ".zip", *TABLES) and not is_auxiliary


def _is_archive(file: Path) -> bool:
    return file.suffix.lower() == ".zip"


def _read_archive(archive: Path) -> dict[str, Dictionary]:
    with unpacked(archive, lambda file: file.name == INDEX or is_dictionary_file(file)) as (__, members):
        files = list(filter(is_dictionary_file, members))
        if any(map(_is_archive, files)):
            raise file_error(archive, _("the archive contains other archives: unpack it first"))
        if not files:
            raise file_error(archive, _("the archive contains no dictionaries (.json, .csv, .xlsx)"))
        if len(files) == 1 and not oid_in(files[0]):  # only the archive is named after the dictionary
            files = [files[0].rename(files[0].with_name(archive.stem + files[0].suffix))]
        return _read_files(files)


def _read_files(files: Sequence[Path]) -> dict[str, Dictionary]:
    responses = _ResponseCollector()
    found = []
    for file in files:
        if file.suffix.lower() == ".json":
            responses.add(file)
        else:
            found.append(_from_table(file))
    found += responses.dictionaries()
    by_oid: dict[str, Dictionary] = {}
    for dictionary in found:
        if (other := by_oid.setdefault(dictionary.oid, dictionary)) is not dictionary and other != dictionary:
            raise _duplicate_error(files[0], dictionary.oid, other.version, dictionary.version)
    return by_oid


def _duplicate_error(file: Path, oid: str, version: str, other_version: str) -> Fatal:
    message = _(
        "the dictionary {oid} appears twice ({other_version} and {dictionary_version}): keep only one"
    )
    return file_error(
        file.parent, message.format(oid=oid, other_version=version, dictionary_version=other_version)
    )


def _files(path: Path) -> list[Path]:
    """Return the dictionary files in a directory, or `path` itself if it is a file."""
    if not path.exists():
        raise Fatal("MM-DICT-FILE", reason(path, FileNotFoundError()))
    if not path.is_dir():
        return [path]
    if not (files := sorted(filter(is_dictionary_file, path.iterdir()))):
        raise file_error(path, _("the directory contains no dictionaries (.json, .csv)"))
    return files


def _json(file: Path) -> Any:
    try:
        body = orjson.loads(decoded(read_limited(file, MAX_TABLE_BYTES)))
    except OSError as error:
        raise Fatal("MM-DICT-FILE", reason(file, error)) from error
    except orjson.JSONDecodeError as error:
        raise file_error(file, _(t"not valid JSON, line {error.lineno}")) from error
    except TableError as error:
        raise file_error(file, Message.of(error) if error.line else _("not valid JSON")) from error
    if is_too_deep(body):
        raise file_error(file, _(t"nested more than {MAX_DEPTH} levels deep"))
    return body


def _indexed(file: Path, oid: str) -> dict[str, Any]:
    """Return a dictionary's entry in the `index.json` next to its file."""
    index = file.with_name(INDEX)
    contents = _json(index) if index.is_file() else None
    entry = contents.get(oid) if isinstance(contents, dict) else None
    return entry if isinstance(entry, dict) else {}


# ---------------------------------------------------------------- registry responses
class _ResponseCollector:
    """A collector of registry responses. A passport and its data may be in one file or in several."""

    def __init__(self) -> None:
        self._passports: dict[str, tuple[Path, dict[str, Any]]] = {}
        self._rows: dict[str, tuple[Path, list[Any], int]] = {}
        self._nameless: list[tuple[Path, dict[str, Any]]] = []
        self._data_files: dict[str, list[Path]] = {}

    def add(self, file: Path) -> None:
        """Add the responses in a file. Raise Fatal if it does not contain registry responses."""
        body = _json(file)
        parts = [body]
        if isinstance(body, dict) and isinstance(body.get("passport"), dict):
            parts = [body["passport"], body.get("data")]
        elif isinstance(body, list):
            parts = (
                body
                if body and all(isinstance(item, dict) and _is_response(item) for item in body)
                else [body]
            )
        known = ""
        for part in parts:
            known = self._take(file, part, known)

    def _take(self, file: Path, part: Any, known: str) -> str:
        """Store one response and return its dictionary's OID. `known` is the last OID found in this file."""
        if isinstance(part, list):
            part = {"list": part}
        if not isinstance(part, dict) or not _is_response(part):
            raise file_error(
                file, _("this is neither a registry response (passport or data) nor a dictionary")
            )
        if str(part.get("result", "OK")).upper() != "OK":
            message = str(part.get("resultText") or part.get("message") or part["result"])[:200]
            raise file_error(file, _(t"the registry returned an error: {message}"))
        oid = _oid_of(part) or known or oid_in(file)
        if (rows := _rows_of(part)) is None:
            if not oid:
                raise file_error(file, _("the passport contains no dictionary OID"))
            if oid in self._passports and self._passports[oid][1].get("version") != part.get("version"):
                raise file_error(
                    file, _(t"the dictionary {oid} has two passports with different versions: keep only one")
                )
            self._passports[oid] = file, part
        elif oid:
            before = self._rows[oid][1] if oid in self._rows else []
            self._rows[oid] = file, before + rows, _integer(part.get("total"))
            self._data_files.setdefault(oid, []).append(file)
        else:
            self._nameless.append((file, part))
        return oid

    def dictionaries(self) -> list[Dictionary]:
        """Return the dictionaries assembled from all responses."""
        for file, part in self._nameless:
            if len(self._passports) != 1:
                raise file_error(
                    file,
                    _(
                        "cannot identify the dictionary: add its passport to the directory, and name the "
                        "file after its OID"
                    ),
                )
            (oid,) = self._passports
            before = self._rows[oid][1] if oid in self._rows else []
            self._rows[oid] = file, before + (_rows_of(part) or []), _integer(part.get("total"))
        for oid, (file, *__) in self._rows.items():
            if oid not in self._passports:
                self._passports[oid] = file, self._implied_passport(oid, file)
        return [self._combined(oid, *found) for oid, found in self._passports.items()]

    def _implied_passport(self, oid: str, file: Path) -> dict[str, Any]:
        """Return the passport that `index.json` or the file names give. `OID_2.json` can be a page."""
        metadata = _indexed(file, oid)
        named = (_NAMED.search(source.name) for source in self._data_files[oid])
        versions = sorted({match["version"] or "" if match else "" for match in named})
        if not metadata.get("version") and not all("." in version for version in versions):
            message = _("the passport of the dictionary {oid} is missing, so its version is unknown")
            raise file_error(file, message.format(oid=oid))
        if len(versions) > 1 and all("." in version for version in versions):
            raise _duplicate_error(file, oid, *versions[:2])
        return {
            "version": metadata.get("version") or versions[0],
            "fullName": metadata.get("name"),
            "rowsCount": metadata.get("rows"),
        }

    def _combined(self, oid: str, file: Path, passport: dict[str, Any]) -> Dictionary:
        if oid not in self._rows:
            raise file_error(file, _(t"the data of the dictionary {oid} is missing"))
        source, rows, total = self._rows[oid]
        expected = max(total, _integer(passport.get("rowsCount")))
        if len(rows) < expected:
            raise file_error(
                source, _(t"found only {len(rows)} of {expected} rows: load all pages of the dictionary")
            )
        columns: dict[str, None] = {}
        cells = [_cells(source, number, row) for number, row in enumerate(rows, 1)]
        for row in cells:
            columns.update(dict.fromkeys(row))
        name = str(passport.get("fullName") or passport.get("shortName") or "")
        return _sound(
            source,
            Dictionary(
                oid=oid,
                version=_version(file, passport.get("version")),
                name=name.strip(),
                columns=list(columns),
                rows=[[row.get(column, "") for column in columns] for row in cells],
                sample=passport.get("sample") is True,
            ),
        )


def _is_response(part: dict[str, Any]) -> bool:
    return "result" in part or _rows_of(part) is not None or ("version" in part and bool(_oid_of(part)))


def _rows_of(part: dict[str, Any]) -> list[Any] | None:
    """Return the rows of a `data` response, or None for a passport."""
    return next(
        (part[name] for name in ("list", "records", "rows") if isinstance(part.get(name), list)), None
    )


def _oid_of(part: dict[str, Any]) -> str:
    candidates = (part.get("oid"), part.get("identifier"), part.get("OID"))
    return next(
        (candidate for candidate in candidates if isinstance(candidate, str) and _OID.fullmatch(candidate)),
        "",
    )


def oid_in(file: Path) -> str:
    """Return the OID in a file's name, or an empty string."""
    named = _NAMED.search(file.name)
    return named["oid"] if named else ""


def _integer(value: Any) -> int:
    return int(value) if str(value).isdecimal() else 0


def _cells(file: Path, number: int, row: Any) -> dict[str, str]:
    """Return a row's values by column. The row is an object or the registry's list of `{column, value}`."""
    if isinstance(row, list) and all(isinstance(cell, dict) and "column" in cell for cell in row):
        row = {str(cell["column"]): cell.get("value") for cell in row}
    if not isinstance(row, dict):
        raise file_error(file, _(t"record {number} is not a dictionary row"))
    return {column: _text(value) for column, value in row.items()}


def _text(value: Any) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    return "" if value is None else " ".join(str(value).split())


# ---------------------------------------------------------------- tables
def _from_table(file: Path) -> Dictionary:
    named = _NAMED.search(file.name)
    if named is None:
        raise file_error(
            file, _("name the file after the dictionary's OID, such as 1.2.643.5.1.13.13.11.1002.csv")
        )
    oid = named["oid"]
    metadata = _indexed(file, oid)
    version = metadata.get("version") or named["version"]
    if version is None:
        raise file_error(
            file,
            _(t"the version is unknown: add {INDEX} to the directory, or name the file {oid}_VERSION.csv"),
        )
    tables = _tables(file, oid, metadata.get("columns") or ())
    columns = list(tables[0].columns)
    code = Dictionary(oid, "", "", columns, []).code_index
    rows = [_row(file, table, line, columns, code) for table in tables for line in table.lines]
    _restore_integers(rows, columns)
    if len(rows) != (expected := _integer(metadata.get("rows"))) and expected:
        raise file_error(file, _(t"found {len(rows)} rows, but {INDEX} specifies {expected}"))
    return _sound(
        file, Dictionary(oid, _version(file, version), str(metadata.get("name") or oid), columns, rows)
    )


def _row(file: Path, table: Table, line: SheetRow, columns: list[str], code: int | None) -> list[str]:
    """Return the cells of a line. `code` is the position of the key column."""
    message = _(t'sheet "{table.sheet}", line {line.number}') if table.sheet else _(t"line {line.number}")
    if (mismatch := table.width_mismatch(line)) and mismatch[0] > mismatch[1]:
        raise file_error(
            file,
            _("{reason}: the row has {cells} cells, but the header has {columns} columns").format(
                reason=message, cells=mismatch[0], columns=mismatch[1]
            ),
        )
    cells = [_text(table.cell(line, column)) for column in columns]
    for position, cell in enumerate(cells):
        if (position == code or is_error_value(cell)) and (corruption := corruption_of(cell)):
            raise file_error(
                file, verbatim("{reason}: {corruption}").format(reason=message, corruption=corruption)
            )
    return cells


def _restore_integers(rows: list[list[str]], columns: list[str]) -> None:
    """Turn ``1.0`` back into ``1`` in every column that contains only such numbers."""
    for position, column in enumerate(columns):
        filled = [row for row in rows if row[position]]
        if "VERSION" not in column.upper() and all(_WITH_POINT.fullmatch(row[position]) for row in filled):
            for row in filled:
                row[position] = re.split("[.,]", row[position])[0]


def _tables(file: Path, oid: str, columns: Sequence[str]) -> list[Table]:
    """Return the table of a file, followed by its continuations on other sheets of a workbook.

    `columns` are the names from `index.json`. Without them, the header is the row with the most Latin words.
    If no such row names the code and the name, the header can have the passport's titles instead.
    """
    known = {plain_name(column): column for column in columns}

    def name_of(cell: str) -> str | None:
        cell = cell.strip()
        return known.get(plain_name(cell)) if known else cell if _COLUMN.fullmatch(cell) else None

    titles = Titles(oid)
    try:
        try:
            tables = _read_tables(file, name_of, columns)
            titled = [] if _has_code_and_name(oid, tables[0]) else _titled_tables(file, titles)
        except TableError:
            if not (titled := _titled_tables(file, titles)):
                raise
    except OSError as error:
        raise Fatal("MM-DICT-FILE", reason(file, error)) from error
    except TableError as error:
        raise file_error(file, Message.of(error)) from error
    tables = titled or tables
    if titled or file.suffix.lower() != ".csv":
        found = {column.upper() for column in tables[0].columns}
        if missing := [titles.describe(name) for name in needed_columns(oid) if name.upper() not in found]:
            message = _("medmost needs these columns, but they are missing: {columns}")
            raise file_error(file, message.format(columns=", ".join(missing)))
    return tables


def _has_code_and_name(oid: str, table: Table) -> bool:
    header = Dictionary(oid, "", "", list(table.columns), [])
    return header.code_index is not None and header.name_index is not None


def _titled_tables(file: Path, titles: Titles) -> list[Table]:
    """Return the tables whose header has the passport's titles, or none if the file has no such header."""
    tables = _read_tables(file, titles.column_of, ())
    return tables if any(map(titles.column_of, tables[0].head.cells)) else []


def _read_tables(file: Path, name_of: NameOf, columns: Sequence[str]) -> list[Table]:
    first = read_table(file, name_of, columns)
    tables = [first]
    for sheet in first.other_sheets:
        with suppress(TableError):  # a sheet without these columns contains notes
            if not sheet.hidden:
                tables.append(table_of(sheet, name_of, list(first.columns)))
    return [_with_all_columns(table) for table in tables]


def _with_all_columns(table: Table) -> Table:
    """Add the columns whose names are not single Latin words, such as "Date End"."""
    columns = dict(table.columns)
    for position, cell in enumerate(table.head.cells):
        if cell.strip() and position not in table.columns.values():
            columns.setdefault("_".join(cell.split()), position)
    return msgspec.structs.replace(table, columns=columns)


# ---------------------------------------------------------------- validation
def _version(file: Path, version: Any) -> str:
    if not isinstance(version, str) or not _VERSION.fullmatch(version.strip()):
        raise file_error(file, _(t"invalid dictionary version: {version}"))
    return version.strip()


def _sound(file: Path, dictionary: Dictionary) -> Dictionary:
    """Return the normalized dictionary. Raise Fatal for a missing name or a missing or duplicate code."""
    code = dictionary.code_index
    name = dictionary.name_index
    if code is None or name is None:
        code_columns, name_columns = column_names(dictionary.oid)
        message = _(
            "the code column or the name column is missing; looked for the code in {codes} and for the name "
            "in {names}; found: {available}"
        )
        raise file_error(
            file,
            message.format(
                codes=", ".join(code_columns),
                names=", ".join(name_columns),
                available=", ".join(dictionary.columns)[:200],
            ),
        )
    if not dictionary.rows:
        raise file_error(file, _("the dictionary has no rows"))
    # If the code column is not the registry's ID, official rows may have no code and are skipped.
    own_key = dictionary.column_index("ID") in (code, None)
    rows = [list(row) for row in dictionary.rows if row[code] or own_key]
    if all(_WITH_POINT.fullmatch(row[code]) for row in rows):  # a spreadsheet converted 12 to 12.0
        for row in rows:
            row[code] = re.split("[.,]", row[code])[0]
    seen: dict[str, bool] = {}
    for number, row in enumerate(rows, 1):
        if not row[code]:
            raise file_error(file, _(t"record {number} has no code"))
        if not row[name]:
            raise file_error(file, _(t"record {number} ({row[code]}) has no name"))
        if _NUMBER_IN_SHORT.fullmatch(row[code]):
            raise file_error(
                file,
                _(
                    t"record {number}: a spreadsheet has shortened the code {row[code]}; use the original "
                    t"file from the registry"
                ),
            )
        in_force = not dictionary.is_expired(row)
        if in_force and seen.get(row[code]):
            raise file_error(file, _(t"the code {row[code]} appears twice"))
        seen[row[code]] = in_force or seen.get(row[code], False)
    return msgspec.structs.replace(dictionary, rows=rows)
