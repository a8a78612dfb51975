"""Random scenarios of the stepped simulation, with concurrent edits, network failures and killed workers.

`make simulate ARGS="--stepped --seconds 600"` runs new seeds. Add `--seed N` to replay one.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from simulation.planted import missing_record_treated_as_deleted, planted
from simulation.stepped_scenarios import memory_directory, random_scenario, run_scenario, shrink

FIXED_SEEDS, EXTRA_SEEDS, SEEDS_PER_TEST = 360, 120, 30


@pytest.fixture(scope="module")
def directory() -> Iterator[Path]:
    with memory_directory() as name:
        yield Path(name)


def _describe_failure(seed: int, directory: Path) -> str:
    scenario = random_scenario(seed)
    category = run_scenario(scenario, directory).category
    minimal = shrink(scenario, lambda candidate: run_scenario(candidate, directory).category == category)
    result = run_scenario(minimal, directory)
    return "\n".join([f"seed {seed}", minimal.describe(), "", *result.trace, *result.problems])


@pytest.mark.parametrize("first", range(0, FIXED_SEEDS, SEEDS_PER_TEST))
def test_fixed_scenarios_converge(first: int, directory: Path) -> None:
    for seed in range(first, first + SEEDS_PER_TEST):
        if run_scenario(random_scenario(seed), directory).problems:
            pytest.fail(_describe_failure(seed, directory))


def test_scenarios_from_configurable_seed_converge(directory: Path) -> None:
    first = int(os.environ.get("MEDMOST_SIMULATION_SEED") or FIXED_SEEDS * 1000)
    for seed in range(first, first + EXTRA_SEEDS):
        if run_scenario(random_scenario(seed), directory).problems:
            pytest.fail(_describe_failure(seed, directory))


def test_scenarios_contain_writes_and_faults(directory: Path) -> None:
    results = [run_scenario(random_scenario(seed), directory) for seed in range(40)]
    fault_names = {name for result in results for name in result.faults}
    assert sum(result.writes for result in results) > 150
    assert {
        "lost request",
        "lost response",
        "worker died",
        "restart",
        "webhook duplicated",
        "timeout",
    } <= fault_names


def test_same_seed_produces_same_trace(directory: Path) -> None:
    first, second = run_scenario(random_scenario(11), directory), run_scenario(random_scenario(11), directory)
    assert first.trace == second.trace
    assert first.writes == second.writes


def test_failing_scenario_is_shrunk(directory: Path) -> None:
    with planted(missing_record_treated_as_deleted):
        seed = next(seed for seed in range(50) if run_scenario(random_scenario(seed), directory).problems)
        category = run_scenario(random_scenario(seed), directory).category
        minimal = shrink(
            random_scenario(seed), lambda candidate: run_scenario(candidate, directory).category == category
        )
        assert run_scenario(minimal, directory).category == category
    assert len(minimal.actions) < 12
    assert not run_scenario(minimal, directory).problems
