"""Record the statements that medmost runs, and find those that scan a table which grows with the population.

A plan that uses an index can still read most of a table, so each statement is also run again on a database
with many unrelated rows, in a transaction that is rolled back.
"""

import json
import re
import sqlite3
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from hashlib import sha256
from typing import Any

import psycopg
from sqlalchemy import Float, LargeBinary, String

from medmost.store.backends import postgresql_arrays
from medmost.store.backends.postgresql_sql import PostgresqlTransaction
from medmost.store.database import Database, Work
from medmost.store.rows import insert_statement
from medmost.store.schema.tables import metadata
from medmost.store.transaction import Rows, SharedTransaction, Transaction

ROWS = 2000
"""The number of unrelated rows in each growing table."""
MAX_ROWS_READ = ROWS // 10
MAX_SQLITE_STEPS = ROWS
"""Reading a row takes several steps of SQLite's virtual machine."""
Statement = tuple[str, Sequence[Any]]


def growing_tables(now: float) -> dict[str, Callable[[int], dict[str, Any]]]:
    """Return the values that make a generated row of each growing table require no routine work."""
    states = ("level", "no_consent", "no_consent", "closed")
    return {
        "pair": lambda n: {
            "kind": "result" if n % 5 else "policy",
            "state": states[n % 4],
            "behind": "",
            "key_live": n % 2,
            "expires_at": now + 1e7,
        },
        "alias": lambda _: {"kind": "result", "side": "emias"},
        "former_key": lambda _: {"kind": "result"},
        "former_patient": lambda _: {},
        "number_assignment": lambda _: {"side": "emias"},
        "number_history": lambda _: {},
        "known_snils": lambda _: {},
        "person_policy": lambda _: {"state": "another"},
        "link": lambda n: {
            "state": "active" if n % 4 else "revoked",
            "suspension": "",
            "unread": 0,
            "age_limited": 0,
        },
        "policy_check": lambda _: {"next_at": now + 1e7, "finding": "", "told_at": None},
        "conflict": lambda _: {"state": "resolved", "kind": "policy"},
        "comparison": lambda n: {"organization": f"1.2.{n % 10}", "verdict": "equal", "kind": "visit"},
        "document": lambda _: {"kind": "result", "state": "registered"},
        "booking": lambda _: {},
        "offer": lambda _: {"kind": "slot"},
        "record_clinic": lambda n: {"organization": f"1.2.{n % 10}"},
        "record_gap": lambda _: {"kind": "result", "parent": ""},
        "inbox": lambda _: {"side": "emias"},
        "journal": lambda n: {
            "writer": "history",
            "seq": n,
            "act": "poll.changes",
            "actor": None,
            "entry": json.dumps({"act": "poll.changes", "at": now - 60.0 * n, "seq": n, "writer": "history"}),
        },
        "journal_pair": lambda _: {"writer": "history"},
        "journal_way": lambda _: {"writer": "history"},
        "checkpoint": lambda _: {},
        "pair_day": lambda _: {"kind": "result", "day": int(now // 86400)},
        "pruned_ref": lambda _: {"kind": "result", "side": "emias"},
        "erased_record": lambda _: {},
    }


def grow(tx: Transaction, now: float) -> None:
    """Add `ROWS` recent, unrelated rows to each growing table."""

    def value(column: Any, number: int) -> object:
        if isinstance(column.type, LargeBinary):
            return sha256(f"{column.name} {number}".encode()).digest()[:16]
        if isinstance(column.type, String):
            return f"{column.name} {number}"
        return now - 60.0 * number if isinstance(column.type, Float) else -number - 1

    for table, special in growing_tables(now).items():
        columns = metadata.tables[table].columns
        rows = [
            {column.name: value(column, n) for column in columns} | special(n) for n in range(1, ROWS + 1)
        ]
        tx.executemany(insert_statement(table, tuple(rows[0])), [tuple(row.values()) for row in rows])
    if isinstance(tx, SharedTransaction):
        tx.execute("ANALYZE")


class _Recording:
    """A transaction that records each distinct statement with the parameters of its first execution."""

    def __init__(self, tx: Transaction, statements: dict[str, Sequence[Any]]) -> None:
        self._tx = tx
        self._statements = statements

    def __getattr__(self, name: str) -> Any:
        return getattr(self._tx, name)

    @property
    def __class__(self) -> type:  # type: ignore[override]  # the store selects a dialect by the class
        return type(self._tx)

    def execute(self, query: str, values: Sequence[Any] = (), /) -> Rows:
        self._statements.setdefault(query, values)
        return self._tx.execute(query, values)

    def executemany(self, query: str, rows: Iterable[Sequence[Any]], /) -> object:
        if listed := list(rows):
            self._statements.setdefault(query, listed[0])
        return self._tx.executemany(query, listed)


def record(database: Database) -> dict[str, Sequence[Any]]:
    """Return a dictionary that receives every statement that `database` runs from now on."""
    statements: dict[str, Sequence[Any]] = {}

    def recording[T](run: Callable[[Work[T]], Any]) -> Callable[[Work[T]], Any]:
        return lambda work: run(lambda tx: work(_Recording(tx, statements)))

    database.read, database.write = recording(database.read), recording(database.write)  # type: ignore[method-assign,assignment]  # a spy
    return statements


def _may_scan(statements: Iterable[Statement]) -> list[Statement]:
    return [
        (query, values)
        for query, values in statements
        if re.match(r"SELECT|UPDATE|DELETE|WITH|INSERT.*SELECT", query, re.DOTALL)
    ]


def sqlite_scans(path: object, statements: Iterable[Statement]) -> dict[str, str]:
    """Return the statements that scan a growing table on SQLite, each with its plan."""
    scans = {}
    growing = "|".join(growing_tables(0))
    steps = list[None]()
    with closing(sqlite3.connect(str(path), isolation_level=None)) as connection:
        connection.set_progress_handler(lambda: steps.append(None), 10)
        for query, values in _may_scan(statements):
            plan = "; ".join(row[3] for row in connection.execute(f"EXPLAIN QUERY PLAN {query}", values))
            connection.execute("BEGIN")
            steps.clear()
            connection.execute(query, values).fetchall()
            if 10 * len(steps) > MAX_SQLITE_STEPS and re.search(rf"\b({growing})\b", query):
                scans[query] = f"{10 * len(steps)} steps: {plan}"
            connection.execute("ROLLBACK")
    return scans


def postgresql_scans(url: str, statements: Iterable[Statement]) -> dict[str, str]:
    """Return the statements that scan a growing table on PostgreSQL, each with the step of its plan."""
    scans = {}
    growing = growing_tables(0)
    with psycopg.connect(url) as connection:
        postgresql_arrays.register_dumpers(connection)
        for query, values in _may_scan(statements):
            with connection.pipeline() as pipeline:
                tx = PostgresqlTransaction(connection, pipeline, lambda: None)
                tx.execute(
                    "SET LOCAL enable_seqscan = off"
                )  # the tables are small enough to tempt the planner
                (explained,) = tx.execute(f"EXPLAIN (ANALYZE, FORMAT JSON) {query}", values).fetchone()
            connection.rollback()
            for node in _nodes(explained[0]["Plan"]):
                removed = sum(value for name, value in node.items() if name.startswith("Rows Removed"))
                rows = (node["Actual Rows"] + removed) * node["Actual Loops"]
                table = re.sub(
                    r"_(before_.*|default|\d.*)", "", node.get("Relation Name", "")
                )  # of a partition
                if table in growing and rows > MAX_ROWS_READ:
                    scans[query] = f"{rows} rows: {node['Node Type']} {node.get('Index Name', '')}"
    return scans


def _nodes(plan: dict[str, Any]) -> Iterator[dict[str, Any]]:
    yield plan
    for child in plan.get("Plans", ()):
        yield from _nodes(child)
