"""SQLite persistence for one system. Writes are committed in groups before responses are sent."""

import asyncio
import sqlite3
from collections.abc import Iterable
from pathlib import Path
from typing import Any

_SCHEMA = """
CREATE TABLE IF NOT EXISTS record (
  collection TEXT NOT NULL, id TEXT NOT NULL, version INTEGER NOT NULL, stamp INTEGER NOT NULL,
  origin TEXT, deleted INTEGER NOT NULL, body BLOB NOT NULL, PRIMARY KEY (collection, id)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS effect (n INTEGER PRIMARY KEY, line BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS answer (
  client TEXT NOT NULL, key TEXT NOT NULL, fingerprint TEXT NOT NULL, at REAL NOT NULL,
  status INTEGER NOT NULL, headers BLOB NOT NULL, body BLOB NOT NULL,
  PRIMARY KEY (client, key)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS subscription (
  id TEXT PRIMARY KEY, client TEXT NOT NULL, url TEXT NOT NULL, secret TEXT NOT NULL,
  collections BLOB NOT NULL, created REAL NOT NULL) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS outbox (
  id TEXT PRIMARY KEY, subscription TEXT NOT NULL, collection TEXT NOT NULL, body BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS file (
  owner TEXT NOT NULL, kind TEXT NOT NULL, name TEXT NOT NULL, body BLOB NOT NULL,
  PRIMARY KEY (owner, kind, name)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS meta (name TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;
"""
TABLES = ("record", "effect", "answer", "subscription", "outbox", "file", "meta")


class Storage:
    """A SQLite connection with group commit.

    After a write, the caller must await `committed()` before sending a response. All statements queued in one
    iteration of the event loop share a transaction. If `durable` is true, the database survives a killed
    process (WAL, synchronous=NORMAL).
    """

    def __init__(self, path: Path, *, durable: bool) -> None:
        self._connection = sqlite3.connect(path, isolation_level=None)
        self._connection.execute("PRAGMA journal_mode=WAL")
        self._connection.execute(f"PRAGMA synchronous={'NORMAL' if durable else 'OFF'}")
        self._connection.executescript(f"BEGIN; {_SCHEMA} COMMIT;")
        self._pending: list[tuple[str, tuple[Any, ...]]] = []
        self._waiters: list[asyncio.Future[None]] = []

    def write(self, sql: str, values: tuple[Any, ...] = ()) -> None:
        """Queue a statement for the next transaction."""
        self._pending.append((sql, values))

    def put_meta(self, name: str, value: bytes) -> None:
        """Queue a write of a metadata value."""
        self.write("INSERT OR REPLACE INTO meta VALUES (?, ?)", (name, value))

    def meta(self, name: str) -> bytes | None:
        """Return a metadata value, or None if it does not exist."""
        rows = self.read("SELECT value FROM meta WHERE name = ?", (name,))
        return bytes(rows[0][0]) if rows else None

    async def committed(self) -> None:
        """Wait until all queued statements are committed, and propagate any SQLite error."""
        if not self._pending:
            return
        loop = asyncio.get_running_loop()
        if not self._waiters:
            loop.call_soon(self._commit_group)
        waiter = loop.create_future()
        self._waiters.append(waiter)
        await waiter

    def _commit_group(self) -> None:
        waiters = self._waiters
        self._waiters = []
        failure: sqlite3.Error | None = None
        try:
            self.flush()
        except sqlite3.Error as error:
            failure = error
        for waiter in waiters:
            if waiter.done():
                continue  # the request was canceled while it was waiting
            if failure is None:
                waiter.set_result(None)
            else:
                waiter.set_exception(failure)

    def flush(self) -> None:
        """Commit the queued statements immediately."""
        pending = self._pending
        self._pending = []
        if not pending:
            return
        execute = self._connection.execute
        execute("BEGIN")
        try:
            for sql, values in pending:
                execute(sql, values)
        except sqlite3.Error:
            execute("ROLLBACK")
            raise
        execute("COMMIT")

    def write_many(self, sql: str, rows: Iterable[tuple[Any, ...]]) -> None:
        """Execute a statement for many rows in a separate transaction."""
        self.flush()
        self._connection.execute("BEGIN")
        self._connection.executemany(sql, rows)
        self._connection.execute("COMMIT")

    def read(self, sql: str, values: tuple[Any, ...] = ()) -> list[tuple[Any, ...]]:
        """Commit the queued statements, then run a query and return its rows."""
        self.flush()
        return self._connection.execute(sql, values).fetchall()

    def close(self) -> None:
        """Commit the queued statements and close the database."""
        self.flush()
        self._connection.close()
