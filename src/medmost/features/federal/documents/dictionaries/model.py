"""An official dictionary of the Ministry of Health (НСИ), which maps document codes to their names."""

import hashlib
import re
from collections.abc import Mapping
from functools import cached_property
from typing import Final

import msgspec

from medmost.files.spreadsheets import plain_name

UNITS: Final = "1.2.643.5.1.13.13.11.1358"
COLUMNS: Final[Mapping[str, tuple[str, str]]] = {
    "1.2.643.5.1.13.13.11.1005": ("MKB_CODE", "MKB_NAME"),
    "1.2.643.5.1.13.13.11.1061": ("ID", "NAME_FULL"),
    "1.2.643.5.1.13.13.11.1070": ("S_CODE", "NAME"),
    "1.2.643.5.1.13.13.11.1078": ("ID", "TRADENAME"),
    "1.2.643.5.1.13.13.11.1080": ("ID", "FULLNAME"),
    "1.2.643.5.1.13.13.11.1081": ("ID", "SPECIMEN"),
    UNITS: ("ID", "SHORTNAME"),
    "1.2.643.5.1.13.13.11.1471": ("ID", "FULLNAME"),
    "1.2.643.5.1.13.13.11.1504": ("ID", "ADDRESS_TYPE"),
    "1.2.643.5.1.13.13.11.1520": ("ID", "NAME"),
    "1.2.643.5.1.13.13.11.1551": ("ID", "S_NAME"),
    "1.2.643.5.1.13.13.99.2.1253": ("doc_kind", "doc_kind"),
    "1.2.643.5.1.13.13.99.2.206": ("ID", "SUBJECT"),
    "1.2.643.5.1.13.13.99.2.368": ("ID", "NAME_ROLE"),
    "1.2.643.5.1.13.13.99.2.726": ("ID", "Type"),
    "1.2.643.5.1.13.13.99.2.778": ("ID", "laterality"),
}
"""The code and name columns of dictionaries that do not follow the default naming."""
_SECOND_CODE_COLUMNS: Final = {"1.2.643.5.1.13.13.99.2.368": "CODE_ROLE"}
"""The columns with a second code for each row. Templates can use either, such as `1` or `DOCTOR`."""
CODES: Final = ("CODE", "ID", "RECID")
NAMES: Final = ("NAME", "FULLNAME", "NAME_FULL", "SHORTNAME", "TITLE", "FULL_NAME", "MATTER")
"""The default names of the code and name columns. The first name present in a dictionary is used."""
ACTIVE_COLUMNS: Final = ("ACTUAL", "REL")
END_DATE_COLUMNS: Final = (
    "DATEOUT",
    "DATE_OUT",
    "DATA_END",
    "DATE_END",
    "DATEEND",
    "END_DATE",
    "ДАТА_ОКОНЧАНИЯ",
)
"""The columns that specify whether a row is still valid, and when it expired."""
_SUPERSCRIPTS: Final = str.maketrans("⁰¹²³⁴⁵⁶⁷⁸⁹⁻", "0123456789-")
_SUPERSCRIPT_POWER: Final = re.compile("[⁰¹²³⁴⁵⁶⁷⁸⁹⁻]+")
_POWER_OF_TEN: Final = re.compile(r"^[×xXхХ*·]?10[*^](?=\d)")
_STEM: Final = re.compile(r"\b([^\W\d]{3})")


class Coding(msgspec.Struct, frozen=True):
    """A code with all the attributes that a document includes for it."""

    oid: str
    version: str
    dictionary: str
    code: str
    name: str


