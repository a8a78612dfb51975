"""The cost of changed records and claims with a million pairs in the database, compared with ten thousand.

The benchmark measures CPU time, so other processes on the machine do not distort the result.
"""

import asyncio
import resource
import sqlite3
import statistics
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from multiprocessing import get_context
from pathlib import Path
from random import Random

from benchmarks.ingest import changed_at_emias
from benchmarks.measure import Row, Size, Wanted
from benchmarks.records import observations, policies
from medmost.crypto.cipher import Cipher
from medmost.crypto.patient_key_file import PatientKeyFile
from medmost.domain.record import BOTH, Fields, Side
from medmost.files.access import make_directory
from medmost.mapping import load_mappings
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.controls import stages
from medmost.sync.inbound.ingest import ingest_list_page
from medmost.sync.outbound.claim import claim
from medmost.sync.pairs.context import Context

KEY = bytes(range(32))
REAL_BATCHES = 10
"""The number of batches of real records. The rows between them are copies that cannot be decrypted."""
CLAIM_LIMIT = 64


def large_states(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield `large.changed`, `large.claim` and `large.memory`.

    The first two are the CPU milliseconds per record and per delivery. Their ceiling is the same work in a
    small database. `large.memory` is the peak memory of the process.
    """
    if any(wanted(name) for name in ("large.changed", "large.claim", "large.memory")):
        rows = asyncio.run(_measure(size))
        yield from (row for row in rows if wanted(row.name))


async def _measure(size: Size) -> list[Row]:
    with tempfile.TemporaryDirectory(prefix="medmost-bench-") as folder:
        copies_by_path = {Path(folder) / "small": 0, Path(folder) / "large": 99}
        with ProcessPoolExecutor(1, get_context("spawn")) as pool:  # excludes setup from peak memory
            for path, copies in copies_by_path.items():
                pool.submit(_fill, path, size, copies).result()
        records = policies(size.large // 100, seed=60)
        small, large = [await _State.open(path) for path in copies_by_path]
        samples: dict[str, list[tuple[float, float]]] = {"changed": [], "claim": []}
        for round_number in range(size.rounds + 1):
            page = Random(round_number).sample(records, min(size.page, len(records)))
            for operation, times in samples.items():
                seconds = [
                    await getattr(state, operation)(page, round_number + 2) for state in (small, large)
                ]
                if round_number:
                    times.append((seconds[0], seconds[1]))
        for state in (small, large):
            await state.database.close()
    rows = []
    for operation, times in samples.items():
        small_ms, large_ms = (statistics.median(series) * 1000 for series in zip(*times, strict=True))
        rows.append(
            Row(
                name=f"large.{operation}",
                value=round(large_ms, 3),
                unit="ms",
                ceiling=round(small_ms, 3),
                ratio=round(small_ms / large_ms, 3),
            )
        )
    memory = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024
    return [*rows, Row(name="large.memory", value=round(memory), unit="MB")]


def _fill(folder: Path, size: Size, copies: int) -> None:
    async def fill() -> None:
        make_directory(folder)
        PatientKeyFile.create(folder / "people")
        state = await _State.open(folder)
        await state.fill(policies(size.large // 100, seed=60), copies)
        await state.database.close()

    asyncio.run(fill())


class _State:
    """A database of synchronized policies, with a configurable number of copies of each."""

    def __init__(self, context: Context, database: SqliteDatabase) -> None:
        self.context = context
        self.database = database

    @classmethod
    async def open(cls, folder: Path) -> _State:
        context = Context(load_mappings(), Cipher(KEY))
        context.cipher.patient_key_file = PatientKeyFile.read(folder / "people")
        return cls(context, await SqliteDatabase(folder / "state.db").open())

    async def fill(self, records: list[Fields], copies: int) -> None:
        await self.database.write(lambda tx: stages.set_stage(tx, "policy", "full"))
        batch_size = max(1, len(records) // REAL_BATCHES)
        for start in range(0, len(records), batch_size):
            for side in BOTH:
                page = observations(
                    self.context.mappings["policy"], side, records[start : start + batch_size]
                )
                await self.database.write(
                    lambda tx, page=page: ingest_list_page(tx, self.context, page, action="bench")  # type: ignore[misc]  # untyped lambda default
                )
            if copies:
                await self.database.write(partial(_copy, count=batch_size, copies=copies))

    async def changed(self, page: list[Fields], version: int) -> float:
        """Ingest a page of changes and return the CPU seconds per record."""
        changes = changed_at_emias(self.context, page, version)
        started = time.process_time()
        await self.database.write(lambda tx: ingest_list_page(tx, self.context, changes, action="bench"))
        return (time.process_time() - started) / len(page)

    async def claim(self, _: list[Fields], __: int) -> float:
        """Claim a batch from all deliveries that are due and return the CPU seconds per delivery."""
        started = time.process_time()
        claimed = await self.database.write(lambda tx: claim(tx, self.context, Side.GOSUSLUGI, CLAIM_LIMIT))
        return (time.process_time() - started) / max(1, len(claimed.requests))


def _copy(tx: sqlite3.Connection, count: int, copies: int) -> None:
    """Copy the newest `count` pairs, giving each copy its own ID, references and keys."""
    last = tx.execute("SELECT MAX(id) FROM pair").fetchone()[0]
    names = [row[1] for row in tx.execute("PRAGMA table_info(pair)")]
    overrides = {
        "id": f"id + copy * {count}",
        "key_index": "randomblob(LENGTH(key_index))",
        "patient_index": "randomblob(LENGTH(patient_index))",
        "g_ref": "copy || '.' || g_ref",
        "e_ref": "copy || '.' || e_ref",
    }
    expressions = ", ".join(overrides.get(name, name) for name in names)
    counter_query = "SELECT 1 UNION ALL SELECT copy + 1 FROM copies WHERE copy < ?"
    tx.execute(
        f"WITH RECURSIVE copies(copy) AS ({counter_query}) "  # interpolates only column names
        f"INSERT INTO pair ({', '.join(names)}) SELECT {expressions} FROM copies, "
        "(SELECT * FROM pair WHERE id > ?)",
        (copies, last - count),
    )
    for column, side in (("g_ref", "gosuslugi"), ("e_ref", "emias")):
        alias_query = f"SELECT kind, '{side}', {column}, id FROM pair WHERE id > ?"  # no input
        tx.execute(f"INSERT INTO alias (kind, side, ref, pair) {alias_query}", (last,))
    tx.execute("INSERT INTO known_snils SELECT randomblob(32), id FROM pair WHERE id > ?", (last,))
