"""Bookings through КУ ФЭР, in numbers."""

from __future__ import annotations

from msgspec import Struct

from medmost.operations.base import Request, operation
from medmost.operations.rights import Right


class BookingCount(Struct):
    """Calls of one sort that have ended alike.

    `act`: book or cancel. `seconds`: on average, `slowest`: at most.
    """

    act: str
    outcome: str
    number: int
    seconds: float
    slowest: float


class Bookings(Struct):
    """A day's calls of the hub.

    `called_off`: visits that EMIAS had though the citizen was told no; they are taken back there.
    `without_post`: specialities that nobody can book, because the table of posts lacks them.
    """

    day: str
    counts: list[BookingCount]
    called_off: int
    without_post: list[str]


@operation("bookings.show", Right.STATE)
class ShowBookings(Request[Bookings]):
    """The bookings of a day (YYYY-MM-DD, Moscow time; today where none is named) by outcome and time taken"""

    day: str | None = None
