"""The budget of quick reads."""

import pytest

from medmost.domain.traffic.rate_limits import SharedWindow
from medmost.domain.traffic.spare_capacity import ESTIMATE_SECONDS, SpareCapacity


def use(window, now, **calls):
    for purpose, count in calls.items():
        for _ in range(count):
            window.take(purpose, now)


def rounds_allowed(window, budget, now):
    """Return how many rounds of one request may start at once."""
    count = 0
    while budget.may_start(now):
        window.take("quick", now)
        count += 1
    return count


@pytest.mark.parametrize(
    ("calls", "may_start", "may_continue"),
    [
        ({"quick": 144, "verify": 60, "sync": 60}, True, True),
        ({"quick": 180}, False, True),
        ({"sync": 300}, False, True),
        ({"audit": 300}, False, True),
        ({"quick": 100, "sync": 300}, False, False),
    ],
)
def test_quick_reads_use_only_spare_calls(calls, may_start, may_continue):
    window = SharedWindow(600)
    use(window, 0, **calls)
    budget = SpareCapacity(window)
    assert (budget.may_start(1), budget.may_continue(1)) == (may_start, may_continue)
    assert budget.may_start(62)


def test_reads_that_find_changes_may_use_half_of_the_limit():
    window = SharedWindow(600)
    budget = SpareCapacity(window)
    use(window, 0, quick=299)
    assert budget.may_start(1, has_changes=True)
    use(window, 0, quick=1)
    assert not budget.may_start(1, has_changes=True)


@pytest.mark.parametrize("limit", [30, 60])
def test_a_low_limit_allows_one_round_in_a_minute(limit):
    window = SharedWindow(limit)
    budget = SpareCapacity(window)
    assert budget.may_start(0)
    use(window, 0, quick=12)
    assert [budget.may_start(now, has_changes=True) for now in (5, 62)] == [False, True]


@pytest.mark.parametrize("limit", [10, 60, 600])
def test_quick_reads_leave_room_for_every_other_purpose(limit):
    window = SharedWindow(limit)
    budget = SpareCapacity(window)
    while budget.may_continue(0):
        window.take("quick", 0)
    assert window.has_spare_calls(0)
    assert [window.wait(purpose, 0) for purpose in ("sync", "retry", "audit", "interactive")] == [0] * 4


def test_quick_reads_do_not_lower_the_quota_of_an_audit():
    window = SharedWindow(600)
    use(window, 0, quick=100)
    assert window.limit_for("audit", 0) == 600 - 60 - 100


def test_each_episode_of_rejections_lowers_the_budget_for_an_hour():
    window = SharedWindow(600)
    budget = SpareCapacity(window)
    use(window, 0, quick=120, sync=120)
    allowed = []
    for now in (0, 100, 200, 300):
        budget.record_rejection(now)
        budget.record_rejection(now + 1)
        assert not budget.may_continue(now + 60)
        allowed.append(rounds_allowed(window, budget, now + 99))
    assert allowed == [36, 18, 9, 6]
    assert budget.spacing_seconds(400) > 0
    assert rounds_allowed(window, budget, 300 + ESTIMATE_SECONDS) == 180
    assert budget.spacing_seconds(300 + ESTIMATE_SECONDS) == 0


def test_rejection_without_quick_reads_only_pauses_them():
    window = SharedWindow(600)
    budget = SpareCapacity(window)
    use(window, 0, sync=10)
    budget.record_rejection(0)
    assert not budget.may_start(59)
    assert rounds_allowed(window, budget, 62) == 180
