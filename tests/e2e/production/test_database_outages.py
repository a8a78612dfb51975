"""Running processes survive a restart, a failover and a lock of their database, and lose no write."""

import asyncio
import re
from pathlib import Path

import psycopg
import pytest

from support.e2e.processes import (
    Process,
    Systems,
    command,
    run_operation,
    simulator_process,
    try_operation,
    until,
    wait_until_ready,
)
from support.e2e.production import (
    CONSOLE_ROLES,
    DELIVERY_ROLES,
    TIMEOUT_SECONDS,
    Load,
    link_and_migrate,
    own_server,
    running,
    services,
    worker,
)
from support.standby import PRIMARY, cluster

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


def two_workers(systems: Systems) -> list[Process]:
    return [worker(systems, "first", CONSOLE_ROLES), worker(systems, "second", DELIVERY_ROLES)]


async def wait_for_log(workers: list[Process], text: str) -> None:
    async def is_logged() -> bool:
        for process in workers:
            assert process.running, process.tail()
        return all(text in process.log.read_text() for process in workers)

    await until(is_logged, f"{text!r} in every log", TIMEOUT_SECONDS)


async def http_status(systems: Systems, path: str) -> int:
    async with systems.session.get(systems.console + path) as response:
        return response.status


async def test_workers_survive_a_restart_and_a_long_outage(
    tmp_path: Path, tmp_path_factory: pytest.TempPathFactory
) -> None:
    directory = tmp_path_factory.mktemp("server")
    with own_server("compose_postgresql", directory) as server:

        def allow_connections(allowed: bool) -> None:
            with psycopg.connect(server["admin"], autocommit=True) as admin:
                admin.execute(f"ALTER DATABASE medmost ALLOW_CONNECTIONS {allowed}")
                admin.execute(
                    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = 'medmost'"
                )

        async with simulator_process(tmp_path, people=10, seed=41) as systems:
            systems.environ["MEDMOST_STATE__URL"] = server["url"]
            load = Load(systems, await link_and_migrate(systems))
            workers = two_workers(systems)
            async with running(*workers):
                async with load.applied():
                    await load.is_delivered()
                    restart = await asyncio.to_thread(services, directory, "restart", "compose_postgresql")
                    assert restart.returncode == 0, restart.stderr
                    await load.is_delivered()

                    allow_connections(False)
                    await load.continues()
                await wait_for_log(workers, "the state database is unavailable")
                await wait_until_ready(f"{systems.console}/health/live", workers[0])
                assert await http_status(systems, "/health/ready") == 503
                assert await workers[1].stop() == 0, "SIGTERM works during an outage"
                allow_connections(True)
                await load.verify()
                assert (await try_operation(systems, "status"))[1]["brakes"] == []
                assert workers[0].running
                assert workers[0].log.read_text().count("the state database is unavailable") == 1
                async with systems.session.get(f"{systems.console}/metrics") as response:
                    metrics = await response.text()
                assert 'medmost_role{role="deliver"} 1' in metrics
                assert re.search(r'medmost_oldest_due_delivery_seconds\{system="emias"\} \d', metrics)
            assert (await command(systems, "journal", "verify")).code == 0


async def test_workers_follow_a_failover(tmp_path: Path) -> None:
    with cluster() as servers:
        async with simulator_process(tmp_path, people=10, seed=42) as systems:
            systems.environ["MEDMOST_STATE__URL"] = servers.url
            load = Load(systems, await link_and_migrate(systems))
            workers = two_workers(systems)
            async with running(*workers):
                async with load.applied():
                    await asyncio.to_thread(servers.stop_replication)
                    await load.is_delivered()  # the standby never learns of these writes
                    await asyncio.to_thread(servers.fail_over)
                assert PRIMARY not in servers.running
                await wait_for_log(workers, "work resumed")
                await wait_until_ready(f"{systems.console}/api/v1/status", workers[0])
                (stop,) = (await try_operation(systems, "status"))[1]["brakes"]
                assert stop["code"] == "MM-BRAKE-ROLLBACK"
                await run_operation(
                    systems, "brakes.release", ids=[stop["id"]], reason="failover", actor="operator"
                )
                await load.verify()
                assert all(process.running for process in workers)
