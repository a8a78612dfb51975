"""The REST booking API: `POST /api-eip/vN/saOrchestrator/<method>` with an `EI-Token` header.

The real portal serves several versions of a method at the same time, and the simulator implements those that
have been observed. Errors are returned as an error object with HTTP status 400 or 401.
"""

from collections.abc import Callable
from typing import Any

import orjson
from aiohttp import web

from medmost_stand.emias.portal import errors
from medmost_stand.emias.portal.booking import BookingService, Params
from medmost_stand.emias.portal.errors import ERROR, PortalError, error_response
from medmost_stand.emias.portal.sessions import PortalSessions
from medmost_stand.emias.portal.specialities import grouped
from medmost_stand.server.api import Parameter, Route, json_response
from medmost_stand.server.call import Call

VERSIONS: dict[str, tuple[int, ...]] = {
    "getSpecialitiesInfo": (6, 7),
    "getDoctorsInfo": (4, 5),
    "getDoctorsInfoForLI": (3,),
    "getAvailableResourceScheduleInfo": (3, 4),
    "createAppointment": (3, 4),
    "shiftAppointment": (3, 4),
    "cancelAppointment": (5,),
    "getAppointmentReceptionsByPatient": (8, 10),
    "getAssignmentsReferralsInfo": (2, 4),
    "getLpusForSpeciality": (3,),
}
_TOKEN = Parameter("EI-Token", "header", "Токен из /web-api/getTokens/", required=True)
_BODY = {
    "type": "object",
    "required": ["omsNumber", "birthDate"],
    "properties": {"omsNumber": {"type": "string"}, "birthDate": {"type": "string"}},
}


class Orchestrator:
    """The REST handlers, one for each method and version."""

    def __init__(self, booking: BookingService, sessions: PortalSessions) -> None:
        self._booking = booking
        self._sessions = sessions
        self._methods: dict[str, Callable[[Params], Any]] = {
            "getSpecialitiesInfo": lambda params: grouped(booking.specialities(params)),
            "getDoctorsInfo": self._doctors,
            "getDoctorsInfoForLI": self._doctors_for_laboratory,
            "getAvailableResourceScheduleInfo": booking.schedule,
            "createAppointment": booking.create,
            "shiftAppointment": booking.shift,
            "cancelAppointment": booking.cancel,
            "getAppointmentReceptionsByPatient": lambda params: {"appointment": booking.appointments(params)},
            "getAssignmentsReferralsInfo": self._assignments_and_referrals,
            "getLpusForSpeciality": booking.lpus,
        }

    def routes(self) -> list[Route]:
        responses = {200: "payload", 400: "Отказ", 401: "Токен истёк или неизвестен"}
        return [
            Route(
                "POST",
                f"/api-eip/v{version}/saOrchestrator/{method}",
                self._handler(method),
                "Запись к врачу, REST (как видели на emias.info с 2025 года)",
                "open",
                parameters=(_TOKEN,),
                body=_BODY,
                answers=responses,
                schemas={400: ERROR, 401: ERROR},
            )
            for method, versions in VERSIONS.items()
            for version in versions
        ]

    def _handler(self, method: str) -> Callable[[Call], Any]:
        async def serve(call: Call) -> web.Response:
            try:
                person = self._sessions.citizen(call.request.headers.get("EI-Token"))
                params = await call.json()
                policy_number = str(params.get("omsNumber") or "").replace(" ", "")
                if policy_number not in {
                    citizen["policy_number"] for citizen in self._sessions.represented_citizens(person)
                }:
                    raise PortalError(errors.POLICY_FOREIGN, "За этот полис вы действовать не можете")
                payload = self._methods[method](params)
            except PortalError as error:
                return error_response(error)
            await self._booking.committed()
            return json_response(orjson.dumps({"payload": payload}))

        return serve

    def _doctors(self, params: Params) -> dict[str, Any]:
        """Return the doctors grouped by clinic."""
        clinics: dict[int, dict[str, Any]] = {}
        unavailable = []
        for doctor in self._booking.doctors(params):
            room = doctor["complexResource"][0].get("room")
            if room is None:
                unavailable.append(doctor)
                continue
            clinic = {
                "lpuId": doctor["lpuId"],
                "lpuShortName": room["lpuShortName"],
                "defaultAddress": room["defaultAddress"],
            }
            clinics.setdefault(doctor["lpuId"], {**clinic, "availableResources": []})[
                "availableResources"
            ].append(doctor)
        return {"doctorsInfo": list(clinics.values()), "notAvailableDoctors": unavailable}

    def _doctors_for_laboratory(self, params: Params) -> dict[str, Any]:
        """Return no doctors, because blood is drawn in treatment rooms, which the simulator does not have."""
        self._booking.patient(params)
        return {"doctorsInfo": [], "notAvailableDoctors": []}

    def _assignments_and_referrals(self, params: Params) -> dict[str, Any]:
        assignments = self._booking.assignments(params)
        referrals = self._booking.referrals(params)
        return {"arInfo": {"assignments": {"items": assignments}, "referrals": {"items": referrals}}}
