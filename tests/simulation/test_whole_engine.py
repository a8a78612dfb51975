"""The whole-engine simulation: no record is lost, duplicated or sent to the wrong patient.

`make simulate` runs new seeds. Add a seed to `REGRESSIONS` if it has revealed a bug.
"""

import gc
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from simulation.database import memory_directory
from simulation.faults import CARD_EVENTS, IDENTITY_EVENTS, RESTORE_EVENTS
from simulation.runner import RunResult, random_plan, run_plan, silent_plan

REGRESSIONS = (5, 11, 13, 1013, 1009, 1004)
"""Seeds that revealed bugs:

- Waits were prolonged when the local clock moved backward.
- The middle of a chain of rescheduled visits was mishandled.
- A write stayed unconfirmed while its source was unreadable.
- After an error with status 200, a user's edit was mistaken for medmost's own write.
- A field was renamed before medmost created the record.
- The moved visit of a patient without a link kept its first key.
- The oracle took another visit's time for this one's.
"""
CORRECTION_SEEDS = (3, 4, 5)
QUICK_READ_PLANS = {
    "faults": random_plan(20, 150),
    "restores": replace(random_plan(21), forced_faults=RESTORE_EVENTS),
    "identities": replace(random_plan(22), forced_faults=IDENTITY_EVENTS + CARD_EVENTS),
    "short silent faults": silent_plan(0),
    "long silent faults": silent_plan(1),
}


@pytest.fixture(scope="module")
def directory() -> Iterator[Path]:
    with memory_directory() as name:
        yield Path(name)


def test_fault_free_run_converges(directory: Path) -> None:
    result = run_plan(replace(random_plan(3), fault_free=True, actions=150), directory)
    assert not result.problems
    assert sum(result.synced.values()) > 80


@pytest.mark.parametrize("seed", REGRESSIONS)
@pytest.mark.ci_variants(first=1)
def test_regression_seed_passes(seed: int, directory: Path) -> None:
    assert not run_plan(random_plan(seed), directory).problems


@pytest.mark.parametrize("name", QUICK_READ_PLANS)
@pytest.mark.ci_variants(first=1)
def test_invariants_hold_with_quick_reads(name: str, directory: Path) -> None:
    result = run_plan(replace(QUICK_READ_PLANS[name], quick_seconds=5.0), directory)
    assert not result.problems
    assert result.quick_reads > 20


@pytest.fixture(scope="module")
def new_policy_run(directory: Path) -> RunResult:
    mixed = ("policies", "visits", "results")
    plan = replace(random_plan(4), actions=150, collections=mixed)
    return run_plan(replace(plan, forced_faults=("new policy",), forced_rate=3.0), directory)


@pytest.mark.smoke
def test_link_follows_patient_to_new_policy(new_policy_run: RunResult) -> None:
    assert not new_policy_run.problems
    assert new_policy_run.faults["new policy"]


@pytest.mark.parametrize("seed", CORRECTION_SEEDS)
@pytest.mark.ci_variants(first=1)
def test_reassigned_record_reaches_correct_patient(seed: int, directory: Path) -> None:
    """If a clinic reassigns a record, no copy remains with the previous patient."""
    kinds = ("policies", ("results", "visits", "vaccinations")[seed % 3])
    forced = 3 * ("patient corrected",)
    result = run_plan(
        replace(
            random_plan(seed),
            actions=150,
            patients=6,
            collections=kinds,
            fault_level=0.5,
            forced_faults=forced,
            forced_rate=2.0,
        ),
        directory,
    )
    assert not result.problems
    assert result.faults["patient corrected"] > 3


def test_portal_shows_only_the_clinics_appointments(directory: Path) -> None:
    forced = ("schedule shortened", "history removed", "deleted while edited", "moved", "unlinked")
    missing = set(forced)
    for seed in range(3, 9):  # the faults that occur depend on the engine's timing
        plan = replace(random_plan(seed), actions=150, patients=5, collections=("policies", "visits"))
        faults = (*forced, "unlinked", *3 * ["history removed"])
        result = run_plan(replace(plan, fault_level=0.3, forced_faults=faults, forced_rate=3.0), directory)
        assert not result.problems
        if not (missing := {name for name in missing if not result.faults[name]}):
            break
    assert not missing


@pytest.mark.parametrize("seed", range(40))
@pytest.mark.ci_variants(first=2)
@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
def test_citizen_sees_the_clinics_status(seed: int, directory: Path) -> None:
    plan = replace(random_plan(seed, 120), patients=3, collections=("policies", "requests"))
    result = run_plan(replace(plan, forced_faults=("status changed",), forced_rate=3.0), directory)
    gc.collect()  # a simulated crash can leave a coroutine that has not started
    assert not result.problems
    assert any(name.startswith("status ") for name in +result.actions)


def test_staff_reopen_visits(directory: Path) -> None:
    plan = replace(random_plan(4), actions=250, patients=5, collections=("policies", "visits"), reopens=True)
    result = run_plan(replace(plan, fault_level=0.3, forced_faults=("unlinked", "relinked")), directory)
    assert not result.problems
    assert result.actions["reopened"] >= 3


def test_same_seed_produces_same_trace(new_policy_run: RunResult, directory: Path) -> None:
    first = new_policy_run
    second = run_plan(new_policy_run.plan, directory)
    assert first.digest == second.digest
    assert first.steps == second.steps


def test_oracle_does_not_import_medmost() -> None:
    for name in (
        "identity_oracle",
        "invariants",
        "labelled_outcome",
        "storage_invariants",
        "effect_log",
        "erased_visits",
        "retraction_oracle",
        "outcome_invariants",
        "request_invariants",
        "system_model",
        "reschedule_invariants",
        "system_apis",
        "documents",
        "faults",
        "federal/facts",
        "federal/oracle",
    ):
        text = (Path(__file__).parent / f"{name}.py").read_text()
        assert "medmost." not in "\n".join(
            line for line in text.splitlines() if line.startswith(("import", "from"))
        )
