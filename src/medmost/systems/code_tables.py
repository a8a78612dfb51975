"""Load tables of service codes, which an installation can override."""

from collections.abc import Sequence
from pathlib import Path

from medmost.domain.errors import Fatal
from medmost.files.spreadsheets import TableError, plain_name, read_table
from medmost.systems.template_directory import BUILTIN_TEMPLATES_DIR, own_file
from medmost.translation import gettext as _
from medmost.translation import verbatim


def read_codes(
    name: str,
    columns: Sequence[str],
    override_dir: Path | None,
    error_code: str,
    required_keys: Sequence[str] = (),
) -> dict[str, list[str]]:
    """Read a code table and return its rows, keyed by the first column.

    If `override_dir` contains a file called `name`, that file replaces the built-in table.

    Raises:
        Fatal: With `error_code`, if the file cannot be read or a key in `required_keys` is missing.
    """
    file = own_file(override_dir, name) or BUILTIN_TEMPLATES_DIR / name
    names = {column: column for column in columns}
    try:
        table = read_table(file, lambda header: names.get(plain_name(header)), columns, "#")
    except TableError as error:
        raise Fatal(error_code, verbatim("{file}, {error}").format(file=file, error=error)) from error
    rows = ([table.cell(line, column).strip() for column in columns] for line in table.lines)
    rows_by_key = {key: values for key, *values in rows}
    if missing := ", ".join(key for key in required_keys if key not in rows_by_key):
        raise Fatal(error_code, _(t"{file}: required rows are missing: {missing}"))
    return rows_by_key
