"""Ingest of a page of policies, compared with a plain upsert of as many blobs of the same size."""

import asyncio
import os
import sqlite3
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from random import Random

from benchmarks.measure import Row, Size, Wanted, in_turns_async, rates
from benchmarks.records import observations, policies
from medmost.crypto.cipher import Cipher
from medmost.crypto.patient_key_file import PatientKeyFile
from medmost.domain.record import BOTH, Fields, Observation, Side
from medmost.mapping import load_mappings
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.controls import stages
from medmost.sync.inbound.ingest import ingest_list_page
from medmost.sync.pairs.context import Context

PRAGMAS = ("journal_mode = wal", "synchronous = full", "wal_autocheckpoint = 10000", "cache_size = -65536")


def ingest(size: Size, wanted: Wanted) -> Iterator[Row]:
    """Yield the ingest benchmarks.

    `absorb.fresh` ingests new records. `absorb.changed` and `absorb.unchanged` ingest records that already
    exist in the database.
    """
    yield from asyncio.run(_measure(size, wanted))


async def _measure(size: Size, wanted: Wanted) -> list[Row]:
    with tempfile.TemporaryDirectory(prefix="medmost-bench-") as folder:
        context = Context(load_mappings(), Cipher(os.urandom(32)))
        # Every file-based database has a patient key file.
        context.cipher.patient_key_file = PatientKeyFile.create(Path(folder) / "people")
        rows = [await _measure_new(context, Path(folder), size)] if wanted("absorb.fresh") else []
        if wanted("absorb.changed") or wanted("absorb.unchanged"):
            rows += await _measure_existing(context, Path(folder), size)
        return [row for row in rows if wanted(row.name)]


async def _open(path: Path) -> SqliteDatabase:
    database = await SqliteDatabase(path).open()
    await database.write(lambda tx: stages.set_stage(tx, "policy", "full"))
    return database


async def _ingest(context: Context, database: SqliteDatabase, page: Sequence[Observation]) -> float:
    """Ingest a page and return the seconds from the raw documents to the commit."""
    started = time.perf_counter()
    for side in BOTH:
        side_page = [observation for observation in page if observation.side is side]
        if side_page:
            await database.write(
                lambda tx, side_page=side_page: ingest_list_page(tx, context, side_page, action="bench")
            )  # type: ignore[misc]  # untyped lambda default
    return time.perf_counter() - started


async def _measure_new(context: Context, folder: Path, size: Size) -> Row:
    database = await _open(folder / "fresh.db")
    plain = _PlainTable(folder / "plain-fresh.db")
    seeds = iter(range(1, size.rounds + 2))

    async def ingest() -> float:
        records = policies(size.page, seed=next(seeds))
        return await _ingest(context, database, observations(context.mappings["policy"], Side.EMIAS, records))

    async def upsert() -> float:
        return plain.upsert(range(plain.rows + 1, plain.rows + size.page + 1), await _body_sizes(database))

    medians = await in_turns_async(size.rounds, [ingest, upsert])
    await database.close()
    plain.close()
    return rates("absorb.fresh", "records/s", size.page, *medians)


async def _measure_existing(context: Context, folder: Path, size: Size) -> list[Row]:
    records = policies(size.state, seed=50)
    database = await _open(folder / "state.db")
    plain = _PlainTable(folder / "plain.db")
    for start in range(0, size.state, size.page):
        batch = records[start : start + size.page]
        page = [
            observation
            for side in BOTH
            for observation in observations(context.mappings["policy"], side, batch)
        ]
        await _ingest(context, database, page)
    bodies = await _body_sizes(database)
    for start in range(1, size.state + 1, size.page):
        plain.upsert(range(start, min(start + size.page, size.state + 1)), bodies)
    rng = Random(1)
    versions = iter(range(2, 1000))

    async def changed() -> float:
        return await _ingest(
            context, database, changed_at_emias(context, rng.sample(records, size.page), next(versions))
        )

    async def upsert() -> float:
        return plain.upsert(rng.sample(range(1, size.state + 1), size.page), bodies)

    async def unchanged() -> float:
        batch = observations(context.mappings["policy"], Side.GOSUSLUGI, rng.sample(records, size.page))
        return await _ingest(context, database, batch)

    async def select() -> float:
        return plain.select(rng.sample(range(1, size.state + 1), size.page))

    medians = await in_turns_async(size.rounds, [changed, upsert, unchanged, select])
    await database.close()
    plain.close()
    return [
        rates("absorb.changed", "records/s", size.page, *medians[:2]),
        rates("absorb.unchanged", "records/s", size.page, *medians[2:]),
    ]


def changed_at_emias(context: Context, records: Sequence[Fields], version: int) -> list[Observation]:
    """Return EMIAS observations with one changed field each, which makes Gosuslugi out of date."""
    updated = [{**fields, "insurer_name": f"АО «Страховая {version}»"} for fields in records]
    return observations(context.mappings["policy"], Side.EMIAS, updated, version)


async def _body_sizes(database: SqliteDatabase) -> tuple[int, int]:
    """Return the average sizes in bytes of the two bodies of a pair."""
    query = "SELECT AVG(LENGTH(g_body)), AVG(LENGTH(e_body)) FROM (SELECT * FROM pair LIMIT 1000)"
    g, e = await database.read(lambda tx: tx.execute(query).fetchone())
    return round(g or 0), round(e or 0)


class _PlainTable:
    """The ceiling: a table that contains only an ID and two blobs."""

    def __init__(self, path: Path) -> None:
        self._connection = sqlite3.connect(path, isolation_level=None)
        for pragma in PRAGMAS:
            self._connection.execute(f"PRAGMA {pragma}")
        self._connection.execute("CREATE TABLE pair (id INTEGER PRIMARY KEY, g BLOB, e BLOB)")
        self.rows = 0

    def upsert(self, ids: Sequence[int], bodies: tuple[int, int]) -> float:
        g, e = (os.urandom(length) for length in bodies)
        rows = [(id_, g, e) for id_ in ids]
        started = time.perf_counter()
        self._connection.execute("BEGIN IMMEDIATE")
        self._connection.executemany(
            "INSERT INTO pair (id, g, e) VALUES (?,?,?) ON CONFLICT (id) DO UPDATE SET g = "
            "excluded.g, e = excluded.e",
            rows,
        )
        self._connection.execute("COMMIT")
        self.rows = max(self.rows, ids[-1])
        return time.perf_counter() - started

    def select(self, ids: Sequence[int]) -> float:
        started = time.perf_counter()
        for start in range(0, len(ids), 500):
            batch = ids[start : start + 500]
            placeholders = ",".join("?" * len(batch))
            self._connection.execute(
                f"SELECT id, g, e FROM pair WHERE id IN ({placeholders})", batch
            ).fetchall()
        return time.perf_counter() - started

    def close(self) -> None:
        self._connection.close()
