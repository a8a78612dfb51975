"""Decide whether a time can be booked, and why not (rule: offered-is-bookable).

Offers, bookings and moves call `find_obstacle` on every channel. Self-booking and the limits by age, sex and
attachment concern the person who books, so they are no part of this decision. `find_clash` compares a booking
through the hub with the patient's other visits.
"""

from collections.abc import Iterable, Sequence
from datetime import date, datetime
from typing import Final, NamedTuple

from medmost.domain.record import Fields
from medmost.domain.states import FastStrEnum
from medmost.domain.values.moscow_time import MOSCOW

ORGANIZATION: Final = "organization"
SCHEDULE: Final = "schedule"
SLOT: Final = "slot"
CLOSABLE_KINDS: Final = (ORGANIZATION, SCHEDULE)
"""The kinds whose records can close a slot. Verification counts them as recent until they end."""
CLOSED_PERIODS: Final = "closed_periods"
"""The field of a schedule with the periods in which its doctor, room or service does not work.

Each is written as `SINCE/UNTIL`. The doctor's leave or departure is also listed as `SINCE..UNTIL`.
"""
_HORIZON: Final = ("from_date", "to_date")


class Obstacle(FastStrEnum):
    """The reason why a time cannot be booked. The value is the code of the rejection."""

    CLINIC_CLOSED = "clinic-closed"
    NO_RECEPTION = "no-reception"
    AFTER_HORIZON = "after-horizon"


OBSTACLE_CODES: Final = frozenset(obstacle.value for obstacle in Obstacle)


class Period(NamedTuple):
    """The time from `since` up to but excluding `until`. An empty string sets no limit.

    A limit is an ISO date, which stands for its midnight, or an ISO time in Moscow without an offset.
    """

    since: str = ""
    until: str = ""

    def holds(self, moment: str) -> bool:
        return self.since <= moment and (not self.until or moment < self.until)


class Terms(NamedTuple):
    """The limits that a schedule and its organization put on bookings. An unknown value limits nothing."""

    is_clinic_closed: bool = False
    closed_periods: tuple[Period, ...] = ()
    last_day: str = ""


def find_obstacle(terms: Terms, start: date) -> Obstacle | None:
    """Return the reason why a visit that starts at this `local_time` cannot be booked, or None if it can."""
    text = start.isoformat()
    if terms.is_clinic_closed:
        return Obstacle.CLINIC_CLOSED
    if any(period.holds(text) for period in terms.closed_periods):
        return Obstacle.NO_RECEPTION
    return Obstacle.AFTER_HORIZON if terms.last_day and terms.last_day < text.partition("T")[0] else None


class Clash(FastStrEnum):
    """The reason why a patient's other visit prevents a booking."""

    SAME_POSITION = "same_position"
    OVERLAP = "overlap"


class Visit(NamedTuple):
    """A visit that is neither canceled nor over. `position` includes the clinic, and is empty if unknown."""

    start: float
    end: float
    position: str = ""


def find_clash(booking: Visit, others: Sequence[Visit], now: float) -> Clash | None:
    """Return why a patient who has the visits `others` cannot make a booking, or None if they can."""
    if booking.position and any(other.position == booking.position and other.start > now for other in others):
        return Clash.SAME_POSITION
    overlaps = (
        other.start == booking.start or (other.start < booking.end and booking.start < other.end)
        for other in others
    )
    return Clash.OVERLAP if any(overlaps) else None


def day_at(timestamp: float) -> date:
    """Return the Moscow date of a Unix time."""
    return datetime.fromtimestamp(timestamp, MOSCOW).date()


def local_time(timestamp: float) -> datetime:
    """Return the Moscow time of a Unix time, without an offset."""
    return datetime.fromtimestamp(timestamp, MOSCOW).replace(tzinfo=None)


def absences_of(schedule: Fields) -> list[Period]:
    """Return the periods in which a schedule's doctor is on leave or has left."""
    periods = (text.partition("..") for text in str(schedule.get(CLOSED_PERIODS) or "").split())
    return [Period(since, until) for since, dots, until in periods if dots]


def terms_of(schedule: Fields, *, is_clinic_closed: bool = False) -> Terms:
    periods = (text.partition("/") for text in str(schedule.get(CLOSED_PERIODS) or "").split())
    return Terms(
        is_clinic_closed,
        tuple(Period(since, until) for since, slash, until in periods if slash),
        str(schedule.get("to_date") or ""),
    )


def format_periods(periods: Iterable[Period], absences: Iterable[Period] = ()) -> str:
    """Return the value of `CLOSED_PERIODS`."""
    return " ".join([*map("/".join, periods), *map("..".join, absences)])


def is_routine_change(kind: str, before: Fields, after: Fields) -> bool:
    """Return whether a schedule's horizon has only moved forward, or its actors have closed or reopened.

    One night or one closed building changes many schedules in this way, so no safety stop counts it.
    """
    if kind != SCHEDULE:
        return False
    routine = {CLOSED_PERIODS}
    routine |= {name for name in _HORIZON if "" < (before.get(name) or "") < (after.get(name) or "")}
    if any(not period.until for fields in (before, after) for period in terms_of(fields).closed_periods):
        routine.add("self_booking")
    return all(name in routine for name, value in after.items() if value != before.get(name))
