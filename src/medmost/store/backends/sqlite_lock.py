"""The lock file that restricts an SQLite state database to one writing process."""

import asyncio
import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import structlog

from medmost.domain.errors import Fatal
from medmost.files.access import inherit_owner, make_directory, reason
from medmost.translation import gettext as _

UPDATES = b"updates"
"""The contents of the lock file while its holder is upgrading the database."""
COMMAND = b"command"
"""The contents of the lock file if its holder is a single command, which releases it soon."""
RETRY_SECONDS = 0.02
MAX_UNMARKED_ATTEMPTS = 50
"""A command marks the file just after locking it, so an unmarked file is checked several times."""

log = structlog.get_logger()


class StateLock:
    """An exclusive lock on an SQLite state database."""

    def __init__(self, state: Path) -> None:
        self._path = _file(state)
        self._handle: int | None = None

    def acquire(self, *, for_command: bool = False) -> None:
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
            raise Fatal("MM-STATE-WRITE", reason(self._path, error, internal=True)) from error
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
                    _(
                        "another medmost process is upgrading the database, which can take several minutes: "
                        "try again later"
                    ),
                ) from None
            raise Fatal(
                "MM-STATE-BUSY",
                _("another medmost process has the database open: stop it or send the command to it"),
            ) from None
        os.ftruncate(handle, 0)  # a killed process may have left its marker
        if for_command:
            with suppress(OSError):  # a full disk must not prevent commands that only read
                os.write(handle, COMMAND)
        self._handle = handle

    async def take_after_commands(self) -> None:
        """Acquire the lock, waiting for as long as commands hold it.

        Raises:
            Fatal: As in `acquire`, if the holder is not a command.
        """
        unmarked_attempts = 0
        logged = False
        while True:
            try:
                self.acquire()
                return
            except Fatal as error:
                if error.code != "MM-STATE-BUSY":
                    raise
                held_by_command = self._path.read_bytes().endswith(COMMAND)
                unmarked_attempts = 0 if held_by_command else unmarked_attempts + 1
                if unmarked_attempts >= MAX_UNMARKED_ATTEMPTS:
                    raise
            if held_by_command and not logged:
                log.info("waiting for a command to release the database")
                logged = True
            await asyncio.sleep(RETRY_SECONDS)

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
    holder = file.read_bytes()
    file.write_bytes(UPDATES + holder)
    try:
        yield
    finally:
        file.write_bytes(holder)


def _file(state: Path) -> Path:
    return state.with_name(state.name + ".lock")
