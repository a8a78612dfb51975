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


@pytest.mark.parametrize("seed", [2, 1])
@pytest.mark.ci_variants(first=1)
def test_random_history(seed: int) -> None:
    assert_passes(generate(seed))


def test_generated_histories_can_be_replayed_and_use_every_event() -> None:
    histories = [generate(seed, mistypes_snils=seed == 0) for seed in range(200)]
    assert [History.parse(str(history)) for history in histories] == histories
    assert {text.rstrip("!").split()[0] for history in histories for text in history.events} == set(EVENTS)


@pytest.mark.parametrize("text", ["consent A", "fhir: agree A", "fhir: issue r1"])
def test_malformed_history_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match=r"must start with|not an event|number of arguments"):
        History.parse(text)
