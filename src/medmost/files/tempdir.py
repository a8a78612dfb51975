"""Temporary folders for what tells of patients: a copy of the state, notes of an audit."""

from __future__ import annotations

import os
import shutil
import tempfile
import time
from fcntl import LOCK_EX, LOCK_NB, flock
from pathlib import Path
from typing import Final

NAME: Final = "medmost-private-"
YOUNG: Final = 10.0
"""Seconds within which a new folder has been locked by the process that made it."""


class PrivateFolder(tempfile.TemporaryDirectory[str]):
    """Opens to its owner only, and goes with its block. The next one deletes those of killed processes."""

    def __init__(self) -> None:
        delete_left_behind()
        super().__init__(prefix=NAME)  # made with 0700
        self._lock = os.open(self.name, os.O_RDONLY)
        flock(self._lock, LOCK_EX)

    def cleanup(self) -> None:
        super().cleanup()
        os.close(self._lock)


def delete_left_behind() -> None:
    """Deletes our folders whose process has ended without doing so: nobody holds their lock."""
    for folder in Path(tempfile.gettempdir()).glob(f"{NAME}*"):
        try:
            lock = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        except OSError:  # somebody else's, or gone by now
            continue
        try:
            found = os.fstat(lock)
            if found.st_uid == os.geteuid() and time.time() - found.st_mtime > YOUNG:
                flock(lock, LOCK_EX | LOCK_NB)
                shutil.rmtree(folder, ignore_errors=True)
        except BlockingIOError:  # its process is at work
            continue
        finally:
            os.close(lock)
