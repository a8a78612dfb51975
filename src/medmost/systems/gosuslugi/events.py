"""Tells the portal of a request's new status as an event (ЕПГУ), through СМЭВ 3.

An event that the portal has is a row of the request's history: that is how its arrival shows. The name of its
message is worked out of the row, so that one that is sent again counts once.
"""

from __future__ import annotations

import hashlib
from collections.abc import Awaitable, Callable, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Final
from uuid import UUID

import msgspec

from medmost.domain.errors import Refused
from medmost.domain.record import Doc
from medmost.systems.code_tables import read_codes
from medmost.systems.gosuslugi.smev3 import Smev3, Smev3Answer, StaleMessageId
from medmost.systems.settings import Smev3Settings
from medmost.systems.soap.envelope import Templates

EVENTS: Final = "http://epgu.gosuslugi.ru/lk/order/event/3.1.1"
ANSWER: Final = "eventServiceResponse"
TABLE: Final = "event-status.csv"
TRIES: Final = 20
"""Names that an event may have: one more after each refusal."""
_BEGIN: Final = datetime(1582, 10, 15, tzinfo=UTC)  # of the time in a UUID
_SECOND: Final = 10_000_000
_DAY: Final = 86_400

Refusals = Callable[[Sequence[str]], Awaitable[set[str]]]
"""Tells which of these messages were refused."""


class EventCode(msgspec.Struct, frozen=True):
    """How the portal calls a status. `cancel_allowed`: true or false."""

    code: str
    cancel_allowed: str


class StatusEvents:
    """`refused`: an event that is sent again after a refusal needs another name."""

    def __init__(
        self,
        settings: Smev3Settings,
        exchange: Smev3,
        templates: Templates,
        codes: dict[str, EventCode],
        refused: Refusals,
        now: Callable[[], float],
    ) -> None:
        self._settings, self._exchange, self._templates = settings, exchange, templates
        self._codes, self._refused, self._now = codes, refused, now

    async def tell(self, order: str, row: Doc) -> None:
        """Sends a new row of a request's history. Raises Transient and Refused as СМЭВ answers."""
        status = str(row.get("statusId"))
        known = self._codes.get(status)
        if known is None or not order.isdecimal():
            ru = f"у статуса {status} нет кода события: допишите его в templates/{TABLE}"
            en = f"status {status} has no code of an event: add it to templates/{TABLE}"
            raise Refused("MM-SMEV-STATUS", ru, en, said="MM-SMEV-STATUS", reason=ru)
        at = datetime.fromisoformat(str(row.get("at")))
        content = self._templates.fill(
            "epgu-event",
            env=self._settings.env,
            order=order,
            at=at.isoformat(timespec="seconds"),
            comment=str(row.get("comment") or "")[:2048],
            own_codes=self._settings.organization_codes,
            **msgspec.structs.asdict(known),
        )
        today = datetime.fromtimestamp(self._now() // _DAY * _DAY, UTC)
        for moment in (at, today):  # a row may be older than СМЭВ lets a name be
            names = [message_name(order, row, moment, number) for number in range(TRIES)]
            refused = await self._refused(names)
            try:
                await self._exchange.send(
                    content, next((one for one in names if one not in refused), names[-1])
                )
                return
            except StaleMessageId:
                continue
        ru, en = (
            "СМЭВ считает имя сообщения устаревшим: проверьте часы",
            "СМЭВ calls the message's name stale",
        )
        raise Refused("MM-SMEV-REFUSED", ru, en, said="StaleMessageId", reason=ru)

    async def next_answer(self) -> Smev3Answer | None:
        """Returns what the portal, or СМЭВ, says of an event; None where nothing waits."""
        return await self._exchange.next_answer(EVENTS, ANSWER, datetime.fromtimestamp(self._now(), UTC))

    async def acknowledge(self, answer: Smev3Answer) -> None:
        """Takes an answer from the queue."""
        await self._exchange.acknowledge(answer.id)

    async def close(self) -> None:
        await self._exchange.close()


def message_name(order: str, row: Doc, at: datetime, number: int) -> str:
    """Names the message of an event: a UUID of version 1 with the row's time and the order's number in it."""
    text = "|".join(str(one) for one in (row.get("statusId"), row.get("at"), row.get("originRowId"), number))
    within = int.from_bytes(hashlib.sha256(text.encode()).digest()[:8]) % _SECOND
    time = int((at - _BEGIN).total_seconds()) * _SECOND + within
    place = int(order) & ((1 << 62) - 1)
    fields = (
        time & 0xFFFFFFFF,
        time >> 32 & 0xFFFF,
        time >> 48 & 0x0FFF,
        place >> 56 & 0x3F,
        place >> 48 & 0xFF,
    )
    return str(UUID(fields=(*fields, place & ((1 << 48) - 1)), version=1))


def order_of(message: str) -> str:
    """Returns the number of the order that a message is about."""
    name = UUID(message)
    return str((name.clock_seq << 48) | name.node)


def load_event_codes(own: Path | None = None) -> dict[str, EventCode]:
    """Reads the table of codes, from the folder `own` where it is there. Raises Fatal MM-SMEV-TABLE."""
    rows = read_codes(TABLE, ("status", "code", "cancel"), own, "MM-SMEV-TABLE")
    return {status: EventCode(code, allowed or "false") for status, (code, allowed) in rows.items()}
