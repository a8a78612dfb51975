"""The hub's side of a booking: its requests to the clinic's system, and the visit in the citizen's account.

The account's pages use these steps. A script can also book and cancel without signing in:

    POST /stand/fer/bookings {"policy_number": "7756…"}
    DELETE /stand/fer/bookings/{id}
"""

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

import msgspec
from aiohttp import web
from lxml import etree

from medmost_stand.data.effects import Actor
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.rules import PERSON
from medmost_stand.data.schema import Body
from medmost_stand.data.system import System
from medmost_stand.gosuslugi.fer.client import HubSession, text_of
from medmost_stand.gosuslugi.fer.faults import HubFaultInjector
from medmost_stand.gosuslugi.fer.positions import POSITION_NAMES
from medmost_stand.server.api import Route, json_response
from medmost_stand.server.call import Call
from medmost_stand.world.actions.base import CANCEL_REASONS

ADDRESS: Final = "/fer/ErWebService"
SEARCH_PERIOD: Final = timedelta(days=366)
_SEXES: Final = {"Мужской": "M", "Женский": "F"}


@dataclass(frozen=True, slots=True)
class HubDoctor:
    """A doctor with free slots. `clinic` is an OID, and `resource` is the element of the response."""

    clinic: str
    post: str
    resource: etree._Element

    @property
    def snils(self) -> str:
        return text_of(self.resource, "SNILS")

    @property
    def position(self) -> str:
        return POSITION_NAMES.get(self.post, self.post)

    @property
    def short_name(self) -> str:
        names = (text_of(self.resource, "First_Name"), text_of(self.resource, "Middle_Name"))
        return f"{text_of(self.resource, 'Last_Name')} " + " ".join(f"{name[0]}." for name in names if name)


