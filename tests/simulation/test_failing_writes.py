"""Writes that fail for days in the whole-engine simulation."""

from dataclasses import replace
from pathlib import Path

import pytest

from simulation.faults import FAILING_WRITES
from simulation.runner import random_plan, run_plan

WITHOUT_THE_FAULT = (22, 26, 32, 33, 38, 42)  # these runs write little to the portal, and may pick no record
KNOWN_LIMITS = {
    # The clinic has two visits of an erased patient in one slot, and moves the one that is paired with the
    # booking. The booking is rejected, although the other visit still has its time.
    17: ["no-consent: put of visits gv3e at gosuslugi without an active link"],
}
SEEDS = [pytest.param(seed, marks=[] if seed == 4 else [pytest.mark.release]) for seed in range(1, 44)]


# Closing the tasks of a killed process runs `finally` blocks, whose new coroutines never start.
@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
@pytest.mark.parametrize("seed", SEEDS)
def test_failing_writes_get_a_task_and_heal(seed: int, tmp_path: Path) -> None:
    result = run_plan(
        replace(random_plan(seed), forced_faults=(FAILING_WRITES,), idle_seconds=60.0), tmp_path
    )
    assert result.problems == KNOWN_LIMITS.get(seed, [])
    assert result.faults[FAILING_WRITES] or seed in WITHOUT_THE_FAULT
