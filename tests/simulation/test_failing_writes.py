"""Writes that fail for days in the whole-engine simulation."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from simulation.faults import FAILING_WRITES
from simulation.runner import random_plan, run_plan

WITHOUT_THE_FAULT = (22, 38, 42)  # these runs write so little to the portal that no record is picked
SEEDS = [
    pytest.param(seed, marks=[] if seed == 4 else [pytest.mark.release])
    for seed in range(1, 44)
    if seed not in WITHOUT_THE_FAULT
]


# Closing the tasks of a killed process runs `finally` blocks, whose new coroutines never start.
@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
@pytest.mark.parametrize("seed", SEEDS)
def test_failing_writes_get_a_task_and_heal(seed: int, tmp_path: Path) -> None:
    result = run_plan(
        replace(random_plan(seed), forced_faults=(FAILING_WRITES,), idle_seconds=60.0), tmp_path
    )
    assert not result.problems
    assert result.faults[FAILING_WRITES]
