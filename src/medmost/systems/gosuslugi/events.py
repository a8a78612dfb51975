"""Send request status updates to the portal (ЕПГУ) as events through СМЭВ 3.

The portal adds each event that it receives to the request's history, which confirms the delivery. The message
ID is derived from the history row, so resending an event is idempotent.
"""

import hashlib
from collections.abc import Awaitable, Callable, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Final
from uuid import UUID

import msgspec

from medmost.domain.errors import Refused
from medmost.domain.record import Doc
from medmost.domain.requests.current_status import MAX_COMMENT_LENGTH
from medmost.systems.code_tables import read_codes
from medmost.systems.gosuslugi.smev3 import Smev3, Smev3Response, StaleMessageId
from medmost.systems.settings import Smev3Settings
from medmost.systems.soap.envelope import Templates
from medmost.translation import gettext as _

EVENTS_NAMESPACE: Final = "http://epgu.gosuslugi.ru/lk/order/event/3.1.1"
RESPONSE_ELEMENT: Final = "eventServiceResponse"
TABLE: Final = "event-status.csv"
MAX_MESSAGE_IDS: Final = 20
"""The maximum number of message IDs for one event. Each rejection requires a new ID."""
_UUID_EPOCH: Final = datetime(1582, 10, 15, tzinfo=UTC)  # the epoch of UUID timestamps
_TICKS_PER_SECOND: Final = 10_000_000
_DAY_SECONDS: Final = 86_400

RejectionLookup = Callable[[Sequence[str]], Awaitable[set[str]]]
"""A callback that takes message IDs and returns those that were rejected."""


class EventCode(msgspec.Struct, frozen=True):
    """The portal's code for a status. `cancel_allowed` is the string "true" or "false"."""

    code: str
    cancel_allowed: str


class StatusEvents:
    """A sender of status events.

    The `find_rejection` callback is needed because a rejected event must be resent with a different message
    ID.
    """

    def __init__(
        self,
        settings: Smev3Settings,
        exchange: Smev3,
        templates: Templates,
        *,
        codes: dict[str, EventCode],
        find_rejection: RejectionLookup,
        now: Callable[[], float],
    ) -> None:
        self._settings = settings
        self._exchange = exchange
        self._templates = templates
        self._codes = codes
        self._find_rejected = find_rejection
        self._now = now

    async def send_statuses(self, order: str, rows: Sequence[Doc]) -> None:
        """Send new history rows in order. A status without a code is skipped, unless it is the last."""
        for row in rows:
            if row is rows[-1] or str(row.get("statusId")) in self._codes:
                await self.send_status(order, row)

    async def send_status(self, order: str, row: Doc) -> None:
        """Send a new history row of a request. Raise `Transient` or `Refused` if СМЭВ does not accept it."""
        status = str(row.get("statusId"))
        event_code = self._codes.get(status)
        if event_code is None or not order.isdecimal():
            message = _(t"status {status} has no event code: add it to templates/{TABLE}")
            raise Refused("MM-SMEV-STATUS", message, said="MM-SMEV-STATUS", reason=message.ru)
        at = datetime.fromisoformat(str(row.get("at")))
        content = self._templates.fill(
            "epgu-event",
            env=self._settings.env,
            order=order,
            at=at.isoformat(timespec="seconds"),
            comment=str(row.get("comment") or "")[:MAX_COMMENT_LENGTH],
            own_codes=self._settings.organization_codes,
            **msgspec.structs.asdict(event_code),
        )
        today = datetime.fromtimestamp(self._now() // _DAY_SECONDS * _DAY_SECONDS, UTC)
        for id_time in (at, today):  # СМЭВ rejects old message IDs, so fall back to today's date
            message_ids = [
                event_message_id(order, row, id_time, attempt) for attempt in range(MAX_MESSAGE_IDS)
            ]
            rejected_ids = await self._find_rejected(message_ids)
            try:
                await self._exchange.send(
                    content,
                    next(
                        (message_id for message_id in message_ids if message_id not in rejected_ids),
                        message_ids[-1],
                    ),
                )
                return
            except StaleMessageId:
                continue
        message = _("SMEV rejected the message ID as stale: check the clock")
        raise Refused("MM-SMEV-REFUSED", message, said="StaleMessageId", reason=message.ru)

    async def next_response(self) -> Smev3Response | None:
        """Return the next response to an event from the portal or СМЭВ, or None if the queue is empty."""
        return await self._exchange.next_response(
            EVENTS_NAMESPACE, RESPONSE_ELEMENT, datetime.fromtimestamp(self._now(), UTC)
        )

    async def acknowledge(self, response: Smev3Response) -> None:
        """Remove a response from the queue."""
        await self._exchange.acknowledge(response.id)

    async def close(self) -> None:
        await self._exchange.close()


def event_message_id(order: str, row: Doc, at: datetime, attempt: int) -> str:
    """Return an event's message ID, a version 1 UUID that encodes the time `at` and the order number."""
    text = "|".join(
        str(part) for part in (row.get("statusId"), row.get("at"), row.get("originRowId"), attempt)
    )
    subsecond_ticks = int.from_bytes(hashlib.sha256(text.encode()).digest()[:8]) % _TICKS_PER_SECOND
    timestamp = int((at - _UUID_EPOCH).total_seconds()) * _TICKS_PER_SECOND + subsecond_ticks
    order_bits = int(order) & ((1 << 62) - 1)
    fields = (
        timestamp & 0xFFFFFFFF,
        timestamp >> 32 & 0xFFFF,
        timestamp >> 48 & 0x0FFF,
        order_bits >> 56 & 0x3F,
        order_bits >> 48 & 0xFF,
    )
    return str(UUID(fields=(*fields, order_bits & ((1 << 48) - 1)), version=1))


def order_from_message_id(message: str) -> str:
    """Return the order number that is encoded in a message ID."""
    message_id = UUID(message)
    return str((message_id.clock_seq << 48) | message_id.node)


def load_event_codes(override_dir: Path | None = None) -> dict[str, EventCode]:
    """Load the event codes, preferring a table in `override_dir`. Raise `Fatal` (MM-SMEV-TABLE) on error."""
    rows = read_codes(TABLE, ("status", "code", "cancel"), override_dir, "MM-SMEV-TABLE")
    return {status: EventCode(code, allowed or "false") for status, (code, allowed) in rows.items()}
