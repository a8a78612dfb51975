"""The decision whether a time can be booked, and the explanations for the citizen."""

from datetime import date

import pytest

from medmost.domain.appointments import answers
from medmost.domain.appointments.bookable import (
    Clash,
    Obstacle,
    Period,
    Visit,
    absences_of,
    day_at,
    find_clash,
    find_obstacle,
    format_periods,
    is_routine_change,
    local_time,
    terms_of,
)

DAY = date(2030, 3, 4)


@pytest.mark.parametrize(
    ("schedule", "obstacle"),
    [
        ({}, None),
        ({"self_booking": False, "to_date": "2030-03-04"}, None),
        ({"to_date": "2030-03-03"}, Obstacle.AFTER_HORIZON),
        ({"closed_periods": "/2030-03-04 2030-03-05/"}, None),
        ({"closed_periods": "/2030-03-05"}, Obstacle.NO_RECEPTION),
        ({"closed_periods": "2030-03-04/", "to_date": "2030-03-03"}, Obstacle.NO_RECEPTION),
        ({"closed_periods": format_periods([Period()])}, Obstacle.NO_RECEPTION),
    ],
)
def test_schedule_decides_by_the_day_of_the_visit(schedule: dict, obstacle: Obstacle | None) -> None:
    assert find_obstacle(terms_of(schedule), DAY) is obstacle
    assert find_obstacle(terms_of(schedule, is_clinic_closed=True), DAY) is Obstacle.CLINIC_CLOSED


def test_closed_periods_are_read_as_they_were_written() -> None:
    periods = (Period(until="2030-03-04"), Period("2030-03-10", "2030-03-12"), Period("2030-04-01"))
    assert terms_of({"closed_periods": format_periods(periods)}).closed_periods == periods


def test_day_starts_at_midnight_in_moscow() -> None:
    assert (day_at(21 * 3600 - 1), day_at(21 * 3600)) == (date(1970, 1, 1), date(1970, 1, 2))


@pytest.mark.parametrize(
    ("change", "is_routine"),
    [
        ({"from_date": "2030-03-02", "to_date": "2030-03-15"}, True),
        ({"self_booking": False, "closed_periods": "/"}, True),
        ({"to_date": "2030-03-13"}, False),
        ({"to_date": None}, False),
        ({"to_date": "2030-03-15", "room": "2"}, False),
        ({"self_booking": False}, False),
    ],
)
def test_only_a_later_horizon_or_a_closure_is_routine(change: dict, is_routine: bool) -> None:
    before = {"from_date": "2030-03-01", "to_date": "2030-03-14", "self_booking": True, "room": "1"}
    assert is_routine_change("schedule", before, before | change) is is_routine
    assert not is_routine_change("policy", before, before | change)


@pytest.mark.parametrize("obstacle", Obstacle)
def test_booking_ends_with_a_released_sentence_and_a_note_with_the_reason(obstacle: Obstacle) -> None:
    note = answers.booking_note(obstacle.value) or ""
    assert answers.for_rejection(obstacle.value, is_booking=True) == answers.NOT_ACCEPTED
    assert answers.for_rejection(obstacle.value, is_booking=False).ru in note
    assert answers.without_notes(f"Код 12 {note}") == "Код 12"
    assert answers.booking_note("slot_taken") is None


@pytest.mark.parametrize(
    ("other", "expected"),
    [
        (Visit(50, 60, "a"), Clash.SAME_POSITION),
        (Visit(0, 5, "a"), None),  # it has started
        (Visit(15, 25, "b"), Clash.OVERLAP),
        (Visit(10, 10), Clash.OVERLAP),
        (Visit(20, 30), None),
    ],
)
def test_patients_other_visit_prevents_a_booking(other: Visit, expected: Clash | None) -> None:
    assert find_clash(Visit(10, 20, "a"), [other], now=1) == expected


def test_leave_closes_a_part_of_a_day_and_is_listed_as_an_absence() -> None:
    leave = Period("1970-01-01T09:00:00", "1970-01-01T10:00:00")
    schedule = {
        "closed_periods": format_periods([leave, Period("1971-01-01")], [leave]),
        "to_date": "1970-01-01",
    }
    obstacles = [find_obstacle(terms_of(schedule), local_time(hour * 3600)) for hour in (5, 6, 7)]
    assert obstacles == [None, Obstacle.NO_RECEPTION, None]
    assert absences_of(schedule) == [leave]
