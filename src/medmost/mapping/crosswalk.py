"""Crosswalks: user-editable tables that map the codes of one system to those of the other.

A table is a spreadsheet file, ``NAME.csv`` or ``NAME.xlsx``, with the columns ``code``, ``gosuslugi``,
``emias`` and optionally ``title``. A cell may contain several codes separated by ``|``. All are read, and the
first is written. The header ``emias number`` causes codes to be written as numbers. Lines that start with
``#`` are comments. A field selects a table with ``crosswalk: NAME``. A deployment's file overrides the
built-in file of the same name.
"""

from collections.abc import Container, Mapping
from difflib import get_close_matches
from pathlib import Path

import msgspec

from medmost.domain.errors import Fatal
from medmost.domain.values.parse import plain_number
from medmost.files.access import reason
from medmost.files.spreadsheets import SheetRow, Table, TableError, corruption_of, plain_name, read_table
from medmost.files.yaml_source import YamlSource
from medmost.mapping.language import CodeRule, FieldRule, Forms, KindRule, RowField, Wire
from medmost.translation import EMPTY, Message, verbatim
from medmost.translation import gettext as _

BUILTIN_DIR = Path(__file__).parent / "crosswalks"
SIDES = ("gosuslugi", "emias")
_EXCEL_LOCK_PREFIX = "~$"
"""The prefix of the lock file that Excel creates next to an open workbook."""
_NUMBER = "number"
_TITLES = {"code": "код", "gosuslugi": "госуслуги", "emias": "емиас", "title": "название"}
_HEADERS = {
    head + kind: name for name, ru in _TITLES.items() for head in (name, ru) for kind in ("", _NUMBER)
}


class CrosswalkTable(msgspec.Struct, frozen=True):
    """A parsed table: its code dictionary and the display title of each code."""

    name: str
    file: Path
    codes: dict[str, CodeRule]
    titles: dict[str, str]
    skipped_sheets: tuple[str, ...] = ()


def load_crosswalks(overlay: Path | None = None) -> dict[str, CrosswalkTable]:
    """Return all tables by name. Raises Fatal MM-MAP-CROSSWALK with the file, line and reason."""
    files = {path.stem: path for path in sorted(BUILTIN_DIR.glob("*.csv"))}
    if overlay is not None:
        own = [
            path
            for path in sorted((overlay / "crosswalks").glob("*"))
            if not path.name.startswith(_EXCEL_LOCK_PREFIX)
        ]
        for suffix in (".xlsx", ".csv"):  # a CSV file takes precedence over the workbook it was exported from
            files |= {path.stem: path for path in own if path.suffix.lower() == suffix}
    return {name: read_crosswalk(path) for name, path in files.items()}


def read_crosswalk(path: Path) -> CrosswalkTable:
    """Parse one CSV or XLSX file."""
    return parse_crosswalk(path, read_rows(path, {}))


def read_rows(path: Path, extra_columns: Mapping[str, str]) -> Table:
    """Read a crosswalk's file. `extra_columns` maps normalized headers to the names of optional columns."""
    columns = {**_HEADERS, **extra_columns}
    try:
        return read_table(path, lambda header: columns.get(plain_name(header)), ("code", *SIDES), remark="#")
    except OSError as error:
        raise table_error(path, 1, reason(path, error, internal=True)) from error
    except TableError as error:
        raise Fatal("MM-MAP-CROSSWALK", verbatim("{path}, {error}").format(path=path, error=error)) from error


def parse_crosswalk(path: Path, table: Table) -> CrosswalkTable:
    """Return one code for each row of a table, in the order of the rows."""
    for header in table.unknown:  # extra columns are allowed, but a misspelled header would lose data
        if close := get_close_matches(plain_name(header), _HEADERS, 1, 0.8):
            name = _HEADERS[close[0]]
            raise table_error(
                path,
                table.head.number,
                _(t'the column "{header}" looks like {name}: rename it to {name} or remove it'),
            )
    codes: dict[str, CodeRule] = {}
    titles: dict[str, str] = {}
    taken: dict[tuple[str, str], str] = {}
    numbers = frozenset(name for name in ("code", *SIDES) if _has_numbers_only(table, name))
    for line in table.lines:
        code, rule = _row(path, table, line, taken, numbers)
        if code in codes:
            raise table_error(path, line.number, _(t'the code "{code}" appears twice'))
        codes[code] = rule
        titles[code] = " ".join(table.cell(line, "title").split())
    return CrosswalkTable(path.stem, path, codes, titles, tuple(sheet.name for sheet in table.other_sheets))


