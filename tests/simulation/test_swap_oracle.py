"""The oracle permits deleting a visit that no user deleted only if the visit is part of a swap."""

import pytest

from simulation.swap_oracle import VisitMoves


def key(patient, start):
    return (patient, "clinic", "doctor", start)


@pytest.mark.parametrize(
    ("moves", "swapped"),
    [
        ({}, ""),
        ({"a": "12:00"}, ""),
        ({"a": "10:00", "b": "12:00"}, ""),
        ({"a": "10:00", "b": None}, ""),
        ({"a": "10:00", "b": "09:00"}, "ab"),
        ({"a": "10:00", "b": "11:00", "c": "09:00"}, "abc"),
        ({"a": "10:00", "b": "11:00", "c": "10:00"}, "bc"),
    ],
)
def test_only_members_of_a_cycle_are_swapped(moves, swapped):
    visits = VisitMoves()
    for name, start in {"a": "09:00", "b": "10:00", "c": "11:00"}.items():
        for side in ("gosuslugi", "emias"):
            visits.record(side, name, key(name, start))
    for name, start in moves.items():
        visits.record("emias", name, start and key(name, start))
    assert "".join(name for name in "abc" if visits.is_swapped(name)) == swapped
