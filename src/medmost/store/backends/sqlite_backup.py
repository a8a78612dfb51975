"""Copies of an SQLite state, written by SQLite's own backup."""

from __future__ import annotations

import sqlite3
import time
from contextlib import closing
from pathlib import Path

from medmost.domain.errors import Fatal
from medmost.files.access import hand_over, reason


def write_copy(connection: sqlite3.Connection, target: Path) -> None:
    """Writes a consistent copy while others work on the state. Raises Fatal where it cannot be written."""
    try:
        with closing(sqlite3.connect(target)) as other:
            connection.backup(other)
        target.chmod(0o600)
        hand_over(target)
    except (OSError, sqlite3.Error) as error:
        raise _not_written(target, error) from error


def keep_before_update(state: Path) -> Path:
    """Keeps a copy of the state beside it and returns its path.

    A copy that was cut short never has that name.
    """
    kept = state.with_name(f"{state.name}.before-update-{time.strftime('%Y%m%d-%H%M%S')}")
    unfinished = state.with_name(f"{state.name}.unfinished-copy")
    try:
        unfinished.unlink(missing_ok=True)
        with closing(sqlite3.connect(state, timeout=30)) as connection:
            write_copy(connection, unfinished)
        unfinished.replace(kept)
    except OSError as error:
        raise _not_written(unfinished, error) from error
    return kept


def _not_written(target: Path, error: Exception) -> Fatal:
    ru, en = reason(target, error)
    return Fatal(
        "MM-STATE-BACKUP", f"Копию не удалось записать: {ru}", f"the copy could not be written: {en}"
    )
