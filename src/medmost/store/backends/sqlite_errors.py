"""Translate SQLite file and disk failures to medmost errors. Programming errors are not translated."""

import sqlite3
from pathlib import Path

from medmost.domain.errors import Fatal, Unusable
from medmost.files.access import reason
from medmost.translation import EMPTY
from medmost.translation import gettext as _

MIN_VERSION = (3, 35, 5)
"""The first version with `RETURNING`, `MATERIALIZED` and a `DROP COLUMN` that cannot corrupt the file."""
_DAMAGED = {sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB}
_UNUSABLE = {
    sqlite3.SQLITE_FULL,
    sqlite3.SQLITE_IOERR,
    sqlite3.SQLITE_READONLY,
    sqlite3.SQLITE_CANTOPEN,
    sqlite3.SQLITE_PERM,
}


def check_version() -> None:
    """Raise Fatal MM-STATE-VERSION if Python's SQLite library is too old."""
    if sqlite3.sqlite_version_info < MIN_VERSION:
        message = _(
            "this Python uses SQLite {version}, but {required} or newer is required: install a Python with a "
            'newer SQLite, or use PostgreSQL (see "Installation" in the manual)'
        )
        required = ".".join(map(str, MIN_VERSION))
        raise Fatal("MM-STATE-VERSION", message.format(version=sqlite3.sqlite_version, required=required))


def translate_file_error(path: Path, error: BaseException | None) -> Unusable | None:
    """Return an Unusable error for a corrupt, locked or inaccessible file, and otherwise None."""
    code = getattr(error, "sqlite_errorcode", 0) & 0xFF  # the primary result code, without the extended bits
    if code in _DAMAGED:
        return damaged(path)
    if code == sqlite3.SQLITE_BUSY:
        return Unusable(
            "MM-STATE-CONTENDED",
            _(t"another program has locked the state database {path.name} for too long: close it"),
        )
    if code in _UNUSABLE:
        message = reason(path, error, internal=True) if isinstance(error, Exception) else EMPTY
        return Unusable("MM-STATE-WRITE", _(t"the state database cannot be read or written: {message}"))
    return None


def is_io_error(error: BaseException) -> bool:
    """Return whether the error is an I/O failure, as opposed to a full disk or a programming error."""
    return getattr(error, "sqlite_errorcode", 0) & 0xFF == sqlite3.SQLITE_IOERR


def damaged(path: Path) -> Unusable:
    return Unusable(
        "MM-STATE-DAMAGED", _(t"the state database {path.name} is damaged: restore it with medmost restore")
    )


def pg_dump_required() -> Fatal:
    return Fatal(
        "MM-STATE-DUMP",
        _("the database is in PostgreSQL: use pg_dump and pg_restore to back it up and restore it"),
    )
