"""Brings a state database to the present schema (Alembic); refuses one that is newer than this program."""

from __future__ import annotations

import sqlite3
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

from medmost.domain.errors import Fatal
from medmost.store.backends.sqlite_backup import keep_before_update
from medmost.store.backends.sqlite_lock import updating

if TYPE_CHECKING:
    import psycopg

MIGRATIONS = Path(__file__).parents[1] / "migrations"
TURN = 0x6D65646D6F01
"""The advisory lock under which one process at a time migrates a PostgreSQL state."""
PROGRAMS = 0x6D6567
"""The advisory locks by which programs say of which revision they are."""
FIRST_FLOOR = "0016"
"""Programs of earlier revisions refuse whatever is newer.

What holds now is the comment on ``alembic_version``.
"""


def upgrade(path: Path, *, keep_copy: bool = True) -> None:
    """Runs every migration that `path` lacks.

    A state with something in it is copied first, unless `keep_copy` is false:
    the release before does not open what this one has changed.

    Raises:
        Fatal: the database was written by a newer medmost, or there is no room for the copy.
    """
    present = revision(path)
    if present == newest():  # nearly always there is nothing to do, and Alembic takes long to load
        return
    with updating(path):
        if keep_copy and present is not None and present < newest():
            keep_before_update(path)
        _migrate(path, present)


def upgrade_server(connection: psycopg.Connection) -> None:
    """The same for a state on PostgreSQL (`connection` commits by itself):
    all that it lacks, or nothing of it.

    Others may be at work there, also of an older medmost. Migrations expand: they add what older programs
    need not know of. One that takes something away (``0042_contract_….py``) waits until no program from
    before it is there. One process migrates at a time, however long it takes; the others wait for it.

    Raises:
        Fatal: the database was written by a newer medmost, and something that this one needs is gone.
        psycopg.Error: the server refused a step of the migration.
    """
    present = server_revision(connection)
    if present is not None and present > newest():
        if newest() < _floor(connection):
            raise _newer(present)
        return
    if present == newest():
        return
    from medmost.store.backends.postgresql_connection import without_limits  # psycopg: only where a server is

    with without_limits(connection):
        _wait_for_turn(connection)
        try:
            present = server_revision(connection)  # another process may have been quicker
            target = _allowed(connection, present or "")
            if present != target:
                connection.autocommit = False
                _migrate(None, present, connection, target)
        finally:
            if not connection.closed:
                connection.rollback()
                connection.autocommit = True
                connection.execute("SELECT pg_advisory_unlock(%s)", (TURN,))


def _wait_for_turn(connection: psycopg.Connection) -> None:
    """Waits until no other process migrates, and says so where one does."""
    import structlog  # slow to load

    turn = connection.execute("SELECT pg_try_advisory_lock(%s)", (TURN,)).fetchone()
    if turn is None or not turn[0]:
        structlog.get_logger().warning("another process updates the state: waiting until it has done so")
        connection.execute("SELECT pg_advisory_lock(%s)", (TURN,))


def announce(connection: psycopg.Connection) -> None:
    """Says for as long as the connection lives that a program of this revision is at work."""
    connection.execute("SELECT pg_advisory_lock_shared(%s, %s::integer)", (PROGRAMS, int(newest())))


def _allowed(connection: psycopg.Connection, present: str) -> str:
    """How far the schema may go now. What it holds of older programs' locks ends with the migration."""
    reached = present
    for revision, contracts in _versions():
        if revision <= present:
            continue
        if contracts and present:
            older = (
                "SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND classid = %s AND objid < %s "
                "AND database = "
            )
            mine = "(SELECT oid FROM pg_database WHERE datname = current_database()) LIMIT 1"
            if connection.execute(older + mine, (PROGRAMS, int(revision))).fetchone() is not None:
                return reached
        reached = revision
    return reached


def _floor(connection: psycopg.Connection) -> str:
    """The oldest program that can work with the schema as it is."""
    row = connection.execute("SELECT obj_description('alembic_version'::regclass)").fetchone()
    return str(row[0]) if row and row[0] else "9999"


def _versions() -> list[tuple[str, bool]]:
    """Revisions in their order, and whether each takes something away."""
    names = sorted(file.name for file in (MIGRATIONS / "versions").glob("[0-9]*.py"))
    return [(name.partition("_")[0], name.partition("_")[2].startswith("contract_")) for name in names]


def newest() -> str:
    """The revision of this program: files in `versions` are named in order, ``0001_first.py``."""
    return _versions()[-1][0]


def revision(path: Path) -> str | None:
    """What a database has; None for one that was never migrated.

    Raises sqlite3.DatabaseError for no database.
    """
    if not path.exists():
        return None
    with closing(sqlite3.connect(path, timeout=30)) as base:
        if base.execute("SELECT 1 FROM sqlite_master WHERE name = 'alembic_version'").fetchone() is None:
            return None
        row = base.execute("SELECT version_num FROM alembic_version").fetchone()
        return None if row is None else str(row[0])


def server_revision(connection: psycopg.Connection) -> str | None:
    there = connection.execute("SELECT to_regclass('alembic_version') IS NOT NULL").fetchone()
    if there is None or not there[0]:
        return None
    row = connection.execute("SELECT version_num FROM alembic_version").fetchone()
    return None if row is None else str(row[0])


def _migrate(
    path: Path | None, present: str | None, given: psycopg.Connection | None = None, target: str = "head"
) -> None:
    """Runs the migrations on an SQLite file, or on `given`, an open connection to a server."""
    from alembic import command
    from alembic.config import Config
    from alembic.script import ScriptDirectory
    from sqlalchemy import URL, create_engine, event
    from sqlalchemy.exc import DBAPIError
    from sqlalchemy.pool import NullPool, StaticPool

    config = Config()
    config.set_main_option("script_location", str(MIGRATIONS))
    known = {script.revision for script in ScriptDirectory.from_config(config).walk_revisions()}
    if present is not None and present not in known:
        raise _newer(present)
    if given is None:
        # not as a text: a folder's name may hold a question mark or a per cent sign
        url = URL.create("sqlite", database=str(path))
        engine = create_engine(url, poolclass=NullPool, connect_args={"isolation_level": None})
        # The driver would begin with the first change of a row: what a full disk or a kill leaves has to be
        # nothing.
        event.listen(engine, "begin", lambda connection: connection.exec_driver_sql("BEGIN IMMEDIATE"))
    else:
        engine = create_engine("postgresql+psycopg://", poolclass=StaticPool, creator=lambda: given)
    try:
        with engine.connect() as connection:
            config.attributes["connection"] = connection
            command.upgrade(config, target)
            if given is not None:
                floor = max(
                    [FIRST_FLOOR, *(one for one, contracts in _versions() if contracts and one <= target)]
                )
                connection.exec_driver_sql(f"COMMENT ON TABLE alembic_version IS '{floor}'")
            connection.commit()
    except DBAPIError as error:
        raise error.orig or error from error  # the driver's own error is told of as everywhere else
    finally:
        if given is None:
            engine.dispose()


def _newer(present: str) -> Fatal:
    return Fatal(
        "MM-STATE-NEWER",
        f"База состояния версии {present} создана более новой программой: обновите medmost "
        "или верните копию, сделанную до обновления (medmost restore)",
        f"the state database has revision {present}, written by a newer medmost: update the program "
        "or bring back the copy from before the update (medmost restore)",
    )
