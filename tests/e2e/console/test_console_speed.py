"""Pages stay quick where much is kept: nothing that an overview asks looks at every row."""

from __future__ import annotations

import sqlite3
import time
from collections.abc import AsyncIterator
from contextlib import closing
from pathlib import Path

import pytest

from medmost.domain.record import Pair, Side, SideState
from medmost.store.records import conflicts, pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from support.console.server import Client, Office, office

PAIRS, CONFLICTS = 100_000, 5_000
ROUNDS = 41
MOST = 0.1  # seconds that 95 of 100 pages take at most, on a quiet machine
PAGES = (
    "/", "/conflicts", "/conflicts?kind=policy", "/conflicts/1", "/waiting", "/dead", "/pairs/99000",
    "/search",
    "/stages", "/brakes", "/drift", "/mappings", "/systems", "/schedule", "/notices", "/bulk", "/entries",
    "/runs", "/help", "/entries/corrections",
)  # fmt: skip
SMALL = ("stage", "brake", "account", "setting", "cursor", "books", "lease", "mapping_version", "drift",
         "shape",
         "tally", "unknown_code", "contact", "bulk", "run", "trial", "link", "checkpoint", "gate", "pulse",
         "proposal")  # fmt: skip
"""Tables with few rows whatever is kept, which may be read whole."""
QUICK = "SELECT COUNT(*) FROM delivery"
"""SQLite counts a whole table without looking at its rows: a million in 20 ms."""


def fill(tx: Transaction, here: Office, number: int, asked: int) -> None:
    """So many policies at both sides; the first of them with a question for a person."""
    context, cipher = here.town.context, here.town.context.cipher
    rows = []
    for id_ in range(1, number + 1):
        fields = {
            "policy_number": f"77{id_:014}",
            "last_name": "Рыбова",
            "first_name": "Алёна",
            "birth_date": "1979-11-08",
        }
        sides = [
            SideState(ref=f"{id_}", version=1, presence="here", now=fields, settled=fields) for _ in Side
        ]
        pair = Pair(id=id_, kind="policy", gosuslugi=sides[0], emias=sides[1])
        key = cipher.blind("key policy", fields["policy_number"])
        rows.append(
            PairRow(pair=pair, key_index=key, key_live=True, state="conflict" if id_ <= asked else "level")
        )
        if len(rows) == 1000:
            pairs.save(tx, cipher, rows)
            rows = []
    pairs.save(tx, cipher, rows)
    now = context.clock.now()
    conflicts.record(
        tx, cipher,
        [
            conflicts.DetectedConflict(pair=id_, kind="policy", field="last_name",
                                       gosuslugi="Рыбова", emias="Рыбина",
            g_version=1,
                            e_version=1)
            for id_ in range(1, asked + 1)
        ],
        now,
    )  # fmt: skip


@pytest.fixture
async def here(tmp_path: Path) -> AsyncIterator[Office]:
    async with office(tmp_path) as made:
        yield made


async def test_overview_looks_at_no_whole_table(here: Office, tmp_path: Path) -> None:
    """The queries of the overview, as SQLite would carry them out."""
    await here.town.database.write(lambda tx: fill(tx, here, 300, 20))
    asked: list[str] = []
    await here.town.database.read(lambda tx: tx.set_trace_callback(asked.append))  # type: ignore[attr-defined]
    async with here.browser("viewer") as client:
        asked.clear()
        for path in ("/", "/counts", "/api/v1/status"):
            assert (await client.ask("GET", path))[0] == 200
    await here.town.database.read(lambda tx: tx.set_trace_callback(None))  # type: ignore[attr-defined]
    looked = [one for one in dict.fromkeys(asked) if one.lstrip().upper().startswith("SELECT")]
    assert len(looked) > 8
    looked.remove(QUICK)
    with closing(sqlite3.connect(tmp_path / "state.db")) as base:
        for query in looked:
            plan = [row[3] for row in base.execute(f"EXPLAIN QUERY PLAN {query}")]
            whole = [step for step in plan if step.startswith("SCAN") and step.split()[1] not in SMALL]
            assert whole == [], query


async def test_sums_follow_every_row(here: Office) -> None:
    await here.disagree(3)
    await here.does("conflicts.resolve", id=1, take="emias", actor="operator")

    def both(tx: Transaction) -> tuple[set[tuple[object, ...]], set[tuple[object, ...]]]:
        kept = tx.execute("SELECT what, kind, state, number FROM tally WHERE number <> 0").fetchall()
        counted = [
            (table, *row)
            for table in ("pair", "conflict")
            for row in tx.execute(f"SELECT kind, state, COUNT(*) FROM {table} GROUP BY kind, state")  # noqa: S608  # constants
        ]
        return set(kept), set(counted)

    kept, counted = await here.town.database.read(both)
    assert kept == counted
    assert len(kept) > 2


@pytest.mark.full
@pytest.mark.timeout(900)
async def test_every_page_is_quick_over_many_pairs(here: Office) -> None:
    await here.town.database.write(lambda tx: fill(tx, here, PAIRS, CONFLICTS))
    slow = {}
    async with here.browser("senior") as client:
        for path in PAGES:
            slow[path] = await p95(client, path)
            print(f"{path:28} p95 {slow[path] * 1000:6.1f} ms")  # noqa: T201  # the number is what this is for
    assert {path: seconds for path, seconds in slow.items() if seconds > MOST} == {}


async def p95(client: Client, path: str) -> float:
    """In seconds of a core, asking and answering together: what a quiet machine would take."""
    took = []
    await client.ask("GET", path)  # the first one compiles the template
    for _ in range(ROUNDS):
        began = time.process_time()
        status, _ = await client.ask("GET", path)
        took.append(time.process_time() - began)
        assert status == 200, path
    return sorted(took)[ROUNDS * 95 // 100]
