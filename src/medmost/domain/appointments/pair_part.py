"""What a pair remembers about an appointment, besides its two records."""

import msgspec

from medmost.domain.record import Fields


class Decline(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The clinic's rejection of a request about an appointment. The citizen is told only its meaning."""

    ref: str | None  # the ID and version of the portal's record that made the request
    version: int
    code: str
    detail: str = ""  # the system's own text, for operators
    meaning: str | None = None
    was_delete: bool = False


class Move(msgspec.Struct, frozen=True):
    """The new time and place of an upcoming visit whose booking Gosuslugi cannot move, in Unix time."""

    booked_for: float
    start: float
    clinic: str = ""
    is_told: bool = False  # somebody has confirmed a call about this time and place


class BookingPart(msgspec.Struct):
    """The citizen's requests about an appointment, and the answers that medmost has given or still owes."""

    declined: Decline | None = None  # the last request that the clinic rejected
    note: str | None = None  # the explanation to add to the copy when it is created again
    notice: Fields | None = None  # the values of the rejected record that replaces a blocked booking
    # medmost has replaced the portal's booking with a rejected record (`notices`). That record's status or
    # deletion must not reach the clinic as the citizen's cancellation.
    has_notice: bool = False
    is_settled: bool = False  # the portal's record asks for nothing (`requests`)
    is_new_booking: bool = False  # the citizen booked it while medmost was in use, so it is not history
    lost_booking_until: float = 0.0  # the hub shows a booking that medmost has lost (`lost_bookings`)
    move: Move | None = None
    former_copy_of: int | None = None  # the pair that had replaced this booking before a restore revived it
