"""Writes and reads rows by the names of their columns, so that no statement lists them twice."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import Any, TypeVar

import msgspec

from medmost.store.transaction import Asked, Rows, Transaction

S = TypeVar("S", bound=msgspec.Struct)


@lru_cache(128)
def insertion(table: str, names: Sequence[str], key: str = "") -> str:
    """Returns the statement that adds a row. `key`: columns that name it.

    A row that is there by that name takes the new values.
    """
    marks = ", ".join("?" * len(names))
    query = f"INSERT INTO {table} ({', '.join(names)}) VALUES ({marks})"  # noqa: S608  # our own names
    if not key:
        return query
    changes = (f"{name} = excluded.{name}" for name in names if name not in key.split(", "))
    return f"{query} ON CONFLICT ({key}) DO UPDATE SET {', '.join(changes)}"


def insert(tx: Transaction, table: str, /, **row: Any) -> Rows:
    return tx.execute(insertion(table, tuple(row)), tuple(row.values()))


def insert_once(tx: Transaction, table: str, /, **row: Any) -> bool:
    """Adds a row. False where there is one by that name already, which stays as it is."""
    query = f"{insertion(table, tuple(row))} ON CONFLICT DO NOTHING"
    return tx.execute(query, tuple(row.values())).rowcount == 1


def insert_numbered(tx: Transaction, table: str, /, **row: Any) -> int:
    """Adds a row and returns the id that it gets."""
    query = f"{insertion(table, tuple(row))} RETURNING id"
    return int(tx.execute(query, tuple(row.values())).fetchone()[0])


def put(tx: Transaction, table: str, key: str, /, **row: Any) -> None:
    """Writes a row in place of the one that has the same values in the columns of `key`."""
    tx.execute(insertion(table, tuple(row), key), tuple(row.values()))


def ask_rows(
    tx: Transaction, struct: type[S], table: str, which: str, values: Sequence[Any] = ()
) -> Asked[list[S]]:
    """Asks for rows of a table whose columns are the members of `struct`; `which` ends the statement."""
    names = struct.__struct_fields__
    rows = tx.execute(f"SELECT {', '.join(names)} FROM {table} {which}", values)  # noqa: S608  # our own names
    return lambda: [msgspec.convert(dict(zip(names, row, strict=True)), struct) for row in rows]


def rows_of(tx: Transaction, struct: type[S], table: str, which: str, values: Sequence[Any] = ()) -> list[S]:
    """Returns the rows that `ask_rows` asks for."""
    return ask_rows(tx, struct, table, which, values)()
