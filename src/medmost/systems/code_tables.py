"""Tables of a service's codes, which a site may correct."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from medmost.domain.errors import Fatal
from medmost.files.spreadsheets import TableError, plain_name, read_table
from medmost.systems.soap.envelope import OURS


def read_codes(
    name: str, columns: Sequence[str], own: Path | None, error_code: str, wanted: Sequence[str] = ()
) -> dict[str, list[str]]:
    """Reads a table by its first column. A file of the same name in the folder `own` stands in for ours.

    Raises Fatal with this code for a file that cannot be read or lacks a row that is `wanted`.
    """
    file = own / name if own is not None and (own / name).is_file() else OURS / name
    names = {column: column for column in columns}
    try:
        table = read_table(file, lambda head: names.get(plain_name(head)), columns, "#")
    except TableError as error:
        raise Fatal(error_code, f"{file}, {error.ru}", f"{file}, {error.en}") from error
    rows = ([table.cell(line, column).strip() for column in columns] for line in table.lines)
    found = {first: others for first, *others in rows}
    if missing := ", ".join(one for one in wanted if one not in found):
        raise Fatal(error_code, f"{file}: нет строк {missing}", f"{file}: rows are missing: {missing}")
    return found
