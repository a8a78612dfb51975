"""The SQLite backend, with one write connection and several read connections on separate threads.

There is exactly one writer because SQLite 3.40 has a WAL bug with multiple writers. A unit of work is a plain
function that takes a cursor-like transaction. The caller awaits it without blocking the event loop.
"""

import asyncio
import sqlite3
from collections.abc import Callable
from concurrent.futures import Executor, ThreadPoolExecutor
from contextlib import closing
from contextvars import copy_context
from functools import partial
from pathlib import Path
from traceback import clear_frames

from medmost.domain.errors import Unusable
from medmost.files.access import inherit_owner, make_directory
from medmost.store import rollback
from medmost.store.backends.sqlite_backup import back_up
from medmost.store.backends.sqlite_errors import damaged, is_io_error, translate_file_error
from medmost.store.database import READER, Database, Reader, Work, close_on_threads
from medmost.store.schema import upgrade

WRITER_CACHE = 24_576
READER_CACHE = 8_192
"""Page cache sizes in KiB. Other pages come from the OS cache, at a microsecond or two per page."""

MAX_STARTUP_CHECK_BYTES = 64 * 1024**2
"""The largest database, in bytes, that is checked at startup. Larger ones are checked in the background."""


class SqliteDatabase(Database):
    """A database in an SQLite file. Simulations pass an `executor` that runs units of work inline."""

    def __init__(self, path: Path, executor: Executor | None = None) -> None:
        self.path = path
        self._writer_thread = executor or ThreadPoolExecutor(1, thread_name_prefix="state-writer")
        self._reader_thread = executor or ThreadPoolExecutor(1, thread_name_prefix="state-reader")
        self._other_threads = {
            reader: ThreadPoolExecutor(1, thread_name_prefix=f"state-{reader.name.lower()}")
            for reader in (Reader.OPERATIONS, Reader.LONG)
            if executor is None
        }
        self._other_readers: dict[Reader, sqlite3.Connection] = {}
        self._writer: sqlite3.Connection | None = None
        self._reader: sqlite3.Connection | None = None
        # Set after an I/O error during a write, because the contents of the disk are then unknown.
        self._failed: Unusable | None = None

    async def open(self) -> SqliteDatabase:
        """Migrate, open and check the database file.

        Raises:
            Fatal: The file is corrupt, or its schema is newer than this program.
        """
        loop = asyncio.get_running_loop()
        try:
            await loop.run_in_executor(self._writer_thread, self._translate_errors, self._open)
        except Exception:
            await self.close()
            raise
        return self

    def _open(self) -> None:
        make_directory(self.path.parent)
        new = not self.path.exists()
        upgrade.upgrade(self.path)
        if new:
            self.path.chmod(0o600)
            inherit_owner(self.path)
        self._writer = self._connect(WRITER_CACHE)
        self._reader = self._connect_reader()
        if self.path.stat().st_size <= MAX_STARTUP_CHECK_BYTES:
            self._check(self._writer)

    def _check(self, connection: sqlite3.Connection) -> None:
        if connection.execute("PRAGMA quick_check(1)").fetchone()[0] != "ok":
            raise damaged(self.path)

    async def check(self) -> None:
        def check_file() -> None:
            with closing(self._connect(READER_CACHE)) as connection:
                self._check(connection)

        await asyncio.to_thread(self._translate_errors, check_file)

    def _connect_reader(self) -> sqlite3.Connection:
        connection = self._connect(READER_CACHE)
        connection.execute("PRAGMA query_only = on")
        return connection

    def _connect(self, cache: int) -> sqlite3.Connection:
        connection = sqlite3.connect(self.path, isolation_level=None, check_same_thread=False, timeout=30)
        try:
            self._configure(connection, cache)
        except Exception:
            connection.close()
            raise
        return connection

    def _configure(self, connection: sqlite3.Connection, cache: int) -> None:
        for pragma in (
            "journal_mode = wal",
            "synchronous = full",
            "wal_autocheckpoint = 10000",
            f"cache_size = -{cache}",
            "temp_store = memory",
            "secure_delete = on",
        ):
            connection.execute("PRAGMA " + pragma)
        if connection.execute("PRAGMA journal_mode").fetchone()[0] != "wal":
            raise damaged(self.path)  # SQLite silently retains the previous mode after a disk error

    async def write[T](self, work: Work[T]) -> T:
        """Run `work` in a transaction. Commit if it returns, and roll back if it raises an exception.

        Raises:
            Unusable: The file is corrupt or cannot be written. After an I/O error, all later writes fail too,
                because a successful fsync cannot be trusted after a failed one.
        """
        context = copy_context()  # the journal reads the caller's context variables

        def run() -> T:
            return self._translate_errors(lambda: context.run(lambda: self._transaction(work)))

        return await asyncio.get_running_loop().run_in_executor(self._writer_thread, run)

    def _transaction[T](self, work: Work[T]) -> T:
        connection = self._open_connection(self._writer)
        if self._failed is not None:
            raise self._failed
        try:
            connection.execute("BEGIN IMMEDIATE")
            if self.keys is not None:
                self.keys.refresh(connection)
            changes = connection.total_changes
            files = self.recovery_files
            result = work(connection)
            tracked = files is not None and connection.total_changes != changes
            position = rollback.query_position(connection, self.writer)() if tracked else None
            connection.execute("COMMIT")
        except BaseException as error:
            if is_io_error(error):
                self._failed = translate_file_error(self.path, error)
            if connection.in_transaction:
                connection.execute("ROLLBACK")
            _release_cursors(error)
            raise
        if files is not None:
            files.save_position(position)
        return result

    async def read[T](self, work: Work[T]) -> T:
        """Run `work` on a consistent snapshot without waiting for the writer. Errors are as for `write`."""
        reader = READER.get()
        thread = self._other_threads.get(reader)
        run = self._run_read if thread is None else partial(self._run_other_read, reader)
        return await asyncio.get_running_loop().run_in_executor(
            thread or self._reader_thread, copy_context().run, partial(self._translate_errors, run, work)
        )

    def _translate_errors[T](self, run: Callable[..., T], *args: Work[T]) -> T:
        """Call `run` and translate file errors to Unusable. Other errors are bugs and propagate unchanged."""
        try:
            return run(*args)
        except sqlite3.Error as error:
            file_error = translate_file_error(self.path, error)
            if file_error is None:
                raise
            raise file_error from error

    def _run_read[T](self, work: Work[T]) -> T:
        return self._read_snapshot(self._open_connection(self._reader), work)

    def _run_other_read[T](self, reader: Reader, work: Work[T]) -> T:
        self._open_connection(self._writer)  # a database that is not open must not be created
        if reader not in self._other_readers:
            self._other_readers[reader] = self._connect_reader()
        try:
            return self._read_snapshot(self._other_readers[reader], work)
        finally:
            if reader is Reader.LONG:
                self._close_other_reader(reader)

    def _close_other_reader(self, reader: Reader) -> None:
        if (connection := self._other_readers.pop(reader, None)) is not None:
            connection.close()

    def _read_snapshot[T](self, connection: sqlite3.Connection, work: Work[T]) -> T:
        while True:
            connection.execute("BEGIN")
            keys = None
            try:
                if self.keys is not None:
                    self.keys.refresh(connection)
                    keys = self.keys.version
                result = work(connection)
            except BaseException as error:
                _release_cursors(error)
                if keys in (None, self.keys_version()):
                    raise
            else:
                if keys in (None, self.keys_version()):
                    return result
            finally:
                connection.execute("ROLLBACK")
            # The keys changed during the read, so the result may be incomplete. Retry.

    def _open_connection(self, connection: sqlite3.Connection | None) -> sqlite3.Connection:
        if connection is None:
            raise RuntimeError("the state database is not open")
        return connection

    async def release_cache(self) -> None:
        for thread, connection in ((self._writer_thread, self._writer), (self._reader_thread, self._reader)):
            shrink = partial(self._open_connection(connection).execute, "PRAGMA shrink_memory")
            await asyncio.get_running_loop().run_in_executor(thread, shrink)
        if (operations := self._other_threads.get(Reader.OPERATIONS)) is not None:
            await asyncio.get_running_loop().run_in_executor(
                operations, self._close_other_reader, Reader.OPERATIONS
            )

    async def backup(self, target: Path) -> None:
        """Write a consistent copy through a separate connection, so that writes continue meanwhile.

        Raises:
            Fatal: The copy cannot be written.
        """
        await asyncio.to_thread(back_up, self.path, target)

    async def close(self) -> None:
        """Close each connection on the thread that uses it, so that a running query finishes first."""

        def close_reader() -> None:
            if self._reader is not None:
                self._reader.close()
            self._reader = None

        def close_writer() -> None:
            if self._writer is not None:
                self._writer.close()
            self._writer = None

        closers: dict[Executor, Callable[[], None]] = {self._reader_thread: close_reader}
        for reader, thread in self._other_threads.items():
            closers[thread] = partial(self._close_other_reader, reader)
        await close_on_threads(closers)
        await close_on_threads({self._writer_thread: close_writer})


def _release_cursors(error: BaseException) -> None:
    """Release the cursors in the traceback. A partly read cursor would pin later reads to an old snapshot."""
    clear_frames(error.__traceback__)
