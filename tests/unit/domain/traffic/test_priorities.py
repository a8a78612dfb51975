"""The ranks of deliveries, and the rotation of their lanes."""

from collections import Counter, defaultdict

import pytest

from medmost.domain.traffic.priorities import (
    FIRST_HISTORY_RANK,
    URGENT_RANK,
    Priority,
    Rotation,
    history_rank,
    lane_of,
)
from medmost.domain.traffic.rate_limits import SharedWindow

NOW = 1_795_000_000.0
DAY = 86400


@pytest.mark.parametrize(
    ("rank", "priority"),
    [
        (URGENT_RANK, Priority.URGENT),
        (0, Priority.CURRENT),
        (FIRST_HISTORY_RANK - 1, Priority.CURRENT),
        (FIRST_HISTORY_RANK, Priority.RECENT_HISTORY),
        (history_rank(NOW), Priority.RECENT_HISTORY),
        (history_rank(NOW - 90 * DAY), Priority.RECENT_HISTORY),
        (history_rank(NOW - 91 * DAY), Priority.OLD_HISTORY),
        (history_rank(-NOW), Priority.OLD_HISTORY),
    ],
)
def test_lane_contains_the_rank_that_starts_it(rank: int, priority: Priority) -> None:
    lane = lane_of(rank, "result", NOW)
    assert lane.priority is priority
    assert lane.contains("result", rank)
    assert not lane.contains("visit", rank)
    assert not lane.contains("result", lane.last_rank + 1)


def test_urgent_lanes_share_most_claims_and_no_lane_starves() -> None:
    ranks = {"visit": URGENT_RANK, "result": URGENT_RANK, "slot": 3, "policy": history_rank(0)}
    lanes = [lane_of(rank, kind, NOW) for kind, rank in ranks.items()]
    rotation = Rotation()
    claims = []
    for _ in range(100):
        rotation.record(lane := rotation.order(lanes, defaultdict(set))[0], lanes)
        claims.append(lane.kind)
    assert claims[:2] == ["visit", "result"]
    assert Counter(claims) == {"visit": 40, "result": 40, "slot": 10, "policy": 10}


def test_every_fifth_claim_goes_to_history_that_was_hidden_behind_current_changes() -> None:
    current = [lane_of(0, "policy", NOW), lane_of(1, "result", NOW)]
    history = lane_of(history_rank(0), "result", NOW)
    rotation = Rotation()
    claims = []
    for number in range(1, 11):
        lanes = [*current, history] if rotation.is_shared_claim else current
        rotation.record(lane := rotation.order(lanes, defaultdict(set))[0], lanes)
        claims += [number] if lane == history else []
    assert claims == [5, 10]


def test_history_of_one_day_has_one_rank() -> None:
    midnight = NOW - NOW % DAY
    assert history_rank(midnight - 1) > history_rank(midnight) == history_rank(midnight + DAY - 1)


def test_parent_precedes_a_child_that_became_due_with_it_and_then_takes_turns() -> None:
    lanes = [lane_of(1, "policy", NOW), lane_of(URGENT_RANK, "visit", NOW)]
    rotation = Rotation()
    claims = []
    rotation.record(lanes[0], lanes[:1])  # the visits have gone without a claim for longer
    for _ in range(3):
        rotation.record(lane := rotation.order(lanes, {"visit": {"policy"}, "policy": set()})[0], lanes)
        claims.append(lane.kind)
    assert claims == ["policy", "visit", "policy"]


def test_verification_has_spare_calls_only_while_synchronization_is_far_from_its_limit():
    window = SharedWindow(100)
    assert window.has_spare_calls(0.0)
    for _ in range(80):
        window.take("sync", 0.0)
    assert not window.has_spare_calls(0.0)
