"""A clinic whose changes only verification finds, in the whole-engine simulation."""

import pytest

from simulation.runner import run_plan, silent_plan


@pytest.mark.full
@pytest.mark.parametrize("seed", [0, 1, 7, 13])
@pytest.mark.ci_variants(first=1)
def test_every_copy_becomes_correct_and_no_correct_copy_is_removed(tmp_path, seed):
    result = run_plan(silent_plan(seed), tmp_path)
    assert not result.problems
    assert result.faults["earlier timestamp"]
    assert result.faults["permissions lost"] + result.faults["replica lags"]
