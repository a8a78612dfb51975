"""The citizen's account with `--hub`. As on the real portal, every booking step calls the clinic's system."""

from __future__ import annotations

import hashlib
from collections import defaultdict
from datetime import datetime
from typing import Any

from aiohttp import web
from lxml import etree

from medmost_stand.activity.user_writes import UserWriter
from medmost_stand.data.effects import Actor
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.rules import PERSON
from medmost_stand.data.schema import Body
from medmost_stand.gosuslugi.fer.client import HubSession, text_of
from medmost_stand.gosuslugi.fer.faults import HubFaultInjector
from medmost_stand.gosuslugi.portal.account import HOME, Cabinet
from medmost_stand.gosuslugi.portal.booking import DAYS, Choice
from medmost_stand.gosuslugi.remd.registry import DocumentRegister
from medmost_stand.server.base import SystemState
from medmost_stand.server.call import Call
from medmost_stand.server.screens import Form, PageRenderer
from medmost_stand.world.actions.base import CANCEL_REASONS

ADDRESS = "/fer/ErWebService"


class HubCabinet(Cabinet):
    """An account that books through the hub. Each visit is stored under the clinic's booking ID."""

    def __init__(
        self,
        state: SystemState,
        user_writer: UserWriter,
        register: DocumentRegister,
        *,
        screens: PageRenderer,
        console_url: str,
        hub_faults: HubFaultInjector,
    ) -> None:
        super().__init__(state, user_writer, register, screens, console_url)
        self._faults = hub_faults
        self._clinic_url = console_url.rstrip("/") + ADDRESS

    # ------------------------------------------------------------ pages
    async def clinics(self, call: Call) -> web.Response:
        """Show the first booking step: choose a clinic."""
        citizen = self._current_citizen(call)
        problem = None
        choices = list[Choice]()
        try:
            response = await (await self._start_session(citizen)).call_method(
                "GetMOInfoExtended", {"Booking_Type": "APPOINTMENT"}
            )
            choices = [
                Choice(text_of(clinic, "MO_OID"), text_of(clinic, "MO_Name"), text_of(clinic, "MO_Address"))
                for clinic in response.iter("{*}MO")
            ]
        except RequestRejected as rejection:
            problem = rejection.text
        return self._screens.render(
            call, "booking.html", citizen=citizen, step="clinic", choices=choices, problem=problem
        )

    async def doctors(self, call: Call) -> web.Response:
        """Show the second booking step: choose a doctor."""
        citizen = self._current_citizen(call)
        oid = call.request.match_info["oid"]
        by_position: defaultdict[str, list[Choice]] = defaultdict(list)
        for post, doctor in await self._free_doctors(await self._start_session(citizen), oid):
            days = len(doctor.findall(".//{*}Available_Date"))
            by_position[post].append(
                Choice(_doctor_key(doctor), _short_name(doctor), f"дней со свободным временем: {days}")
            )
        values: dict[str, Any] = {"oid": oid, "clinic": self._booking.clinic(oid), "step": "speciality"}
        return self._screens.render(
            call, "booking.html", citizen=citizen, choices=sorted(by_position.items()), **values
        )

    async def times(self, call: Call) -> web.Response:
        """Show the third booking step: choose a slot."""
        return await self._render_free_slots(call)

    async def _render_free_slots(
        self, call: Call, status: int = 200, problem: str | None = None, comment: str = ""
    ) -> web.Response:
        citizen = self._current_citizen(call)
        oid = call.request.match_info["oid"]
        session = await self._start_session(citizen)
        post, doctor = await self._doctor(session, oid, call.id)
        days: defaultdict[str, list[tuple[str, str]]] = defaultdict(list)
        try:
            query = {"Specialist_SNILS": text_of(doctor, "SNILS"), "MO_OID": oid}
            for slot in (await session.call_method("GetScheduleInfo", query)).iter("{*}Slots"):
                starts = datetime.fromisoformat(text_of(slot, "VisitTime"))
                value = f"{text_of(slot, 'Slot_Id')} {starts:%d.%m.%Y %H:%M}"
                days[f"{starts:%d.%m.%Y}, {DAYS[starts.weekday()]}"].append((f"{starts:%H:%M}", value))
        except RequestRejected as rejection:
            problem = problem or rejection.text
        values = {
            "clinic": self._booking.clinic(oid),
            "schedule": call.id,
            "speciality": post,
            "comment": comment,
        }
        return self._screens.render(
            call,
            "booking.html",
            status,
            citizen=citizen,
            step="time",
            oid=oid,
            doctor=_short_name(doctor),
            choices=list(days.items()),
            problem=problem,
            **values,
        )

    # ------------------------------------------------------------ actions
    async def book(self, call: Call) -> web.Response:
        """Book through the hub. If the booking is rejected, show the slots again with the error."""
        citizen = self._current_citizen(call)
        oid = call.request.match_info["oid"]
        fields = dict[str, str]()
        try:
            fields = await self._screens.form(call)
            slot, _, starts = fields.get("starts", "").partition(" ")
            session = await self._start_session(citizen)
            post, doctor = await self._doctor(session, oid, call.id)
            request = {"Slot_Id": slot, "MO_OID": oid}
            response = await self._faults.call_method(
                session, "CreateAppointment", request, str(citizen["policy_number"])
            )
        except RequestRejected as rejection:
            return await self._render_free_slots(call, 409, rejection.text, fields.get("comment", ""))
        visit = {
            "Номер полиса": citizen["policy_number"],
            "OID организации": oid,
            "СНИЛС врача": text_of(doctor, "SNILS"),
            "Начало приёма": starts,
            "Врач": _short_name(doctor),
            "Специальность": post,
            "Статус записи": "Записан",
            "Кем записан": "Пациент",
        }
        self._state.system.put_external("visits", text_of(response, "Book_Id_Mis"), visit, Actor(PERSON))
        await self._state.system.storage.committed()
        return self._screens.redirect_with_message(
            call, f"{HOME}/health", f"Вы записаны: {starts}, {visit['Врач']}"
        )

    async def cancel(self, call: Call, fields: Form) -> web.Response:
        """Cancel an upcoming visit through the hub."""
        visit = self._citizen_record(call, "visits")
        reason = fields.get("reason") or CANCEL_REASONS[0]
        request = {"Book_Id_Mis": call.id, "Canceled_Reason": "CANCELED_BY_PATIENT"}
        patient = str(visit.get("Номер полиса", ""))
        await self._faults.call_method(HubSession(self._clinic_url), "CancelAppointment", request, patient)
        canceled = visit | {"Статус записи": "Отменена", "Причина отмены": reason}
        self._state.system.put_unchecked("visits", call.id, canceled, Actor(PERSON))
        await self._state.system.storage.committed()
        return self._screens.redirect_with_message(
            call, f"{HOME}/health", f"Запись отменена: {visit.get('Начало приёма', '')}"
        )

    # ------------------------------------------------------------ calls to the clinic's system
    async def _start_session(self, citizen: dict[str, Any]) -> HubSession:
        """Start a session for the citizen, using the portal's copy of the policy."""
        records = self._state.system.collections["policies"].equal({"Номер полиса": citizen["policy_number"]})
        policy: Body = records[0].fields() if records else {}
        day, month, year = (str(policy.get("Дата рождения") or "..")).split(".")
        patient = {
            "OMS_Number": citizen["policy_number"],
            "Last_Name": policy.get("Фамилия"),
            "First_Name": policy.get("Имя"),
            "Middle_Name": policy.get("Отчество"),
            "Birth_Date": f"{year}-{month}-{day}",
        }
        session = HubSession(self._clinic_url)
        await session.call_method("GetPatientInfo", {"Patient_Data": patient, "Pass_referral": "0"})
        return session

    async def _free_doctors(self, session: HubSession, oid: str) -> list[tuple[str, etree._Element]]:
        """Return (position name, doctor) for each doctor with free slots."""
        available = []
        for post in (await session.call_method("GetServicePostSpecsInfo", {"MO_Id": oid})).findall(
            ".//{*}Post"
        ):
            query = {
                "Service_Posts": {"Post": {"Post_Id": text_of(post, "Post_Id")}},
                "MO_OID_List": {"MO_OID": oid},
            }
            doctors = (await session.call_method("GetMOResourceInfo", query)).iter("{*}Resource")
            free = [resource for resource in doctors if resource.find(".//{*}Available_Date") is not None]
            available += [(text_of(post, "Post_Name"), doctor) for doctor in free]
        return available

    async def _doctor(self, session: HubSession, oid: str, key: str) -> tuple[str, etree._Element]:
        """Return the position name and doctor for a key from the URL, or raise Refusal (NOT_FOUND)."""
        for post, doctor in await self._free_doctors(session, oid):
            if _doctor_key(doctor) == key:
                return post, doctor
        raise RequestRejected(
            RejectionReason.NOT_FOUND, "У этого врача больше нет свободного времени", status=404
        )


def _doctor_key(doctor: etree._Element) -> str:
    """Return a key that identifies a doctor in a URL, which must not contain a СНИЛС."""
    return hashlib.sha256(text_of(doctor, "SNILS").encode()).hexdigest()[:16]


def _short_name(doctor: etree._Element) -> str:
    names = (text_of(doctor, "First_Name"), text_of(doctor, "Middle_Name"))
    return f"{text_of(doctor, 'Last_Name')} " + " ".join(f"{name[0]}." for name in names if name)
