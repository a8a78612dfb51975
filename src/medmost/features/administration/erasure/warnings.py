"""The warnings about an erasure, which the confirmation, the result page and the command share."""

from collections.abc import Sequence
from typing import Final

from medmost.translation import Message
from medmost.translation import gettext as _

BOOKING_ENDS: Final = _(
    "Until a new link, the patient cannot book or move a visit through Gosuslugi. A visit that was booked "
    "through FER can be canceled only at the clinic."
)


def visits_warning(times: Sequence[str]) -> Message:
    if not times:
        return _("medmost knows of no upcoming visits.")
    return _(
        "Upcoming visits, which are not canceled (Moscow time): {times}. If the patient tries to move one, "
        "Gosuslugi shows it as declined, but the clinic keeps the original time."
    ).format(times=", ".join(times))


def wrong_copies_warning(copies: Sequence[str]) -> Message:
    if not copies:
        return _("medmost knows of no wrong copies on Gosuslugi.")
    return _(
        "Gosuslugi still displays wrong copies: {copies}. Each has a task until it is removed. Only REMD's "
        "operator can withdraw a document."
    ).format(copies=", ".join(copies))
