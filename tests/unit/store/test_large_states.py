"""The cost of a page of changes or a claim does not grow with the size of the database.

The tests count SQLite virtual machine steps, which depend on the rows examined and not on system load.
"""

import sqlite3
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest

from medmost.crypto.cipher import Cipher
from medmost.domain.record import Side
from medmost.features.reconciliation.audit.known_state import paired_refs
from medmost.store.controls import safety_stops
from medmost.store.records import pairs
from medmost.store.records.outbox import broker_marks, deliveries
from medmost.store.transaction import Transaction
from medmost.sync.outbound.claim import claim
from support.memory.app import MemoryEnv, memory_env
from support.memory.large_states import KNOWN, cost_of_passes, known_policies

pytestmark = pytest.mark.slow

CLAIMED = 16
NUMBERS = (
    "WITH RECURSIVE numbers(number) AS (SELECT 1 UNION ALL SELECT number + 1 FROM numbers WHERE number < ?)"
)


class StepCounter:
    """A counter of the SQLite virtual machine steps on the writer connection."""

    def __init__(self, env: MemoryEnv) -> None:
        self.taken, writer = 0, env.database._writer  # type: ignore[attr-defined]  # SQLite only
        writer.set_progress_handler(self._count, 10)

    def _count(self) -> None:
        self.taken += 10

    async def of(self, work: Callable[[], Awaitable[Any]]) -> int:
        before = self.taken
        await work()
        return self.taken - before


