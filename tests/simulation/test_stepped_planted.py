"""Check that the stepped simulation fails if any one rule of the engine is disabled."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from simulation.stepped_planted import MISTAKES, Patch, planted
from simulation.stepped_scenarios import random_scenario, run_scenario

MAX_SEEDS = 400
FIRST_SEEDS = {
    "create_retried_without_search": 74,
    "any_key_match_adopted": 56,
    "cursor_saved_before_page": 48,
}
"""The seeds at which the search for a rarely visible mistake starts. They only save time."""


@pytest.mark.parametrize("mistake", MISTAKES, ids=[mistake.__name__ for mistake in MISTAKES])
@pytest.mark.full
def test_planted_mistake_is_detected(mistake: Callable[[Patch], None]) -> None:
    first = FIRST_SEEDS.get(mistake.__name__, 0)
    seeds = [*range(first, MAX_SEEDS), *range(first)]
    with planted(mistake):
        results = (run_scenario(random_scenario(seed)) for seed in seeds)
        problem = next((result.problems[0] for result in results if result.problems), None)
    assert problem is not None
    assert not problem.startswith("raised: TypeError"), "the mistake no longer matches the patched signature"
