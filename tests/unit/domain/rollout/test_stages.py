"""Tests for rollout stages: which stages a kind has, their order and what each stage may write."""

from collections import Counter

import pytest

from medmost.domain.errors import Fatal
from medmost.domain.rollout.stages import BUCKETS, Stage, bucket_of, stage_named, stages_of, trial_of

ROLL_OUT = ["roll-out:1", "roll-out:5", "roll-out:25", "roll-out:100", "full"]


@pytest.mark.parametrize(("kind", "trial"), [("visit", "double-entry"), ("analysis", "shadow")])
def test_trial_stage_depends_on_how_the_kind_is_entered(kind: str, trial: str) -> None:
    assert trial_of(kind) == trial
    assert stages_of(kind) == ("stopped", "observe", trial, *ROLL_OUT)


def test_each_stage_after_the_trial_leads_to_the_next() -> None:
    assert Stage("double-entry").next_stage == Stage("shadow").next_stage == ROLL_OUT[0]
    assert [Stage(name).next_stage for name in ROLL_OUT] == [*ROLL_OUT[1:], None]
    assert Stage("observe").next_stage is Stage("stopped").next_stage is None


def test_stage_of_another_kind_is_rejected_with_the_valid_stages() -> None:
    assert stage_named("shadow", "analysis") is Stage.SHADOW
    with pytest.raises(
        Fatal, match=r"no such stage: shadow; expected one of stopped, observe, double-entry, roll-out:1"
    ):
        stage_named("shadow", "visit")


def test_records_are_compared_during_trials_and_partial_rollout() -> None:
    assert {stage for stage in Stage if stage.compares} == {
        "double-entry",
        "shadow",
        "roll-out:1",
        "roll-out:5",
        "roll-out:25",
    }


def test_rollout_share_grows_and_never_drops_a_patient() -> None:
    buckets = [bucket_of(f"patient {number}".encode()) for number in range(20_000)]
    written = Counter(stage for stage in Stage for bucket in buckets if stage.writes(bucket))
    assert {stage for stage in Stage if not written[stage]} == {
        "stopped",
        "observe",
        "double-entry",
        "shadow",
    }
    assert written["full"] == written["roll-out:100"] == len(buckets)
    for name, share in (("roll-out:1", 0.01), ("roll-out:5", 0.05), ("roll-out:25", 0.25)):
        assert written[name] / len(buckets) == pytest.approx(share, rel=0.2), name
    assert all(
        Stage.ROLL_OUT_5.writes(bucket) for bucket in range(BUCKETS) if Stage.ROLL_OUT_1.writes(bucket)
    )