def copy_pairs(connection: sqlite3.Connection, number: int) -> None:
    """Add unrelated pairs by copying the existing ones with new IDs and keys."""
    names = [row[1] for row in connection.execute("PRAGMA table_info(pair)")]
    expressions = {
        "id": "id + number * 1000",
        "key_index": "randomblob(32)",
        "patient_index": "randomblob(32)",
        "g_ref": "number || g_ref",
        "e_ref": "number || e_ref",
    }
    values = ", ".join(expressions.get(name, name) for name in names)
    connection.execute(
        f"{NUMBERS} INSERT INTO pair ({', '.join(names)}) SELECT {values} FROM numbers, (SELECT * FROM pair)",  # noqa: S608  # columns
        (number // KNOWN,),
    )
    for column, side in (("g_ref", "gosuslugi"), ("e_ref", "emias")):
        select = f"SELECT kind, '{side}', {column}, id FROM pair"  # noqa: S608  # constants
        connection.execute(f"INSERT OR IGNORE INTO alias (kind, side, ref, pair) {select}")


async def test_record_cost_is_independent_of_database_size(tmp_path: Path) -> None:
    costs = []
    for copies in (0, 20_000):
        (directory := tmp_path / str(copies)).mkdir()
        async with memory_env(directory) as env:
            refs = await known_policies(env)
            if copies:
                await env.database.write(lambda tx: copy_pairs(tx, copies))  # noqa: B023  # runs immediately
            costs.append(await cost_of_passes(env, refs, StepCounter(env).of))
    small, large = costs
    assert {name: round(large[name] / small[name], 1) for name in small} == dict.fromkeys(small, 1.0)


@pytest.mark.parametrize(
    "page",
    [
        lambda tx: pairs.ids_in_states(tx, ["policy", "visit"], ["level", "behind"], 10),
        lambda tx: pairs.open_ids(tx, "policy", 0, 10),
        lambda tx: pairs.page_at_side(tx, "policy", "emias", 0, 10).ids,
        lambda tx: pairs.page_of_policies(tx, 0, 10, linked=False).ids,
        lambda tx: paired_refs(tx, "policy", 0, 10)[0],
    ],
)
async def test_page_cost_is_independent_of_list_length(tmp_path: Path, page: Any) -> None:
    async with memory_env(tmp_path) as env:
        await known_policies(env)
        steps = StepCounter(env)
        short_cost = await steps.of(lambda: env.database.write(page))
        await env.database.write(lambda tx: copy_pairs(tx, 10_000))
        long = await steps.of(lambda: env.database.write(page))
        assert len(await env.database.read(page)) == 10
        assert long <= short_cost + 20


# ---------------------------------------------------------------- claims
async def steps_of_claim(directory: Path, waiting: int, held: bool) -> tuple[int, list[int]]:
    """Return the cost of a claim with `waiting` extra due deliveries, and the pairs that it decrypts.

    If `held` is set, a safety stop holds all deliveries and only the last ones are approved.
    """
    directory.mkdir()
    async with memory_env(directory) as env:
        refs = await known_policies(env)
        for number, ref in enumerate(refs[:100]):
            env.emias.edit("policy", ref, phone=f"+79160000{number:03d}")
        await env.engine.poll_once(["policy"])

        def crowd(tx: Transaction) -> None:
            if held:
                safety_stops.hold(tx, "MM-BRAKE-CHANGES", kind="policy", detail="", at=0.0)
                tx.execute("UPDATE delivery SET let_through = ' 1 '")
            before_or_after = -waiting - 1 if held else tx.execute("SELECT MAX(id) FROM pair").fetchone()[0]
            names = [row[1] for row in tx.execute("PRAGMA table_info(delivery)")]
            expressions = {"pair": f"number + {before_or_after}", "let_through": "''"}
            values = ", ".join(expressions.get(name, name) for name in names)
            select = f"SELECT {values} FROM numbers, (SELECT * FROM delivery LIMIT 1)"  # noqa: S608  # columns
            tx.execute(f"{NUMBERS} INSERT INTO delivery ({', '.join(names)}) {select}", (waiting,))

        await env.database.write(crowd)
        select = await env.database.read(lambda tx: tx.execute("SELECT id FROM pair").fetchall())
        env.context.pending_pairs.pop(id_ for (id_,) in select)  # empty the cache, as after a restart
        steps = StepCounter(env)
        opened = list[int]()
        open_body = Cipher.decrypt

        def count(cipher: Cipher, table: str, row: int, patient: bytes | None, body: bytes) -> bytes:
            opened.append(row)
            return open_body(cipher, table, row, patient, body)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(Cipher, "decrypt", count)
            claim_cost = await steps.of(
                lambda: env.database.write(lambda tx: claim(tx, env.context, Side.GOSUSLUGI, CLAIMED))
            )
        return claim_cost, sorted(set(opened))


@pytest.mark.parametrize("held", [False, True])
async def test_claim_reads_and_decrypts_only_claimed_pairs(tmp_path: Path, held: bool) -> None:
    small_cost, _ = await steps_of_claim(tmp_path / "few", 1, held)
    large_cost, opened = await steps_of_claim(tmp_path / "many", 100_000, held)
    assert len(opened) == CLAIMED
    assert round(large_cost / small_cost, 1) == 1.0


@pytest.mark.parametrize("state", ["due", "waiting"])
@pytest.mark.parametrize(
    "query",
    [
        lambda tx: deliveries.wake(tx, 10.0).rowcount,
        deliveries.next_wake,
        deliveries.count_failed,
        lambda tx: broker_marks.mark_published(tx, "emias", ["policy", "visit"], now=10.0, limit=5),
        lambda tx: broker_marks.still_due(tx, "emias", ["policy"], [1, 2]),
        lambda tx: broker_marks.claim_pairs(tx, "emias", [1, 2], until=20.0),
    ],
)
async def test_delivery_query_cost_is_independent_of_backlog(tmp_path: Path, query: Any, state: str) -> None:
    def add(tx: Transaction, number: int) -> None:
        names = "pair, side, kind, rank, state, token, not_before, attempts, first_at, reason, correlation"
        rows = f"number + {number}, 'emias', 'policy', 1, '{state}', 0, 11.0, 0, 1.0, '', ''"
        tx.execute(f"{NUMBERS} INSERT INTO delivery ({names}) SELECT {rows} FROM numbers", (number,))  # noqa: S608  # constants

    async with memory_env(tmp_path) as env:
        steps = StepCounter(env)
        await env.database.write(lambda tx: add(tx, 10))
        small_cost = await steps.of(lambda: env.database.write(query))
        await env.database.write(lambda tx: add(tx, 20_000))
        large_cost = await steps.of(lambda: env.database.write(query))
        assert large_cost <= small_cost + 50
