"""Paged queries of pairs return what a single query would, and no statement reads much more than a page."""

from collections.abc import AsyncIterator, Callable
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.domain.record import Side
from medmost.domain.traffic.priorities import FIRST_HISTORY_RANK
from medmost.features.reconciliation.migration import store as migration
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.database import Database
from medmost.store.filters import RecordFilter
from medmost.store.records import pair_counts, pair_queries, pairs
from medmost.store.rows import insert_statement
from medmost.store.transaction import Transaction
from support import query_plans

pytestmark = pytest.mark.slow

PAGE = 25
END_MS = 2**62
KINDS = ("policy", "result", "visit")


def stored_pair(id_: int) -> SimpleNamespace:
    """Return a row of a pilot. Kinds and states are correlated, which misleads a query planner."""
    kind = KINDS[(id_ - 1) // 2000]
    state = "withheld" if kind == "result" else "level"
    has_copy = state == "level"
    return SimpleNamespace(
        id=id_,
        kind=kind,
        state={0: "closed", 1: "ambiguous", 2: "no_consent"}.get(id_ % 101, state),
        e_ref=f"e{id_}",
        e_presence="here" if id_ % 7 else "gone",
        e_modified=None if kind == "visit" and id_ % 31 == 0 else 1000 + id_ // 4,
        g_ref=f"g{id_}" if has_copy else None,
        g_presence="here" if has_copy else "never",
        g_modified=id_ if has_copy else None,
    )


PAIRS = [stored_pair(id_) for id_ in range(1, 6001)]


def open_ids(kind: str, matches: Callable[[Any], object] = bool) -> list[int]:
    return [row.id for row in PAIRS if row.kind == kind and row.state != "closed" and matches(row)]


def exists(row: Any) -> bool:
    return bool(row.e_presence == "here")


def insert(tx: Transaction, table: str, rows: list[dict[str, Any]]) -> None:
    tx.executemany(insert_statement(table, tuple(rows[0])), [tuple(row.values()) for row in rows])


@pytest.fixture(params=["sqlite", "postgresql"])
async def database(
    request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Database]:
    """Yield a database with `PAIRS`, and then check the cost of the test's queries."""
    monkeypatch.setattr(pair_queries, "PAGE_SIZE", PAGE)
    monkeypatch.setattr(pairs, "FILTER_BATCH_SIZE", PAGE)
    url = request.getfixturevalue("fresh_postgresql")() if request.param == "postgresql" else ""
    path = tmp_path / "state.db"
    database = await (PostgresqlDatabase(url) if url else SqliteDatabase(path)).open()

    def fill(tx: Transaction) -> None:
        zeros = dict.fromkeys(("key_live", "bucket", "row_version", "g_version", "e_version"), 0)
        insert(tx, "pair", [{**vars(row), **zeros, "behind": ""} for row in PAIRS])
        insert(tx, "record_clinic", [{"pair": row.id, "organization": f"1.{row.id % 5}"} for row in PAIRS])
        if url:
            tx.execute("ANALYZE pair, record_clinic")

    await database.write(fill)
    statements = query_plans.record(database)
    yield database
    await database.close()
    if url:
        unsampled = [item for item in statements.items() if "TABLESAMPLE" not in item[0]]
        assert query_plans.postgresql_scans(url, unsampled) == {}
    else:  # SQLite has no statement timeout, so it counts with one statement
        pages = [item for item in statements.items() if not item[0].startswith("SELECT COUNT(*) FROM pair")]
        assert query_plans.sqlite_scans(path, pages) == {}


async def test_page_of_ids_costs_a_page_even_if_nothing_matches(database: Database) -> None:
    def check(tx: Transaction) -> None:
        assert pairs.ids_in_states(tx, ["result"], ["level"], 10) == []
        assert pairs.open_ids(tx, "visit", 0, 10) == open_ids("visit")[:10]
        assert pairs.latest_ids(tx, "policy", 10) == open_ids("policy", exists)[:-11:-1]
        assert pairs.page_at_side(tx, "result", "gosuslugi", 0, 10) == ([], 2010)
        assert pairs.page_of_policies(tx, 0, 10, linked=True) == ([], 10)
        assert pairs.page_of_policies(tx, 2000, 10, linked=True) == ([], None)
        assert pair_queries.page_with_copies(tx, "visit", 0, 4) == ([4001, 4002, 4003], 4004)
        assert pair_queries.witness_refs(tx, "result", 1) == ["e2022"]
        assert pair_queries.earliest_refs(tx, "visit", 5000, 2) == ["e4001", "e4002"]
        assert not pair_queries.any_at_side(tx, Side.GOSUSLUGI, "result", include_deleted=True)
        assert pair_queries.any_at_side(tx, Side.GOSUSLUGI, "visit")

    await database.read(check)


async def test_filtered_list_is_complete(database: Database) -> None:
    def listed(tx: Transaction, state: str, **criteria: Any) -> list[int]:
        return pairs.ids_in_states(tx, ["visit"], [state], 90, record_filter=RecordFilter(**criteria))

    def check(tx: Transaction) -> None:
        for state in ("level", "ambiguous"):
            expected = [id_ for id_ in open_ids("visit") if PAIRS[id_ - 1].state == state]
            assert listed(tx, state, clinic="1.0") == [id_ for id_ in expected if id_ % 5 == 0][:90]
        assert listed(tx, "level", clinic="1.9") == []
        owned = ("SELECT id FROM pair WHERE id IN (?,?,?)", (5, 4001, 5990))
        assert listed(tx, "level", assigned_to="clerk", owned=owned) == [4001, 5990]
        assert listed(tx, "level", assigned_to="clerk", owned=owned, clinic="1.0") == [5990]
        assert listed(tx, "level", assigned_to="", owned=owned)[:2] == [4002, 4003]

    await database.read(check)


async def test_ranges_include_records_with_equal_or_missing_times(database: Database) -> None:
    def check(tx: Transaction) -> None:
        first = open_ids("visit", lambda row: exists(row) and (row.e_modified or 0) < 2300)
        assert pair_queries.refs_to_verify(tx, "visit", 0, 2300) == {f"e{id_}" for id_ in first}
        rest = {*open_ids("visit", exists)} - {*first}
        assert pair_queries.refs_to_verify(tx, "visit", 2300, END_MS) == {f"e{id_}" for id_ in rest}
        changed = open_ids(
            "visit", lambda row: (row.e_modified or END_MS) >= 2400 or row.state == "ambiguous"
        )
        assert pair_queries.ids_changed_since(tx, "visit", 2400) == changed
        deleted = pair_queries.ids_deleted_or_rekeyed(tx, "policy", Side.EMIAS, (0, 1105), 100)
        assert sorted(deleted) == list(range(7, 421, 7))
        assert pair_queries.oldest_unexpired_ms(tx, "result", Side.EMIAS, 0.0) == 1500
        assert pair_queries.oldest_unexpired_ms(tx, "visit", Side.EMIAS, 0.0) == 0
        assert pair_queries.oldest_unexpired_ms(tx, "visit", Side.GOSUSLUGI, 0.0) == 4001

    await database.read(check)


async def test_paged_counts_are_exact(database: Database) -> None:
    assert await pair_counts.count_at_side(database, Side.EMIAS, "visit") == len(open_ids("visit", exists))
    assert await pair_counts.count_at_side(database, Side.GOSUSLUGI, "result") == 0
    assert await pair_counts.count_between(database, "result", Side.EMIAS, 0, END_MS) == 2000
    assert await pair_counts.count_between(database, "result", Side.EMIAS, 1600, 1650) == 200
    end_after = partial(pair_counts.end_after, database, "result", Side.EMIAS, since_ms=1600, until_ms=1700)
    assert [await end_after(size=size) for size in (1, 200, 201, 401)] == [1601, 1650, 1651, 1700]


async def test_only_large_counts_are_estimated(database: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pair_counts, "SAMPLE_BLOCKS", 60)
    error = 0.3 if database.shared else 0

    def check(tx: Transaction) -> None:
        assert pair_counts.estimate_changed(tx, "result", 1998) == 9
        assert pair_counts.estimate_in_emias(tx, "slot") == 0
        assert pair_counts.estimate_changed(tx, "result", 0) == pytest.approx(2000, rel=error)
        existing = len(open_ids("result", exists))
        assert pair_counts.estimate_in_emias(tx, "result") == pytest.approx(existing, rel=error)

    await database.read(check)


async def test_recent_deliveries_are_counted_across_pages(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(migration, "PAGE_SIZE", PAGE)
    common = {"side": "gosuslugi", "kind": "visit", "state": "due", "reason": "", "correlation": ""}
    unsent = {"token": 0, "attempts": 0, "not_before": 0.0, "first_at": 0.0}
    rows = [{"pair": n, "rank": n % 2 * FIRST_HISTORY_RANK, **common, **unsent} for n in range(1, 81)]
    await database.write(partial(insert, table="delivery", rows=rows))
    assert await database.read(partial(migration.count_recent, kinds=KINDS, read_at=1.8e9)) == 80
    await database.write(
        lambda tx: tx.execute("UPDATE delivery SET keeps_failing = 1 WHERE pair = 1").rowcount
    )
    assert await database.read(partial(migration.count_recent, kinds=KINDS, read_at=1.8e9)) == 79


async def test_deleting_pairs_takes_few_statements(database: Database) -> None:
    executed = []

    def delete(tx: Transaction) -> None:
        def execute(query: str, values: Any = ()) -> Any:
            executed.append(query)
            return tx.execute(query, values)

        pairs.delete(SimpleNamespace(execute=execute), range(1, 1001))
        assert tx.execute("SELECT MIN(id) FROM pair").fetchone()[0] == 1001
        assert tx.execute("SELECT MIN(pair) FROM record_clinic").fetchone()[0] == 1001

    await type(database).write(database, delete)  # not recorded, because the work is larger than a page
    assert len(executed) <= 50
