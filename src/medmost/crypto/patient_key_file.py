"""The file that stores the patient keys.

It is stored separately from the database and is not included in backups. Without it, the patient data in a
backup cannot be decrypted.
"""

import fcntl
import io
import os
import secrets
import tempfile
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import BinaryIO

import msgspec

from medmost.crypto import key_tree
from medmost.crypto.key_tree import KeyTree
from medmost.crypto.patient_keys import PatientKeys
from medmost.domain.errors import Fatal
from medmost.files.access import inherit_owner, reason
from medmost.translation import Message
from medmost.translation import gettext as _


class _LegacyFile(msgspec.Struct):
    """The MessagePack format of releases 0.2.0 and 0.3.0: every stored secret, keyed by its path."""

    name: str
    branches: dict[str, bytes]


class PatientKeyFile:
    """The patient key file at `path`, with its contents in `keys`. Several processes may share the file.

    Attributes:
        unsaved: The error that prevented the last `destroy` from updating the file, if there was one.
    """

    def __init__(self, path: Path, file: BinaryIO) -> None:
        self.path = path
        self._legacy_image = _converted(file)  # only for a read-only file, which cannot be rewritten
        tree = KeyTree(file if self._legacy_image is None else io.BytesIO(self._legacy_image))
        self.keys = PatientKeys(tree.name, self._open_tree, tree.secret(""))
        self.unsaved: Fatal | None = None
        self._lock = threading.Lock()

    @classmethod
    def read(cls, path: Path) -> PatientKeyFile | None:
        """Load the file, or return None if it does not exist.

        Raises:
            Fatal MM-KEY-PEOPLE: The file is corrupt or unreadable.
        """
        with suppress(OSError):  # a read-only file is converted in memory instead
            _convert(path)
        try:
            with _locked(path, exclusive=False) as file:
                return cls(path, file)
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
                image = key_tree.build(secrets.token_hex(8), {"": secrets.token_bytes(32)})
                _replace(path, image)
                key_file = cls(path, io.BytesIO(image))
        return key_file

    def check_writable(self) -> None:
        """Raise Fatal (MM-KEY-READONLY) if keys could not be removed from the file."""
        try:
            with _locked(self.path, exclusive=True), tempfile.TemporaryFile(dir=self.path.parent):
                pass
        except OSError as error:
            raise _not_writable(self.path, error) from error

    def destroy(self, key_paths: Iterable[str]) -> None:
        """Destroy the keys at these paths in memory and in the file.

        Every process calls this after an erasure. If the file cannot be updated, the failure is logged and
        stored in `unsaved`, and the next erasure or start tries again.
        """
        with self._lock:
            paths = self.keys.destroyed.union(key_paths)
            if paths == self.keys.destroyed and self.unsaved is None:
                return
            self.unsaved = None
            try:
                self._remove_from_file(paths)
            except OSError as error:
                self.unsaved = _not_writable(self.path, error)
            except Fatal as error:
                self.unsaved = error
            self.keys = PatientKeys(self.keys.name, self._open_tree, None, paths)
            if self.unsaved is not None:
                import structlog  # slow to import

                structlog.get_logger().error(
                    "an erased patient's key remains in the key file",
                    code=self.unsaved.code,
                    reason=self.unsaved.en,
                )

    def _remove_from_file(self, paths: frozenset[str]) -> None:
        """Destroy the keys that are still in the file. That needs no write access if there are none."""
        with self._open_tree() as tree:
            if tree.is_applied(paths) or (self._legacy_image and not self._remaining(tree, paths)):
                return
        try:
            _convert(self.path)
            self._legacy_image = None
            with _locked(self.path, exclusive=True) as file:
                tree = self._own_tree(file)
                for path in self._remaining(tree, paths):
                    tree.destroy(path)
                tree.mark_applied(paths)
        except OSError:
            with _locked(self.path, exclusive=False) as file:  # another process may have destroyed them
                if self._remaining(self._own_tree(file), paths):
                    raise

    def _remaining(self, tree: KeyTree, paths: frozenset[str]) -> list[str]:
        unchecked = paths - self.keys.destroyed if tree.is_applied(self.keys.destroyed) else paths
        return [path for path in sorted(unchecked) if tree.secret(path) is not None]

    @contextmanager
    def _open_tree(self) -> Iterator[KeyTree]:
        if (image := self._legacy_image) is not None:
            yield KeyTree(io.BytesIO(image))
            return
        try:
            with _locked(self.path, exclusive=False) as file:
                yield self._own_tree(file)
        except OSError as error:
            raise patient_keys_error(reason(self.path, error, internal=True)) from error

    def _own_tree(self, file: BinaryIO) -> KeyTree:
        image = _converted(file)
        tree = KeyTree(file if image is None else io.BytesIO(image))
        if tree.name != self.keys.name:
            raise patient_keys_error(_(t"{self.path} belongs to another database"))
        return tree


@contextmanager
def _locked(path: Path, *, exclusive: bool) -> Iterator[BinaryIO]:
    """Open and lock the file. If it was replaced while waiting for the lock, open the new one instead."""
    while True:
        with path.open("r+b") if exclusive else path.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_EX if exclusive else fcntl.LOCK_SH)
            if os.path.samestat(os.fstat(file.fileno()), path.stat()):
                try:
                    yield file
                except ValueError as error:
                    raise patient_keys_error(_(t"{path} is damaged")) from error
                return


@contextmanager
def _directory(path: Path) -> Iterator[int]:
    descriptor = os.open(path.parent, os.O_RDONLY)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _is_legacy(file: BinaryIO) -> bool:
    return file.read(len(key_tree.MAGIC)) != key_tree.MAGIC


def _converted(file: BinaryIO) -> bytes | None:
    """Return the contents of a newly opened file in the current format, or None if it has that format."""
    if not _is_legacy(file):
        return None
    file.seek(0)
    legacy = msgspec.msgpack.decode(file.read(), type=_LegacyFile)
    return key_tree.build(legacy.name, legacy.branches)


def _convert(path: Path) -> None:
    """Replace a file in the previous format, and overwrite its contents."""
    with _locked(path, exclusive=False) as file:
        if not _is_legacy(file):
            return
    with _locked(path, exclusive=True) as file:
        if (image := _converted(file)) is not None:
            _replace(path, image)
            size = file.tell()
            file.seek(0)
            _write_and_sync(file, bytes(size))


def _replace(path: Path, image: bytes) -> None:
    """Replace the file atomically. The caller holds the lock, so any other temporary file is from a crash."""
    prefix = f"{path.name}.new"
    for leftover in path.parent.iterdir():
        if leftover.name == prefix or leftover.name.startswith(f"{prefix}-"):
            leftover.unlink(missing_ok=True)
    descriptor, name = tempfile.mkstemp(prefix=f"{prefix}-", dir=path.parent)
    temp_path = Path(name)
    try:
        with os.fdopen(descriptor, "wb") as file:
            _write_and_sync(file, image)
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
            t"keys cannot be removed from the patient key file: {message}. Make the file and its directory "
            t"writable"
        ),
    )


def patient_keys_error(message: Message) -> Fatal:
    return Fatal(
        "MM-KEY-PEOPLE", _(t"the patient keys are unavailable: {message}. Restore the file from its backup")
    )
