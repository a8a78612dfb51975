"""The Russian titles that the registry's workbooks have in place of column names.

`titles.csv` has the titles from the dictionaries' passports, as published in the repository
github.com/1CMedicine/semd_validator. Its rows without a dictionary are the titles that most passports use.
"""

import csv
from pathlib import Path
from typing import Final

from medmost.features.federal.documents.dictionaries.names import PREFIX
from medmost.files.spreadsheets import plain_name

_NEEDED_COLUMNS: Final = {
    "11.1078": ("GROUPMIBP", "GROUPNAME", "DISEASEGROUP", "SCTID", "ACTUAL"),
    "11.1080": ("NMU", "LOINC"),
    "11.1358": ("UCUM",),
    "11.1471": ("NMU", "LOINC", "SNOMED_CT"),
    "11.1520": ("START_DATE", "END_DATE"),
    "99.2.368": ("CODE_ROLE",),
    "99.2.1253": ("doc_visible",),
}
"""The columns besides the code and the name whose absence would change a result without any warning."""


def needed_columns(oid: str) -> tuple[str, ...]:
    return _NEEDED_COLUMNS.get(oid.removeprefix(PREFIX), ())


class Titles:
    """The titles of one dictionary's columns, or the usual titles if its passport is unknown."""

    def __init__(self, oid: str) -> None:
        with Path(__file__).with_name("titles.csv").open(encoding="utf-8", newline="") as file:
            rows = list(csv.DictReader(file))
        own = [row for row in rows if PREFIX + row["dictionary"] == oid]
        rows = own or [row for row in rows if not row["dictionary"]]
        self._titles = {row["column"]: row["title"] for row in rows}
        self._columns = {plain_name(row["title"]): row["column"] for row in rows}

    def column_of(self, title: str) -> str | None:
        return self._columns.get(plain_name(title))

    def describe(self, column: str) -> str:
        """Return a column's name with its title, for an error message."""
        return f"{column} («{self._titles[column]}»)" if column in self._titles else column
