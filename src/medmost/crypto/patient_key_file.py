"""The file of the patients' keys.

It lies beside the state and in no copy of it: without it no copy shows a patient.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Iterable
from pathlib import Path

import msgspec

from medmost.crypto.patient_keys import PeopleKeys
from medmost.domain.errors import Fatal
from medmost.files.access import hand_over, reason


class PeopleFile:
    """`keys`: what the file holds."""

    def __init__(self, path: Path, keys: PeopleKeys) -> None:
        self.path, self.keys = path, keys
        self._one_at_a_time = threading.Lock()

    @classmethod
    def read(cls, path: Path) -> PeopleFile | None:
        """Returns None where there is no such file.

        Raises Fatal MM-KEY-PEOPLE for one that is damaged or closed.
        """
        try:
            return cls(path, msgspec.msgpack.decode(path.read_bytes(), type=PeopleKeys))
        except FileNotFoundError:
            return None
        except ValueError as error:
            raise wrong_file(f"{path} повреждён", f"{path} is damaged") from error
        except OSError as error:
            raise wrong_file(*reason(path, error, ours=True)) from error

    @classmethod
    def create(cls, path: Path) -> PeopleFile:
        """Raises OSError where the folder takes no file."""
        made = cls(path, PeopleKeys.fresh())
        made._write(made.keys)
        return made

    def destroy(self, ways: Iterable[str]) -> None:
        """Gives these keys up, here and in the file, whose former contents are overwritten. Raises Fatal."""
        with self._one_at_a_time:
            keys = self.keys.without(ways)
            if keys is self.keys:
                return
            try:
                self._write(keys)
            except OSError as error:
                raise wrong_file(*reason(self.path, error, ours=True)) from error
            self.keys = keys

    def _write(self, keys: PeopleKeys) -> None:
        """The new contents are on the disk before the former ones go."""
        fresh = self.path.with_name(f"{self.path.name}.new")
        fresh.unlink(missing_ok=True)
        _fill(os.open(fresh, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), msgspec.msgpack.encode(keys))
        hand_over(fresh)
        former = os.open(self.path, os.O_WRONLY) if self.path.exists() else None
        fresh.replace(self.path)
        folder = os.open(self.path.parent, os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)
        if former is not None:
            _fill(former, bytes(os.fstat(former).st_size))


def _fill(descriptor: int, body: bytes) -> None:
    with os.fdopen(descriptor, "wb") as file:
        file.write(body)
        file.flush()
        os.fsync(file.fileno())


def wrong_file(ru: str, en: str) -> Fatal:
    return Fatal(
        "MM-KEY-PEOPLE",
        f"Нет ключей пациентов: {ru}. Верните файл из его копии",
        f"the patients' keys are not there: {en}. Bring the file back from its copy",
    )
