"""The JSON-RPC booking API: `/api/emc/appointment-eip/v1/?<method>` and its two predecessors.

The quirks of the real API are reproduced. The method is read from the body, not from the query. Errors have
HTTP status 200. An empty list of doctors is `{}` instead of `[]`. Any string is a valid `id`.
"""

from collections.abc import Callable, Mapping
from typing import Any

import orjson
from aiohttp import web

from medmost_stand.emias.portal import errors
from medmost_stand.emias.portal.booking import BookingService, Params
from medmost_stand.emias.portal.errors import PortalError
from medmost_stand.server.api import Route, json_response
from medmost_stand.server.call import Call

PATHS = tuple(
    f"/api/{generation}{slash}"  # some clients omit the slash before `?`
    for generation in ("emc/appointment-eip/v1", "new/eip5orch", "new/eip2")
    for slash in ("/", "")
)
ANNOUNCEMENTS_PATH = "/api/notify/v1/"
PARSE_ERROR = -32700
INVALID_REQUEST = -32600
NO_METHOD = -32601
INVALID_PARAMS = -32602
REJECTED = -32000
_REQUEST = {
    "type": "object",
    "required": ["jsonrpc", "id", "method", "params"],
    "properties": {
        "jsonrpc": {"const": "2.0"},
        "id": {"type": "string"},
        "method": {"type": "string"},
        "params": {"type": "object"},
    },
}


class JsonRpc:
    """A single handler for all JSON-RPC methods."""

    def __init__(self, booking: BookingService) -> None:
        self._booking = booking
        self.methods: Mapping[str, Callable[[Params], Any]] = {
            "getSpecialitiesInfo": booking.specialities,
            "getDoctorsInfo": lambda params: booking.doctors(params) or {},
            "getAvailableResourceScheduleInfo": booking.schedule,
            "createAppointment": booking.create,
            "shiftAppointment": booking.shift,
            "cancelAppointment": booking.cancel,
            "getAppointmentReceptionsByPatient": booking.appointments,
            "getReferralsInfo": booking.referrals,
            "getAssignmentsInfo": booking.assignments,
            "getPatientInfo3": booking.patient_info,
            "getLpuListForSpeciality": booking.lpus,
            "digitalPrescription": booking.prescriptions,
        }

    def routes(self) -> list[Route]:
        summary = "Запись к врачу, JSON-RPC (как видели на emias.info до 2025 года)"
        responses = {200: "result или error"}
        return [
            *(
                Route("POST", path, self.call, summary, "open", body=_REQUEST, answers=responses)
                for path in PATHS
            ),
            Route(
                "POST",
                ANNOUNCEMENTS_PATH,
                self.announcements,
                "Объявления портала",
                "open",
                body={"type": "object"},
                answers=responses,
            ),
        ]

    async def announcements(self, call: Call) -> web.Response:
        """Handle `?list_notify`, which returns the portal's announcements. The simulator has none."""
        try:
            payload = orjson.loads(await call.request.read() or b"{}")
        except orjson.JSONDecodeError:
            return _response(
                None, error=_error(PARSE_ERROR, "SIM_BAD_REQUEST", "Запрос не разбирается как JSON")
            )
        return _response(payload.get("id") if isinstance(payload, dict) else None, result=[])

    async def call(self, call: Call) -> web.Response:
        try:
            payload = orjson.loads(await call.request.read())
        except orjson.JSONDecodeError:
            return _response(
                None, error=_error(PARSE_ERROR, "SIM_BAD_REQUEST", "Запрос не разбирается как JSON")
            )
        if not isinstance(payload, dict) or not isinstance(payload.get("params", {}), dict):
            return _response(
                None, error=_error(INVALID_REQUEST, "SIM_BAD_REQUEST", "Нужен запрос JSON-RPC 2.0")
            )
        method = self.methods.get(str(payload.get("method")))
        if method is None:
            return _response(
                payload.get("id"), error=_error(NO_METHOD, "SIM_NO_SUCH_METHOD", "Такого метода нет")
            )
        try:
            result = method(payload.get("params") or {})
        except PortalError as error:
            code = INVALID_PARAMS if error.code == errors.INVALID else REJECTED
            return _response(payload.get("id"), error=_error(code, error.code, error.text))
        await self._booking.committed()
        return _response(payload.get("id"), result=result)


def _response(id_: Any, **outcome: Any) -> web.Response:
    return json_response(orjson.dumps({"jsonrpc": "2.0", "id": id_, **outcome}))


def _error(code: int, symbol: str, text: str) -> dict[str, Any]:
    return {"code": code, "message": text, "data": {"code": symbol}}
