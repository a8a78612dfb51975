"""Undo a booking that the clinic accepted for another doctor or time (rule: booking-is-true).

Otherwise, the clinic's record would replace the citizen's choice, and both systems would look in sync.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

import structlog

from medmost.domain.errors import MedmostError, Refused
from medmost.domain.record import Observation, Side
from medmost.domain.states import SendResult
from medmost.domain.summaries import CANCELLED, STATUS
from medmost.mapping.compiler import KindMapping
from medmost.sync.outbound.send import OutboundRequest, Outcome
from medmost.systems.contract import System, Write
from medmost.systems.error_mapping import RemoteError, rejection_error
from medmost.translation import gettext as _

log = structlog.get_logger()
OwnerCheck = Callable[[OutboundRequest, Observation], Awaitable[bool]]
"""A function that returns whether a record belongs to another pair than the request."""
OTHER_SLOT: Final = RemoteError(
    "other_slot", _("The clinic's system booked another doctor or time").ru, None, "slot_taken"
)


async def reject_wrong_slot(
    outcome: Outcome, mapping: KindMapping, system: System, is_foreign: OwnerCheck
) -> Outcome:
    """Return a rejection instead of the outcome of such a booking.

    If the booking cannot be undone, the outcome stays, because the portal must show what the clinic has.
    It also stays if the response describes another record, which the patient check then handles.
    """
    request = outcome.request
    created = outcome.observation
    if created is None or not _has_wrong_slot(outcome, created, mapping):
        return outcome
    if created.origin not in (None, request.origin) or await is_foreign(request, created):
        return outcome
    try:
        await _undo(created, mapping, system, request.key)
    except MedmostError as error:
        log.warning(
            "a booking for another doctor or time cannot be undone", pair=request.pair, code=error.code
        )
        return outcome
    return Outcome(
        request=request, result=SendResult.REFUSED, error=rejection_error(request.side, OTHER_SLOT)
    )


def _has_wrong_slot(outcome: Outcome, created: Observation, mapping: KindMapping) -> bool:
    """Compare the response to a first attempt. A later one may include a change by the clinic's staff."""
    request = outcome.request
    kind = mapping.kind
    is_booking = request.op == "create" and request.side is Side.EMIAS and kind.is_appointment
    is_response = outcome.result == SendResult.OK and not (request.unconfirmed or created.read_back)
    if not (is_booking and is_response) or request.doc is None or created.doc is None:
        return False
    chosen, booked = (mapping.read(Side.EMIAS, doc).fields for doc in (request.doc, created.doc))
    if kind.patient is None or booked.get(kind.patient) != chosen.get(kind.patient):
        return False
    values = [(chosen.get(name), booked.get(name)) for name in kind.key if name not in kind.parents]
    return kind.has_initial_status(booked) and any(None not in both and both[0] != both[1] for both in values)


async def _undo(created: Observation, mapping: KindMapping, system: System, key: str) -> None:
    """Delete the record, or cancel it if that is not allowed.

    A record with an origin ID joins its pair when it is polled, so it is always canceled with the reason.
    """
    if created.origin is None:
        with suppress(Refused):
            await system.delete(created.kind, created.ref, created.version, f"{key}-delete")
            return
    fields = {field.name: OTHER_SLOT.reason for field in mapping.kind.fields if field.name == "cancel_reason"}
    fields[STATUS] = CANCELLED
    cancellation = Write(
        kind=created.kind,
        ref=created.ref,
        doc=mapping.write(Side.EMIAS, fields, created.doc),
        base=created.doc,
        expected=created.version,
        key=f"{key}-cancel",
        origin=None,
    )
    await system.write(cancellation)
