"""The interface to the state database.

A unit of work is a plain function that receives a `Transaction` and runs as one transaction. The calling
coroutine waits for the result without blocking the event loop.

A backend with concurrent writers (`store.backends.postgresql`) may retry the function if its transaction
conflicts with another one. The function must therefore have no effects other than its database writes and its
return value.

Reads use separate connections (see `Reader`), so that a slow one delays only reads of its own type.
"""

import asyncio
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Executor
from contextlib import contextmanager
from contextvars import ContextVar
from enum import Enum, auto
from functools import cached_property
from pathlib import Path
from typing import Protocol

from medmost.store.grouped_work import BatchWork, GroupedWork
from medmost.store.recovery_files import Entry, RecoveryFiles
from medmost.store.transaction import Transaction

type Work[T] = Callable[[Transaction], T]
MAX_PAUSE_SECONDS = 30.0


class Reader(Enum):
    """A read connection, which has its own thread and runs one read at a time."""

    SYNC = auto()
    """Polling, webhooks, deliveries and bookings."""
    OPERATIONS = auto()
    """Pages, commands and monitoring. The connection is opened when it is first needed."""
    LONG = auto()
    """Reads that can take minutes. The connection is open only during the read."""


READER: ContextVar[Reader] = ContextVar("reader", default=Reader.SYNC)


@contextmanager
def reading_on(reader: Reader) -> Iterator[None]:
    """Select the connection for the reads of the current task, and of the tasks that it starts."""
    previous = READER.get()
    READER.set(reader)
    try:
        yield
    finally:
        READER.set(previous)  # a reset token is not valid in the context that finalizes an abandoned task


async def timed_read[T](database: Database, work: Work[T], min_pause_seconds: float) -> tuple[T, float]:
    """Run a read that is repeated in a loop, and return its result and the pause before the next one.

    The pause grows with the duration of the read, so that counting a large backlog takes at most 5% of the
    time.
    """
    loop = asyncio.get_running_loop()

    def timed(tx: Transaction) -> tuple[T, float]:
        started = loop.time()
        return work(tx), max(min_pause_seconds, min(19 * (loop.time() - started), MAX_PAUSE_SECONDS))

    with reading_on(Reader.OPERATIONS):
        return await database.read(timed)


class Keys(Protocol):
    """The encryption keys of this process, which may be rotated while it runs (see `store.key_ring`)."""

    @property
    def version(self) -> int:
        """The number of key changes that this process has applied."""

    def refresh(self, tx: Transaction) -> None:
        """Load the current keys from the database."""


class Database(ABC):
    """Base class of the database backends.

    Attributes:
        shared: Whether other processes may write to the database concurrently.
        writer: The name of this process while it has the database open. It identifies the journal chain and
            the leases of the process.
        keys: The encryption keys. The backend ensures that every unit of work uses the keys that are current
            in the database. None if the keys are never rotated.
    """

    shared = False
    writer = "main"
    keys: Keys | None = None
    server_identity = ""
    """Identifies the server and its timeline. Empty for a file."""
    recovery_files: RecoveryFiles | None = None
    """Receives the position of every commit, once the check for a rollback has run."""
    stalled: str | None = None
    """The error code of the cause, while commits do not complete (see `store.commit_watch`)."""

    def now(self) -> float:
        """Return the Unix time for leases and retry delays, from a clock that all writers share."""
        return time.time()

    def keys_version(self) -> int:
        return self.keys.version if self.keys is not None else 0

    @abstractmethod
    async def write[T](self, work: Work[T]) -> T:
        """Run `work` in a transaction. Commit if it returns, and roll back if it raises an exception.

        Raises:
            Unusable: The database does not accept writes or can no longer be trusted.
        """

    async def write_grouped[T](self, work: Work[T]) -> T:
        """Like `write`, but share the transaction with concurrent callers. `work` may run more than once."""
        return await self._groups.run(work)

    async def write_batched[Item, T](self, work: BatchWork[Item, T], item: Item) -> T:
        """Like `write_grouped`, but call `work` once for the items of concurrent callers."""
        return await self._groups.run_batched(work, item)

    @cached_property
    def _groups(self) -> GroupedWork:
        return GroupedWork(lambda work: self.write(work))  # noqa: PLW0108  # `write` can be replaced later

    @abstractmethod
    async def read[T](self, work: Work[T]) -> T:
        """Run `work` on a consistent snapshot, without waiting for writers.

        Raises:
            Unusable: In the same cases as `write`.
        """

    async def read_long[T](self, work: Work[T]) -> T:
        """Run a read whose duration grows with the data. It delays neither synchronization nor pages."""
        with reading_on(Reader.LONG):
            return await self.read(work)

    @abstractmethod
    async def backup(self, target: Path) -> None:
        """Create a consistent backup at `target` while the database remains in use.

        Raises:
            Fatal: The backup cannot be created.
        """

    async def make_durable(self, entry: Entry) -> None:
        """Protect a committed change against a rollback. Call this before confirming the change."""
        if self.recovery_files is not None:
            await asyncio.to_thread(self.recovery_files.append, entry)

    async def stall_cause(self) -> str:
        """Return the error code that explains why a commit is taking too long."""
        return "MM-STATE-STALLED"

    def use_password(self, password: str | None) -> None:  # noqa: B027  # SQLite has no password
        """Set the password for new connections to the server. Existing connections remain open."""

    def stop_waiting(self) -> None:  # noqa: B027  # a file is never unreachable
        """Fail immediately instead of waiting for an unavailable server, because the process is stopping."""

    async def release_cache(self) -> None:  # noqa: B027  # a server manages its own cache
        """Release this process's page cache to free memory for other work."""

    async def check(self) -> None:  # noqa: B027  # a server manages its own files
        """Check the integrity of the entire database while it remains in use.

        Raises:
            Unusable: The database is corrupt.
        """

    @abstractmethod
    async def close(self) -> None:
        """Wait for running transactions to finish, then close all connections."""


async def close_on_threads(closers: Mapping[Executor, Callable[[], None]]) -> None:
    """Run each function as its thread's last task. A later task would connect again, so it is rejected."""
    loop = asyncio.get_running_loop()
    closing = [loop.run_in_executor(thread, close) for thread, close in closers.items()]
    for thread in closers:
        thread.shutdown(wait=False)
    for thread, future in zip(closers, closing, strict=True):
        await future
        thread.shutdown(wait=True)
