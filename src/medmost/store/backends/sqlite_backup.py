"""Backups of an SQLite state database, made with SQLite's online backup API."""

import os
import sqlite3
import tempfile
import time
from contextlib import closing, suppress
from pathlib import Path

from medmost.domain.errors import Fatal
from medmost.files.access import SQLITE_SUFFIXES, inherit_owner, reason
from medmost.operations.progress import Progress, no_progress
from medmost.store.backends.sqlite_errors import damaged
from medmost.translation import Message
from medmost.translation import gettext as _

_PAGES_PER_STEP = 4096
_HEADER = b"SQLite format 3\0"


def back_up(state: Path, target: Path, progress: Progress = no_progress) -> None:
    """Write a consistent copy of a database that may be in use, without blocking its writer.

    The copy gets its final name only after it has been verified and flushed to disk, so a failed backup
    leaves an earlier one intact.

    Raises:
        Fatal: MM-STATE-BACKUP if the copy cannot be written, or MM-STATE-DAMAGED if the database is corrupt.
    """
    unfinished = None
    try:
        _check_target(state, target)
        handle, name = tempfile.mkstemp(prefix=".medmost-unfinished-", dir=target.parent)
        os.close(handle)
        unfinished = Path(name)
        _copy(state, unfinished, progress)
        inherit_owner(unfinished)
        _flush(unfinished)
        _remove(target, SQLITE_SUFFIXES[1:])  # SQLite would apply an earlier backup's log to this one
        unfinished.replace(target)
        _flush(target.parent)
    except (OSError, sqlite3.Error) as error:
        if getattr(error, "sqlite_errorcode", 0) & 0xFF in (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB):
            raise damaged(state) from error
        raise _not_written(reason(target, error)) from error
    finally:
        if unfinished is not None:
            with suppress(OSError):
                _remove(unfinished, (*SQLITE_SUFFIXES, "-journal"))


def _check_target(state: Path, target: Path) -> None:
    """Reject a target that is the database itself, or an existing file that is not an earlier backup."""
    own_files = {Path(f"{state.resolve()}{suffix}") for suffix in SQLITE_SUFFIXES}
    if target.resolve() in own_files or (target.exists() and target.samefile(state)):
        raise _not_written(_(t"{target} is the state database itself"))
    if not target.exists():
        return
    if target.is_file() or target.is_dir():  # a directory fails to open, which gives a more specific message
        with target.open("rb") as file:
            if file.read(len(_HEADER)) in (b"", _HEADER):
                return
    raise _not_written(_(t"{target} exists and is not a database backup"))


def _copy(state: Path, copy: Path, progress: Progress) -> None:
    source_uri = f"{state.absolute().as_uri()}?mode=ro"
    with (
        closing(sqlite3.connect(source_uri, uri=True, timeout=30)) as source,
        closing(sqlite3.connect(copy)) as written,
    ):
        source.execute("BEGIN")  # hold one snapshot, and report a lock instead of waiting for it forever
        source.execute("SELECT COUNT(*) FROM sqlite_master").fetchall()
        source.backup(
            written,
            pages=_PAGES_PER_STEP,
            progress=lambda _, remaining, total: progress("backup", total - remaining, total),
        )
    progress("backup.verify", 0, None)
    with closing(sqlite3.connect(copy)) as reopened:
        if reopened.execute("PRAGMA quick_check(1)").fetchone()[0] != "ok":
            raise damaged(state)


def _flush(path: Path) -> None:
    handle = os.open(path, os.O_RDONLY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


def _remove(path: Path, suffixes: tuple[str, ...]) -> None:
    for suffix in suffixes:
        Path(f"{path}{suffix}").unlink(missing_ok=True)


def back_up_before_upgrade(state: Path) -> Path:
    """Back up the database to its own directory before an upgrade, and return the backup's path.

    The copy gets its final name only after it is complete.
    """
    backup = state.with_name(f"{state.name}.before-update-{time.strftime('%Y%m%d-%H%M%S')}")
    unfinished = state.with_name(f"{state.name}.unfinished-copy")
    try:
        unfinished.unlink(missing_ok=True)
        with (
            closing(sqlite3.connect(state, timeout=30)) as connection,
            closing(sqlite3.connect(unfinished)) as copy,
        ):
            connection.backup(copy)
        unfinished.chmod(0o600)
        inherit_owner(unfinished)
        unfinished.replace(backup)
    except (OSError, sqlite3.Error) as error:
        raise _not_written(reason(unfinished, error)) from error
    return backup


def _not_written(message: Message) -> Fatal:
    return Fatal("MM-STATE-BACKUP", _(t"the backup could not be written: {message}"))
