"""Tests that pages do little work on a large database, and that the overview scans no large table."""

import itertools
import sqlite3
from collections.abc import AsyncIterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.pair import Pair
from medmost.domain.record import Side, SideState
from medmost.features.daily_work.status.collect import status
from medmost.store.records import conflicts, pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from support.console.server import ConsoleEnv, console_env

pytestmark = pytest.mark.slow

PAIRS = 20_000
CONFLICTS = 500
MAX_INSTRUCTIONS = 2 * PAIRS
"""The limit for one page. A scan executes at least three SQLite instructions for each row."""
INSTRUCTIONS_PER_CALL = 10
TASK_LISTS = (
    "/tasks?cause=conflict",
    "/tasks?cause=conflict&kind=policy",
    "/tasks?cause=held",
    "/tasks?cause=dead",
)
MAX_INSTRUCTIONS_PER_ITEM = 200
"""The additional limit for a list of tasks, which groups the current items."""
PAGES = (
    "/",
    "/tasks?cause=conflict",
    "/tasks?cause=conflict&kind=policy",
    "/conflicts/1",
    "/tasks?cause=held",
    "/tasks?cause=dead",
    "/pairs/19000",
    "/search",
    "/stages",
    "/brakes",
    "/drift",
    "/mappings",
    "/systems",
    "/schedule",
    "/clinics",
    "/notices",
    "/bulk",
    "/entries",
    "/runs",
    "/help",
    "/entries/corrections",
)
SMALL_TABLES = (
    "dictionary",  # one row for each loaded dictionary
    "repeated_sentence",  # one row for each footer of a laboratory
    "stage",
    "brake",
    "account",
    "setting",
    "cursor",
    "books",
    "lease",
    "mapping_version",
    "drift",
    "shape",
    "tally",
    "unknown_code",
    "contact",
    "bulk",
    "run",
    "trial",
    "link",
    "checkpoint",
    "gate",
    "pulse",
    "proposal",
    "task",
    "audit_finding",  # an audit lists at most 10,000
    "clinic_activity",  # seven rows for each clinic and writer
    "clinic",  # the result of a loose index scan, with one row for each clinic
)
"""Tables that stay small regardless of the amount of data, so a full scan is acceptable."""
TASK_GROUPING = ["SCAN item USING COVERING INDEX pair_cause_task", "SCAN item"]
"""This index contains only the records that need an operator. The second step groups the selected items."""
FAST_COUNT_QUERY = "SELECT COUNT(*) FROM delivery"
"""SQLite counts a table without decoding its rows, at about a million rows in 20 ms."""
FIRST_ROW_QUERY = "SELECT 1 FROM former_patient LIMIT 1"


def add_pairs(tx: Transaction, env: ConsoleEnv, pair_count: int, conflict_count: int) -> None:
    """Insert `pair_count` policy pairs, of which the first `conflict_count` have an open conflict."""
    context = env.backend.context
    cipher = env.backend.context.cipher
    rows = []
    for id_ in range(1, pair_count + 1):
        fields = {
            "policy_number": f"77{id_:014}",
            "last_name": "Рыбова",
            "first_name": "Алёна",
            "birth_date": "1979-11-08",
        }
        sides = [
            SideState(ref=f"{id_}", version=1, presence="here", current=fields, baseline=fields) for _ in Side
        ]
        pair = Pair(id=id_, kind="policy", gosuslugi=sides[0], emias=sides[1])
        key = cipher.blind("key policy", fields["policy_number"])
        rows.append(
            PairRow(
                pair=pair,
                key_index=key,
                key_live=True,
                state="conflict" if id_ <= conflict_count else "level",
            )
        )
        if len(rows) == 1000:
            pairs.save(tx, cipher, rows)
            rows = []
    pairs.save(tx, cipher, rows)
    now = context.clock.now()
    conflicts.record(
        tx,
        cipher,
        [
            conflicts.DetectedConflict(
                pair=id_,
                kind="policy",
                field="last_name",
                gosuslugi="Рыбова",
                emias="Рыбина",
                g_version=1,
                e_version=1,
            )
            for id_ in range(1, conflict_count + 1)
        ],
        now,
    )


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as server:
        yield server


