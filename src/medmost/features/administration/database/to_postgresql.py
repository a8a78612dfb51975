"""Copy an SQLite state database to an empty PostgreSQL database in a single verified transaction."""

import hashlib
import sqlite3
from collections.abc import Callable, Iterable
from contextlib import closing
from pathlib import Path
from typing import Any

import psycopg
from sqlalchemy import Table

from medmost.domain.errors import Fatal
from medmost.store.backends.postgresql_connection import ServerConnection, as_unusable, without_limits
from medmost.store.schema import upgrade
from medmost.store.schema.tables import metadata
from medmost.translation import Message
from medmost.translation import gettext as _

_COPIED = {"FLOAT": "float8", "VARCHAR": "text", "BYTEA": "bytea", "BIGINT": "int8"}
_SIZE = (1 << 64) - 1


def copy_to_postgresql(
    source: Path, url: str, password: str | None, on_progress: Callable[[str, int], None]
) -> dict[str, int]:
    """Copy all tables and return the number of rows in each.

    `on_progress` is called after each table with its name and row count. No process may write to the source
    during the copy. Checksums of the source and target rows are compared after each table is written and
    before the commit.

    Raises:
        Fatal: The target is not empty, or the copied data differs from the source.
        Unusable: The server is unavailable.
    """
    upgrade.upgrade(source)
    server = ServerConnection(url, password)
    try:
        with closing(sqlite3.connect(f"{source.absolute().as_uri()}?mode=ro", uri=True)) as file:
            connection = server.connection()
            upgrade.upgrade_server(connection)
            with without_limits(connection), connection.transaction():
                return {
                    table.name: _move_table(file, connection, table, on_progress)
                    for table in metadata.sorted_tables
                }
    except psycopg.Error as error:
        raise as_unusable(error) from error
    finally:
        server.close()


def _move_table(
    file: sqlite3.Connection,
    connection: psycopg.Connection,
    table: Table,
    on_progress: Callable[[str, int], None],
) -> int:
    names = ", ".join(column.name for column in table.columns)
    query = f"SELECT {names} FROM {table.name}"  # noqa: S608  # identifiers come from the schema
    connection.execute(f"LOCK TABLE {table.name} IN EXCLUSIVE MODE")
    if connection.execute(f"SELECT 1 FROM {table.name} LIMIT 1").fetchone() is not None:  # noqa: S608  # schema identifiers
        raise _unlike(table.name, _("is not empty"))
    kinds = [column.type.compile(connection_dialect()) for column in table.columns]
    with connection.cursor().copy(f"COPY {table.name} ({names}) FROM STDIN (FORMAT BINARY)") as copy:
        copy.set_types([_COPIED[kind] for kind in kinds])
        for row in file.execute(query):
            copy.write_row([_converted(value, kind) for value, kind in zip(row, kinds, strict=True)])
    before = _digest(_converted_row(row, kinds) for row in file.execute(query))
    with connection.cursor(f"moved_{table.name}", binary=True) as cursor:
        cursor.itersize = 5000
        after = _digest(cursor.execute(query))
    if before != after:
        raise _unlike(table.name, _("differs from the source"))
    for column in table.columns:
        if column.autoincrement is True:
            connection.execute(
                f"SELECT setval(pg_get_serial_sequence('{table.name}', '{column.name}'), "  # noqa: S608  # schema identifiers
                f"GREATEST((SELECT COALESCE(MAX({column.name}), 0) FROM {table.name}), 1))"
            )
    on_progress(table.name, before[0])
    return before[0]


def connection_dialect() -> Any:
    from sqlalchemy.dialects import postgresql

    return postgresql.dialect()  # type: ignore[no-untyped-call]  # SQLAlchemy's dialects are untyped


def _converted(value: Any, kind: str) -> Any:
    """Convert a value to its column's type, which SQLite does not enforce."""
    if value is None:
        return None
    if kind == "FLOAT":
        return float(value)
    if kind == "VARCHAR":
        return value if isinstance(value, str) else str(value)
    if kind == "BYTEA" and isinstance(value, str):
        return value.encode()
    return value


def _converted_row(row: Iterable[Any], kinds: list[str]) -> tuple[Any, ...]:
    return tuple(_converted(value, kind) for value, kind in zip(row, kinds, strict=True))


def _digest(rows: Iterable[Any]) -> tuple[int, int]:
    """Return the row count and a checksum that does not depend on row order."""
    count = total = 0
    for row in rows:
        count += 1
        row_hash = hashlib.blake2b(repr(tuple(row)).encode(), digest_size=8).digest()
        total = (total + int.from_bytes(row_hash)) & _SIZE
    return count, total


def _unlike(table: str, message: Message) -> Fatal:
    return Fatal(
        "MM-STATE-MOVE", _(t"the database was not moved: table {table} of the new database {message}")
    )
