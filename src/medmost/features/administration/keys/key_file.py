"""Replace the master key file atomically, so that a valid key exists at all times."""

import base64
import binascii
import os
import secrets
import time
from pathlib import Path

from medmost.domain.errors import Fatal
from medmost.files.access import reason, write_new
from medmost.translation import gettext as _

KEY_BYTES = 32


class KeyFile:
    """The master key file at the configured `path`. The next key is staged in the same directory."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.next = path.with_name(f"{path.name}.next")

    def prepare(self) -> bytes:
        """Return the next key. Reuse the key from an interrupted rotation, or generate a new one.

        Raises:
            Fatal: If the directory is not writable.
        """
        try:
            if self.next.exists():
                prepared = _read_key(self.next)
                if prepared is not None:
                    return prepared
                self.next.unlink()  # the write was interrupted, so nothing is encrypted with this key
            secret = secrets.token_bytes(KEY_BYTES)
            write_new(self.next, base64.b64encode(secret) + b"\n")
            _fsync_directory(self.next.parent)
        except OSError as error:
            raise _write_error(self.next, error) from error
        return secret

    def previous_keys(self) -> list[bytes]:
        """Return the previous keys that are still stored in the directory, newest first."""
        files = sorted(self.path.parent.glob(f"{self.path.name}.before-*"), reverse=True)
        return [secret for file in files if (secret := _read_key(file)) is not None]

    def replace(self) -> Path:
        """Activate the next key, and return the path at which the previous key was saved."""
        backup_path = self.path.with_name(f"{self.path.name}.before-{time.strftime('%Y%m%d-%H%M%S')}")
        try:
            backup_path.unlink(missing_ok=True)
            os.link(self.path, backup_path)
            self.next.replace(self.path)
            _fsync_directory(self.path.parent)
        except OSError as error:
            raise _write_error(self.path, error) from error
        return backup_path


def _read_key(path: Path) -> bytes | None:
    try:
        secret = base64.b64decode(path.read_bytes().strip(), validate=True)
    except binascii.Error:
        return None
    return secret if len(secret) == KEY_BYTES else None


def _fsync_directory(folder: Path) -> None:
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def _write_error(path: Path, error: OSError) -> Fatal:
    message = reason(path, error, internal=True)
    return Fatal(
        "MM-KEY-FILE",
        _(t"the key file cannot be replaced: {message}. To specify a new key, use medmost key rotate --to"),
    )
