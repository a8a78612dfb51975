"""Tests for distinguishing values cleared by users from values dropped by a system."""

from __future__ import annotations

import pytest

from medmost.mapping.drift.cleared_fields import WINDOW_SECONDS, Emptyings


def counted(before: tuple[int, int], now: tuple[int, int]) -> Emptyings:
    """Return counters for the past (`before`) and recent (`now`) pairs of (lost, changed) records."""
    found, (lost, of) = Emptyings(changed=before[1], lost=before[0]), now
    for number in range(of):
        found.add(1, int(number < lost), now=1000.0 + number)
    return found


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
    assert counted(before, now).by_system() is by_system


def test_losses_leave_window_after_one_hour() -> None:
    found = counted((0, 0), (3, 3))
    found.add(1, 1, now=1100.0 + WINDOW_SECONDS)
    assert (found.lost, found.changed, len(found.recent)) == (3, 3, 1)
    assert not found.by_system()


def test_large_page_is_counted_proportionally():
    found = Emptyings()
    found.add(1000, 30, now=1000.0)
    assert (found.changed, found.lost) == (900, 27)
    assert (len(found.recent), sum(change.lost for change in found.recent)) == (100, 3)
