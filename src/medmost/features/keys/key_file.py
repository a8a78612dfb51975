"""The file of an outside key, and its exchange for another without a moment in which neither is there."""

from __future__ import annotations

import base64
import binascii
import os
import secrets
import time
from pathlib import Path

from medmost.domain.errors import Fatal
from medmost.files.access import reason, write_new

SIZE = 32


class KeyFile:
    """`path`: the file that the settings name. The next key lies beside it until it takes its place."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.next = path.with_name(f"{path.name}.next")

    def prepare(self) -> bytes:
        """Returns the next key: the one that was prepared before a change was cut off, or a fresh one.

        Raises:
            Fatal: the folder takes no file.
        """
        try:
            if self.next.exists():
                prepared = _read(self.next)
                if prepared is not None:
                    return prepared
                self.next.unlink()  # cut off while it was written: nothing lies under it
            secret = secrets.token_bytes(SIZE)
            write_new(self.next, base64.b64encode(secret) + b"\n")
            _sync_folder(self.next.parent)
        except OSError as error:
            raise _unwritable(self.next, error) from error
        return secret

    def former(self) -> list[bytes]:
        """Returns the keys that lay in this file before and are still beside it, the newest first."""
        files = sorted(self.path.parent.glob(f"{self.path.name}.before-*"), reverse=True)
        return [secret for file in files if (secret := _read(file)) is not None]

    def replace(self) -> Path:
        """Puts the next key in place and returns where the former one lies now."""
        kept = self.path.with_name(f"{self.path.name}.before-{time.strftime('%Y%m%d-%H%M%S')}")
        try:
            kept.unlink(missing_ok=True)
            os.link(self.path, kept)
            self.next.replace(self.path)
            _sync_folder(self.path.parent)
        except OSError as error:
            raise _unwritable(self.path, error) from error
        return kept


def _read(path: Path) -> bytes | None:
    try:
        secret = base64.b64decode(path.read_bytes().strip(), validate=True)
    except binascii.Error:
        return None
    return secret if len(secret) == SIZE else None


def _sync_folder(folder: Path) -> None:
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def _unwritable(path: Path, error: OSError) -> Fatal:
    ru, en = reason(path, error, ours=True)
    return Fatal(
        "MM-KEY-FILE",
        f"Файл ключа не заменить: {ru}. Новый ключ можно назвать самому: medmost key rotate --to",
        f"the key file cannot be replaced: {en}. You can name a new key yourself: medmost key rotate --to",
    )
