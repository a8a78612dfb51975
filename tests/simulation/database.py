"""SQLite settings for simulations.

Processes crash but power never fails, so commits are not synced to disk.
"""

import sqlite3
import tempfile
from pathlib import Path

PRAGMAS = (
    "journal_mode = memory",
    "synchronous = off",
    "cache_size = -8000",
    "temp_store = memory",
    "locking_mode = exclusive",
)


def open_connection(path: Path) -> sqlite3.Connection:
    """Open the single connection for reads and writes. Transactions run inline, so they never overlap.

    No other thread can release a lock, so waiting for one would only make the run hang.
    """
    database = sqlite3.connect(
        path, timeout=0, isolation_level=None, check_same_thread=False, cached_statements=1000
    )
    for pragma in PRAGMAS:
        database.execute("PRAGMA " + pragma)
    return database


def memory_directory() -> tempfile.TemporaryDirectory[str]:
    """Return a temporary directory, in memory if possible, because the simulation needs no durability."""
    memory = Path("/dev/shm")  # noqa: S108  # a private directory is created inside it
    return tempfile.TemporaryDirectory(prefix="medmost-history-", dir=memory if memory.is_dir() else None)
