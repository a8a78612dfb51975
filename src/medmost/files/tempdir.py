"""Temporary directories for patient data, such as a copy of the database or an audit's working files."""

import os
import shutil
import tempfile
import time
from fcntl import LOCK_EX, LOCK_NB, flock
from pathlib import Path
from typing import Final

DIRECTORY_PREFIX: Final = "medmost-private-"
LOCK_GRACE_SECONDS: Final = 10.0
"""The grace period in seconds during which a new directory may not have been locked by its creator yet."""


class PrivateDirectory(tempfile.TemporaryDirectory[str]):
    """A temporary directory that only its owner can access.

    It is deleted when the `with` block exits. Creating one also deletes those left by killed processes.
    """

    def __init__(self) -> None:
        delete_abandoned_directories()
        super().__init__(prefix=DIRECTORY_PREFIX)  # created with mode 0700
        self._lock = os.open(self.name, os.O_RDONLY)
        flock(self._lock, LOCK_EX)

    def cleanup(self) -> None:
        super().cleanup()
        os.close(self._lock)


def delete_abandoned_directories() -> None:
    """Delete this user's temporary directories that are no longer locked by a running process."""
    for folder in Path(tempfile.gettempdir()).glob(f"{DIRECTORY_PREFIX}*"):
        try:
            lock = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        except OSError:  # owned by another user, or already deleted
            continue
        try:
            stat = os.fstat(lock)
            if stat.st_uid == os.geteuid() and time.time() - stat.st_mtime > LOCK_GRACE_SECONDS:
                flock(lock, LOCK_EX | LOCK_NB)
                shutil.rmtree(folder, ignore_errors=True)
        except BlockingIOError:  # the process that created it is still running
            continue
        finally:
            os.close(lock)
