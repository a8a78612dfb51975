"""The possible owners of a record, given who held its number and when."""

import pytest

from medmost.domain.patients import attribution
from medmost.domain.patients.attribution import FIRST_HOLDER, INHERITED, OPEN, Assignment
from medmost.domain.patients.identity import Person
from medmost.domain.patients.pair_part import Filing
from medmost.domain.record import Side
from support.memory.clinic import ANNA, VERA, ZOYA

A, Z, V = (Person(**person) for person in (ANNA, ZOYA, VERA))
PERIODS = [(A, FIRST_HOLDER, 10), (Z, 10, 20), (A, 20, 30), (V, 40, OPEN), (None, 50, 60)]
HISTORY = [
    Assignment(id=id_, pair=1, side=Side.EMIAS, number=b"", person=person, start=start, end=end)
    for id_, (person, start, end) in enumerate(PERIODS, 1)
]


@pytest.mark.parametrize(
    ("filing", "owners"),
    [
        (INHERITED, {A}),
        (Filing(Side.EMIAS, 5, 5), {A}),
        (Filing(Side.EMIAS, 10, 10), {A, Z}),
        (Filing(Side.EMIAS, 15, 15), {Z}),
        (Filing(Side.GOSUSLUGI, 15, 15), {Z}),
        (Filing(Side.EMIAS, 5, 25), {A, Z}),
        (Filing(Side.EMIAS, 15, 15, decided_assignment=3), {A}),
        (Filing(Side.EMIAS, 35, 35), {A, Z, V}),
        (Filing(Side.EMIAS, 25, 35), {A, Z, V}),
        (Filing(Side.EMIAS, 55, 55), {V, None}),
        (Filing(Side.EMIAS, 61, 99), {V}),
    ],
)
def test_candidates(filing, owners):
    assert set(attribution.candidates(filing, HISTORY)) == owners


def test_erased_person_contests_a_number_but_a_returning_holder_does_not():
    assert attribution.is_contested(HISTORY[4:])
    assert not attribution.is_contested([HISTORY[0], HISTORY[2]])
    assert (attribution.shown(HISTORY, Side.EMIAS), attribution.shown(HISTORY, Side.GOSUSLUGI)) == ([V], [])


def test_only_a_small_difference_can_be_a_correction():
    assert attribution.may_be_same(A, Person(**ANNA | {"snils": Z.snils}))
    assert not attribution.may_be_same(A, Z)


@pytest.mark.parametrize(
    ("modified", "is_next", "period"),
    [(70, True, (70, 70)), (70, False, (50, 70)), (30, False, (0, 30)), (None, True, (50, 90))],
)
def test_change_period(modified, is_next, period):
    assert attribution.change_period(modified, is_next_version=is_next, listed_until=50, now=90) == period
