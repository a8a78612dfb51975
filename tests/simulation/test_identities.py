"""Mixed-up people in the whole-engine simulation, checked against their true identities."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from medmost.sync.pairs import authorization
from medmost.sync.pairs.unit_of_work import UnitOfWork
from simulation.histories import quick_folder
from simulation.town import Verdict, drawn, play
from simulation.weather import IDENTITY_EVENTS


@pytest.fixture
def folder() -> Iterator[Path]:
    with quick_folder() as name:
        yield Path(name)


def run(folder: Path) -> Verdict:
    return play(replace(drawn(1), sure=IDENTITY_EVENTS, quiet=60.0), folder)


def test_no_record_reaches_another_person_or_leaves_without_consent(folder: Path) -> None:
    verdict = run(folder)
    assert not verdict.problems
    assert all(verdict.faults[event] for event in IDENTITY_EVENTS)
    assert verdict.synced["create"] > 40


def test_links_that_are_never_reviewed_break_both_invariants(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(UnitOfWork, "_review_links", lambda *_: None)
    assert {"wrong-patient", "no-consent"} <= {problem.partition(":")[0] for problem in run(folder).problems}


def test_authorization_by_any_link_is_noticed(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    access = authorization.Access
    monkeypatch.setattr(
        authorization,
        "_access_by_link",
        lambda work, patient, _: access.ALLOWED if work.linked(patient) else access.NO_CONSENT,
    )
    assert any(problem.startswith("no-consent") for problem in run(folder).problems)
