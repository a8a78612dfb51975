"""The part of a period that is declared maintenance."""

from datetime import datetime

import pytest

from medmost.domain.values.maintenance_windows import MOSCOW, next_start, parse, seconds_within


@pytest.mark.parametrize(
    ("windows", "hours"),
    [
        ([], 0),
        (["daily 02:00-04:00"], 4),
        (["daily 03:00-05:00", "daily 02:00-04:00"], 6),
        (["2026-03-01 23:00-01:00"], 1),
        (["2026-03-05 02:00-04:00"], 0),
    ],
)
def test_each_second_of_maintenance_counts_once(windows, hours):
    since = datetime(2026, 3, 2, tzinfo=MOSCOW).timestamp()
    assert seconds_within(list(map(parse, windows)), since, since + 48 * 3600) == hours * 3600


@pytest.mark.parametrize(
    ("texts", "expected"),
    [
        (["daily 09:00-18:00"], "2026-11-24T09:00"),
        (["mon 09:00-10:00", "2027-01-01 00:00-01:00"], "2026-11-30T09:00"),
        (["2027-01-01 00:00-01:00"], "2027-01-01T00:00"),
        (["2026-11-23 09:00-10:00"], None),
    ],
)
def test_next_start_follows_a_monday_noon(texts, expected) -> None:
    noon, start = (
        text and datetime.fromisoformat(f"{text}+03:00").timestamp()
        for text in ("2026-11-23T12:00", expected)
    )
    assert next_start([parse(text) for text in texts], noon) == start
