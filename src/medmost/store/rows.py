"""Helpers that insert and select rows by column name, so that statements need not list columns twice."""

from collections.abc import Sequence
from functools import lru_cache
from typing import Any

import msgspec

from medmost.store.transaction import Deferred, Rows, Transaction


@lru_cache(128)
def insert_statement(table: str, names: Sequence[str], key: str = "") -> str:
    """Return an INSERT statement for the columns in `names`.

    If `key` lists the columns of a unique key, the statement is an upsert that updates an existing row.
    """
    placeholders = ", ".join("?" * len(names))
    query = f"INSERT INTO {table} ({', '.join(names)}) VALUES ({placeholders})"
    if not key:
        return query
    assignments = (f"{name} = excluded.{name}" for name in names if name not in key.split(", "))
    return f"{query} ON CONFLICT ({key}) DO UPDATE SET {', '.join(assignments)}"


def insert(tx: Transaction, table: str, /, **row: Any) -> Rows:
    return tx.execute(insert_statement(table, tuple(row)), tuple(row.values()))


def insert_once(tx: Transaction, table: str, /, **row: Any) -> bool:
    """Insert a row. Return False and leave the existing row unchanged if its key already exists."""
    query = f"{insert_statement(table, tuple(row))} ON CONFLICT DO NOTHING"
    return tx.execute(query, tuple(row.values())).rowcount == 1


def insert_returning_id(tx: Transaction, table: str, /, **row: Any) -> int:
    """Insert a row and return its generated ID."""
    query = f"{insert_statement(table, tuple(row))} RETURNING id"
    return int(tx.execute(query, tuple(row.values())).fetchone()[0])


def put(tx: Transaction, table: str, key: str, /, **row: Any) -> None:
    """Insert a row, or update the existing row that has the same values in the `key` columns."""
    tx.execute(insert_statement(table, tuple(row), key), tuple(row.values()))


def defer_rows[S: msgspec.Struct](
    tx: Transaction, struct: type[S], table: str, clauses: str, values: Sequence[Any] = ()
) -> Deferred[list[S]]:
    """Submit a query for the columns named by the fields of `struct`, and return its deferred result.

    `clauses` is the rest of the statement after the table name, such as WHERE and ORDER BY.
    """
    names = struct.__struct_encode_fields__
    rows = tx.execute(f"SELECT {', '.join(names)} FROM {table} {clauses}", values)
    return lambda: [msgspec.convert(dict(zip(names, row, strict=True)), struct) for row in rows]


def select_rows[S: msgspec.Struct](
    tx: Transaction, struct: type[S], table: str, clauses: str, values: Sequence[Any] = ()
) -> list[S]:
    """Run the same query as `defer_rows` and return the rows immediately."""
    return defer_rows(tx, struct, table, clauses, values)()
