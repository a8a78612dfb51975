"""Count the buffers of each statement, and the statements of each transaction that holds the global lock."""

import asyncio
import threading
import time
from collections import Counter
from collections.abc import Coroutine, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any, Final
from unittest.mock import patch

import psycopg

from benchmarks.scale.verdict import Measurement, Statement
from medmost.store.backends import postgresql
from medmost.store.backends.postgresql_sql import PostgresqlTransaction, as_bulk_insert
from medmost.store.transaction import Rows
from medmost.systems.http.aiohttp_transport import AiohttpTransport

MAX_EFFORT: Final = {"reads": 2_000, "writes": 300, "requests": 300, "bodies": 4_000, "statements": 10_000}
"""A case is canceled when it exceeds one of these. Work on the whole city has run some batches by then."""
MAX_READ_ROWS: Final = 150_000
"""So is a case that reads this many rows in one transaction, as a dry run does to copy the database."""
MAX_SAMPLES: Final = 40
"""The number of times that the counters are read within one transaction."""
QUIET_SECONDS: Final = 0.4
TIMEOUT_SECONDS: Final = 600.0
_OWN: Final = "dbid != (SELECT oid FROM pg_database WHERE datname = current_database())"
_TOTALS: Final = (
    "SELECT queryid, calls, shared_blks_hit + shared_blks_read, max_exec_time, rows "
    f"FROM pg_stat_statements(false) WHERE calls > 0 AND {_OWN}"
)


class Meter:
    """The measurement of one case at a time.

    `pg_stat_statements` only has totals, in which cheap calls would hide an expensive one. They are therefore
    read whenever medmost is about to repeat a statement.
    """

    def __init__(self, connection: psycopg.Connection[Any]) -> None:
        """Use an autocommit connection to another database of the server."""
        self._connection = connection
        self._lock = threading.Lock()
        self._effort: Counter[str] = Counter()
        self._totals: dict[int, tuple[int, int]] = {}  # calls and buffers
        self._worst: dict[int, Statement] = {}
        self._busy = 0
        self._active_at = 0.0
        self.unsampled: set[str] = set()
        self.locked: Counter[str] = Counter()  # the statements of the longest transaction under the lock

    def count(self, effort: str, amount: int = 1) -> None:
        self._effort[effort] += amount

    def _is_exhausted(self) -> bool:
        return any(self._effort[name] > most for name, most in MAX_EFFORT.items())

    def sample(self) -> int:
        """Read the counters, and return the total number of rows."""
        with self._lock:
            self.unsampled.clear()
            totals = self._connection.execute(_TOTALS).fetchall()
            for id_, calls, buffers, milliseconds, _ in totals:
                earlier_calls, earlier_buffers = self._totals.get(id_, (0, 0))
                if calls > earlier_calls:
                    self._totals[id_] = (calls, buffers)
                    per_call = (buffers - earlier_buffers) // (calls - earlier_calls)
                    worst = self._worst.get(id_, Statement(0))
                    self._worst[id_] = Statement(max(worst.buffers, per_call), milliseconds=milliseconds)
        return sum(rows for *_, rows in totals)

    async def measure(self, work: Coroutine[Any, Any, object], *, may_cancel: bool = True) -> Measurement:
        """Run `work` until it ends or exceeds `MAX_EFFORT`. Its exceptions propagate."""
        with self._lock:
            self._connection.execute("SELECT pg_stat_statements_reset()")
            for counts in (self._effort, self._totals, self._worst, self.unsampled, self.locked):
                counts.clear()
        task = asyncio.create_task(work)
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS):
                while not task.done() and not (may_cancel and self._is_exhausted()):
                    await asyncio.wait([task], timeout=0.02)
        finally:
            is_partial = task.cancel() or task.cancelled()
            await asyncio.wait([task])
        if is_partial and may_cancel:
            await self.wait_until_quiet()
        else:
            task.result()
        self.sample()
        texts = dict(self._connection.execute("SELECT queryid, query FROM pg_stat_statements").fetchall())
        statements = {
            id_: worst._replace(text=" ".join(texts[id_].split())) for id_, worst in self._worst.items()
        }
        return Measurement(statements, dict(self.locked), is_partial)

    async def wait_until_quiet(self) -> None:
        """Wait for a pause in medmost's transactions and requests."""
        self._active_at = time.monotonic()
        while self._busy or time.monotonic() < self._active_at + QUIET_SECONDS:  # noqa: ASYNC110  # no event marks a pause
            await asyncio.sleep(0.02)

    def _counting(self, owner: type, method: str, effort: str) -> Any:
        """Return a patch that counts the calls of a coroutine method."""
        original = getattr(owner, method)

        def finish(_: object) -> None:
            self._busy -= 1
            self._active_at = time.monotonic()

        async def counted(*arguments: Any) -> Any:
            self.count(effort)
            self._busy += 1
            call = asyncio.create_task(original(*arguments))
            call.add_done_callback(finish)
            return await asyncio.shield(call)  # the transaction of a canceled case continues in its thread

        return patch.object(owner, method, counted)

    @contextmanager
    def attached(self) -> Iterator[None]:
        """Observe medmost until the block exits."""
        with (
            patch.object(postgresql, "PostgresqlTransaction", _observed_transaction(self)),
            self._counting(postgresql.PostgresqlDatabase, "read", "reads"),
            self._counting(postgresql.PostgresqlDatabase, "write", "writes"),
            self._counting(AiohttpTransport, "__call__", "requests"),
        ):
            yield


def _observed_transaction(meter: Meter) -> type[PostgresqlTransaction]:
    class ObservedTransaction(PostgresqlTransaction):
        def __init__(self, *arguments: Any, **options: Any) -> None:
            super().__init__(*arguments, **options)
            self._samples: list[int] = []
            self._locked: Counter[str] = Counter()

        def execute(self, query: str, values: Sequence[Any] = (), /) -> Rows:
            self._observe(query, 1)
            return super().execute(query, values)

        def executemany(self, query: str, rows: Iterable[Sequence[Any]], /) -> None:
            if rows := list(rows):
                self._observe(query, 1 if as_bulk_insert(query) else len(rows))
            super().executemany(query, rows)

        def _observe(self, query: str, statements: int) -> None:
            if query in meter.unsampled and len(self._samples) < MAX_SAMPLES:
                self._wait()
                self._samples.append(meter.sample())
                if not self._writing and self._samples[-1] - self._samples[0] > MAX_READ_ROWS:
                    raise asyncio.CancelledError
            meter.unsampled.add(query)
            meter.count("statements", statements if self._writing else 0)
            if self._exclusive:
                self._locked[query] += statements
                meter.locked = max(meter.locked, self._locked, key=Counter.total)

    return ObservedTransaction
