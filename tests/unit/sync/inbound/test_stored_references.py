"""An unreadable reference keeps its last known values only if it still has the same ID."""

from medmost.domain.placeholders import UNREADABLE, is_unreadable, placeholder
from medmost.sync.inbound.references import with_stored_references

STORED = {"doctor_id": 1, "medmost": {"doctor": {"name": "Лекарев"}}}


def visit(doctor_id):
    return {"doctor_id": doctor_id, "medmost": {"?": {"doctor": "doctor_id"}}}


def test_same_doctor_keeps_the_stored_values():
    assert with_stored_references(visit(1), STORED) == STORED
    assert with_stored_references(placeholder(visit(1), UNREADABLE), STORED) == STORED


def test_new_doctor_does_not_get_the_values_of_the_previous_one():
    assert with_stored_references(visit(2), STORED) == visit(2)
    assert is_unreadable(with_stored_references(placeholder(visit(2), UNREADABLE), STORED))
