"""An SQLite database that runs each unit of work on the test's own thread."""

import asyncio
import sqlite3
import tempfile
from collections.abc import Callable, Generator
from concurrent.futures import Executor
from contextlib import closing
from functools import cache
from pathlib import Path
from typing import Any

from medmost.store.backends.sqlite import WRITER_CACHE, SqliteDatabase
from medmost.store.database import Work
from medmost.store.schema import upgrade


class _Completed[T](asyncio.Future[T]):
    """A completed future that still lets other tasks run when it is awaited."""

    def __await__(self) -> Generator[None, None, T]:
        yield
        return self.result()


class InlineExecutor(Executor):
    """An executor for `run_in_executor` that runs work immediately in the caller's thread.

    It returns an asyncio future, which the event loop uses as it is. A concurrent future would have to wake
    the loop through its socket.
    """

    def submit[T](self, fn: Callable[..., T], /, *args: Any, **kwargs: Any) -> Any:
        done: _Completed[T] = _Completed()
        try:
            done.set_result(fn(*args, **kwargs))
        except Exception as error:
            done.set_exception(error)
        return done


@cache
def empty_database() -> bytes:
    """Return the contents of an empty, migrated database file. Each environment starts with a copy."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "state.db"
        upgrade.upgrade(path)
        with closing(sqlite3.connect(path)) as connection:
            connection.execute("PRAGMA journal_mode = delete")
        return path.read_bytes()


class InlineDatabase(SqliteDatabase):
    """A database whose reads and writes never overlap, so they can share a connection and its caches."""

    def __init__(self, path: Path) -> None:
        super().__init__(path, InlineExecutor())

    def _open(self) -> None:
        if self.path.exists():  # a test may have replaced or damaged it, so open it as in production
            super()._open()
            return
        self.path.write_bytes(empty_database())
        self._writer = self._reader = self._connect(WRITER_CACHE)
        self._writer.execute("PRAGMA synchronous = off")

    def _run_read[T](self, work: Work[T]) -> T:
        connection = self._open_connection(self._reader)
        changes = connection.total_changes
        result = super()._run_read(work)
        assert connection.total_changes == changes, "a read transaction has modified the database"
        return result
