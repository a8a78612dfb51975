"""Tests for distinguishing values cleared by users from values dropped by a system."""

import pytest

from medmost.mapping.drift.cleared_fields import WINDOW_SECONDS, ClearedCounts


def make_counters(before: tuple[int, int], now: tuple[int, int]) -> ClearedCounts:
    """Return counters for the past (`before`) and recent (`now`) pairs of (lost, changed) records."""
    counters = ClearedCounts(changed=before[1], lost=before[0])
    (lost, total) = now
    for number in range(total):
        counters.add(1, int(number < lost), now=1000.0 + number)
    return counters


@pytest.mark.parametrize(
    ("before", "now", "by_system"),
    [
        ((0, 0), (1, 1), False),
        ((0, 0), (3, 3), False),
        ((0, 0), (4, 4), True),
        ((0, 0), (4, 40), False),
        ((0, 500), (4, 40), True),  # never cleared before
        ((100, 500), (4, 4), False),  # users clear one in five
        ((100, 500), (12, 12), True),
    ],
)
def test_losses_are_compared_with_historical_rate(
    before: tuple[int, int], now: tuple[int, int], by_system: bool
) -> None:
    assert make_counters(before, now).by_system() is by_system


def test_losses_leave_window_after_one_hour() -> None:
    counters = make_counters((0, 0), (3, 3))
    counters.add(1, 1, now=1100.0 + WINDOW_SECONDS)
    assert (counters.lost, counters.changed, len(counters.recent)) == (3, 3, 1)
    assert not counters.by_system()


def test_large_page_is_counted_proportionally():
    counters = ClearedCounts()
    counters.add(1000, 30, now=1000.0)
    assert (counters.changed, counters.lost) == (900, 27)
    assert (len(counters.recent), sum(change.lost for change in counters.recent)) == (100, 3)
