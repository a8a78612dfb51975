"""A doctor or clinic that an earlier release took from the wrong participant is recognized."""

import pytest

from medmost.domain.appointments.skipped_values import earlier_readings, was_misread

VISIT = {"doctor_snils": "own", "organization_oid": "clinic", "doctor_name": "Лекарев", "room": "1"}


def skipping(*values: str) -> dict:
    return {"resourceType": "Appointment", "medmost": {"skipped": list(values)}}


@pytest.mark.parametrize(
    ("stored", "doc", "expected"),
    [
        ({"doctor_snils": "referrer"}, skipping("referrer"), True),
        ({"doctor_snils": None}, skipping(""), True),
        ({"organization_oid": "employer"}, skipping("employer"), True),
        ({"doctor_snils": "colleague"}, skipping("referrer", ""), False),
        ({"room": "2"}, skipping("own", "clinic"), False),
        ({"doctor_snils": "referrer"}, {"medmost": "another system's member"}, False),
        ({"doctor_snils": "referrer"}, None, False),
    ],
)
def test_only_a_skipped_value_was_misread(stored, doc, expected):
    assert was_misread(VISIT | stored, VISIT, doc) is expected


def test_earlier_readings_have_a_skipped_value():
    readings = earlier_readings(VISIT, skipping("referrer"))
    assert VISIT | {"doctor_snils": "referrer"} in readings
    assert VISIT not in readings
    assert earlier_readings(VISIT, skipping()) == []
