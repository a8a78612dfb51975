"""Failover to a real PostgreSQL standby, and databases that medmost cannot use."""

import asyncio
import shutil
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from urllib.parse import urlsplit, urlunsplit

import psycopg
import pytest

from medmost.domain.errors import Unusable
from medmost.domain.record import Side
from medmost.features.setup.checks.standbys import check_standbys
from medmost.store import settings, switchover
from medmost.store.backends.postgresql import WRITE_LOCK, PostgresqlDatabase
from medmost.store.backends.postgresql_connection import ServerConnection
from medmost.store.commit_watch import CommitWatch
from medmost.store.history import journal
from medmost.store.records import pairs
from medmost.store.recovery_files import RecoveryFiles
from medmost.sync.engine.recovery import check_for_rollback, withdraw_durably
from support.databases import FreshDatabase
from support.memory.app import MemoryEnv, memory_env
from support.memory.patients import (
    ANNA,
    BORIS,
    VERA,
    register_patients,
    release_stops,
    result,
    results,
    stops,
    visit,
    visits,
)
from support.memory.systems import MemorySystem, both_systems
from support.standby import PRIMARY, STANDBY, Cluster, cluster

pytestmark = pytest.mark.slow


@pytest.fixture
def servers() -> Iterator[Cluster]:
    with cluster() as started:
        yield started


@asynccontextmanager
async def process(url: str, folder: Path, systems: dict[Side, MemorySystem]) -> AsyncIterator[MemoryEnv]:
    async with memory_env(folder, systems=systems, database=await PostgresqlDatabase(url).open()) as here:
        await check_for_rollback(here.context, here.database, RecoveryFiles(folder / "medmost.recovery"))
        yield here


async def test_a_promoted_standby_loses_and_duplicates_no_write(servers: Cluster, tmp_path: Path) -> None:
    systems = both_systems()
    async with process(servers.url, tmp_path, systems) as here:
        await register_patients(here)
        cancelled = here.emias.put("visit", visit(Side.EMIAS, ANNA, 9))
        await here.synchronize()
        servers.stop_replication()
        here.gosuslugi.put("visit", visit(Side.GOSUSLUGI, ANNA, 10))
        here.emias.put("visit", visit(Side.EMIAS, ANNA, 9, "cancelled"), cancelled)
        here.emias.put("result", result(BORIS, "delivered"))
        await here.synchronize()
        assert await withdraw_durably(here.context, here.database, 3, "citizen")
        servers.fail_over()
        with pytest.raises(Unusable, match="MM-STATE-ROLLBACK"):
            await here.database.write(pairs.next_id)
    here.gosuslugi.put("visit", visit(Side.GOSUSLUGI, BORIS, 11))
    here.emias.put("result", result(VERA, "after-withdrawal"))
    before = {side: len(system.written()) for side, system in systems.items()}

    async with process(servers.url, tmp_path, systems) as here:
        await here.synchronize()
        assert await stops(here) == [("MM-BRAKE-ROLLBACK", "server:changed")]
        assert {side: len(system.written()) for side, system in systems.items()} == before
        await release_stops(here)
        await here.synchronize()
        expected = [(ANNA, 9, "cancelled"), (ANNA, 10, "booked"), (BORIS, 11, "booked")]
        assert visits(here, Side.GOSUSLUGI) == visits(here, Side.EMIAS) == expected
        assert results(here, Side.GOSUSLUGI) == [("delivered", BORIS)]
        assert [len(system.written()) - before[side] for side, system in systems.items()] == [0, 1]
        assert await here.states("visit") == {"level": 3}
    async with process(servers.url, tmp_path, systems) as here:
        assert await stops(here) == []


async def test_a_switchover_keeps_the_cursors_and_continues_sending(servers: Cluster, tmp_path: Path) -> None:
    systems = both_systems()
    query = "SELECT count(*) FROM cursor"
    async with process(servers.url, tmp_path, systems) as here:
        await register_patients(here)
        cursors = servers.sql(PRIMARY, query)
        servers.switch_over()
    async with process(servers.url, tmp_path, systems) as here:
        assert servers.sql(STANDBY, query) == cursors > 0
        here.emias.put("result", result(BORIS, "after"))
        await here.synchronize()
        assert (await stops(here), results(here, Side.GOSUSLUGI)) == ([], [("after", BORIS)])


