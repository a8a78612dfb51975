"""Patient identity errors in the whole-engine simulation, checked against the true identities."""

from collections.abc import Iterator
from dataclasses import replace
from itertools import combinations
from pathlib import Path

import pytest

from medmost.domain.patients.identity import Person, compare_with_consenter
from medmost.sync import commit
from medmost.sync.pairs.consents import authorization
from simulation.database import memory_directory
from simulation.faults import CARD_EVENTS, IDENTITY_EVENTS
from simulation.identities import first_name_of
from simulation.runner import campaign_plan, random_plan, run_plan

PLAN = replace(random_plan(1), forced_faults=IDENTITY_EVENTS, idle_seconds=60.0)


@pytest.fixture
def directory() -> Iterator[Path]:
    with memory_directory() as name:
        yield Path(name)


def violates(categories: set[str], directory: Path) -> bool:
    """Return whether the plan causes a violation in every category. The run ends as soon as it does."""

    def are_violated(problems: list[str]) -> bool:
        return categories <= {problem.partition(":")[0] for problem in problems}

    return are_violated(run_plan(PLAN, directory, stop_when=are_violated).problems)


def test_no_record_is_sent_to_wrong_patient_or_without_consent(directory: Path) -> None:
    result = run_plan(PLAN, directory)
    assert not result.problems
    assert all(result.faults[event] for event in IDENTITY_EVENTS)
    assert result.synced["create"] > 40
    assert result.synced["booking"] > 5


def test_no_simulated_person_has_a_name_that_looks_like_a_correction_of_another() -> None:
    cards = [Person(first_name=first_name_of(n), birth_date="1980-01-15", snils="1") for n in range(200)]
    assert not [pair for pair in combinations(cards, 2) if compare_with_consenter(*pair).answer == "same"]


@pytest.mark.release
def test_links_that_are_never_reviewed_break_both_invariants(
    directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(commit, "_changed_policies", lambda *_: {})
    assert violates({"wrong-patient", "no-consent"}, directory)


@pytest.mark.release
def test_authorization_by_any_link_is_detected(directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    consent = authorization.Consent
    monkeypatch.setattr(
        authorization,
        "_consent_by_link",
        lambda work, patient, _: consent.GIVEN if work.linked(patient) else consent.MISSING,
    )
    assert violates({"no-consent"}, directory)


def test_records_stay_with_their_owners_when_cards_change_hands(directory):
    result = run_plan(campaign_plan(9), directory)
    assert not result.problems
    assert all(result.faults[event] for event in CARD_EVENTS)


def test_copy_in_transit_is_removed_if_its_number_changes_hands(directory):
    assert not run_plan(campaign_plan(7035), directory).problems


@pytest.mark.release
def test_misplaced_copy_that_is_never_retracted_is_detected(directory, monkeypatch):
    monkeypatch.setattr("medmost.sync.pairs.replan.is_misplaced", lambda *_: False)

    def stays(problems):
        return any("stays in another person's account" in problem for problem in problems)

    assert stays(run_plan(campaign_plan(9), directory, stop_when=stays).problems)
