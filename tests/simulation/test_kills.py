"""Crash recovery at a sample of crash points. `make simulate ARGS=--kills` tests all of them."""

from __future__ import annotations

import pytest

from simulation.kills import Unit, run_unit


@pytest.mark.parametrize("fault", ["no fault", "response lost"])
def test_process_recovers_from_any_crash_point(fault: str) -> None:
    result = run_unit(Unit("visits", 0, fault), every=251, every_effect=17)
    assert sum(result.crash_points.values()) > 15
    assert not result.problems
