"""Identify a file so that a copy of it has another ID, while `chown` and `chmod` change nothing."""

import os
import struct
from pathlib import Path
from typing import Final

# From statx(2), whose structure has the same layout on all architectures.
_AT_FDCWD: Final = -100
_STATX_BTIME: Final = 0x800
_STATX_BYTES: Final = 256
_BTIME_OFFSET: Final = 80


def file_id(path: Path) -> str:
    """Return an ID based on the file's creation time, which no copying tool can preserve.

    If the file system does not record that time, use the inode number and the modification time.

    Raises:
        OSError: The file is not accessible.
    """
    status = path.stat()
    created_ns = _creation_time_ns(path)
    return f"{created_ns:x}" if created_ns else f"{status.st_ino:x}-{status.st_mtime_ns:x}"


def _creation_time_ns(path: Path) -> int | None:
    import ctypes  # the standard library has no wrapper for statx, and only PostgreSQL installations need it

    statx = getattr(ctypes.CDLL(None), "statx", None)
    result = ctypes.create_string_buffer(_STATX_BYTES)
    if statx is None or statx(_AT_FDCWD, os.fsencode(path), 0, _STATX_BTIME, result) != 0:
        return None
    (available,) = struct.unpack_from("=I", result)
    seconds, nanoseconds = struct.unpack_from("=qI", result, _BTIME_OFFSET)
    return seconds * 10**9 + nanoseconds if available & _STATX_BTIME else None
