"""The file that stores the patient keys.

It is stored separately from the database and is not included in backups. Without it, the patient data in a
backup cannot be decrypted.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Iterable
from pathlib import Path

import msgspec

from medmost.crypto.patient_keys import PatientKeys
from medmost.domain.errors import Fatal
from medmost.files.access import inherit_owner, reason


class PatientKeyFile:
    """The patient key file at `path`, with its contents in `keys`."""

    def __init__(self, path: Path, keys: PatientKeys) -> None:
        self.path, self.keys = path, keys
        self._lock = threading.Lock()

    @classmethod
    def read(cls, path: Path) -> PatientKeyFile | None:
        """Load the file, or return None if it does not exist.

        Raises:
            Fatal MM-KEY-PEOPLE: The file is corrupt or unreadable.
        """
        try:
            return cls(path, msgspec.msgpack.decode(path.read_bytes(), type=PatientKeys))
        except FileNotFoundError:
            return None
        except ValueError as error:
            raise patient_keys_error(f"{path} повреждён", f"{path} is damaged") from error
        except OSError as error:
            raise patient_keys_error(*reason(path, error, ours=True)) from error

    @classmethod
    def create(cls, path: Path) -> PatientKeyFile:
        """Create the file with a new key tree.

        Raises:
            OSError: The file cannot be written.
        """
        key_file = cls(path, PatientKeys.fresh())
        key_file._write(key_file.keys)
        return key_file

    def destroy(self, key_paths: Iterable[str]) -> None:
        """Destroy the keys at these paths in memory and in the file, and overwrite its previous contents.

        Raises:
            Fatal: The file cannot be written.
        """
        with self._lock:
            keys = self.keys.without(key_paths)
            if keys is self.keys:
                return
            try:
                self._write(keys)
            except OSError as error:
                raise patient_keys_error(*reason(self.path, error, ours=True)) from error
            self.keys = keys

    def _write(self, keys: PatientKeys) -> None:
        """Replace the file atomically, then zero the previous contents once the new ones are on disk."""
        temp_path = self.path.with_name(f"{self.path.name}.new")
        temp_path.unlink(missing_ok=True)
        _write_and_sync(
            os.open(temp_path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), msgspec.msgpack.encode(keys)
        )
        inherit_owner(temp_path)
        previous_fd = os.open(self.path, os.O_WRONLY) if self.path.exists() else None
        temp_path.replace(self.path)
        directory_fd = os.open(self.path.parent, os.O_RDONLY)
        os.fsync(directory_fd)
        os.close(directory_fd)
        if previous_fd is not None:
            _write_and_sync(previous_fd, bytes(os.fstat(previous_fd).st_size))


def _write_and_sync(descriptor: int, body: bytes) -> None:
    with os.fdopen(descriptor, "wb") as file:
        file.write(body)
        file.flush()
        os.fsync(file.fileno())


def patient_keys_error(ru: str, en: str) -> Fatal:
    return Fatal(
        "MM-KEY-PEOPLE",
        f"Нет ключей пациентов: {ru}. Верните файл из его копии",
        f"the patient keys are unavailable: {en}. Restore the file from its backup",
    )
