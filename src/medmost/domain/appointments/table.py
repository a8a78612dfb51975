"""The decision table for appointments: the portal asks, and the clinic decides (rule: clinic-decides).

`decide` compares three values and knows nothing about fields or storage. `domain.appointments.plans` derives
its arguments from a pair and turns its result into writes. docs/dev/rules.md shows the table.
"""

from collections.abc import Hashable
from enum import Enum, StrEnum, auto
from typing import Final, NamedTuple


class Phase(Enum):
    NONE = auto()  # the system has never had the appointment
    BOOKED = auto()
    ATTENDED = auto()  # the patient has arrived, was seen or did not come
    ENDED = auto()  # canceled, rejected or deleted
    UNCONFIRMED = auto()  # the record exists, but its status is unreadable or has been called into question


class Appointment(NamedTuple):
    """An appointment in one system. The slot is one value: the organization, the doctor and the time."""

    phase: Phase
    slot: Hashable = None
    attendance: str | None = None  # the status of an attended visit, if it is known

    @property
    def stands(self) -> bool:
        return self.phase in (Phase.BOOKED, Phase.ATTENDED)


NONE: Final = Appointment(Phase.NONE)
ENDED: Final = Appointment(Phase.ENDED)
UNCONFIRMED: Final = Appointment(Phase.UNCONFIRMED)


class Flow(Enum):
    """The data that may flow. An answer that discloses nothing new reaches the portal in any flow."""

    OPEN = auto()
    READ_ONLY = auto()  # the clinic's data reaches the portal, but the clinic accepts no request
    CLOSED = auto()  # only a cancellation reaches the clinic
    SHUT = auto()  # nothing reaches the clinic, for example because the record's owner is uncertain


class Action(Enum):
    NOTHING = auto()
    READ_BACK = auto()  # row 1
    CANCEL = auto()  # row 2: end the appointment at the clinic
    SEND = auto()  # row 3: send the portal's value to the clinic
    SHOW = auto()  # row 4: show the clinic's value
    RESTORE = auto()  # row 4 without new data: return to the agreed slot
    END = auto()  # row 5: stop showing the appointment
    REPLACE = auto()  # row 6: delete the copy, and create it again when that is possible


class UnlinkedBookings(StrEnum):
    """The treatment of a portal booking by a citizen without a link (`legal.unlinked_bookings`)."""

    FORWARD = auto()
    DECLINE = auto()
    IGNORE = auto()


def decide(
    clinic: Appointment,
    portal: Appointment,
    agreed: Appointment,
    flow: Flow,
    *,
    unconfirmed: bool = False,
    clinic_rejected: bool = False,
    portal_rejected: bool = False,
) -> Action:
    """Return the action of the first matching row.

    Args:
        clinic: The current value in EMIAS.
        portal: The current value at Gosuslugi. The portal makes a request if it differs from `agreed`.
        agreed: The value that both systems last had.
        flow: The data that may flow.
        unconfirmed: The result of a write of the appointment is unknown.
        clinic_rejected: The clinic has rejected the portal's current request.
        portal_rejected: The portal has rejected the update of its copy.
    """
    if unconfirmed:
        return Action.READ_BACK
    if portal == clinic:
        return Action.NOTHING
    has_request = portal != agreed and not clinic_rejected
    if has_request and portal == ENDED and clinic.phase is Phase.BOOKED and flow in (Flow.OPEN, Flow.CLOSED):
        return Action.CANCEL
    is_available = clinic == agreed and clinic.phase in (Phase.NONE, Phase.BOOKED)
    if has_request and portal.stands and is_available and flow is Flow.OPEN:
        return Action.SEND
    answer = _answer(clinic, portal, agreed, flow)
    return Action.REPLACE if portal_rejected and answer in (Action.SHOW, Action.RESTORE) else answer


def _answer(clinic: Appointment, portal: Appointment, agreed: Appointment, flow: Flow) -> Action:
    """Apply rows 4 and 5, in which the portal follows the clinic."""
    if clinic.stands and flow in (Flow.OPEN, Flow.READ_ONLY):
        return Action.SHOW
    if not portal.stands or (clinic.stands and clinic.slot == portal.slot):
        return Action.NOTHING
    return Action.RESTORE if clinic.stands and clinic.slot == agreed.slot else Action.END
