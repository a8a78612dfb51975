"""Run short, dense plans with a planted fault until its invariant is violated."""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest

from simulation.planted import PlantedFault
from simulation.runner import MASS_DELETION_PLAN, Plan, campaign_plan, random_plan, run_plan
from simulation.stepped_scenarios import memory_directory

COMMON_FAULTS = (
    "both edit one field",
    "deleted while edited",
    "entered twice",
    "moved",
    "unlinked",
    "response lost",
    "committed late",
    "killed at a commit",
    "wrong patient's record",
    "slot taken",
    "key changed",
    "typo corrected",
    "webhook late",
    "webhook lost",
    "edited after create",
    "slow",
)
"""Events that are forced in every run, because most planted faults are visible only under one of them."""
RULES = ("accepts later", "doubles", "many pages")
"""The names in `PlantedFault.forced_faults` that select a system's behavior instead of an event."""


def detect(fault: PlantedFault, first_seed: int, max_seeds: int) -> str | None:
    """Return the first violation of the fault's invariant, with its seed, or None if there is none.

    A violation counts only if the unmodified engine passes the same plan.
    """

    def expected(problems: list[str]) -> list[str]:
        return [problem for problem in problems if problem.startswith(f"{fault.invariant}: ")]

    for seed in range(first_seed, first_seed + max_seeds):
        plan = _plan(fault, seed)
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


def _plan(fault: PlantedFault, seed: int) -> Plan:
    if "mass deletion" in fault.forced_faults:
        return replace(campaign_plan(seed), **MASS_DELETION_PLAN)
    return replace(
        random_plan(seed),
        actions=120,
        actions_per_second=4.0,
        patients=5,
        collections=("policies", fault.collection) if fault.collection else ("policies",),
        poll_interval=(20.0, 60.0),
        idle_seconds=130.0,
        fault_level=1.0,
        fault_free=False,
        initial_age=900.0,
        in_sync_share=0.0,
        forced_faults=(*COMMON_FAULTS, *(name for name in fault.forced_faults if name not in RULES)),
        rules=tuple(name for name in fault.forced_faults if name in RULES),
    )
