"""Tests for two workers that share a database and are killed while they serve the hub."""

from pathlib import Path

import pytest

from support.databases import FreshDatabase
from support.e2e.hub_workers import run_scenario
from support.e2e.processes import simulator_process

BOOKING_KINDS = ("organization", "schedule", "slot", "policy", "visit")


@pytest.mark.slow
async def test_killed_workers_honor_responses_to_hub(tmp_path: Path, fresh_postgresql: FreshDatabase) -> None:
    async with simulator_process(tmp_path, people=30, seed=4, kinds=BOOKING_KINDS) as systems:
        systems.environ["MEDMOST_STATE__URL"] = fresh_postgresql()
        history = await run_scenario(systems, seconds=15, seed=4)
        assert history.errors == [], "\n".join([str(history), *history.lines])
        assert history.outcomes
        assert history.kills
