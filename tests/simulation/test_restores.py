"""Swaps, a restored system and a rolled-back database in the whole-engine simulation."""

from __future__ import annotations

import sys
from dataclasses import replace
from pathlib import Path

import pytest

from simulation import __main__ as command
from simulation.town import Plan, campaign, drawn, play
from simulation.weather import DATABASE_ROLLBACK, SWAP, SYSTEM_RESTORE


@pytest.mark.parametrize(("event", "seed"), [(SWAP, 9), (SYSTEM_RESTORE, 2), (DATABASE_ROLLBACK, 7)])
def test_no_record_is_lost_duplicated_or_mixed_up(event: str, seed: int, tmp_path: Path) -> None:
    verdict = play(replace(drawn(seed), sure=(event,), quiet=60.0), tmp_path)
    assert not verdict.problems
    assert verdict.faults[event]
    assert verdict.writes > 20


@pytest.mark.parametrize(("flags", "expected"), [([], campaign(5)), (["--short"], drawn(5))])
def test_a_story_replays_the_plan_that_failed(
    flags: list[str], expected: Plan, monkeypatch: pytest.MonkeyPatch
) -> None:
    plans: list[Plan] = []
    monkeypatch.setenv("PYTHONHASHSEED", "0")
    monkeypatch.setattr(sys, "argv", ["simulation", "--seed", "5", "--story", *flags])
    monkeypatch.setattr(command, "_story", plans.append)
    command.main()
    assert plans == [expected]