class HubBookings:
    """The steps of a booking. Each raises `RequestRejected` if the clinic's system rejects it."""

    def __init__(self, system: System, console_url: str, faults: HubFaultInjector) -> None:
        self._system = system
        self._clinic_url = console_url.rstrip("/") + ADDRESS
        self._faults = faults

    def routes(self) -> list[Route]:
        path = "/stand/fer/bookings"
        return [
            Route(
                "POST",
                path,
                self.book_last_slot,
                "Записать гражданина через КУ ФЭР",
                "loopback",
                body={"type": "object"},
                answers={200: "Запись на приём", 400: "Неверный запрос", 409: "Записаться не удалось"},
            ),
            Route(
                "DELETE",
                path + "/{id}",
                self.cancel_booking,
                "Отменить запись через КУ ФЭР",
                "loopback",
                answers={200: "Запись на приём", 404: "Нет такой записи", 409: "Отменить не удалось"},
            ),
        ]

    # ------------------------------------------------------------ endpoints
    async def book_last_slot(self, call: Call) -> web.Response:
        """Book the last free slot of the first available doctor, and return the visit."""
        body = await call.json()
        number = body.get("policy_number") if isinstance(body, dict) else None
        if not isinstance(number, str):
            raise RequestRejected(RejectionReason.BAD_REQUEST, "Нужен policy_number", status=400)
        try:
            session = await self.start_session(number)
            for clinic in await self.clinics(session):
                for doctor in await self.free_doctors(session, text_of(clinic, "MO_OID")):
                    *_, (slot, _) = await self.free_slots(session, doctor)
                    return self._visit_response(await self.book(session, number, doctor, slot))
        except RequestRejected as rejection:
            raise RequestRejected(rejection.reason, rejection.text, status=409) from None
        raise RequestRejected(RejectionReason.SLOT_TAKEN, "Свободного времени нет", status=409)

    async def cancel_booking(self, call: Call) -> web.Response:
        """Cancel a booking as its citizen, and return the visit."""
        visit = self._system.get("visits", call.id).fields()
        try:
            await self.cancel(call.id, visit, CANCEL_REASONS[0])
        except RequestRejected as rejection:
            raise RequestRejected(rejection.reason, rejection.text, status=409) from None
        return self._visit_response(call.id)

    def _visit_response(self, booking: str) -> web.Response:
        visit = self._system.get("visits", booking).fields()
        return json_response(msgspec.json.encode({"id": booking} | visit))

    # ------------------------------------------------------------ steps
    async def start_session(self, policy_number: str) -> HubSession:
        """Start a session for a citizen, using the portal's copy of the policy."""
        records = self._system.collections["policies"].equal({"Номер полиса": policy_number})
        policy: Body = records[0].fields() if records else {}
        day, month, year = (str(policy.get("Дата рождения") or "..")).split(".")
        patient = {
            "OMS_Number": policy_number,
            "First_Name": policy.get("Имя"),
            "Last_Name": policy.get("Фамилия"),
            "Middle_Name": policy.get("Отчество") or None,
            "Birth_Date": f"{year}-{month}-{day}",
            "Sex": _SEXES.get(str(policy.get("Пол"))),
        }
        session = HubSession(self._clinic_url)
        await session.call_method("GetPatientInfo", {"Patient_Data": patient, "Pass_referral": "0"})
        return session

    async def clinics(self, session: HubSession) -> list[etree._Element]:
        return list((await session.call_method("GetMOInfoExtended", {})).iter("{*}MO"))

    async def free_doctors(self, session: HubSession, oid: str) -> list[HubDoctor]:
        doctors = []
        for post in (await session.call_method("GetServicePostSpecsInfo", {"MO_Id": oid})).iter("{*}Post_Id"):
            query = {"Service_Posts": {"Post": {"Post_Id": post.text}}, "MO_OID_List": {"MO_OID": oid}}
            response = await session.call_method("GetMOResourceInfo", query | self._period())
            doctors += [
                HubDoctor(oid, str(post.text), resource)
                for resource in response.iter("{*}Resource")
                if text_of(resource, "Available_Date")
            ]
        return doctors

    async def free_slots(self, session: HubSession, doctor: HubDoctor) -> list[tuple[str, datetime]]:
        """Return the ID and the start of each free slot."""
        query = {
            "Specialist_SNILS": doctor.snils,
            "MO_OID": doctor.clinic,
            "Service_Post": {"Post": {"Post_Id": doctor.post}},
            **self._period(),
            "Start_Time_Range": "00:00:00",
            "End_Time_Range": "23:59:59",
        }
        slots = (await session.call_method("GetScheduleInfo", query)).iter("{*}Slots")
        return [
            (text_of(slot, "Slot_Id"), datetime.fromisoformat(text_of(slot, "VisitTime"))) for slot in slots
        ]

    async def book(self, session: HubSession, policy_number: str, doctor: HubDoctor, slot: str) -> str:
        """Book a slot, and store the visit under the clinic's booking ID. Return that ID."""
        response = await self._faults.call_method(
            session, "CreateAppointment", {"Slot_Id": slot}, policy_number
        )
        starts = datetime.fromisoformat(text_of(response, "Visit_Time") or text_of(response, "VisitTime"))
        visit = {
            "Номер полиса": policy_number,
            "OID организации": doctor.clinic,
            "СНИЛС врача": doctor.snils,
            "Начало приёма": f"{starts:%d.%m.%Y %H:%M}",
            "Врач": doctor.short_name,
            "Специальность": doctor.position,
            "Статус записи": "Записан",
            "Кем записан": "Пациент",
        }
        booking = text_of(response, "Book_Id_Mis")
        self._system.put_external("visits", booking, visit, Actor(PERSON))
        await self._system.storage.committed()
        return booking

    async def cancel(self, booking: str, visit: Body, reason: str) -> None:
        request = {"Book_Id_Mis": booking, "Canceled_Reason": "CANCELED_BY_PATIENT"}
        patient = str(visit.get("Номер полиса", ""))
        await self._faults.call_method(HubSession(self._clinic_url), "CancelAppointment", request, patient)
        canceled = visit | {"Статус записи": "Отменена", "Причина отмены": reason}
        self._system.put_unchecked("visits", booking, canceled, Actor(PERSON))
        await self._system.storage.committed()

    def _period(self) -> dict[str, str]:
        today = self._system.clock.now().date()
        return {"Start_Date_Range": str(today), "End_Date_Range": str(today + SEARCH_PERIOD)}
