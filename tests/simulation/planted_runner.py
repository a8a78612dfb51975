"""Run short, dense plans with a planted fault until its invariant is violated."""

from dataclasses import replace
from functools import cache
from importlib import import_module
from pathlib import Path

import pytest

from simulation.database import memory_directory
from simulation.federal.planted import FAULTS as FEDERAL_FAULTS
from simulation.federal.planted import FederalFault
from simulation.planted import FAULTS, PlantedFault
from simulation.runner import Plan, run_plan

import_module("simulation.planted_exchange")  # these modules register their faults
import_module("simulation.planted_rereads")
ALL_FAULTS = (*FAULTS, *FEDERAL_FAULTS)


def detect(fault: PlantedFault | FederalFault, first_seed: int, max_seeds: int) -> str | None:
    """Return the first violation of the fault's invariant, with its seed, or None if there is none.

    A violation counts only if the unmodified engine passes the same plan.
    """
    if isinstance(fault, FederalFault):
        return fault.detect(first_seed, max_seeds)

    def expected(problems: list[str]) -> list[str]:
        return [problem for problem in problems if problem.startswith(f"{fault.invariant}: ")]

    for seed in range(first_seed, first_seed + max_seeds):
        plan = replace(fault.plan, seed=seed)
        with pytest.MonkeyPatch.context() as monkeypatch, memory_directory() as directory:
            fault.install(monkeypatch.setattr)
            result = run_plan(plan, Path(directory), stop_when=lambda problems: bool(expected(problems)))
        if (violations := expected(result.problems)) and _passes_unmodified(plan):
            return f"seed {seed}: {violations[0]}"
    return None


@cache
def _passes_unmodified(plan: Plan) -> bool:
    with memory_directory() as directory:
        return not run_plan(plan, Path(directory), stop_when=bool).problems
