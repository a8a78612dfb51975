"""Tests that killing medmost between two faulty systems neither loses nor duplicates a write."""

import os
from pathlib import Path

import pytest

from support.e2e.kills import run_kills
from support.e2e.processes import simulator_process

KILLS = 30
IN_FLIGHT_KILLS = 10
pytestmark = pytest.mark.slow


async def test_kills_cause_no_lost_or_duplicate_writes(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Set MEDMOST_CHAOS_SEED to use other data. The timing of the kills is not reproducible."""
    seed = int(os.environ.get("MEDMOST_CHAOS_SEED") or 547287)
    async with simulator_process(tmp_path, people=50, seed=seed) as systems:
        stats = await run_kills(systems, kills=KILLS, seconds=0, seed=seed)
    with capsys.disabled():
        print(f"\nseed {seed}: {stats}")  # noqa: T201  # the counts are part of what the test shows
    assert stats.errors == [], f"seed {seed}"
    assert stats.kills >= KILLS
    assert stats.unconfirmed >= IN_FLIGHT_KILLS
    assert min(stats.effects.values()) > 50
    assert stats.verified >= IN_FLIGHT_KILLS  # users made concurrent edits
