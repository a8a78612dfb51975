"""The lock beside an SQLite state: one process writes it at a time."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from medmost.domain.errors import Fatal
from medmost.files.access import hand_over, make_folder, reason

UPDATES = b"updates"
"""Stands in the lock's file while the process that holds it updates the state."""


class StateLock:
    """One process writes an SQLite state at a time."""

    def __init__(self, state: Path) -> None:
        self._path = _file(state)
        self._handle: int | None = None

    def take(self) -> None:
        """Raises Fatal.

        MM-STATE-BUSY: another process holds the state. MM-STATE-WRITE: the file belongs to another user.
        """
        try:
            make_folder(self._path.parent)
            new = not self._path.exists()
            handle = os.open(self._path, os.O_RDWR | os.O_CREAT, 0o600)
        except OSError as error:
            raise Fatal("MM-STATE-WRITE", *reason(self._path, error, ours=True)) from error
        if new:
            hand_over(self._path)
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
        os.ftruncate(handle, 0)  # a process that was killed may have left its word
        self._handle = handle

    def release(self) -> None:
        if self._handle is not None:
            os.close(self._handle)
            self._handle = None


@contextmanager
def updating(state: Path) -> Iterator[None]:
    """Lets whoever finds the state locked while the block runs know why."""
    file = _file(state)
    if not file.exists():  # nobody else comes here: a copy, or a test's own file
        yield
        return
    file.write_bytes(UPDATES)
    try:
        yield
    finally:
        file.write_bytes(b"")


def _file(state: Path) -> Path:
    return state.with_name(state.name + ".lock")
