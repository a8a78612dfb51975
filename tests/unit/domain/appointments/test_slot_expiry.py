"""The entries about a Slot outlast every visit that can overlap it, and end at midnight."""

from medmost.domain.appointments.slot_log import expiry, expiry_of_week

HOUR = 3600
DAY = 24 * HOUR


def test_entries_end_at_the_first_midnight_after_the_longest_visit():
    assert [expiry(hour * HOUR) for hour in (1, 16, 17)] == [DAY, DAY, 2 * DAY]


def test_entries_about_a_week_outlast_its_last_visit():
    assert expiry_of_week(0) == 9 * DAY
