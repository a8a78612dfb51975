"""Crash recovery at a sample of crash points. `make simulate ARGS=--kills` tests all of them."""

import pytest

from simulation.kills import ForkingSimulation, Unit, run_unit


@pytest.mark.parametrize("fault", ["response lost", "no fault"])
@pytest.mark.ci_variants(first=1)
def test_process_recovers_from_any_crash_point(fault: str) -> None:
    result = run_unit(Unit("visits", 0, fault), every=251, every_effect=17)
    assert sum(result.crash_points.values()) > 15
    assert not result.problems


def test_failure_in_a_child_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    def check_idle(simulation: ForkingSimulation) -> list[str]:
        if simulation.child:
            raise RuntimeError("broken check")
        return []

    monkeypatch.setattr(ForkingSimulation, "_check_idle", check_idle)
    (problem,) = run_unit(Unit("policies", 0, "no fault"), only="step at 100").problems
    assert problem.startswith("step at 100: ")
    assert "RuntimeError: broken check" in problem