def _has_numbers_only(table: Table, column: str) -> bool:
    """Return whether all codes in a column are integers. If so, 602.0 is a spreadsheet's form of 602."""
    codes = [value for line in table.lines for value in table.cell(line, column).split("|") if value.strip()]
    return all(plain_number(value).isdigit() for value in codes)


def _codes(table: Table, line: SheetRow, column: str, numbers: Container[str]) -> list[str]:
    codes = [value.strip() for value in table.cell(line, column).split("|")]
    return [plain_number(value) for value in codes] if column in numbers else codes


def _row(
    path: Path, table: Table, line: SheetRow, taken: dict[tuple[str, str], str], numbers: Container[str]
) -> tuple[str, CodeRule]:
    number = line.number
    if mismatch := table.width_mismatch(line):
        raise table_error(
            path,
            number,
            _("the row has {mismatch} columns; expected {other_mismatch}").format(
                mismatch=mismatch[0], other_mismatch=mismatch[1]
            ),
        )
    for column in ("code", *SIDES):
        for cell in _codes(table, line, column, numbers):
            if corruption := corruption_of(cell):
                raise table_error(path, number, _(t"column {column}: {corruption}"))
    code = "|".join(_codes(table, line, "code", numbers))
    wire_by_side = {}
    for side in SIDES:
        as_number = plain_name(table.head.cells[table.columns[side]]).endswith(_NUMBER)
        codes = _codes(table, line, side, numbers)
        for value in codes:
            if not value or not code or (as_number and not value.isdigit()):
                raise table_error(path, number, _(t'missing or invalid code in the column {side}: "{value}"'))
            if (side, value) in taken:
                other = taken[side, value]
                raise table_error(path, number, _(t'"{value}" ({side}) is already mapped to "{other}"'))
            taken[side, value] = code
        wire: list[Wire] = [int(value) if as_number else value for value in codes]
        wire_by_side[side] = wire[0] if len(wire) == 1 else Forms(writes=wire[0], reads=tuple(wire[1:]))
    return code, CodeRule(gosuslugi=wire_by_side["gosuslugi"], emias=wire_by_side["emias"])


def with_codes(rule: KindRule, source: YamlSource, tables: Mapping[str, CrosswalkTable]) -> KindRule:
    """Return the rule with its crosswalk references resolved. Raises Fatal if a table does not exist."""
    fields = [
        _filled(field, source, f"$.fields[{number}]", tables) for number, field in enumerate(rule.fields)
    ]
    return msgspec.structs.replace(rule, fields=tuple(fields))


def _filled(
    field: FieldRule, source: YamlSource, where: str, tables: Mapping[str, CrosswalkTable]
) -> FieldRule:
    rows = tuple(
        _with_table(row, source, f"{where}.rows[{number}]", tables) for number, row in enumerate(field.rows)
    )
    filled = _with_table(field, source, where, tables)
    return msgspec.structs.replace(filled, rows=rows) if rows else filled


def _with_table[F: RowField](
    field: F, source: YamlSource, where: str, tables: Mapping[str, CrosswalkTable]
) -> F:
    name = field.crosswalk
    if name is None:
        return field
    line = source.line(f"{where}.crosswalk")
    if name not in tables:
        close = get_close_matches(name, tables, 1)
        guess = _(t' (did you mean "{close[0]}"?)') if close else EMPTY
        available = ", ".join(tables)
        raise source.error(
            "MM-MAP-CROSSWALK",
            line,
            field.name,
            _(t'unknown crosswalk "{name}"{guess}; allowed: {available}'),
        )
    if field.codes:
        raise source.error(
            "MM-MAP-CROSSWALK",
            line,
            field.name,
            _("`crosswalk` cannot be combined with `codes`"),
        )
    if not tables[name].codes:
        file = tables[name].file
        raise source.error(
            "MM-MAP-CROSSWALK", line, field.name, _(t'the crosswalk "{name}" is empty: add rows to {file}')
        )
    return msgspec.structs.replace(field, codes=tables[name].codes)


def table_error(path: Path, line: int, message: Message) -> Fatal:
    return Fatal("MM-MAP-CROSSWALK", _(t"{path}, line {line}: {message}"))
