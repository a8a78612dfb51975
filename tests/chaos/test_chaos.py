"""A short version of `make chaos`.

Two workers use PostgreSQL and each broker to synchronize two faulty systems, while they are killed and
disconnected.
"""

import os
import secrets
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from urllib.parse import urlsplit

import psycopg
import pytest

from chaos.driver import run_chaos
from chaos.servers import TOOL, engines
from services.brokers import state_directory
from support.e2e.processes import simulator_process

KILLS = 6
pytestmark = pytest.mark.slow  # two minutes, mostly waiting; `make chaos` runs longer


@pytest.fixture(scope="module")
def own_postgresql(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[str, Path]]:
    """Start a PostgreSQL server that may be killed, and yield its URL and state directory.

    The shared server cannot be used, because other tests use it concurrently.
    """
    directory = tmp_path_factory.mktemp("postgresql")
    tool = [sys.executable, str(TOOL), "--folder", str(directory)]
    try:
        result = subprocess.run([*tool, "start", "postgresql"], capture_output=True, text=True, check=False)
        if result.returncode:
            (pytest.fail if os.environ.get("MEDMOST_REQUIRE_SERVICES") == "1" else pytest.skip)(result.stderr)
        yield result.stdout.strip().partition("=")[2], directory
    finally:
        subprocess.run([*tool, "stop"], check=True, capture_output=True)


@pytest.mark.parametrize("broker", ["rabbitmq", "kafka"])
@pytest.mark.ci_variants(first=1)
@pytest.mark.timeout(600)  # a run that stalls needs more than the default to report its differences
async def test_killed_workers_lose_and_duplicate_nothing(
    tmp_path: Path,
    own_postgresql: tuple[str, Path],
    record_property: Callable[[str, object], None],
    broker: str,
) -> None:
    """Set MEDMOST_CHAOS_SEED to use different data. The timing of the kills varies in every run."""
    seed = int(os.environ.get("MEDMOST_CHAOS_SEED") or 547287)
    url, directory = own_postgresql
    state_url = fresh_database(url, broker)
    async with (
        simulator_process(tmp_path, people=12, seed=seed) as systems,
        engines(
            broker,
            state_url,
            state_directory(broker),
            {"postgresql": directory},
            f"chaos-{secrets.token_hex(4)}",
        ) as backends,
    ):
        versions = await backends.versions()
        verdict = await run_chaos(
            systems,
            backends,
            workers=2,
            kills=KILLS,
            seconds=0,
            seed=seed,
            activity_rate=2,
            timeout_seconds=180,
        )
    record_property(f"chaos over {versions}", f"seed {seed}: {verdict}")
    assert verdict.errors == [], "\n".join(verdict.waiting)
    assert verdict.faults.kills >= KILLS
    assert 3 * (verdict.faults.in_transaction + verdict.faults.unconfirmed) >= verdict.faults.kills
    assert verdict.report["writes"] > 50


def fresh_database(server: str, name: str) -> str:
    with psycopg.connect(server, autocommit=True) as connection:
        connection.execute(f"CREATE DATABASE {name}")
    return urlsplit(server)._replace(path=f"/{name}").geturl()
