"""A temporary SQLite copy of the database, with the same pairs and links, for dry runs."""

import sqlite3
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from medmost.store.database import Database
from medmost.store.schema import upgrade
from medmost.store.transaction import Transaction

if TYPE_CHECKING:
    from sqlalchemy import Table

CHUNK = 5_000
EXCLUDED_TABLES = frozenset(
    (
        "journal",
        "journal_pair",
        "checkpoint",
        "signed_checkpoint",
        "event",
        "run",
        "run_slice",
        "account",
        "console_session",
        "inbox",
    )
)
"""The tables that a dry run does not need."""


async def copy_for_dry_run(database: Database, target: Path) -> None:
    """Copy the database to an SQLite file at `target`. Raise `Fatal` if the copy cannot be written."""
    if not database.shared:
        await database.backup(target)
        return
    # A backup of a database server cannot be opened as an SQLite file, so copy the rows instead.
    await database.read(partial(_copy_tables, target=target))


def _copy_tables(tx: Transaction, target: Path) -> None:
    from medmost.store.schema.tables import metadata  # SQLAlchemy is slow to import

    upgrade.upgrade(target)
    target.chmod(0o600)
    with closing(sqlite3.connect(target, isolation_level=None)) as connection:
        connection.execute("BEGIN")
        for table in metadata.sorted_tables:
            if table.name not in EXCLUDED_TABLES:
                _copy_table(tx, connection, table)
        connection.execute("COMMIT")


def _copy_table(tx: Transaction, connection: sqlite3.Connection, table: Table) -> None:
    """Copy a table in batches, in primary key order, because it may be larger than the available memory."""
    names = [column.name for column in table.columns]
    key = [column.name for column in table.primary_key.columns]
    key_positions = [names.index(name) for name in key]
    select = f"SELECT {', '.join(names)} FROM {table.name}"
    order = f" ORDER BY {', '.join(key)} LIMIT {CHUNK}"
    after = f" WHERE ({', '.join(key)}) > ({', '.join('?' * len(key))})"
    insert = f"INSERT INTO {table.name} ({', '.join(names)}) VALUES ({', '.join('?' * len(names))})"
    # Remove the rows that a new schema is created with.
    connection.execute(f"DELETE FROM {table.name}")
    rows = tx.execute(select + order).fetchall()
    while rows:
        connection.executemany(insert, rows)
        rows = tx.execute(
            select + after + order, [rows[-1][position] for position in key_positions]
        ).fetchall()
