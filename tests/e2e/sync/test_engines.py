"""Tests that changing two URLs is enough to synchronize with PostgreSQL and a broker."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from secrets import token_hex

import pytest

from services.brokers import broker
from support.databases import FreshDatabase
from support.e2e.assert_in_sync import comes_level, doubled
from support.e2e.processes import link_everyone, medmost, stand

pytestmark = pytest.mark.slow
PEOPLE = 1000 if os.environ.get("MEDMOST_FULL") else 30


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
    async with stand(tmp_path, people=PEOPLE, seed=33) as systems:
        systems.environ.update(engines)
        linked = {str(citizen["policy_number"]) for citizen in await link_everyone(systems)}
        async with medmost(systems) as running:
            taken = await comes_level(systems, running, linked, 60 + PEOPLE)
            status = await running.status()
            assert status["queue"] == {"broker": name, "code": None}
            assert await doubled(systems) == []
    pairs = sum(kind["pairs"] for kind in status["kinds"].values())
    record_property(f"a world over {name}", f"{PEOPLE} people, {pairs} pairs level after {taken:.0f} s")
