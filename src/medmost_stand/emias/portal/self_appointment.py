"""Booking on lk.emias.mos.ru, where the patient reserves a slot, reports complaints and then confirms."""

import secrets
from collections.abc import Callable
from typing import Any

from aiohttp import web

from medmost_stand.data.schema import Body
from medmost_stand.emias.portal.booking import BookingService, Params
from medmost_stand.emias.portal.cards import ERROR, HEADER, Cards, json_or_error
from medmost_stand.emias.portal.errors import PortalError
from medmost_stand.server.api import Parameter, Route
from medmost_stand.server.call import Call

BASE = "self-appointment"
PURPOSES = (
    (1, "ILLNESS", "Заболевание", "Жалобы на самочувствие"),
    (2, "CHECKUP", "Профилактический осмотр", "Осмотр без жалоб"),
    (3, "PAPER", "Справка или рецепт", "Оформление документов"),
)
COMPLAINTS = ((3, "Головокружение"), (7, "Головная боль"), (12, "Кашель"), (20, "Другое"))
"""A simplified list of complaints. The real portal's list is longer and has branches."""

_JWT = Parameter(HEADER, "header", "Токен входа в ЭМК", required=True)
_EHR = Parameter("ehrId", "query", "Номер карты пациента", required=True)
_BODY = {"type": "object", "required": ["ehrId"], "properties": {"ehrId": {"type": "string"}}}
_RESPONSES = {
    200: "Готово",
    400: "Неверный запрос",
    401: "Токен не принят",
    403: "Чужая карта",
    404: "Такого нет",
    422: "NoComplaint: нужны жалобы",
}