async def test_overview_does_not_scan_large_tables(env: ConsoleEnv, tmp_path: Path) -> None:
    """Check SQLite's query plan for every query that the overview runs."""
    await env.backend.database.write(lambda tx: add_pairs(tx, env, 300, 20))
    statements: list[str] = []
    await env.backend.database.read(lambda tx: tx.set_trace_callback(statements.append))  # type: ignore[attr-defined]
    async with env.browser("viewer") as client:
        statements.clear()
        for path in ("/", "/counts", "/api/v1/status"):
            assert (await client.request("GET", path))[0] == 200
    await env.backend.database.read(lambda tx: tx.set_trace_callback(None))  # type: ignore[attr-defined]
    selects = [
        statement
        for statement in dict.fromkeys(statements)
        if statement.lstrip().upper().startswith("SELECT")
    ]
    assert len(selects) > 8
    selects = [query for query in selects if query not in (FAST_COUNT_QUERY, FIRST_ROW_QUERY)]
    with closing(sqlite3.connect(tmp_path / "state.db")) as connection:
        for query in selects:
            plan = [row[3] for row in connection.execute(f"EXPLAIN QUERY PLAN {query}")]
            scans = [step for step in plan if step.startswith("SCAN") and step.split()[1] not in SMALL_TABLES]
            if "CO-ROUTINE part" in plan:  # this is the result of a subquery, whose own steps are checked
                scans = [step for step in scans if step != "SCAN part"]
            # These partial indexes contain only the rows that are counted.
            reasons = ("paper", "account", "final")
            counted = [f"SCAN delivery USING INDEX delivery_awaits_{reason}" for reason in reasons]
            counted.append("SCAN upcoming_appointment USING INDEX upcoming_appointment_absent")
            scans = [step for step in scans if step not in counted]
            assert scans in ([], TASK_GROUPING), query


async def test_tallies_match_row_counts(env: ConsoleEnv) -> None:
    await env.create_conflicts(3)
    await env.operate("conflicts.resolve", id=1, take="emias", actor="operator")

    def read_counts(tx: Transaction) -> tuple[set[tuple[object, ...]], set[tuple[object, ...]]]:
        stored = tx.execute("SELECT what, kind, state, number FROM tally WHERE number <> 0").fetchall()
        row_counts = [
            (table, *row)
            for table in ("pair", "conflict")
            for row in tx.execute(f"SELECT kind, state, COUNT(*) FROM {table} GROUP BY kind, state")  # noqa: S608  # table names are constants
        ]
        return set(stored), set(row_counts)

    stored, row_counts = await env.backend.database.read(read_counts)
    assert stored == row_counts
    assert len(stored) > 2


@pytest.mark.full
async def test_no_page_does_work_for_every_pair(env: ConsoleEnv, monkeypatch) -> None:
    """Count SQLite's instructions. Unlike time, the count does not depend on the machine."""
    await env.backend.database.write(lambda tx: add_pairs(tx, env, PAIRS, CONFLICTS))
    monkeypatch.setattr("medmost.features.daily_work.tasks.snapshot.ITEMS_PER_SECOND", 1)
    await status(env.app.engine)  # as the metrics job does
    counter = itertools.count()

    def count_instructions(tx: Any) -> None:
        tx.set_progress_handler(lambda: next(counter) < 0, INSTRUCTIONS_PER_CALL)

    await env.backend.database.read(count_instructions)
    await env.backend.database.write(count_instructions)
    instructions = {}
    async with env.browser("senior") as client:
        for path in PAGES:
            before = next(counter)
            assert (await client.request("GET", path))[0] == 200, path
            instructions[path] = (next(counter) - before - 1) * INSTRUCTIONS_PER_CALL
    assert instructions["/tasks?cause=conflict"] > 0
    for path in TASK_LISTS:
        instructions[path] -= MAX_INSTRUCTIONS_PER_ITEM * CONFLICTS
    assert {path: count for path, count in instructions.items() if count > MAX_INSTRUCTIONS} == {}
