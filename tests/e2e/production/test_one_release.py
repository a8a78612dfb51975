"""One release at a time uses a database."""

import os
import sqlite3
from contextlib import closing
from pathlib import Path

import psycopg
import pytest

from medmost.store.schema import upgrade
from support.databases import FreshDatabase, recreate
from support.e2e.processes import Process, command, simulator_process, until, wait_until_ready
from support.e2e.production import (
    CONSOLE_ROLES,
    PREVIOUS_RELEASE,
    TIMEOUT_SECONDS,
    released_source,
    running,
    worker,
)

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


async def exit_code(process: Process) -> int | None:
    async def has_ended() -> bool:
        return not process.running

    await until(has_ended, f"{process.name} to exit", TIMEOUT_SECONDS)
    return process.code


@pytest.mark.parametrize("on_server", [False, True], ids=["sqlite", "postgresql"])
async def test_upgrade_requires_that_the_previous_release_has_stopped(
    tmp_path: Path, tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest, on_server: bool
) -> None:
    old = released_source(PREVIOUS_RELEASE, tmp_path_factory.mktemp("released"))
    url = recreate(request.getfixturevalue("fresh_postgresql")()) if on_server else ""
    async with simulator_process(tmp_path, people=10, variables=old) as systems:

        def revision() -> str:
            file = systems.folder / "state.db"
            with closing(psycopg.connect(url) if on_server else sqlite3.connect(file)) as connection:
                return connection.execute("SELECT version_num FROM alembic_version").fetchone()[0]

        if on_server:
            systems.environ["MEDMOST_STATE__URL"] = url
        environ = {**os.environ, "MEDMOST_CONFIG": str(systems.folder), **systems.environ, **old}
        service = Process("old", ["medmost.cli.main", "run"], tmp_path / "old.log", environ, alone=True)
        await service.start()
        try:
            await wait_until_ready(f"{systems.console}/health/live", service)
            if (previous := revision()) == upgrade.newest():
                pytest.skip("this release has no migration yet")
            rejected = await command(systems, "run")
            assert ("MM-STATE-OLDER" if on_server else "MM-STATE-BUSY") in rejected.err, str(rejected)
            assert (revision(), service.running) == (previous, True)
        finally:
            await service.stop()

        await command(systems, "sync", within=TIMEOUT_SECONDS)
        assert revision() == upgrade.newest()
        await service.start()
        try:
            assert await exit_code(service) != 0
            assert "MM-STATE-NEWER" in service.tail()
        finally:
            if service.running:
                await service.stop()


async def test_worker_exits_if_it_reconnects_to_a_newer_database(
    tmp_path: Path, fresh_postgresql: FreshDatabase
) -> None:
    async with simulator_process(tmp_path, people=10) as systems:
        url = systems.environ["MEDMOST_STATE__URL"] = recreate(fresh_postgresql())
        process = worker(systems, "late", CONSOLE_ROLES)
        async with running(process):
            with psycopg.connect(url, autocommit=True) as connection:
                connection.execute("UPDATE alembic_version SET version_num = '9001'")
                connection.execute(
                    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
                    "WHERE datname = current_database() AND application_name LIKE 'medmost%'"
                )
            assert await exit_code(process) == 1, process.tail()
            assert "MM-STATE-NEWER" in process.tail(5)
