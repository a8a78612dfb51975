"""Requests and responses for statistics on bookings through КУ ФЭР."""

from msgspec import Struct

from medmost.operations.base import Request, operation
from medmost.operations.rights import Right


class BookingCount(Struct):
    """Statistics for the calls with the same action and outcome.

    `act` is `book`, `cancel` or `identify` (failures only). `seconds` is the mean duration, and
    `slowest` is the maximum.
    """

    act: str
    outcome: str
    number: int
    seconds: float
    slowest: float


class Bookings(Struct):
    """Statistics for one day of calls from the hub.

    `called_off` counts visits that EMIAS created although the citizen got a rejection; medmost cancels them
    in EMIAS. `without_post` lists the specialties that cannot be booked because the position crosswalk omits
    them.
    """

    day: str
    counts: list[BookingCount]
    called_off: int
    without_post: list[str]


@operation("bookings.show", Right.STATE)
class ShowBookings(Request[Bookings]):
    """Get a day's bookings by outcome and duration (YYYY-MM-DD, Moscow time; default: today)"""

    day: str | None = None