async def test_process_rejects_a_promoted_standby_that_was_upgraded(servers: Cluster) -> None:
    """Advisory locks are not replicated, so the process could not prevent that upgrade."""
    database = await PostgresqlDatabase(servers.url).open()
    try:
        servers.switch_over()
        servers.sql(STANDBY, "UPDATE alembic_version SET version_num = '9001' RETURNING 1")
        with pytest.raises(Unusable, match="MM-STATE-NEWER"):
            await database.write(pairs.next_id)
    finally:
        await database.close()


@pytest.mark.parametrize("verdict", ["complete", "unproven"])
async def test_every_host_must_confirm_a_promotion(servers: Cluster, tmp_path: Path, verdict: str) -> None:
    for host in ("first", "second"):
        (tmp_path / host).mkdir()
        async with process(servers.url, tmp_path / host, both_systems()) as here:
            await here.database.write(lambda tx: settings.set_setting(tx, "any", "1"))
            if host == "second":
                shutil.copytree(tmp_path / host, tmp_path / "backup")
                servers.stop_replication()
                if verdict == "unproven":  # a lost commit without a journal entry
                    await here.database.write(lambda tx: settings.set_setting(tx, "any", "2"))
    servers.fail_over()
    database = await PostgresqlDatabase(servers.url).open()

    async def confirm(host: str) -> str:
        files = RecoveryFiles(tmp_path / host / "medmost.recovery")
        return await database.write(lambda tx: switchover.confirm(tx, files, database.server_identity))

    verdicts = [await confirm(host) for host in ("first", "backup", "second")]
    await database.close()
    assert verdicts == ["waiting", "waiting", verdict]


@pytest.mark.parametrize("is_restart_lost", [False, True])
async def test_a_host_that_stopped_cleanly_does_not_delay_a_promotion(
    servers: Cluster, tmp_path: Path, is_restart_lost: bool
) -> None:
    async def write_on(host: str) -> list:
        (tmp_path / host).mkdir(exist_ok=True)
        async with process(servers.url, tmp_path / host, both_systems()) as here:
            await here.database.write(lambda tx: settings.set_setting(tx, "any", host))
            return await stops(here)

    await write_on("first")
    await write_on("second")
    servers.stop_replication()
    if is_restart_lost:
        await write_on("second")
    servers.fail_over()
    assert await write_on("first") == []
    assert await write_on("second") == [("MM-BRAKE-ROLLBACK", "server:changed")] * is_restart_lost


async def test_stamps_overwritten_by_an_old_copy_prove_nothing(servers: Cluster, tmp_path: Path) -> None:
    async with process(servers.url, tmp_path, both_systems()) as here:
        await here.database.write(lambda tx: settings.set_setting(tx, "any", "1"))
        servers.stop_replication()
    files = RecoveryFiles(tmp_path / "medmost.recovery")
    (stamp,) = files.stamps()
    files.save_stamp(stamp._replace(at=stamp.at - 3600))
    servers.fail_over()
    async with process(servers.url, tmp_path, both_systems()) as here:
        assert await stops(here) == [("MM-BRAKE-ROLLBACK", "server:changed")]


async def test_a_stopped_synchronous_standby_is_reported_until_it_returns(servers: Cluster) -> None:
    database = await PostgresqlDatabase(servers.url).open()
    causes = asyncio.Queue()
    servers.configure(PRIMARY, "synchronous_standby_names", "*")
    servers.stop(STANDBY)
    probe = asyncio.create_task(CommitWatch(database, stall_seconds=0.1).probe(causes.put_nowait))
    assert await asyncio.wait_for(causes.get(), 60) == database.stalled == "MM-STATE-STANDBY"
    with pytest.raises(Unusable, match="MM-STATE-STANDBY"):
        await PostgresqlDatabase(servers.url).open()
    servers.start(STANDBY)
    await probe
    assert database.stalled is None
    await database.close()


