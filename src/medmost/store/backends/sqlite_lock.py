"""The lock file that restricts an SQLite state database to one writing process."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from medmost.domain.errors import Fatal
from medmost.files.access import inherit_owner, make_directory, reason

UPDATES = b"updates"
"""The contents of the lock file while its holder is upgrading the database."""


class StateLock:
    """An exclusive lock on an SQLite state database."""

    def __init__(self, state: Path) -> None:
        self._path = _file(state)
        self._handle: int | None = None

    def take(self) -> None:
        """Acquire the lock without waiting.

        Raises:
            Fatal: MM-STATE-BUSY if another process holds the lock, or MM-STATE-WRITE if the lock file cannot
                be opened, for example because another user owns it.
        """
        try:
            make_directory(self._path.parent)
            new = not self._path.exists()
            handle = os.open(self._path, os.O_RDWR | os.O_CREAT, 0o600)
        except OSError as error:
            raise Fatal("MM-STATE-WRITE", *reason(self._path, error, ours=True)) from error
        if new:
            inherit_owner(self._path)
        try:
            fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            updates = os.read(handle, len(UPDATES)) == UPDATES
            os.close(handle)
            if updates:
                raise Fatal(
                    "MM-STATE-BUSY",
                    "Другой процесс medmost обновляет базу состояния, с большой это длится минуты: "
                    "повторите позже",
                    "another medmost process is updating this state, which takes minutes if it is large: "
                    "repeat it later",
                ) from None
            raise Fatal(
                "MM-STATE-BUSY",
                "Состояние уже открыто другим процессом medmost: остановите его или обратитесь к нему",
                "another medmost process holds this state: stop it or talk to it",
            ) from None
        os.ftruncate(handle, 0)  # a killed process may have left the upgrade marker
        self._handle = handle

    def release(self) -> None:
        if self._handle is not None:
            os.close(self._handle)
            self._handle = None


@contextmanager
def updating(state: Path) -> Iterator[None]:
    """Mark the lock file during the block, so that other processes can report an upgrade in progress."""
    file = _file(state)
    if not file.exists():  # the database is not shared, as with a copy or a test file
        yield
        return
    file.write_bytes(UPDATES)
    try:
        yield
    finally:
        file.write_bytes(b"")


def _file(state: Path) -> Path:
    return state.with_name(state.name + ".lock")