class SelfAppointment:
    """The booking handlers of lk.emias.mos.ru, which use the same `BookingService` as emias.info."""

    def __init__(self, booking: BookingService, cards: Cards) -> None:
        self._booking = booking
        self._cards = cards
        self._dialogs: dict[str, tuple[str, str]] = {}  # dialog code -> (ehrId, specialty)
        self._complaints: dict[tuple[str, str], int] = {}  # (ehrId, specialty) -> complaintId

    def routes(self) -> list[Route]:
        reads: dict[str, Callable[[Params], object]] = {
            f"/api/1/{BASE}/lpu": lambda params: {"lpus": self._booking.lpus(params)},
            f"/api/1/{BASE}/specialities": self._specialities,
            f"/api/1/{BASE}/appointments": self._appointments,
            f"/api/1/{BASE}/referrals": self._referrals,
            "/api/1/interview/get-complaint": self._complaint,
        }
        writes: dict[str, Callable[[Params], object]] = {
            f"/api/1/{BASE}/purposes": lambda _: {"categories": [_purposes()]},
            f"/api/2/{BASE}/available-resources": self._resources,
            f"/api/2/{BASE}/reservation": lambda params: {"reservationId": self._booking.reserve(params)},
            f"/api/1/{BASE}/reservation-confirm": self._confirm,
            f"/api/1/{BASE}/reservation-cancel": self._release,
            f"/api/1/{BASE}/cancel": self._cancel,
            "/api/1/interview/create-dialog": self._start_dialog,
            f"/api/1/{BASE}/interview/get-questions": lambda _: {"questions": _questions()},
            f"/api/1/{BASE}/interview/save-answers": self._save_complaints,
        }
        # The second schema is for a request body that is not valid JSON.
        error = {"anyOf": [ERROR, {"$ref": "#/components/schemas/Error"}]}
        schemas = {status: error for status in _RESPONSES if status != 200}
        summary = "Запись к врачу в ЭМК"
        return [
            *(
                Route(
                    "GET",
                    path,
                    self._read_handler(operation),
                    summary,
                    "open",
                    parameters=(_EHR, _JWT),
                    answers=_RESPONSES,
                    schemas=schemas,
                )
                for path, operation in reads.items()
            ),
            *(
                Route(
                    "POST",
                    path,
                    self._write_handler(operation),
                    summary,
                    "open",
                    parameters=(_JWT,),
                    body=_BODY,
                    answers=_RESPONSES,
                    schemas=schemas,
                )
                for path, operation in writes.items()
            ),
        ]

    def _read_handler(self, operation: Callable[[Params], object]) -> Callable[[Call], Any]:
        async def serve(call: Call) -> web.Response:
            return json_or_error(lambda: operation(self._params(call, dict(call.request.query))))

        return serve

    def _write_handler(self, operation: Callable[[Params], object]) -> Callable[[Call], Any]:
        async def serve(call: Call) -> web.Response:
            payload = await call.json()
            response = json_or_error(lambda: operation(self._params(call, payload)))
            await self._booking.committed()
            return response

        return serve

    def _params(self, call: Call, payload: Params) -> Params:
        """Return the request parameters, with the patient identified as emias.info requires."""
        policy = self._cards.card(call, payload.get("ehrId"))
        return {**payload, "omsNumber": policy["policyNumber"], "birthDate": policy["birthDate"]}

    # ------------------------------------------------------------ availability
    def _specialities(self, params: Params) -> Body:
        specialities = self._booking.specialities(params)
        return {
            "specialities": [
                {"code": speciality["code"], "name": speciality["name"], "isPaid": False}
                for speciality in specialities
            ]
        }

    def _resources(self, params: Params) -> Body:
        resources = []
        for doctor in self._booking.doctors(params):
            [complex_resource] = doctor["complexResource"]
            if "room" not in complex_resource:
                continue
            days = self._booking.schedule({**params, "availableResourceId": doctor["id"]})["scheduleOfDay"]
            name = {"doctorFullName": doctor["name"], "doctorPosition": doctor["arSpecialityName"]}
            resources.append(
                {
                    "id": doctor["id"],
                    "muName": complex_resource["room"]["lpuShortName"],
                    "address": complex_resource["room"]["defaultAddress"],
                    "specialityId": doctor["arSpecialityId"],
                    "specialityName": doctor["arSpecialityName"],
                    "receptionTypeIds": [int(reception["code"]) for reception in doctor["receptionType"]],
                    "referralType": {"consultation": name},
                    "schedule": [_day(day, complex_resource) for day in days],
                }
            )
        return {"data": {"availableResources": resources}}

    # ------------------------------------------------------------ appointments
    def _appointments(self, params: Params) -> Body:
        return {
            "appointments": [
                {
                    "id": appointment["id"],
                    "type": appointment["type"],
                    "startTime": appointment["startTime"],
                    "endTime": appointment["endTime"],
                    "specialityName": appointment["toDoctor"]["specialityName"],
                    "doctorName": appointment["toDoctor"]["doctorFio"],
                    "lpuName": appointment["nameLpu"],
                    "address": appointment["lpuAddress"],
                    "roomNumber": appointment["roomNumber"],
                }
                for appointment in self._booking.appointments(params)
            ]
        }

    def _referrals(self, params: Params) -> Body:
        return {
            "referrals": [
                {
                    "id": referral["id"],
                    "number": referral["number"],
                    "type": referral["type"],
                    "dateFrom": referral["startTime"],
                    "dateTo": referral["endTime"],
                    "moName": referral["lpuName"],
                    "doctor": referral["issuedDoctor"],
                    "isPurposeRequired": False,
                }
                for referral in self._booking.referrals(params)
            ]
        }

    def _confirm(self, params: Params) -> Body:
        """Create a visit from a reservation, provided that complaints were reported for its specialty."""
        speciality = str(self._booking.reserved_speciality(params))
        if (str(params["ehrId"]), speciality) not in self._complaints:
            raise PortalError("NoComplaint", "Актуальные жалобы отсутствуют", 422)
        booked = self._booking.confirm(params)
        del self._complaints[str(params["ehrId"]), speciality]
        return booked

    def _release(self, params: Params) -> Body:
        self._booking.release(params)
        return {}

    def _cancel(self, params: Params) -> Body:
        self._booking.cancel(params)
        return {}

    # ------------------------------------------------------------ complaints
    def _complaint(self, params: Params) -> Body:
        speciality = str(self._booking.speciality(params))
        return {"complaintId": self._complaints.get((str(params["ehrId"]), speciality))}

    def _start_dialog(self, params: Params) -> Body:
        code = secrets.token_urlsafe(4)
        self._dialogs[code] = (str(params["ehrId"]), str(self._booking.speciality(params)))
        return {"code": code, "complaintId": _complaint_id(code)}

    def _save_complaints(self, params: Params) -> Body:
        code = str(params.get("hash"))
        complaints = params.get("complaintsJson")
        survey = complaints.get("tagSurvey") if isinstance(complaints, dict) else None
        if not isinstance(survey, list) or not survey:
            raise PortalError("ValidationError", "complaintsJson.tagSurvey: нужна хотя бы одна жалоба")
        dialog = self._dialogs.get(code)
        if dialog is None or dialog[0] != str(params["ehrId"]):
            raise PortalError(
                "SIM_NOT_FOUND", "Такого опроса нет: начните с /api/1/interview/create-dialog", 404
            )
        self._complaints[self._dialogs.pop(code)] = _complaint_id(code)
        return {}


def _day(day: Body, complex_resource: Body) -> Body:
    """Serialize one day of a doctor's schedule. Times have no zone in this API."""
    slots = [
        {"startTime": slot["startTime"][:19], "endTime": slot["endTime"][:19], "isBusy": False}
        for cabinet in day["scheduleBySlot"]
        for slot in cabinet["slot"]
    ]
    room = {"number": complex_resource["room"]["number"], "lpuId": complex_resource["room"]["lpuId"]}
    return {
        "date": day["date"],
        "complexResource": [{"id": complex_resource["id"], "room": room}],
        "complexResourceSchedule": [{"complexResourceId": complex_resource["id"], "slots": slots}],
    }


def _purposes() -> Body:
    names = ("inquiryPurposeId", "code", "name", "description")
    return {
        "title": "Повод обращения",
        "purposes": [dict(zip(names, purpose, strict=True)) for purpose in PURPOSES],
    }


def _questions() -> list[Body]:
    answer = {"answerCode": "1", "answerTitle": "Сегодня", "stepToFinish": True}
    question = {
        "stepNumber": 1,
        "questionCode": "1",
        "questionTitle": "Когда началось?",
        "type": "SINGLE_CHOICE",
    }
    questions = [{**question, "answers": [answer]}]
    return [
        {"tagCode": code, "tagTitle": title, "syntheticTagCode": None, "questionsForTag": questions}
        for code, title in COMPLAINTS
    ]


def _complaint_id(code: str) -> int:
    return int.from_bytes(code.encode()[:4]) | 1 << 31
