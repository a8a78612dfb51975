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
        t"Upcoming visits, which are not canceled (Moscow time): {', '.join(times)}. If the patient tries to "
        t"move one, Gosuslugi shows it as declined, but the clinic keeps the original time."
    )


def wrong_copies_warning(copies: Sequence[str]) -> Message:
    if not copies:
        return _("medmost knows of no wrong copies on Gosuslugi.")
    return _(
        t"Gosuslugi still displays wrong copies: {', '.join(copies)}. Each has a task until it is removed. "
        t"Only REMD's operator can withdraw a document."
    )
