"""Random scenarios of the stepped simulation, with concurrent edits, network failures and killed workers.

`make simulate ARGS="--stepped --seconds 600"` runs new seeds. Add `--seed N` to replay one.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from dataclasses import replace
from functools import cache

import pytest

from simulation.stepped_planted import missing_record_treated_as_deleted, planted
from simulation.stepped_scenarios import (
    KIND_SETS,
    ScenarioResult,
    Starts,
    random_scenario,
    run_scenario,
    shrink,
)

FIXED_SEEDS, EXTRA_SEEDS, SEEDS_PER_TEST = 360, 120, 30


def _describe_failure(seed: int) -> str:
    scenario = random_scenario(seed)
    category = run_scenario(scenario).category
    minimal = shrink(scenario, lambda candidate: run_scenario(candidate).category == category)
    result = run_scenario(minimal)
    return "\n".join([f"seed {seed}", minimal.describe(), "", *result.trace, *result.problems])


@pytest.fixture(scope="module")
def result_of() -> Callable[[int], ScenarioResult]:
    """Return a function that returns the result of a seed. It runs each seed only once."""
    starts: Starts = {}
    return cache(lambda seed: run_scenario(random_scenario(seed), starts))


@pytest.mark.parametrize("first", range(0, FIXED_SEEDS, SEEDS_PER_TEST))
def test_fixed_scenarios_converge(first: int, result_of: Callable[[int], ScenarioResult]) -> None:
    for seed in range(first, first + SEEDS_PER_TEST):
        if result_of(seed).problems:
            pytest.fail(_describe_failure(seed))


def test_scenarios_from_configurable_seed_converge(result_of: Callable[[int], ScenarioResult]) -> None:
    first = int(os.environ.get("MEDMOST_SIMULATION_SEED") or FIXED_SEEDS * 1000)
    for seed in range(first, first + EXTRA_SEEDS):
        if result_of(seed).problems:
            pytest.fail(_describe_failure(seed))


@pytest.mark.parametrize(
    "seed",
    [pytest.param(1798379388, marks=pytest.mark.smoke), 1798379542, 1798381145, 1798383222, 1798390325],
)
def test_long_scenario_that_once_failed_converges(seed: int) -> None:
    assert run_scenario(random_scenario(seed, 40, 120)).problems == []


def test_scenarios_contain_writes_and_faults(result_of: Callable[[int], ScenarioResult]) -> None:
    results = [result_of(seed) for seed in range(40)]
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


def test_same_seed_produces_same_trace() -> None:
    first, second = run_scenario(random_scenario(11)), run_scenario(random_scenario(11))
    assert first.trace == second.trace
    assert first.writes == second.writes


@pytest.mark.parametrize("kinds", KIND_SETS)
def test_shared_start_does_not_change_the_result(kinds: tuple[str, ...]) -> None:
    scenario, starts = replace(random_scenario(11), kinds=kinds, starts_in_sync=True), Starts()
    from_scratch = run_scenario(scenario, starts)
    assert starts
    assert run_scenario(scenario, starts) == from_scratch


def test_failing_scenario_is_shrunk() -> None:
    with planted(missing_record_treated_as_deleted):
        seed = next(seed for seed in range(50) if run_scenario(random_scenario(seed)).problems)
        category = run_scenario(random_scenario(seed)).category
        minimal = shrink(
            random_scenario(seed), lambda candidate: run_scenario(candidate).category == category
        )
        assert run_scenario(minimal).category == category
    assert len(minimal.actions) < 12
    assert not run_scenario(minimal).problems
