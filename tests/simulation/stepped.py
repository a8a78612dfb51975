"""Run random stepped scenarios and shrink each failure (`make simulate ARGS=--stepped`)."""

from __future__ import annotations

import sys
import time
from collections import Counter
from collections.abc import Callable

from simulation.stepped_scenarios import (
    Scenario,
    ScenarioResult,
    random_scenario,
    run_scenario,
    shrink,
)


def report(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def main(first_seed: int, seconds: float) -> int:
    faults: Counter[str] = Counter()
    deadline, seed, steps, writes, failing = time.monotonic() + seconds, first_seed, 0, 0, 0
    while time.monotonic() < deadline:
        scenario = random_scenario(seed, 40, 120)
        result = run_scenario(scenario)
        faults += result.faults
        steps, writes, seed = steps + result.steps, writes + result.writes, seed + 1
        if result.problems:
            failing += 1
            report(describe_failure(scenario, result, run_scenario))
    report(
        f"scenarios {seed - first_seed} (seeds {first_seed}…{seed - 1}), actions {steps}, writes {writes}, "
        f"faults {sum(faults.values())} ({', '.join(f'{name} {n}' for name, n in faults.most_common())}), "
        f"scenarios with problems {failing}"
    )
    return 1 if failing else 0


def describe_failure(
    scenario: Scenario, result: ScenarioResult, rerun: Callable[[Scenario], ScenarioResult]
) -> str:
    """Return the seed, the trace and the violations of the shortest scenario that fails in the same way."""
    minimal = shrink(scenario, lambda candidate: rerun(candidate).category == result.category)
    replayed = rerun(minimal)
    return "\n".join(
        [
            scenario.describe().splitlines()[0],
            *replayed.trace,
            *(f"PROBLEM {problem}" for problem in replayed.problems),
        ]
    )
