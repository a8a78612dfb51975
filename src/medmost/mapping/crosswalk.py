"""Crosswalks: which code of one system is which of the other, as tables that people edit.

A table ``NAME.csv`` or ``NAME.xlsx`` with the columns ``code``, ``gosuslugi``, ``emias`` and perhaps
``title``, as any spreadsheet saves it. Several codes of a cell are parted by ``|``: the first is written, all
are read. ``emias number`` writes its codes as numbers. Lines that begin with ``#`` are notes. A field names
its table by ``crosswalk: NAME``; a deployment's own file stands in for ours.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from difflib import get_close_matches
from pathlib import Path
from typing import TypeVar

import msgspec

from medmost.domain.errors import Fatal
from medmost.domain.values.parse import plain_number
from medmost.files.access import reason
from medmost.files.spreadsheets import Line, Table, TableError, corruption_of, plain_name, read_table
from medmost.files.yaml_source import Located
from medmost.mapping.language import CodeRule, FieldRule, Forms, KindRule, RowField, Wire

OURS = Path(__file__).parent / "crosswalks"
SIDES = ("gosuslugi", "emias")
_OPEN_IN_EXCEL = "~$"
"""How files begin that Excel puts beside a workbook while somebody has it open."""
_NUMBER = "number"
_TITLES = {"code": "код", "gosuslugi": "госуслуги", "emias": "емиас", "title": "название"}
_HEADS = {head + kind: name for name, ru in _TITLES.items() for head in (name, ru) for kind in ("", _NUMBER)}


F = TypeVar("F", bound=RowField)


class Crosswalk(msgspec.Struct, frozen=True):
    """A table read: its codes as a dictionary of the language, and what people call them."""

    name: str
    file: Path
    codes: dict[str, CodeRule]
    titles: dict[str, str]
    skipped_sheets: tuple[str, ...] = ()


def load_crosswalks(overlay: Path | None = None) -> dict[str, Crosswalk]:
    """Every table by name. Raises Fatal MM-MAP-CROSSWALK with file, line and what is wrong."""
    files = {path.stem: path for path in sorted(OURS.glob("*.csv"))}
    if overlay is not None:
        own = [
            path
            for path in sorted((overlay / "crosswalks").glob("*"))
            if not path.name.startswith(_OPEN_IN_EXCEL)
        ]
        for suffix in (".xlsx", ".csv"):  # a CSV file stands before the workbook that it was saved from
            files |= {path.stem: path for path in own if path.suffix.lower() == suffix}
    return {name: read_crosswalk(path) for name, path in files.items()}


def read_crosswalk(path: Path) -> Crosswalk:
    """Reads one file, whatever spreadsheet has saved it."""
    try:
        table = read_table(path, _column, ("code", *SIDES), remark="#")
    except OSError as error:
        raise _wrong(path, 1, *reason(path, error, ours=True)) from error
    except TableError as error:
        raise Fatal("MM-MAP-CROSSWALK", f"{path}, {error.ru}", f"{path}, {error.en}") from error
    for head in table.unknown:  # other columns hold remarks, but a misspelled one would lose its data
        if close := get_close_matches(plain_name(head), _HEADS, 1, 0.8):
            name = _HEADS[close[0]]
            ru = f"столбец «{head}» — это {name}? Назовите его так или уберите"
            raise _wrong(path, table.head.number, ru, f'is the column "{head}" {name}? Rename or remove it')
    codes: dict[str, CodeRule] = {}
    titles: dict[str, str] = {}
    taken: dict[tuple[str, str], str] = {}
    numbers = frozenset(name for name in ("code", *SIDES) if _has_numbers_only(table, name))
    for line in table.lines:
        code, rule = _row(path, table, line, taken, numbers)
        if code in codes:
            raise _wrong(path, line.number, f"код «{code}» повторён", f'the code "{code}" is there twice')
        codes[code] = rule
        titles[code] = " ".join(table.cell(line, "title").split())
    return Crosswalk(path.stem, path, codes, titles, tuple(sheet.name for sheet in table.other_sheets))


def _column(head: str) -> str | None:
    """The column that a head names; ` number` behind a side says that its codes are numbers."""
    return _HEADS.get(plain_name(head))


def _has_numbers_only(table: Table, column: str) -> bool:
    """Returns whether all codes of a column are whole numbers: then 602.0 is a spreadsheet's 602."""
    codes = [one for line in table.lines for one in table.cell(line, column).split("|") if one.strip()]
    return all(plain_number(one).isdigit() for one in codes)


