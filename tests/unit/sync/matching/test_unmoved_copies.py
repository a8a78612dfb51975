"""A second booking of a visit's time is a duplicate, unless the first still shows the previous time."""

import pytest

from medmost.domain.record import Side
from medmost.sync.matching.find_pair import _has_unmoved_copy
from support.engine.pairs import example, here, pair, state, work

__all__ = ["state", "work"]  # fixtures

LATER = {"starts_at": "2031-01-10T10:00:00+03:00", "ends_at": "2031-01-10T10:15:00+03:00"}


@pytest.mark.parametrize(
    ("agreed", "change", "is_unmoved"),
    [
        ("booked", LATER, True),
        ("booked", {"status": "arrived"}, False),
        ("arrived", LATER | {"status": "booked"}, False),
    ],
    ids=["moved", "the patient has arrived", "an attended visit was reopened for another time"],
)
def test_only_a_booked_copy_at_another_time_makes_way(work, agreed, change, is_unmoved):
    before = example("visit", status=agreed)
    clinic = here("e", before | change, baseline=before)
    row = pair(work, "visit", plan=False, gosuslugi=here("g", before), emias=clinic)
    assert _has_unmoved_copy(work.context.kind("visit"), row.pair, Side.GOSUSLUGI) is is_unmoved
