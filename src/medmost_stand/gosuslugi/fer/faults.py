"""Fault injection for the hub's bookings and cancellations.

`PUT /stand/fer` sets the faults for the next actions of citizens:

    {"repeat": true, "twice": true, "hang_up": 0.5, "gone": true, "dialect": 1, "count": 2}

- `repeat`: Send the request again after the first attempt.
- `twice`: Send two requests concurrently.
- `hang_up`: Disconnect after this number of seconds.
- `gone`: Request the slot that another citizen booked last or, if there is none, a nonexistent slot.
- `dialect`: The protocol version, 1 or 2.
- `count`: The number of actions to affect (1 by default).
"""

import asyncio
from collections import deque
from typing import Annotated, Final, Literal

import msgspec
from aiohttp import web
from lxml import etree

from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.gosuslugi.fer.client import TIMEOUT_SECONDS, HubSession, text_of
from medmost_stand.gosuslugi.fer.envelope import V1, V2
from medmost_stand.server.api import Route, json_response
from medmost_stand.server.call import Call

NAMESPACE_BY_VERSION: Final = {1: V1, 2: V2}
MAX_RECORDED_CALLS: Final = 100
"""The number of recent calls that `GET /stand/fer` returns."""
NONEXISTENT_SLOT: Final = "00000000-0000-0000-0000-000000000000"
"""A slot ID that does not exist."""


class HubFaults(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The faults to inject into the next `count` actions."""

    repeat: bool = False
    twice: bool = False
    gone: bool = False
    hang_up: Annotated[float, msgspec.Meta(gt=0, le=TIMEOUT_SECONDS)] = TIMEOUT_SECONDS
    dialect: Literal[1, 2] = 2
    count: Annotated[int, msgspec.Meta(ge=1)] = 1


NO_FAULTS: Final = HubFaults()


class HubFaultInjector:
    """A sender of booking and cancellation requests that injects the configured faults."""

    def __init__(self) -> None:
        self._faults = NO_FAULTS
        self._calls: deque[dict[str, str]] = deque(maxlen=MAX_RECORDED_CALLS)
        self._booked: dict[str, str] = {}  # policy number -> the holder's most recently booked slot

    def routes(self) -> list[Route]:
        return [
            Route("GET", "/stand/fer", self.status, "Как КУ ФЭР записывал и отменял", "loopback"),
            Route(
                "PUT",
                "/stand/fer",
                self.configure,
                "Что КУ ФЭР сделает не так",
                "loopback",
                body={"type": "object"},
                answers={200: "Готово", 400: "Неверный запрос"},
            ),
        ]

    async def configure(self, call: Call) -> web.Response:
        """Set the faults to inject. An empty object clears them."""
        body = await call.json()
        try:
            faults = msgspec.convert(body, HubFaults)
        except msgspec.ValidationError:
            text = (
                "Можно: repeat, twice, gone (true или false), dialect (1 или 2), "
                f"hang_up (секунды до {TIMEOUT_SECONDS:g}), count (целое число от 1)"
            )
            raise RequestRejected(RejectionReason.BAD_REQUEST, text, status=400) from None
        self._faults = faults if body else NO_FAULTS
        return await self.status(call)

    async def status(self, _: Call) -> web.Response:
        """Return the recent calls with their results, and the pending faults."""
        return json_response(msgspec.json.encode({"calls": list(self._calls), "next": self._faults}))

    async def call_method(
        self, session: HubSession, method: str, fields: dict[str, str], patient: str
    ) -> etree._Element:
        """Call a method for the holder of the policy `patient`, and return the last response.

        Raises:
            RequestRejected: The last request was rejected or got no response.
        """
        faults = self._next_faults()
        if faults.gone and "Slot_Id" in fields:
            others = [slot for number, slot in self._booked.items() if number != patient]
            fields = fields | {"Slot_Id": others[-1] if others else NONEXISTENT_SLOT}

        async def send_once() -> etree._Element:
            entry = {"method": method, "answer": "hung up"}
            self._calls.append(entry)
            try:
                response = await session.call_method(
                    method,
                    fields,
                    timeout_seconds=faults.hang_up,
                    namespace=NAMESPACE_BY_VERSION[faults.dialect],
                )
            except RequestRejected as rejection:
                entry["answer"] = rejection.text
                raise
            entry |= {"answer": text_of(response, "Status_Code"), "booking": text_of(response, "Book_Id_Mis")}
            return response

        responses = await asyncio.gather(
            *(send_once() for _ in range(2 if faults.twice else 1)), return_exceptions=True
        )
        if faults.repeat:
            responses.append(await send_once())
        last = responses[-1]
        if isinstance(last, BaseException):
            raise last
        if "Slot_Id" in fields:
            self._booked.pop(patient, None)  # keep the most recent booking last
            self._booked[patient] = fields["Slot_Id"]
        return last

    def _next_faults(self) -> HubFaults:
        faults = self._faults
        self._faults = (
            msgspec.structs.replace(faults, count=faults.count - 1) if faults.count > 1 else NO_FAULTS
        )
        return faults