async def test_a_withdrawal_waits_for_the_standby(servers: Cluster, tmp_path: Path) -> None:
    async with process(servers.url, tmp_path, both_systems()) as here:
        await register_patients(here)
        state = SimpleNamespace(on_server=True, url=servers.url)
        app: Any = SimpleNamespace(database=here.database, config=SimpleNamespace(state=state))
        (finding,) = await check_standbys(app)
        assert (finding.severity, "synchronous_standby_names" in finding.todo_en) == ("warning", True)

        with servers.frozen_standby():
            withdrawing = asyncio.create_task(withdraw_durably(here.context, here.database, 1, "citizen"))
            assert not (await asyncio.wait([withdrawing], timeout=0.5))[0]
        assert await withdrawing

        servers.crash(STANDBY)
        servers.crash(PRIMARY)  # an ordinary restart is not a rollback
        servers.start(PRIMARY)
        servers.start(STANDBY)
        await here.synchronize()
        assert await stops(here) == []
        servers.configure(PRIMARY, "synchronous_standby_names", "*")
        await here.database.read(lambda tx: settings.setting(tx, "any"))
        assert [finding.severity for finding in await check_standbys(app)] == ["ok"]


async def test_a_running_process_detects_lost_commits_on_the_same_timeline(
    fresh_postgresql: FreshDatabase, tmp_path: Path
) -> None:
    url = fresh_postgresql()
    systems = both_systems()
    async with process(url, tmp_path, systems) as here:
        await here.database.write(lambda tx: journal.append(tx, "main", 1.0, {"act": "backup"}, []))
        for file in tmp_path.glob("medmost.recovery.*"):
            file.unlink()  # only the process remembers the commit
        with psycopg.connect(url, autocommit=True) as other:
            other.execute("DELETE FROM journal")
            other.execute(
                "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity "
                "WHERE datname = current_database() AND pid != pg_backend_pid()"
            )
        for _ in range(2):
            with pytest.raises(Unusable, match="MM-STATE-ROLLBACK"):
                await here.database.write(pairs.next_id)
    async with process(url, tmp_path, systems) as here:
        assert await stops(here) == [("MM-BRAKE-ROLLBACK", "journal:behind")]


def test_lock_timeouts_leave_no_stale_prepared_statement(fresh_postgresql: FreshDatabase) -> None:
    url = fresh_postgresql()
    server = ServerConnection(url, None, silence=0.04)
    connection = server.connection()

    def transaction() -> None:
        with connection.pipeline():
            connection.execute("BEGIN")
            connection.execute(f"SELECT pg_advisory_xact_lock_shared({WRITE_LOCK})")
            connection.execute("SELECT value FROM setting WHERE name = %s", ("any",))
            connection.execute("COMMIT")

    with psycopg.connect(url, autocommit=True) as other:
        other.execute(f"SELECT pg_advisory_lock({WRITE_LOCK})")
        connection.execute("SET idle_in_transaction_session_timeout = 0")
        for _ in range(20):  # psycopg prepares a statement at its sixth execution
            with pytest.raises(psycopg.errors.LockNotAvailable):
                transaction()
            server.roll_back()
    connection.execute("SET lock_timeout = 0")
    transaction()
    server.close()


async def test_an_old_server_is_rejected(postgresql_url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(psycopg.ConnectionInfo, "server_version", 120_022)
    with pytest.raises(Unusable, match=r"MM-STATE-VERSION.*PostgreSQL 12, but 13"):
        await PostgresqlDatabase(postgresql_url).open()


async def test_oldest_server_of_earlier_releases_is_accepted(
    fresh_postgresql: FreshDatabase, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(psycopg.ConnectionInfo, "server_version", 130_000)
    await (await PostgresqlDatabase(fresh_postgresql()).open()).close()


@pytest.mark.parametrize("encoding", ["SQL_ASCII", "WIN1251"])
async def test_a_database_in_another_encoding_is_rejected(postgresql_url: str, encoding: str) -> None:
    name = f"test_{encoding.lower()}"
    with psycopg.connect(postgresql_url, autocommit=True) as connection:
        connection.execute(f"CREATE DATABASE {name} TEMPLATE template0 ENCODING '{encoding}' LOCALE 'C'")
        try:
            with pytest.raises(Unusable, match=f"MM-STATE-ENCODING.*{encoding}"):
                await PostgresqlDatabase(
                    urlunsplit(urlsplit(postgresql_url)._replace(path=f"/{name}"))
                ).open()
        finally:
            connection.execute(f"DROP DATABASE {name} WITH (FORCE)")