def _codes(table: Table, line: Line, column: str, numbers: Container[str]) -> list[str]:
    codes = [one.strip() for one in table.cell(line, column).split("|")]
    return [plain_number(one) for one in codes] if column in numbers else codes


def _row(
    path: Path, table: Table, line: Line, taken: dict[tuple[str, str], str], numbers: Container[str]
) -> tuple[str, CodeRule]:
    number = line.number
    if misfit := table.misfit(line):
        ru, en = f"столбцов {misfit[0]}, а нужно {misfit[1]}", f"{misfit[0]} columns, not {misfit[1]}"
        raise _wrong(path, number, ru, en)
    for column in ("code", *SIDES):
        for cell in _codes(table, line, column, numbers):
            if corruption := corruption_of(cell):
                raise _wrong(
                    path, number, f"столбец {column}: {corruption[0]}", f"column {column}: {corruption[1]}"
                )
    code, shown = "|".join(_codes(table, line, "code", numbers)), {}
    for side in SIDES:
        as_number = plain_name(table.head.cells[table.columns[side]]).endswith(_NUMBER)
        codes = _codes(table, line, side, numbers)
        for one in codes:
            if not one or not code or (as_number and not one.isdigit()):
                raise _wrong(
                    path,
                    number,
                    f"в столбце {side} не код: «{one}»",
                    f'no code in the column {side}: "{one}"',
                )
            if (side, one) in taken:
                other = taken[side, one]
                raise _wrong(
                    path,
                    number,
                    f"«{one}» ({side}) уже значит «{other}»",
                    f'"{one}" ({side}) means "{other}" already',
                )
            taken[side, one] = code
        wire: list[Wire] = [int(one) if as_number else one for one in codes]
        shown[side] = wire[0] if len(wire) == 1 else Forms(writes=wire[0], reads=tuple(wire[1:]))
    return code, CodeRule(gosuslugi=shown["gosuslugi"], emias=shown["emias"])


def with_codes(rule: KindRule, located: Located, tables: Mapping[str, Crosswalk]) -> KindRule:
    """The rule with the codes of the tables that its fields name.

    Raises Fatal for a table that is not there.
    """
    fields = [
        _filled(field, located, f"$.fields[{number}]", tables) for number, field in enumerate(rule.fields)
    ]
    return msgspec.structs.replace(rule, fields=tuple(fields))


def _filled(field: FieldRule, located: Located, where: str, tables: Mapping[str, Crosswalk]) -> FieldRule:
    rows = tuple(
        _with(row, located, f"{where}.rows[{number}]", tables) for number, row in enumerate(field.rows)
    )
    filled = _with(field, located, where, tables)
    return msgspec.structs.replace(filled, rows=rows) if rows else filled


def _with(field: F, located: Located, where: str, tables: Mapping[str, Crosswalk]) -> F:
    name = field.crosswalk
    if name is None:
        return field
    line = located.line(f"{where}.crosswalk")
    if name not in tables:
        close = get_close_matches(name, tables, 1)
        guess = (f", может быть, «{close[0]}»?", f', perhaps "{close[0]}"?') if close else ("", "")
        there = ", ".join(tables)
        raise located.wrong(
            "MM-MAP-CROSSWALK", line, field.name,
            f"нет таблицы «{name}»{guess[0]}; допустимо: {there}",
            f'no table "{name}"{guess[1]}; allowed: {there}',
        )  # fmt: skip
    if field.codes:
        raise located.wrong(
            "MM-MAP-CROSSWALK", line, field.name,
            "у поля либо таблица (crosswalk), либо свой словарь (codes)",
            "a field has either a table (crosswalk) or a dictionary of its own (codes)",
        )  # fmt: skip
    if not tables[name].codes:
        file = tables[name].file
        raise located.wrong(
            "MM-MAP-CROSSWALK", line, field.name,
            f"таблица «{name}» пуста: впишите строки в {file}",
            f'the table "{name}" is empty: enter rows in {file}',
        )  # fmt: skip
    return msgspec.structs.replace(field, codes=tables[name].codes)


def _wrong(path: Path, line: int, ru: str, en: str) -> Fatal:
    return Fatal("MM-MAP-CROSSWALK", f"{path}, строка {line}: {ru}", f"{path}, line {line}: {en}")
