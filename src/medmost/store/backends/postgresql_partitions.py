"""Create and drop the monthly partitions of the journal. Months are in UTC.

`journal_before_YYYY_MM` contains the entries from before the journal was partitioned. `journal_default`
accepts an entry whose month has no partition yet, so a write never depends on this maintenance.
"""

import re
from typing import Final

import psycopg
from psycopg import sql

from medmost.store.history.months import Month

CHECK_SECONDS: Final = 3600.0
_FIRST_PREFIX: Final = "journal_before_"
_MONTHLY_NAME: Final = re.compile(r"journal_(before_)?\d{4}_\d\d")
_PARTITIONS = (
    "SELECT relname FROM pg_inherits JOIN pg_class ON oid = inhrelid WHERE inhparent = 'journal'::regclass"
)


def maintain(connection: psycopg.Connection, now: float) -> None:
    """Create the partitions of this month and the next, and drop those that retention has emptied.

    Raises:
        psycopg.Error: For example, a lock was not available immediately. Try again later.
    """
    names = {name for (name,) in connection.execute(_PARTITIONS) if _MONTHLY_NAME.fullmatch(name)}
    current = Month.containing(now)
    first_month = max((_month_in(name) for name in names if name.startswith(_FIRST_PREFIX)), default=current)
    for month in (current, current.next()):
        if month >= first_month and _name_of(month) not in names:
            _create(connection, month)
    for name in sorted(names):
        if _month_in(name) < current:
            _drop_if_empty(connection, sql.Identifier(name))


def _name_of(month: Month) -> str:
    return f"journal_{month.year}_{month.month:02}"


def _month_in(name: str) -> Month:
    return Month(*map(int, name.split("_")[-2:]))


def _lock_journal(connection: psycopg.Connection) -> None:
    """Lock the journal, but give up quickly, because all writers queue behind a request for this lock."""
    connection.execute("SET LOCAL lock_timeout = '100ms'")
    connection.execute("LOCK TABLE journal")


def _create(connection: psycopg.Connection, month: Month) -> None:
    parts = {"name": sql.Identifier(_name_of(month)), "start": month.start, "end": month.next().start}
    with connection.transaction():
        _lock_journal(connection)
        for statement in (
            "CREATE TABLE {name} (LIKE journal INCLUDING DEFAULTS, PRIMARY KEY (writer, seq))",
            "INSERT INTO {name} SELECT * FROM journal_default WHERE at >= {start} AND at < {end}",
            "DELETE FROM journal_default WHERE at >= {start} AND at < {end}",
            "ALTER TABLE journal ATTACH PARTITION {name} FOR VALUES FROM ({start}) TO ({end})",
        ):
            connection.execute(sql.SQL(statement).format(**parts))


def _drop_if_empty(connection: psycopg.Connection, partition: sql.Identifier) -> None:
    any_entry = sql.SQL("SELECT 1 FROM {} ORDER BY at DESC LIMIT 1").format(partition)
    if connection.execute(any_entry).fetchone() is None:
        with connection.transaction():
            _lock_journal(connection)
            if connection.execute(any_entry).fetchone() is None:
                connection.execute(sql.SQL("DROP TABLE {}").format(partition))
