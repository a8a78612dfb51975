"""An official dictionary of the Ministry of Health (НСИ): codes of signed documents and their names."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property
from typing import Final

import msgspec

from medmost.files.spreadsheets import plain_name

COLUMNS: Final[Mapping[str, tuple[str, str]]] = {
    "1.2.643.5.1.13.13.11.1005": ("MKB_CODE", "MKB_NAME"),
    "1.2.643.5.1.13.13.11.1061": ("ID", "NAME_FULL"),
    "1.2.643.5.1.13.13.11.1070": ("S_CODE", "NAME"),
    "1.2.643.5.1.13.13.11.1078": ("ID", "TRADENAME"),
    "1.2.643.5.1.13.13.11.1080": ("ID", "FULLNAME"),
    "1.2.643.5.1.13.13.11.1081": ("ID", "SPECIMEN"),
    "1.2.643.5.1.13.13.11.1358": ("ID", "SHORTNAME"),
    "1.2.643.5.1.13.13.11.1471": ("ID", "FULLNAME"),
    "1.2.643.5.1.13.13.11.1504": ("ID", "ADDRESS_TYPE"),
    "1.2.643.5.1.13.13.11.1520": ("ID", "NAME"),
    "1.2.643.5.1.13.13.11.1551": ("ID", "S_NAME"),
    "1.2.643.5.1.13.13.99.2.206": ("ID", "SUBJECT"),
    "1.2.643.5.1.13.13.99.2.368": ("ID", "NAME_ROLE"),
    "1.2.643.5.1.13.13.99.2.726": ("ID", "Type"),
    "1.2.643.5.1.13.13.99.2.778": ("ID", "laterality"),
}
"""Columns with the code and its name, where they are not among the usual ones."""
CODES: Final = ("CODE", "ID", "RECID")
NAMES: Final = ("NAME", "FULLNAME", "NAME_FULL", "SHORTNAME", "TITLE")
"""How these columns are usually called; the first that a dictionary has counts."""
IN_FORCE: Final = ("ACTUAL", "REL")
ENDED: Final = ("DATEOUT", "DATA_END", "END_DATE")
"""Columns that say whether a row is still in force, and since when it is not."""


class Coding(msgspec.Struct, frozen=True):
    """One code with all that a document says of it."""

    oid: str
    version: str
    dictionary: str
    code: str
    name: str


class Dictionary(msgspec.Struct, frozen=True, dict=True):
    """One version of a dictionary. `sample`: a few rows for the stand, not the register's."""

    oid: str
    version: str
    name: str
    columns: list[str]
    rows: list[list[str]]
    sample: bool = False

    def coding(self, code: str) -> Coding | None:
        """Returns the code with its name; None where the dictionary has no such code."""
        row = self._by_code.get(code.strip())
        return None if row is None else self._coding(row)

    def named(self, name: str) -> list[Coding]:
        """Returns the codes of that name, whatever its case and signs; those in force where there are any."""
        rows = self._by_name.get(plain_name(name), [])
        return [self._coding(row) for row in [row for row in rows if not self.is_over(row)] or rows]

    def where(self, column: str, value: str) -> list[Coding]:
        """Returns the codes whose rows hold the value in a column."""
        place = self.place(column)
        if place is None:
            return []
        return [self._coding(row) for row in self.rows if row[place] == value]

    def value(self, code: str, column: str) -> str:
        """Returns what another column says of a code; empty where nothing does."""
        place, row = self.place(column), self._by_code.get(code)
        return "" if place is None or row is None else row[place]

    def place(self, column: str) -> int | None:
        """Returns where a column stands; its case does not matter."""
        names = [name.upper() for name in self.columns]
        return names.index(column.upper()) if column.upper() in names else None

    @cached_property
    def code_place(self) -> int | None:
        return self._place_of(0, CODES)

    @cached_property
    def name_place(self) -> int | None:
        return self._place_of(1, NAMES)

    def is_over(self, row: list[str]) -> bool:
        """Returns whether the register has taken this row out of force."""
        marks = [row[place] for name in IN_FORCE if (place := self.place(name)) is not None]
        ends = [row[place] for name in ENDED if (place := self.place(name)) is not None]
        return any(mark.lower() in ("0", "false", "нет") for mark in marks) or any(ends)

    def _place_of(self, number: int, usual: tuple[str, ...]) -> int | None:
        names = (COLUMNS[self.oid][number],) if self.oid in COLUMNS else usual
        return next((place for name in names if (place := self.place(name)) is not None), None)

    @cached_property
    def _by_code(self) -> dict[str, list[str]]:
        """Of two rows with the same code the one in force counts."""
        place = self.code_place
        rows = sorted(self.rows, key=self.is_over, reverse=True)
        return {} if place is None else {row[place]: row for row in rows}

    @cached_property
    def _by_name(self) -> dict[str, list[list[str]]]:
        found: dict[str, list[list[str]]] = {}
        if (place := self.name_place) is not None:
            for row in self.rows:
                found.setdefault(plain_name(row[place]), []).append(row)
        return found

    def _coding(self, row: list[str]) -> Coding:
        assert self.code_place is not None
        assert self.name_place is not None  # a dictionary without either is not loaded
        return Coding(self.oid, self.version, self.name, row[self.code_place], row[self.name_place])


def version_order(version: str) -> tuple[int, ...]:
    """Makes versions comparable: 9.10 comes after 9.9."""
    return tuple(int(part) if part.isdecimal() else 0 for part in version.split("."))
