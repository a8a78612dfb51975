"""What changed records and claims cost in a state with a million pairs, beside one with ten thousand.

Processor time counts, so that other programs on the machine do no harm.
"""

from __future__ import annotations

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

from benchmarks.absorbing import changed_at_emias
from benchmarks.measure import Row, Size, Wanted
from benchmarks.records import observations, policies
from medmost.crypto.cipher import Cipher
from medmost.crypto.patient_key_file import PeopleFile
from medmost.domain.record import BOTH, Fields, Side
from medmost.files.access import make_folder
from medmost.mapping import load_mappings
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.controls import stages
from medmost.sync.inbound.ingest import ingest_list_page
from medmost.sync.outbound.claim import claim
from medmost.sync.pairs.context import Context

KEY = bytes(range(32))
KNOWN_PARTS = 10
"""So many parts are records of our own; between them lie copies, whose bodies nobody can open."""
CLAIMED = 64


def large_states(size: Size, wanted: Wanted) -> Iterator[Row]:
    """`large.changed`, `large.claim`: milliseconds of the processor for a record and for a delivery.

    The ceiling is the same work in a small state. `large.memory`: the most that the process ever had.
    """
    if any(wanted(name) for name in ("large.changed", "large.claim", "large.memory")):
        rows = asyncio.run(_measured(size))
        yield from (row for row in rows if wanted(row.name))


async def _measured(size: Size) -> list[Row]:
    with tempfile.TemporaryDirectory(prefix="medmost-bench-") as folder:
        places = {Path(folder) / "small": 0, Path(folder) / "large": 99}
        with ProcessPoolExecutor(1, get_context("spawn")) as maker:  # its memory does not count
            for place, copies in places.items():
                maker.submit(_fill, place, size, copies).result()
        many = policies(size.large // 100, seed=60)
        small, large = [await _State.open(place) for place in places]
        taken: dict[str, list[tuple[float, float]]] = {"changed": [], "claim": []}
        for turn in range(size.rounds + 1):
            page = Random(turn).sample(many, min(size.page, len(many)))
            for what, times in taken.items():
                pair = [await getattr(state, what)(page, turn + 2) for state in (small, large)]
                if turn:
                    times.append((pair[0], pair[1]))
        for state in (small, large):
            await state.database.close()
    rows = []
    for what, times in taken.items():
        before, now = (statistics.median(one) * 1000 for one in zip(*times, strict=True))
        rows.append(
            Row(
                name=f"large.{what}",
                value=round(now, 3),
                unit="ms",
                ceiling=round(before, 3),
                ratio=round(before / now, 3),
            )
        )
    memory = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024
    return [*rows, Row(name="large.memory", value=round(memory), unit="MB")]


def _fill(folder: Path, size: Size, copies: int) -> None:
    async def fill() -> None:
        make_folder(folder)
        PeopleFile.create(folder / "people")
        state = await _State.open(folder)
        await state.fill(policies(size.large // 100, seed=60), copies)
        await state.database.close()

    asyncio.run(fill())


class _State:
    """A state file with policies that are level, and as many copies of each as were wished for."""

    def __init__(self, context: Context, database: SqliteDatabase) -> None:
        self.context, self.database = context, database

    @classmethod
    async def open(cls, folder: Path) -> _State:
        context = Context(load_mappings(), Cipher(KEY))
        context.cipher.people = PeopleFile.read(folder / "people")
        return cls(context, await SqliteDatabase(folder / "state.db").open())

    async def fill(self, many: list[Fields], copies: int) -> None:
        await self.database.write(lambda tx: stages.set_stage(tx, "policy", "full"))
        part = max(1, len(many) // KNOWN_PARTS)
        for start in range(0, len(many), part):
            for side in BOTH:
                page = observations(self.context.mappings["policy"], side, many[start : start + part])
                await self.database.write(
                    lambda tx, page=page: ingest_list_page(tx, self.context, page, act="bench")  # type: ignore[misc]  # a lambda's default
                )
            if copies:
                await self.database.write(partial(_copy, number=part, copies=copies))

    async def changed(self, page: list[Fields], version: int) -> float:
        """Seconds a record."""
        seen = changed_at_emias(self.context, page, version)
        began = time.process_time()
        await self.database.write(lambda tx: ingest_list_page(tx, self.context, seen, act="bench"))
        return (time.process_time() - began) / len(page)

    async def claim(self, _: list[Fields], __: int) -> float:
        """Seconds a delivery, out of all that have become due so far."""
        began = time.process_time()
        claimed = await self.database.write(lambda tx: claim(tx, self.context, Side.GOSUSLUGI, CLAIMED))
        return (time.process_time() - began) / max(1, len(claimed.requests))


def _copy(tx: sqlite3.Connection, number: int, copies: int) -> None:
    """Copies the newest pairs with ids, names and keys of their own."""
    last = tx.execute("SELECT MAX(id) FROM pair").fetchone()[0]
    names = [row[1] for row in tx.execute("PRAGMA table_info(pair)")]
    own = {
        "id": f"id + copy * {number}", "key_index": "randomblob(LENGTH(key_index))",
        "patient_index": "randomblob(LENGTH(patient_index))",
        "g_ref": "copy || '.' || g_ref", "e_ref": "copy || '.' || e_ref",
    }  # fmt: skip
    chosen = ", ".join(own.get(name, name) for name in names)
    counted = "SELECT 1 UNION ALL SELECT copy + 1 FROM copies WHERE copy < ?"
    tx.execute(
        f"WITH RECURSIVE copies(copy) AS ({counted}) "  # columns
        f"INSERT INTO pair ({', '.join(names)}) SELECT {chosen} FROM copies, "
        "(SELECT * FROM pair WHERE id > ?)",
        (copies, last - number),
    )
    for column, side in (("g_ref", "gosuslugi"), ("e_ref", "emias")):
        every = f"SELECT kind, '{side}', {column}, id FROM pair WHERE id > ?"  # constants
        tx.execute(f"INSERT INTO alias (kind, side, ref, pair) {every}", (last,))
    tx.execute("INSERT INTO known_snils SELECT randomblob(32), id FROM pair WHERE id > ?", (last,))
