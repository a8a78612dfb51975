"""Writes that fail for days in the whole-engine simulation."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from simulation.faults import FAILING_WRITES
from simulation.runner import random_plan, run_plan

KNOWN_DEFECTS = {3: "after a long shutdown, unlinked bookings are declined before the clinic's list is read"}


def _case(seed: int) -> object:
    marks = [] if seed == 4 else [pytest.mark.release]
    if seed in KNOWN_DEFECTS:
        marks.append(pytest.mark.xfail(reason=KNOWN_DEFECTS[seed], strict=True))
    return pytest.param(seed, marks=marks)


@pytest.mark.parametrize("seed", [_case(seed) for seed in range(1, 41)])
def test_failing_writes_get_a_task_and_heal(seed: int, tmp_path: Path) -> None:
    result = run_plan(
        replace(random_plan(seed), forced_faults=(FAILING_WRITES,), idle_seconds=60.0), tmp_path
    )
    assert not result.problems
    assert result.faults[FAILING_WRITES]
