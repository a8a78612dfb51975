"""Tests for values derived from several members, such as a separate date and time, or status flags."""

from typing import Any

import msgspec
import pytest

from medmost.domain.errors import Refused
from medmost.domain.record import Side
from medmost.systems.adapter.composite_fields import CompositeFields
from medmost.systems.adapter.definition.language import DividedTime
from medmost.systems.adapter.definition.load import shipped

SIGNS = {"cancelled": "cancelled_at", "arrived": {"here": True}, "booked": {}}


@pytest.fixture
def adapter() -> CompositeFields:
    times = {"start": DividedTime(date="day", time="hour")}
    system = msgspec.structs.replace(shipped("emias"), times=times, signs={"status": SIGNS})
    return CompositeFields(Side.EMIAS, system)


@pytest.mark.parametrize(
    ("doc", "expected"),
    [
        ({"day": "2026-12-24", "hour": "10:00:00"}, {"start": "2026-12-24 10:00:00", "status": "booked"}),
        ({"day": "2026-12-24", "hour": "9:30:00"}, {"start": "2026-12-24 09:30:00", "status": "booked"}),
        ({"day": "24.12.2026", "hour": None}, {"start": "24.12.2026", "status": "booked"}),
        ({"here": True}, {"status": "arrived"}),
        ({"here": True, "cancelled_at": "2026-12-24"}, {"status": "cancelled"}),
    ],
)
def test_members_are_read_as_one_value(
    adapter: CompositeFields, doc: dict[str, Any], expected: dict[str, str]
) -> None:
    assert dict(adapter.values_in(doc)) == expected


def test_value_is_written_to_its_members(adapter: CompositeFields) -> None:
    doc: dict[str, Any] = {}
    adapter.put(doc, "start", "2026-12-24 10:00:00")
    adapter.put(doc, "status", "arrived")
    assert doc == {"day": "2026-12-24", "hour": "10:00:00", "here": True}
    adapter.put(doc, "start", None)
    assert doc == {"here": True}


def test_read_only_status_is_rejected(adapter: CompositeFields) -> None:
    with pytest.raises(Refused, match="not_writable"):
        adapter.put({}, "status", "cancelled")
