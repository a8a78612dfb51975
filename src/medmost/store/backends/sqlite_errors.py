"""Translate SQLite file and disk failures to medmost errors. Programming errors are not translated."""

from __future__ import annotations

import sqlite3
from pathlib import Path

from medmost.domain.errors import Fatal, Unusable
from medmost.files.access import reason

_DAMAGED = {sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB}
_UNUSABLE = {
    sqlite3.SQLITE_FULL,
    sqlite3.SQLITE_IOERR,
    sqlite3.SQLITE_READONLY,
    sqlite3.SQLITE_CANTOPEN,
    sqlite3.SQLITE_PERM,
}


def file_trouble(path: Path, error: BaseException | None) -> Unusable | None:
    """Return an Unusable error for a corrupt, locked or inaccessible file, and otherwise None."""
    code = getattr(error, "sqlite_errorcode", 0) & 0xFF  # the primary result code, without the extended bits
    if code in _DAMAGED:
        return damaged(path)
    if code == sqlite3.SQLITE_BUSY:
        return Unusable(
            "MM-STATE-CONTENDED",
            f"Другая программа слишком долго блокирует базу данных {path.name}: закройте её",
            f"another program has locked the state database {path.name} for too long: close it",
        )
    if code in _UNUSABLE:
        ru, en = reason(path, error, ours=True) if isinstance(error, Exception) else ("", "")
        return Unusable(
            "MM-STATE-WRITE",
            f"Не удалось прочитать или записать базу данных: {ru}",
            f"the state database cannot be read or written: {en}",
        )
    return None


def is_io_error(error: BaseException) -> bool:
    """Return whether the error is an I/O failure, as opposed to a full disk or a programming error."""
    return getattr(error, "sqlite_errorcode", 0) & 0xFF == sqlite3.SQLITE_IOERR


def damaged(path: Path) -> Unusable:
    return Unusable(
        "MM-STATE-DAMAGED",
        f"База данных {path.name} повреждена: восстановите её командой medmost restore",
        f"the state database {path.name} is damaged: restore it with medmost restore",
    )


def by_its_own_means() -> Fatal:
    return Fatal(
        "MM-STATE-DUMP",
        "База данных хранится в PostgreSQL: создавайте резервные копии через pg_dump, "
        "восстанавливайте через pg_restore",
        "the database is in PostgreSQL: use pg_dump and pg_restore to back it up and restore it",
    )