class Dictionary(msgspec.Struct, frozen=True, dict=True):
    """One version of a dictionary. `sample` marks a small, unofficial extract for the simulator."""

    oid: str
    version: str
    name: str
    columns: list[str]
    rows: list[list[str]]
    sample: bool = False

    def coding(self, code: str) -> Coding | None:
        """Return a code with its name, or None if the dictionary does not contain it."""
        code = code.strip()
        if (row := self._by_code.get(code)) is not None:
            return self._coding(row)
        column = _SECOND_CODE_COLUMNS.get(self.oid)
        matches = self.where(column, code) if column and code else []
        return msgspec.structs.replace(matches[0], code=code) if matches else None

    def named(self, name: str) -> list[Coding]:
        """Return the codes with this name. Prefer valid codes.

        A remark in parentheses is ignored, unless it points to another code: «Моча (разовая)» is «Моча», but
        «Кровь венозная (сыворотка)» is not «Кровь венозная», because there is a code for «Сыворотка крови».
        """
        rows = self._by_name.get(self._name_key(name), [])
        codings = [self._coding(row) for row in [row for row in rows if not self.is_expired(row)] or rows]
        if self.oid == UNITS or "(" not in name:
            return codings
        return [coding for coding in codings if not self._has_better_name(name, coding.name)]

    def where(self, column: str, value: str) -> list[Coding]:
        """Return the codes of the rows that have `value` in `column`."""
        index = self.column_index(column)
        if index is None:
            return []
        return [self._coding(row) for row in self.rows if row[index] == value]

    def codes_with(self, column: str, value: str) -> list[str]:
        """Return the valid codes whose `column` lists `value`. Several values are separated by semicolons."""
        if column not in self._indexes:
            codes: dict[str, list[str]] = {}
            if (index := self.column_index(column)) is not None:
                for code, row in self._by_code.items():
                    for listed in row[index].split(";"):
                        codes.setdefault(listed.strip(), []).append(code)
            self._indexes[column] = codes
        found = self._indexes[column].get(value, []) if value else []
        return [code for code in found if not self.is_expired(self._by_code[code])]

    @property
    def codes(self) -> list[str]:
        return list(self._by_code)

    def name_of(self, code: str) -> str:
        """Return the name of a code, or an empty string if it is unknown."""
        coding = self.coding(code)
        return coding.name if coding else ""

    @cached_property
    def _indexes(self) -> dict[str, dict[str, list[str]]]:
        return {}

    def value(self, code: str, column: str) -> str:
        """Return the value of a column for a code, or an empty string if either is unknown."""
        index = self.column_index(column)
        row = self._by_code.get(code)
        return "" if index is None or row is None else row[index]

    def column_index(self, column: str) -> int | None:
        """Return the index of a column (case-insensitive), or None if it does not exist."""
        names = [name.upper() for name in self.columns]
        return names.index(column.upper()) if column.upper() in names else None

    @cached_property
    def digest(self) -> bytes:
        """A hash of the whole dictionary, because one version can be loaded with other rows."""
        return hashlib.sha256(msgspec.msgpack.encode(self)).digest()

    @cached_property
    def code_index(self) -> int | None:
        return self._find_column(column_names(self.oid)[0])

    @cached_property
    def name_index(self) -> int | None:
        return self._find_column(column_names(self.oid)[1])

    def is_expired(self, row: list[str]) -> bool:
        """Return whether a row has expired or is marked as inactive."""
        flags = [row[index] for name in ACTIVE_COLUMNS if (index := self.column_index(name)) is not None]
        end_dates = [
            row[index] for name in END_DATE_COLUMNS if (index := self.column_index(name)) is not None
        ]
        return any(flag.lower() in ("0", "false", "нет") for flag in flags) or any(end_dates)

    def _find_column(self, names: tuple[str, ...]) -> int | None:
        return next((index for name in names if (index := self.column_index(name)) is not None), None)

    @cached_property
    def _by_code(self) -> dict[str, list[str]]:
        """The rows by code. If two rows have the same code, the valid row takes precedence."""
        index = self.code_index
        rows = sorted(self.rows, key=self.is_expired, reverse=True)
        return {} if index is None else {row[index]: row for row in rows}

    @cached_property
    def _by_name(self) -> dict[str, list[list[str]]]:
        rows_by_name: dict[str, list[list[str]]] = {}
        if (index := self.name_index) is not None:
            for row in self.rows:
                rows_by_name.setdefault(self._name_key(row[index]), []).append(row)
        return rows_by_name

    def _has_better_name(self, stated: str, matched: str) -> bool:
        """Return whether the words of `stated` form a name that extends `matched` or has another subject."""
        words = set(_stems(stated))
        known = set(_stems(matched))
        others = (stems for stems in self._name_stems if stems and words.issuperset(stems))
        return any(known < set(stems) or stems[0] not in known for stems in others)

    @cached_property
    def _name_stems(self) -> list[list[str]]:
        return [_stems(self.name_of(code)) for code in self.codes]

    def _name_key(self, name: str) -> str:
        return unit_key(name) if self.oid == UNITS else plain_name(name)

    def _coding(self, row: list[str]) -> Coding:
        assert self.code_index is not None
        assert self.name_index is not None  # a dictionary is loaded only if it has both columns
        return Coding(self.oid, self.version, self.name, row[self.code_index], row[self.name_index])


def column_names(oid: str) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the accepted names of a dictionary's code column and of its name column."""
    if oid not in COLUMNS:
        return CODES, NAMES
    code, name = COLUMNS[oid]
    return (code,), (name,)


def unit_key(unit: str) -> str:
    """Return a unit without spaces and with one notation for powers.

    Case and punctuation are significant: «Г/л» is not «г/л», and «/мкл» is not «мкл».
    """
    compact = "".join(unit.split())
    with_carets = _SUPERSCRIPT_POWER.sub(r"^\g<0>", compact).translate(_SUPERSCRIPTS)
    return _POWER_OF_TEN.sub("10^", with_carets)


def _stems(name: str) -> list[str]:
    """Return the first letters of each word, which do not depend on its grammatical case."""
    return _STEM.findall(name.casefold())


def version_order(version: str) -> tuple[int, ...]:
    """Return a sort key for a version number, so that 9.10 sorts after 9.9."""
    return tuple(int(part) if part.isdecimal() else 0 for part in version.split("."))
