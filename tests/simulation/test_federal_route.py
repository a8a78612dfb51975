"""Play histories on the federal route. `make simulate ARGS="--federal 100"` plays more of them."""

import pytest

from simulation.federal.events import EVENTS
from simulation.federal.histories import History, generate, play

pytestmark = pytest.mark.slow


def assert_passes(history: History) -> None:
    outcome = play(history)
    assert outcome.problems == [], "\n".join([str(history), *outcome.story])


@pytest.mark.parametrize("clinic", ["rest", "fhir"])
@pytest.mark.ci_variants(first=1)
def test_latest_versions_are_registered_despite_faults_and_kills(clinic: str) -> None:
    faults = "remd-fails 3, crashes 3"
    records = "issue r1 A!, vaccinate r2 A!, issue r3 B!, book v1 A"
    changes = "correct r1!, correct r2, correct r1, clinic-cancels v1"
    outcome = play(History.parse(f"{clinic}: consent A!, {faults}, {records}, {changes}"))
    assert outcome.problems == []
    assert outcome.documents >= 2
    assert 0 < outcome.faults["killed"] < outcome.faults.total()


@pytest.mark.parametrize("seed", [2, 1, 3, 4, 5, 6])
@pytest.mark.ci_variants(first=1)
def test_random_history(seed: int) -> None:
    assert_passes(generate(seed))


RESULT = "consent A, issue r1 A"
BOOKING = "consent A, book v1 A"
RELINK = "erase A, consent A"
DIRECTED = {
    "entered in error": f"fhir: {RESULT}, entered-in-error r1",
    "canceling version stays unsigned": f"rest: {RESULT}, doctor-away, delete r1, day-passes",
    "documents after an erasure": f"rest: {RESULT}, vaccinate r2 A, {RELINK}, correct r1",
    "booking after an erasure": f"fhir: {BOOKING}, {RELINK}, citizen-cancels v1",
    "withdrawal after a cancellation": f"rest: {RESULT}, cancel r1, withdraw A, restart",
    "deletion after a cancellation": f"rest: {RESULT}, cancel r1, restrict r1, delete r1",
    "withdrawn document returns": f"rest: {RESULT}, restrict r1, letter-answered, unrestrict r1",
    "second move after a call": f"rest: {BOOKING}, clinic-moves v1, patient-called, clinic-moves v1",
    "withdrawal after a move": f"fhir: {BOOKING}, clinic-moves v1, withdraw A",
    # CI omits the following histories.
    "deleted from a FHIR server": f"fhir: {RESULT}, delete r1",
    "issued again": f"fhir: {RESULT}, entered-in-error r1, reissue r1",
    "documents that cannot be canceled": (
        "fhir: consent A, examine r1 A, vaccinate r2 A, doctor-away, entered-in-error r1, entered-in-error r2"
    ),
    "reassigned after an erasure": f"fhir: consent B, {RESULT}, {RELINK}, reassign r1",
    "reassigned during an erasure": f"rest: consent B, {RESULT}, erase A, reassign r1, consent A",
    "wrong document after an erasure": f"rest: consent A, vaccinate r1 A, delete r1, {RELINK}",
    "erasure after a cancellation": f"fhir: {RESULT}, cancel r1, {RELINK}",
    "reassigned after a cancellation": f"rest: {RESULT}, cancel r1, reassign r1",
    "withdrawn, then canceled": f"fhir: {RESULT}, restrict r1, letter-answered, cancel r1, unrestrict r1",
    "registration was never confirmed": "rest: consent A, remd-silent, issue r1 A, withdraw A, delete r1",
    "clinic cancels after an erasure": f"rest: {BOOKING}, {RELINK}, clinic-cancels v1",
    "canceled booking after an erasure": f"rest: {BOOKING}, clinic-cancels v1, {RELINK}",
    "call ends the task": f"fhir: {BOOKING}, clinic-moves v1, patient-called",
    "moved visit takes place": f"fhir: {BOOKING}, clinic-moves v1, clinic-completes v1",
    "erasure after a move": f"rest: {BOOKING}, clinic-moves v1, {RELINK}",
}


@pytest.mark.parametrize("history", DIRECTED.values(), ids=DIRECTED)
@pytest.mark.ci_variants(first=9)
def test_directed_history(history: str) -> None:
    assert_passes(History.parse(history))


def test_generated_histories_can_be_replayed_and_use_every_event() -> None:
    histories = [generate(seed, mistypes_snils=seed == 0) for seed in range(200)]
    assert [History.parse(str(history)) for history in histories] == histories
    assert {text.rstrip("!").split()[0] for history in histories for text in history.events} == set(EVENTS)


@pytest.mark.parametrize("text", ["consent A", "fhir: agree A", "fhir: issue r1"])
def test_malformed_history_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match=r"must start with|not an event|number of arguments"):
        History.parse(text)
