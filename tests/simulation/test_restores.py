"""Swaps, a restored system and a rolled-back database in the whole-engine simulation."""

import sys
from dataclasses import replace
from pathlib import Path

import pytest

from simulation import __main__ as command
from simulation.faults import DATABASE_ROLLBACK, RESTORE_EVENTS, SWAP, SYSTEM_RESTORE
from simulation.runner import Plan, campaign_plan, random_plan, run_plan

KNOWN_LIMITS = {
    # The restored clinic moves the same patient's other visit into a lost visit's slot. Both are held as
    # duplicates. The lost visit's copy stays, because the patient does have that slot (edge-cases.md).
    # It also keeps the slot from a visit that staff move there later, which gets a task as rejected.
    2: [
        "not-booked: visits gv13 (метка 13) is booked only at gosuslugi",
        "not-shown: ev15 (метка 28) is neither at gosuslugi nor listed for a real reason",
    ],
    # The restored clinic gives two lost visits' IDs to new visits, and edits those before medmost reads them.
    # That looks like a change of the lost visits, so their copies are withdrawn (edge-cases.md).
    11: ["lost: метка 3 is missing from a system", "lost: метка 12 is missing from a system"],
}


@pytest.mark.parametrize(("event", "seed"), [(SWAP, 9), (SYSTEM_RESTORE, 2), (DATABASE_ROLLBACK, 7)])
@pytest.mark.ci_variants(first=1)
def test_no_record_is_lost_duplicated_or_mixed_up(event: str, seed: int, tmp_path: Path) -> None:
    result = run_plan(replace(random_plan(seed), forced_faults=(event,), idle_seconds=60.0), tmp_path)
    assert not result.problems
    assert result.faults[event]
    assert result.writes > 20


@pytest.mark.release
@pytest.mark.parametrize("seed", range(1, 41))
def test_forced_restores(seed: int, tmp_path: Path) -> None:
    result = run_plan(replace(random_plan(seed), forced_faults=RESTORE_EVENTS, idle_seconds=60.0), tmp_path)
    assert result.problems == KNOWN_LIMITS.get(seed, [])


@pytest.mark.parametrize(("flags", "expected"), [([], campaign_plan(5)), (["--short"], random_plan(5))])
def test_story_flag_replays_the_failed_plan(
    flags: list[str], expected: Plan, monkeypatch: pytest.MonkeyPatch
) -> None:
    plans: list[Plan] = []
    monkeypatch.setenv("PYTHONHASHSEED", "0")
    monkeypatch.setattr(sys, "argv", ["simulation", "--seed", "5", "--story", *flags])
    monkeypatch.setattr(command, "_replay", plans.append)
    command.main()
    assert plans == [expected]
