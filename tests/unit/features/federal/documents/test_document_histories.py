"""Correct results and vaccinations while the registry fails and medmost is killed at random.

`make simulate ARGS="--documents 100"` plays more of these scenarios.
"""

from pathlib import Path

import pytest

from support.documents.scenarios import run_scenario

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("seed", [4, 5])
@pytest.mark.ci_variants(first=1)
async def test_latest_version_is_eventually_registered(tmp_path: Path, seed: int) -> None:
    day = await run_scenario(seed, tmp_path)
    assert day.errors == []
    assert sum(day.kills.values()) > 5
    assert sum(day.faults.values()) > 10
