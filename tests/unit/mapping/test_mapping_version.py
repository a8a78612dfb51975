"""Tests for which mapping changes require approval."""

from typing import Any

import pytest

from medmost.mapping.version import widens

OLD: dict[str, Any] = {
    "kind": "visit",
    "clinical": True,
    "on_refused": {"SIM_SLOT_TAKEN": {"status": "rejected"}},
    "fields": [
        {
            "name": "status",
            "required": True,
            "emias": {"at": "status"},
            "codes": {"booked": {"emias": "BOOKED"}},
        },
        {"name": "room", "required": False, "emias": {"at": "roomNumber"}},
    ],
}


def with_field(number: int, **words: Any) -> dict[str, Any]:
    fields = [dict(field) for field in OLD["fields"]]
    fields[number] |= words
    return OLD | {"fields": fields}


@pytest.mark.parametrize(
    "new",
    [
        OLD | {"on_refused": {"slot_taken": {"at": "emias", "status": "rejected"}}},
        OLD | {"on_refused": {}},
        OLD | {"title": {"ru": "Приём", "en": "Visit"}, "sample": {"emias": {"status": "BOOKED"}}},
        OLD | {"a_word_of_a_later_release": False},
        OLD | {"fields": OLD["fields"][::-1]},
        with_field(0, required=False),
        with_field(1, required=None, words=True, empty="-"),
    ],
)
def test_change_that_cannot_affect_writes_needs_no_approval(new: dict[str, Any]) -> None:
    assert widens(OLD, new)


@pytest.mark.parametrize(
    "new",
    [
        OLD | {"clinical": False},
        OLD | {"a_word_of_a_later_release": True},
        OLD | {"fields": OLD["fields"][:1]},
        with_field(1, required=True),
        with_field(1, emias={"at": "room"}),
        with_field(1, emias={"at": "roomNumber", "writes": False}),
        with_field(0, codes={"booked": {"emias": "B"}}),
        with_field(1, on_refused={"at": "emias"}),
    ],
)
def test_change_that_may_affect_writes_needs_approval(new: dict[str, Any]) -> None:
    assert not widens(OLD, new)


def test_optional_field_in_one_system_needs_no_approval() -> None:
    device = {"name": "device", "emias": {"at": "device", "as": "text"}}
    assert widens(OLD, OLD | {"fields": [*OLD["fields"], device]})
    for overrides in ({"required": True}, {"gosuslugi": {"at": "Прибор"}}):
        assert not widens(OLD, OLD | {"fields": [*OLD["fields"], device | overrides]})
