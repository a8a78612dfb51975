"""The КУ ФЭР code tables for visit statuses and error messages. An installation can override them."""

from pathlib import Path
from typing import Final, Literal, get_args

import msgspec

from medmost.domain.appointments.bookable import Clash
from medmost.systems.code_tables import read_codes
from medmost.systems.template_directory import own_file

Reason = Literal[
    "not_found",
    "session_over",
    "unknown_patient",
    "too_many_attempts",
    "no_time",
    "slot_taken",
    "time_passed",
    "same_position",
    "overlap",
    "refused",
    "not_cancelled",
    "unknown_booking",
    "later",
    "busy",
    "unsupported",
]
"""The reasons for rejecting a request from the hub."""
_FALLBACKS: Final = {
    "time_passed": "slot_taken",
    "same_position": "refused",
    "overlap": "refused",
    "too_many_attempts": "later",
    "busy": "later",
    "unknown_booking": "not_found",
}
"""The optional rows of `fer-codes.csv`, each with the row that replaces it."""
STATUSES: Final = ("booked", "arrived", "fulfilled", "noshow", "cancelled", "rejected")


class HubError(msgspec.Struct, frozen=True):
    """An error in the hub's format. `text` is displayed to the citizen."""

    code: str
    text: str


class Codes(msgspec.Struct, frozen=True):
    """The code tables. `booking_statuses` has the `Status` of a rejected booking or cancellation."""

    statuses: dict[str, str]
    rejections: dict[str, HubError]
    booking_statuses: dict[str, HubError]


def load_codes(own: Path | None = None) -> Codes:
    """Load the `fer-*.csv` tables. Files in the directory `own` override the built-in ones.

    Raises:
        Fatal MM-FER-TABLE: A file cannot be read or is missing a required row.
    """
    error_code = "MM-FER-TABLE"
    statuses = read_codes("fer-status.csv", ("status", "code"), own, error_code, STATUSES)
    columns = ("reason", "code", "text")
    required = [name for name in get_args(Reason) if name not in _FALLBACKS]
    rejections = read_codes("fer-codes.csv", columns, own, error_code, required)
    for reason, fallback in _FALLBACKS.items():
        rejections.setdefault(reason, rejections[fallback])
    overrides = read_codes("fer-booking-status.csv", columns, own, error_code)
    if own is not None and own_file(own, "fer-booking-status.csv") is None:
        for reason, (code, _) in read_codes("fer-codes.csv", columns, None, error_code).items():
            has_own_code = rejections[reason][0] != code
            if has_own_code and reason != "slot_taken":  # every release has overridden this reason's code
                overrides.pop(reason, None)
    built_in = read_codes("fer-booking-status.csv", columns, None, error_code)
    # An installation's table may be older than these reasons.
    booking_statuses = rejections | {clash.value: built_in[clash] for clash in Clash} | overrides
    return Codes(
        {status: code for status, (code,) in statuses.items()},
        {reason: HubError(*row) for reason, row in rejections.items()},
        {reason: HubError(*row) for reason, row in booking_statuses.items()},
    )
