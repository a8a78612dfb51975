"""Tests that killing medmost between two faulty systems neither loses nor duplicates a write."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from support.e2e.kills import run_kills
from support.e2e.processes import stand

KILLS, ON_THE_WIRE = 30, 10
pytestmark = pytest.mark.slow


async def test_kills_cause_no_lost_or_duplicate_writes(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Set MEDMOST_CHAOS_SEED to use other data. The timing of the kills is not reproducible."""
    seed = int(os.environ.get("MEDMOST_CHAOS_SEED") or 547287)
    async with stand(tmp_path, people=100, seed=seed) as systems:
        toll = await run_kills(systems, kills=KILLS, seconds=0, seed=seed)
    with capsys.disabled():
        print(f"\nseed {seed}: {toll}")  # noqa: T201  # the counts are part of what the test shows
    assert toll.trouble == [], f"seed {seed}"
    assert toll.kills >= KILLS
    assert toll.on_the_wire >= ON_THE_WIRE
    assert min(toll.effects.values()) > 50
    assert toll.witnessed >= ON_THE_WIRE  # users made concurrent edits
