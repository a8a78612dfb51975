"""The upgrade that leaves a clinic limit only to clerks widens nobody's access to patients."""

from pathlib import Path

import pytest
from alembic import command
from alembic.config import Config
from sqlalchemy import NullPool, create_engine, make_url, text

from medmost.auth import store as accounts
from medmost.auth.roles import Role
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.schema import upgrade
from support.databases import recreate

pytestmark = pytest.mark.slow

CLINIC = "1.2.643.5.1"


def store_older_accounts(url: str) -> None:
    """Give each role a limited and an unlimited account with a session, in the previous format."""
    config = Config()
    config.set_main_option("script_location", str(upgrade.MIGRATIONS))
    rows = [{"name": role + oid, "role": role.value, "oid": oid} for role in Role for oid in ("", CLINIC)]
    add_account = (
        "INSERT INTO account (name, role, organization, password, created_at, created_by) "
        "VALUES (:name, :role, :oid, '', 0, '')"
    )
    add_session = (
        "INSERT INTO console_session (digest, name, csrf, created_at, seen_at) "
        "VALUES (:digest, :name, '', 0, 0)"
    )
    with create_engine(url, poolclass=NullPool).connect() as connection:
        config.attributes["connection"] = connection
        command.upgrade(config, "0064")
        connection.execute(text(add_account), rows)
        connection.execute(text(add_session), [row | {"digest": row["name"].encode()} for row in rows])
        connection.commit()


@pytest.mark.parametrize("backend", ["sqlite", "postgresql"])
async def test_upgrade_locks_the_limited_accounts_of_other_roles(
    request: pytest.FixtureRequest, tmp_path: Path, backend: str
) -> None:
    if backend == "sqlite":
        store_older_accounts(f"sqlite:///{tmp_path / 'state.db'}")
        database = await SqliteDatabase(tmp_path / "state.db").open()
    else:
        address = recreate(request.getfixturevalue("fresh_postgresql")())
        store_older_accounts(make_url(address).set(drivername="postgresql+psycopg").render_as_string(False))
        database = await PostgresqlDatabase(address).open()
    try:
        stored = await database.read(accounts.list_accounts)
        sessions = await database.read(lambda tx: tx.execute("SELECT name FROM console_session").fetchall())
    finally:
        await database.close()
    locked = {role + CLINIC for role in Role if role not in ("clerk", "admin", "doctor")}
    assert len(stored) == 2 * len(Role)
    assert {account.name for account in stored if account.is_locked} == locked
    assert {account.name for account in stored if account.organization} == locked | {f"clerk{CLINIC}"}
    assert {name for (name,) in sessions} == {account.name for account in stored} - locked
