"""The file that stores the patient keys.

It is stored separately from the database and is not included in backups. Without it, the patient data in a
backup cannot be decrypted.
"""

from __future__ import annotations

import fcntl
import os
import tempfile
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

import msgspec

from medmost.crypto.patient_keys import PatientKeys
from medmost.domain.errors import Fatal
from medmost.files.access import inherit_owner, reason
from medmost.translation import Message
from medmost.translation import gettext as _


class PatientKeyFile:
    """The patient key file at `path`, with its contents in `keys`. Several processes may share the file.

    Attributes:
        unsaved: The error that prevented the last `destroy` from updating the file, if there was one.
    """

    def __init__(self, path: Path, keys: PatientKeys) -> None:
        self.path, self.keys = path, keys
        self.unsaved: Fatal | None = None
        self._lock = threading.Lock()

    @classmethod
    def read(cls, path: Path) -> PatientKeyFile | None:
        """Load the file, or return None if it does not exist.

        Raises:
            Fatal MM-KEY-PEOPLE: The file is corrupt or unreadable.
        """
        try:
            with _locked(path, exclusive=False) as file:
                return cls(path, _decode(path, file))
        except FileNotFoundError:
            return None
        except OSError as error:
            raise patient_keys_error(reason(path, error, internal=True)) from error

    @classmethod
    def create(cls, path: Path) -> PatientKeyFile:
        """Create the file with a new key tree, or load it if another process has just created it.

        Raises:
            OSError: The file cannot be written.
        """
        with _directory(path) as directory:
            fcntl.flock(directory, fcntl.LOCK_EX)
            key_file = cls.read(path)
            if key_file is None:
                key_file = cls(path, PatientKeys.fresh())
                _replace(path, key_file.keys)
        return key_file

    def check_writable(self) -> None:
        """Raise Fatal (MM-KEY-READONLY) if keys could not be removed from the file."""
        try:
            with _locked(self.path, exclusive=True), tempfile.TemporaryFile(dir=self.path.parent):
                pass
        except OSError as error:
            raise _not_writable(self.path, error) from error

    def destroy(self, key_paths: Iterable[str]) -> None:
        """Destroy the keys at these paths in memory and in the file, and overwrite its previous contents.

        Every process calls this after an erasure. If the file cannot be updated, the failure is logged and
        stored in `unsaved`, and the next erasure or start tries again.
        """
        paths = list(key_paths)
        with self._lock:
            keys = self.keys.without(paths)
            if keys is self.keys and self.unsaved is None:
                return
            self.keys, self.unsaved = keys, None
            try:
                self._remove_from_file(paths)
            except OSError as error:
                self.unsaved = _not_writable(self.path, error)
            except Fatal as error:
                self.unsaved = error
            if self.unsaved is not None:
                import structlog  # slow to import

                structlog.get_logger().error(
                    "an erased patient's key remains in the key file",
                    code=self.unsaved.code,
                    reason=self.unsaved.en,
                )

    def _remove_from_file(self, paths: list[str]) -> None:
        """Remove the keys from the file's current contents, so that no other process's erasure is undone."""
        for exclusive in (False, True):  # no write access is needed if another process has removed them
            with _locked(self.path, exclusive=exclusive) as file:
                stored = _decode(self.path, file)
                if stored.name != self.keys.name:
                    raise patient_keys_error(_("{path} belongs to another database").format(path=self.path))
                remaining = stored.without(paths)
                if remaining is stored:
                    return
                if exclusive:
                    _replace(self.path, remaining)
                    size = file.tell()
                    file.seek(0)
                    _write_and_sync(file, bytes(size))


@contextmanager
def _locked(path: Path, *, exclusive: bool) -> Iterator[BinaryIO]:
    """Open and lock the file. If it was replaced while waiting for the lock, open the new one instead."""
    while True:
        with path.open("r+b") if exclusive else path.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_EX if exclusive else fcntl.LOCK_SH)
            if os.path.samestat(os.fstat(file.fileno()), path.stat()):
                yield file
                return


@contextmanager
def _directory(path: Path) -> Iterator[int]:
    descriptor = os.open(path.parent, os.O_RDONLY)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _decode(path: Path, file: BinaryIO) -> PatientKeys:
    try:
        return msgspec.msgpack.decode(file.read(), type=PatientKeys)
    except ValueError as error:
        raise patient_keys_error(_("{path} is damaged").format(path=path)) from error


def _replace(path: Path, keys: PatientKeys) -> None:
    """Replace the file atomically. The caller holds the lock, so any other temporary file is from a crash."""
    prefix = f"{path.name}.new"
    for leftover in path.parent.iterdir():
        if leftover.name == prefix or leftover.name.startswith(f"{prefix}-"):
            leftover.unlink(missing_ok=True)
    descriptor, name = tempfile.mkstemp(prefix=f"{prefix}-", dir=path.parent)
    temp_path = Path(name)
    try:
        with os.fdopen(descriptor, "wb") as file:
            _write_and_sync(file, msgspec.msgpack.encode(keys))
        inherit_owner(temp_path)
        temp_path.replace(path)
    except OSError:
        temp_path.unlink(missing_ok=True)
        raise
    with _directory(path) as directory:
        os.fsync(directory)


def _write_and_sync(file: BinaryIO, body: bytes) -> None:
    file.write(body)
    file.flush()
    os.fsync(file.fileno())


def _not_writable(path: Path, error: OSError) -> Fatal:
    message = reason(path, error, internal=True)
    return Fatal(
        "MM-KEY-READONLY",
        _(
            "keys cannot be removed from the patient key file: {reason}. "
            "Make the file and its directory writable"
        ).format(reason=message),
    )


def patient_keys_error(message: Message) -> Fatal:
    return Fatal(
        "MM-KEY-PEOPLE",
        _("the patient keys are unavailable: {reason}. Restore the file from its backup").format(
            reason=message
        ),
    )
