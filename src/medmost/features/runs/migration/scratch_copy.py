"""A copy of a state to try things on: the same pairs and links in a file that is thrown away."""

from __future__ import annotations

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
LEFT_OUT = frozenset(
    (
        "journal",
        "journal_pair",
        "checkpoint",
        "signed_checkpoint",
        "event",
        "run",
        "account",
        "console_session",
        "inbox",
    )
)
"""What a trial needs nothing of."""


async def copy_for_trial(database: Database, target: Path) -> None:
    """Raises Fatal where the copy cannot be written."""
    if not database.shared:
        await database.backup(target)
        return
    # a server's backup is no file that could be opened here
    await database.read(partial(_copy, target=target))


def _copy(tx: Transaction, target: Path) -> None:
    from medmost.store.schema.tables import metadata  # SQLAlchemy takes long to load

    upgrade.upgrade(target)
    target.chmod(0o600)
    with closing(sqlite3.connect(target, isolation_level=None)) as base:
        base.execute("BEGIN")
        for table in metadata.sorted_tables:
            if table.name not in LEFT_OUT:
                _copy_table(tx, base, table)
        base.execute("COMMIT")


def _copy_table(tx: Transaction, base: sqlite3.Connection, table: Table) -> None:
    """In the order of its key, so many rows at a time: a state may be larger than memory."""
    names = [column.name for column in table.columns]
    key = [column.name for column in table.primary_key.columns]
    places = [names.index(name) for name in key]
    chosen = f"SELECT {', '.join(names)} FROM {table.name}"  # noqa: S608  # the schema's own names
    order = f" ORDER BY {', '.join(key)} LIMIT {CHUNK}"
    after = f" WHERE ({', '.join(key)}) > ({', '.join('?' * len(key))})"
    given = f"INSERT INTO {table.name} ({', '.join(names)}) VALUES ({', '.join('?' * len(names))})"  # noqa: S608  # the same
    base.execute(f"DELETE FROM {table.name}")  # noqa: S608  # what a fresh schema brings along
    rows = tx.execute(chosen + order).fetchall()
    while rows:
        base.executemany(given, rows)
        rows = tx.execute(chosen + after + order, [rows[-1][place] for place in places]).fetchall()
