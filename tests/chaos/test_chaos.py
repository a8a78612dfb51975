"""Two workers over PostgreSQL and each broker, killed and cut off between two faulty systems:
some of `make chaos`.
"""

from __future__ import annotations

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
from services.brokers import noted
from support.e2e.processes import stand

KILLS = 6
pytestmark = pytest.mark.slow  # two minutes that mostly wait; `make chaos` plays it for longer


@pytest.fixture(scope="module")
def own_postgresql(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[str, Path]]:
    """A server that may be killed: the run's own serves other tests at the same time.

    Its address, and who noted it.
    """
    folder = tmp_path_factory.mktemp("postgresql")
    tool = [sys.executable, str(TOOL), "--folder", str(folder)]
    try:
        told = subprocess.run([*tool, "start", "postgresql"], capture_output=True, text=True, check=False)
        if told.returncode:
            (pytest.fail if os.environ.get("MEDMOST_REQUIRE_SERVICES") == "1" else pytest.skip)(told.stderr)
        yield told.stdout.strip().partition("=")[2], folder
    finally:
        subprocess.run([*tool, "stop"], check=True, capture_output=True)


@pytest.mark.parametrize("broker", ["rabbitmq", "kafka"])
async def test_killed_workers_lose_and_double_nothing(
    tmp_path: Path,
    own_postgresql: tuple[str, Path],
    record_property: Callable[[str, object], None],
    broker: str,
) -> None:
    """MEDMOST_CHAOS_SEED plays another world; the moments of the kills are never the same."""
    seed = int(os.environ.get("MEDMOST_CHAOS_SEED") or 547287)
    url, folder = own_postgresql
    state = fresh_database(url, broker)
    async with (
        stand(tmp_path, people=12, seed=seed) as systems,
        engines(
            broker, state, noted(broker), {"postgresql": folder}, f"chaos-{secrets.token_hex(4)}"
        ) as under,
    ):
        shown = await under.versions()
        verdict = await run_chaos(
            systems, under, workers=2, kills=KILLS, seconds=0, seed=seed, life=2, patience=180
        )
    record_property(f"chaos over {shown}", f"seed {seed}: {verdict}")
    assert verdict.trouble == [], "\n".join(verdict.waiting)
    assert verdict.toll.kills >= KILLS
    assert 3 * (verdict.toll.in_transaction + verdict.toll.unconfirmed) >= verdict.toll.kills
    assert verdict.told["writes"] > 50


def fresh_database(server: str, name: str) -> str:
    with psycopg.connect(server, autocommit=True) as connection:
        connection.execute(f"CREATE DATABASE {name}")
    return urlsplit(server)._replace(path=f"/{name}").geturl()
