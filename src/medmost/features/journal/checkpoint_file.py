"""A file on another machine that gets every checkpoint of the journal.

It is only ever added to, so it may lie where nothing can be changed (`chattr +a`, a WORM share).
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from medmost.domain.errors import Transient
from medmost.features.journal.checkpoints import MARK, Checkpoint, read_line
from medmost.files.access import reason


class FileUnavailable(Transient):
    """The file cannot be read or added to."""


def read_checkpoints(path: Path) -> Iterator[Checkpoint]:
    """Yields every checkpoint in the file. Raises FileUnavailable."""
    try:
        with path.open("rb") as file:
            for line in file:
                try:
                    if line.startswith(MARK):
                        yield read_line(line)
                except ValueError:  # cut off while it was written, and written again behind
                    continue
    except OSError as error:
        raise unavailable(*reason(path, error)) from error


def add_checkpoints(path: Path, checkpoints: list[Checkpoint]) -> None:
    """Puts those at the end that are not there yet. Raises FileUnavailable.

    The file has to be there: under a mount that is away a new one would lie on this machine.
    """
    there = {one.statement for one in read_checkpoints(path)}
    missing = [one.line() for one in checkpoints if one.statement not in there]
    try:
        with path.open("rb") as file:
            size = file.seek(0, os.SEEK_END)
            file.seek(max(0, size - 1))
            cut_off = size > 0 and file.read() != b"\n"
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_APPEND), "ab") as file:
            file.write(b"\n" * cut_off + b"".join(missing))
            file.flush()
            os.fsync(file.fileno())
    except OSError as error:
        raise unavailable(*reason(path, error)) from error


def unavailable(ru: str, en: str) -> FileUnavailable:
    return FileUnavailable(
        "MM-JOURNAL-FILE",
        f"Файл контрольных точек журнала (journal.file) недоступен: {ru}",
        f"the file of the journal's checkpoints (journal.file) cannot be used: {en}",
    )
