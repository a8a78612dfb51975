"""The part of a period that is declared maintenance."""

from __future__ import annotations

from datetime import datetime

import pytest

from medmost.domain.values.maintenance_windows import MOSCOW, parse, seconds_within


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
