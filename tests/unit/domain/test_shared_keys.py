"""Different records with one natural key (rule: different-records-share-a-key)."""

import pytest

from medmost.domain.duplicates import (
    are_different,
    are_different_pairs,
    are_different_records,
    details_of,
    have_same_details,
)
from medmost.domain.pair import Pair
from medmost.domain.record import Side, SideState
from medmost.domain.states import Presence

DOSE = {"vaccine": "Совигрипп", "series": "A1", "dose": 1, "date": "2026-10-05"}


def visit(room, *, stored=True):
    if stored:
        return SideState(presence=Presence.HERE, current={"room": room})
    return SideState(presence=Presence.HERE, details=(room,))


@pytest.mark.parametrize(
    ("kind", "fields", "details"),
    [
        ("visit", None, ()),
        ("visit", {"room": "12"}, ("12", None, None)),
        ("visit", {"room": "12", "doctor_snils": "08765430300"}, ()),
        ("vaccination", DOSE, ()),
        ("vaccination", DOSE | {"dose": None}, ("Совигрипп", "A1")),
        ("vaccination", DOSE | {"date": "2026-10"}, ("Совигрипп", "A1")),
        ("vaccination", DOSE | {"vaccine": "Проба Манту"}, ("Проба Манту",)),
    ],
)
def test_only_an_incomplete_key_needs_details(kind, fields, details):
    assert details_of(kind, fields) == details


def test_missing_detail_is_a_difference_only_in_the_clinic():
    rooms = ({"room": "12"}, {"room": None})
    assert are_different("visit", Side.EMIAS, *rooms)
    assert not are_different("visit", Side.GOSUSLUGI, *rooms)


@pytest.mark.parametrize("stored", [True, False])
@pytest.mark.parametrize(("room", "is_same"), [("12", True), ("14", False)])
def test_details_are_compared_with_or_without_stored_values(stored, room, is_same):
    records = (visit("12", stored=stored), visit(room, stored=stored))
    assert have_same_details("visit", *records) is is_same
    assert are_different_records("visit", Side.EMIAS, *records) is not is_same


def test_records_of_the_clinic_decide_whether_pairs_differ():
    first, second = Pair(id=1, kind="visit"), Pair(id=2, kind="visit")
    first.put(Side.GOSUSLUGI, visit("12"))
    assert not are_different_pairs(first, second)
    second.put(Side.GOSUSLUGI, visit("14"))
    assert are_different_pairs(first, second)
    for pair in (first, second):
        pair.put(Side.EMIAS, visit("12"))
    assert not are_different_pairs(first, second)
