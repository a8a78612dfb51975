"""The whole engine on a simulated machine between two simulated systems: nothing lost, doubled or crossed.

`make simulate` plays fresh seeds; `REGRESSIONS` are those that once showed a defect, kept for ever.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from simulation.histories import quick_folder
from simulation.town import Plan, drawn, play

REGRESSIONS = (5, 11, 13, 1013)
"""Our clock set back, and waits prolonged by it; the middle of a chain of moves; doubt at an unreadable
source, and an error with status 200 after which somebody's edit was taken for our own value; a field renamed
before our create of the record.
"""
CORRECTED = (3, 4, 5)


@pytest.fixture(scope="module")
def folder() -> Iterator[Path]:
    with quick_folder() as name:
        yield Path(name)


def test_a_calm_day_brings_everything_level(folder: Path) -> None:
    verdict = play(replace(drawn(3), calm=True, acts=150), folder)
    assert not verdict.problems
    assert sum(verdict.synced.values()) > 80


@pytest.mark.parametrize("seed", REGRESSIONS)
def test_a_seed_that_failed_stays_right(seed: int, folder: Path) -> None:
    assert not play(drawn(seed), folder).problems


def test_links_follow_people_to_new_policies(folder: Path) -> None:
    mixed = ("policies", "visits", "results")
    verdict = play(replace(drawn(4), acts=150, collections=mixed, sure=("new policy",), surely=3.0), folder)
    assert not verdict.problems
    assert verdict.faults["new policy"]


@pytest.mark.parametrize("seed", CORRECTED)
def test_a_corrected_record_finds_its_patient(seed: int, folder: Path) -> None:
    """A clinic moves records to their right patients, and nothing of them stays with the former ones."""
    kinds = ("policies", ("results", "visits", "vaccinations")[seed % 3])
    asked = 3 * ("wrong patient mended",)
    verdict = play(
        replace(drawn(seed), acts=150, patients=6, collections=kinds, weather=0.5, sure=asked), folder
    )
    assert not verdict.problems
    assert verdict.faults["wrong patient mended"] > 3


def test_one_seed_gives_one_trace(folder: Path) -> None:
    plan: Plan = replace(drawn(2), acts=80)
    first, second = play(plan, folder), play(plan, folder)
    assert first.digest == second.digest
    assert first.steps == second.steps


def test_the_oracle_knows_nothing_of_medmost() -> None:
    for name in (
        "identity_oracle",
        "judge",
        "keeping",
        "log",
        "manners",
        "model",
        "moving",
        "dialects",
        "papers",
        "weather",
    ):
        text = (Path(__file__).parent / f"{name}.py").read_text()
        assert "medmost." not in "\n".join(
            line for line in text.splitlines() if line.startswith(("import", "from"))
        )
