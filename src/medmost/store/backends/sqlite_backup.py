"""Backups of an SQLite state database, made with SQLite's online backup API."""

from __future__ import annotations

import sqlite3
import time
from contextlib import closing
from pathlib import Path

from medmost.domain.errors import Fatal
from medmost.files.access import inherit_owner, reason


def write_copy(connection: sqlite3.Connection, target: Path) -> None:
    """Write a consistent copy of a database that may be in use. Raise Fatal if it cannot be written."""
    try:
        with closing(sqlite3.connect(target)) as other:
            connection.backup(other)
        target.chmod(0o600)
        inherit_owner(target)
    except (OSError, sqlite3.Error) as error:
        raise _not_written(target, error) from error


def keep_before_update(state: Path) -> Path:
    """Back up the database to its own directory before an upgrade, and return the backup's path.

    The copy gets its final name only after it is complete.
    """
    backup = state.with_name(f"{state.name}.before-update-{time.strftime('%Y%m%d-%H%M%S')}")
    unfinished = state.with_name(f"{state.name}.unfinished-copy")
    try:
        unfinished.unlink(missing_ok=True)
        with closing(sqlite3.connect(state, timeout=30)) as connection:
            write_copy(connection, unfinished)
        unfinished.replace(backup)
    except OSError as error:
        raise _not_written(unfinished, error) from error
    return backup


def _not_written(target: Path, error: Exception) -> Fatal:
    ru, en = reason(target, error)
    return Fatal(
        "MM-STATE-BACKUP", f"Копию не удалось записать: {ru}", f"the copy could not be written: {en}"
    )
