"""Untidy clinic data in the whole-engine simulation."""

from dataclasses import replace
from pathlib import Path

from simulation.faults import UNTIDY
from simulation.runner import random_plan, run_plan


def test_untidy_records_arrive_without_an_operator(tmp_path: Path) -> None:
    result = run_plan(
        replace(random_plan(1), forced_faults=(UNTIDY,), actions=80, idle_seconds=60.0), tmp_path
    )
    assert not result.problems
    assert result.faults[UNTIDY] >= 80
