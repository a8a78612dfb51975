"""Tests that the latest version of each lab result is registered despite kills and REMD faults."""

from pathlib import Path

import pytest

from support.e2e.register_kills import run_scenario


@pytest.mark.slow
async def test_latest_lab_results_are_registered_despite_kills(tmp_path: Path) -> None:
    """Run a small sample. `make chaos-remd` runs a larger one."""
    assert await run_scenario(tmp_path, patients=2, kills=2, share=0.4, seed=3) == []
