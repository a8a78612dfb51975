"""Tests that changing two URLs is enough to synchronize with PostgreSQL and a broker."""

import os
from collections.abc import Callable
from pathlib import Path
from secrets import token_hex

import pytest

from services.brokers import broker
from support.databases import FreshDatabase
from support.e2e.assert_in_sync import duplicate_writes, wait_until_in_sync
from support.e2e.processes import link_all_citizens, medmost, simulator_process

pytestmark = pytest.mark.slow
POPULATION = 1000 if os.environ.get("MEDMOST_FULL") else 10


@pytest.mark.parametrize("name", ["RabbitMQ", "Kafka"])
async def test_systems_synchronize_through_broker(
    tmp_path: Path, fresh_postgresql: FreshDatabase, record_property: Callable[[str, object], None], name: str
) -> None:
    """Use 1,000 patients if MEDMOST_FULL=1."""
    engines = {
        "MEDMOST_STATE__URL": fresh_postgresql(),
        "MEDMOST_QUEUE__URL": broker(name.lower()),
        "MEDMOST_QUEUE__PREFIX": f"world-{token_hex(4)}",  # other tests share the broker
    }
    async with simulator_process(tmp_path, people=POPULATION, seed=33) as systems:
        systems.environ.update(engines)
        linked = {str(citizen["policy_number"]) for citizen in await link_all_citizens(systems)}
        async with medmost(systems) as service:
            elapsed = await wait_until_in_sync(systems, service, linked, 60 + POPULATION)
            status = await service.status()
            assert status["queue"] == {"broker": name, "code": None}
            assert await duplicate_writes(systems) == []
    pairs = sum(kind["pairs"] for kind in status["kinds"].values())
    record_property(
        f"synchronization through {name}", f"{POPULATION} people, {pairs} pairs in sync after {elapsed:.0f} s"
    )
