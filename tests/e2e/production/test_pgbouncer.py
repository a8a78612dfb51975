"""medmost works through PgBouncer in session mode, and refuses to start in the other modes."""

import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psycopg
import pytest

from medmost.domain.errors import Fatal, Unusable
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.database import Reader, reading_on
from medmost.store.schema import upgrade
from medmost.store.transaction import Transaction
from support.e2e.processes import command, simulator_process
from support.e2e.production import (
    CONSOLE_ROLES,
    DELIVERY_ROLES,
    Load,
    link_and_migrate,
    own_server,
    running,
    worker,
)

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


@pytest.fixture(scope="module")
def pgbouncer(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Any]]:
    with own_server("pgbouncer", tmp_path_factory.mktemp("pgbouncer")) as entry:
        yield entry


def pool(pgbouncer: dict[str, Any], name: str) -> str:
    return f"{pgbouncer['url'].rpartition('/')[0]}/{name}"


@pytest.mark.parametrize("round_robin", [0, 1])
@pytest.mark.parametrize("mode", ["transaction", "statement"])
async def test_shared_sessions_are_rejected(pgbouncer: dict[str, Any], mode: str, round_robin: int) -> None:
    setting = f"SET server_round_robin = {round_robin}"
    subprocess.run(["psql", pool(pgbouncer, "pgbouncer"), "-Xqc", setting], check=True)
    url = pool(pgbouncer, mode)
    if mode == "transaction":  # make the pool hold two idle sessions
        with psycopg.connect(url) as first, psycopg.connect(url) as second:
            first.execute("SELECT 1")
            second.execute("SELECT 1")
    with pytest.raises(Unusable, match=r"MM-STATE-POOLER.*pool_mode = session"):
        await PostgresqlDatabase(url).open()
    with psycopg.connect(pgbouncer["direct"]) as direct:
        assert direct.execute("SELECT 1 FROM pg_locks WHERE locktype = 'advisory'").fetchall() == []


@pytest.mark.timeout(60)
@pytest.mark.parametrize(("name", "has_long_reader"), [("pair", False), ("session", True)])
async def test_process_needs_only_two_connections_of_the_pool(
    pgbouncer: dict[str, Any], name: str, has_long_reader: bool
) -> None:
    def session(tx: Transaction) -> int:
        return int(tx.execute("SELECT pg_backend_pid()").fetchone()[0])

    database = await PostgresqlDatabase(pool(pgbouncer, name)).open()
    try:
        session_of_polling = await database.read(session)
        with reading_on(Reader.OPERATIONS):
            assert await database.read(session) == session_of_polling
        assert (await database.read_long(session) != session_of_polling) == has_long_reader
    finally:
        await database.close()


async def test_process_behind_the_pooler_prevents_an_upgrade(
    tmp_path: Path, pgbouncer: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    url = pool(pgbouncer, "session")
    old = await PostgresqlDatabase(url).open()
    migrations = shutil.copytree(upgrade.MIGRATIONS, tmp_path / "migrations")
    (migrations / "versions/9001_next.py").write_text(
        f"revision, down_revision = '9001', '{upgrade.newest()}'\ndef upgrade(): raise InterruptedError\n"
    )
    monkeypatch.setattr(upgrade, "MIGRATIONS", migrations)
    try:
        with pytest.raises(Fatal, match="MM-STATE-OLDER"):
            await PostgresqlDatabase(url).open()
    finally:
        await old.close()
    with pytest.raises(InterruptedError):  # the pool's idle sessions do not prevent the migration
        await PostgresqlDatabase(url).open()


async def test_two_workers_synchronize_in_session_mode(tmp_path: Path, pgbouncer: dict[str, Any]) -> None:
    async with simulator_process(tmp_path, people=10, seed=43) as systems:
        rejected = await command(systems, "run", MEDMOST_STATE__URL=pool(pgbouncer, "transaction"))
        assert (rejected.code, "MM-STATE-POOLER" in rejected.err) == (2, True), str(rejected)

        systems.environ["MEDMOST_STATE__URL"] = pool(pgbouncer, "session")
        load = Load(systems, await link_and_migrate(systems))
        async with running(worker(systems, "one", CONSOLE_ROLES), worker(systems, "two", DELIVERY_ROLES)):
            async with load.applied():
                await load.is_delivered()
            await load.verify()


def test_compose_role_is_not_a_superuser(pgbouncer: dict[str, Any]) -> None:
    """The server behind PgBouncer was initialized with `deploy/postgresql/init.sql`."""
    with psycopg.connect(pgbouncer["direct"]) as connection:
        query = "SELECT rolsuper, rolcreaterole, rolcreatedb FROM pg_roles WHERE rolname = current_user"
        assert connection.execute(query).fetchone() == (False, False, False)
    with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
        psycopg.connect(pgbouncer["direct"], user="postgres")
