"""The external file that receives a copy of every journal checkpoint.

The file is append-only, so it can be on write-protected storage (`chattr +a` or a WORM share).
"""

import os
from collections.abc import Iterator
from pathlib import Path

from medmost.domain.errors import Transient
from medmost.features.administration.journal.checkpoints import CHECKPOINT_PREFIX, Checkpoint, read_line
from medmost.files.access import reason
from medmost.translation import Message
from medmost.translation import gettext as _


class FileUnavailable(Transient):
    """The checkpoint file cannot be read or appended to."""


def read_checkpoints(path: Path) -> Iterator[Checkpoint]:
    """Yield every checkpoint in the file. Raise `FileUnavailable` if it cannot be read."""
    try:
        with path.open("rb") as file:
            for line in file:
                try:
                    if line.startswith(CHECKPOINT_PREFIX):
                        yield read_line(line)
                except ValueError:  # an interrupted write; the checkpoint is appended again later
                    continue
    except OSError as error:
        raise unavailable(reason(path, error)) from error


def add_checkpoints(path: Path, checkpoints: list[Checkpoint]) -> None:
    """Append the checkpoints that the file does not contain yet. Raise `FileUnavailable` on failure.

    The file must already exist. If the mount were missing, a new file would be created on the local disk.
    """
    existing = {checkpoint.statement for checkpoint in read_checkpoints(path)}
    missing = [checkpoint.line() for checkpoint in checkpoints if checkpoint.statement not in existing]
    try:
        with path.open("rb") as file:
            size = file.seek(0, os.SEEK_END)
            file.seek(max(0, size - 1))
            truncated = size > 0 and file.read() != b"\n"
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_APPEND), "ab") as file:
            file.write(b"\n" * truncated + b"".join(missing))
            file.flush()
            os.fsync(file.fileno())
    except OSError as error:
        raise unavailable(reason(path, error)) from error


def unavailable(message: Message) -> FileUnavailable:
    return FileUnavailable(
        "MM-JOURNAL-FILE", _(t"the journal checkpoint file (journal.file) cannot be used: {message}")
    )
