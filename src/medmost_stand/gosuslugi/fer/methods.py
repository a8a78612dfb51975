"""The methods of КУ ФЭР, implemented on the portal's records.

Clinics are identified by OID, doctors by СНИЛС and slots by record ID. A booking creates a visit in the
portal.
"""

from __future__ import annotations

import unicodedata
from collections.abc import Callable, Mapping
from datetime import date, datetime
from typing import Any

from medmost_stand.activity.user_writes import UserWriter
from medmost_stand.clock import MOSCOW
from medmost_stand.data.effects import Actor
from medmost_stand.data.record import Record
from medmost_stand.data.rejection import RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.data.system import System
from medmost_stand.gosuslugi.fer.envelope import V1, SoapRequest
from medmost_stand.gosuslugi.fer.sessions import (
    NO_DATA,
    NO_REFERRAL,
    BookingSession,
    BookingSessions,
    FerError,
)
from medmost_stand.gosuslugi.portal.booking import BookingQueries

ResponseFields = dict[str, Any]
SUCCESS = {"Status": {"Status_Code": "SUCCESS"}}
STATUSES = {"ARRIVED": "Прибыл", "DONE": "Завершён", "NOSHOW": "Не явился", "CANCELLED": "Отменена"}
"""The statuses of `UpdateAppointmentStatus`. They are assumed, because the real values are not known."""


class Methods:
    """The booking methods. `table` maps each method name to its handler."""

    def __init__(self, system: System, user_writer: UserWriter) -> None:
        self._system = system
        self._user_writer = user_writer
        self._booking = BookingQueries(system)
        self._sessions = BookingSessions(system.clock)
        self.table: Mapping[str, Callable[[SoapRequest], ResponseFields]] = {
            "GetPatientInfo": self.patient,
            "GetPatientInfoBySnils": self.patient,
            "IdentifyPatientByPhone": self.patient,
            "GetMOInfoExtended": self.organizations,
            "GetServicePostSpecsInfo": self.posts,
            "GetMOResourceInfo": self.resources,
            "GetScheduleInfo": self.schedule,
            "CreateAppointment": self.create,
            "CancelAppointment": self.cancel,
            "GetReferralInfo": self.referral,
            "ReferralAppointmentInformation": self.referral,
            "UpdateAppointmentStatus": self.update,
            "CreateHouseCall": self.house_call,
            "CancelHouseCall": self.house_call,
        }

    # ------------------------------------------------------------ patients
    def patient(self, request: SoapRequest) -> ResponseFields:
        """Identify the patient and start a session.

        The request must have a policy number or СНИЛС with the birth date, or a phone number with the last
        name. The names, СНИЛС and birth date must match the policy if they are provided.
        """
        identity = {
            name: next(iter(request.anywhere(name)), "")
            for name in (*_IDENTITY_FIELDS, "OMS_Number", "Phone", "Birth_Date")
        }
        sufficient = (
            identity["Birth_Date"]
            if identity["OMS_Number"] or identity["SNILS"]
            else identity["Last_Name"] and "by phone"
        )
        for policy in self._policies(identity) if sufficient else ():
            birth_date = identity["Birth_Date"]
            if (not birth_date or _iso_date(policy.get("Дата рождения")) == birth_date) and _matches_identity(
                policy, identity
            ):
                session = self._sessions.start(request.text("Session_ID"), policy)
                return {"Session_ID": request.text("Session_ID"), "Patient_Id": session.patient_id}
        raise FerError(NO_DATA, "Пациент с такими данными не найден")

    def _policies(self, identity: Mapping[str, str]) -> list[Body]:
        """Return the candidate policies, valid ones first."""
        store = self._system.collections["policies"]
        snils = _digits(identity["SNILS"])
        phone = _digits(identity["Phone"])[-10:]
        if identity["OMS_Number"]:
            records = [
                store.records[item] for item in store.keyed((identity["OMS_Number"].replace(" ", ""),))
            ]
        elif snils:
            records = store.equal({"СНИЛС": f"{snils[:3]}-{snils[3:6]}-{snils[6:9]} {snils[9:]}"})
        else:
            records = store.equal({"Телефон": f"+7({phone[:3]}){phone[3:]}"}) if phone else []
        policies = [item.fields() for item in sorted(records, key=lambda item: item.id)]
        return sorted(policies, key=lambda policy: bool(policy.get("Статус") != "Действует"))

    # ------------------------------------------------------------ availability
    def organizations(self, request: SoapRequest) -> ResponseFields:
        session = self._require_session(request)
        oids = {str(item["OID организации"]) for item in self._booking.open_schedules()}
        attached = str(session.policy.get("Поликлиника прикрепления") or "")
        entries = []
        for oid in sorted(oids, key=lambda item: (item != attached, item)):
            for record in self._system.collections["organizations"].equal({"OID": oid}):
                body = record.fields()
                name = body.get("Краткое наименование")
                address = body.get("Адрес")
                phone = body.get("Телефон")
                if request.namespace == V1:
                    entries.append(
                        {"MO_Id": oid, "Organization_Name": name, "Address_MO": address, "Reg_Phone": phone}
                    )
                else:
                    entry = {
                        "MO_Id": oid,
                        "MO_OID": oid,
                        "MO_Name": name,
                        "MO_Address": address,
                        "MO_Phone": phone,
                    }
                    entries.append(entry)
        return {**_session_field(request), "MO_List": {"MO": entries}}

    def posts(self, request: SoapRequest) -> ResponseFields:
        """List a clinic's positions by the portal's specialty codes. The real hub uses НСИ position codes."""
        self._require_session(request)
        oid = request.text("MO_Id")
        names = {
            str(schedule["Код специальности"]): schedule.get("Специальность")
            for schedule in self._booking.open_schedules()
            if schedule["OID организации"] == oid and schedule.get("Код специальности")
        }
        if not names:
            raise FerError(NO_DATA, "В этой организации никто не принимает по записи")
        return {
            **_session_field(request),
            "Post": [{"Post_Id": code, "Post_Name": name} for code, name in sorted(names.items())],
        }

    def resources(self, request: SoapRequest) -> ResponseFields:
        """List the doctors in the requested positions, with their available days or a reason for none."""
        self._require_session(request)
        oids = set(request.anywhere("MO_OID"))
        posts = set(request.anywhere("Post_Id"))
        entries = []
        for oid in sorted(oids):
            resources = [
                self._resource(schedule, request)
                for schedule in self._booking.open_schedules()
                if schedule["OID организации"] == oid and str(schedule.get("Код специальности")) in posts
            ]
            if resources:
                entries.append({"MO_OID": oid, "Resource_Available": {"Resource": resources}})
        if not entries:
            raise FerError(NO_DATA, "Врачей на этих должностях нет")
        return {**_session_field(request), "MO_Resource_List": {"MO_Available": entries}}

    def _resource(self, schedule: Body, request: SoapRequest) -> ResponseFields:
        days = sorted({starts.date() for starts, _ in self._free_slots(schedule, request)})
        resource: ResponseFields = {
            "Specialist": {
                "Last_Name": schedule.get("Фамилия врача"),
                "First_Name": schedule.get("Имя врача"),
                "Middle_Name": schedule.get("Отчество врача"),
                "SNILS": schedule.get("СНИЛС врача"),
            }
        }
        if days:
            return resource | {
                "Available_Dates": {"Available_Date": [f"{day}T00:00:00+03:00" for day in days]}
            }
        return resource | {"No_Schedule_Reason": {"No_Schedule_Reason_Code": "NO_FREE_SLOTS"}}

    def schedule(self, request: SoapRequest) -> ResponseFields:
        self._require_session(request)
        doctors = {_digits(item) for item in request.anywhere("Specialist_SNILS")}
        slots = []
        for item in self._booking.open_schedules():
            if (
                item["OID организации"] == request.text("MO_OID")
                and _digits(item.get("СНИЛС врача")) in doctors
            ):
                for starts, slot in self._free_slots(item, request):
                    visit_time = (
                        f"{starts:%Y-%m-%dT%H:%M:%S}.000" if request.namespace == V1 else starts.isoformat()
                    )
                    slots.append(
                        {"Slot_Id": self._slot_id(slot), "VisitTime": visit_time, "Room": item.get("Кабинет")}
                    )
        if not slots:
            raise FerError(NO_DATA, "Свободного времени нет")
        return {
            **_session_field(request),
            "Schedule": {"Slots": sorted(slots, key=lambda item: str(item["VisitTime"]))},
        }

    # ------------------------------------------------------------ bookings
    def create(self, request: SoapRequest) -> ResponseFields:
        session = self._require_session(request)
        slot = self._system.collections["slots"].records.get(request.text("Slot_Id"))
        if slot is None or slot.deleted:
            raise FerError(NO_DATA, "Такого времени приёма нет")
        body = slot.fields()
        for schedule in self._booking.open_schedules():
            if schedule["Расписание"] == body["Расписание"]:
                visit = self._booking.visit(str(session.policy["Номер полиса"]), schedule, body["Начало"], "")
                record = self._user_writer.do("POST", "visits", None, visit, None)
                return {**_session_field(request), **SUCCESS, "Book_Id_Mis": record.id, "Slot_Id": slot.id}
        raise FerError(NO_DATA, "К этому врачу через портал не записывают")

    def cancel(self, request: SoapRequest) -> ResponseFields:
        """Cancel a visit.

        If the session has a patient, the visit must be theirs. Otherwise, `Book_Id_Mis` is sufficient.
        """
        session = self._sessions.known(request.text("Session_ID"))
        record = self._visit(request)
        body = record.fields()
        if session is not None and body.get("Номер полиса") != session.policy["Номер полиса"]:
            raise FerError(NO_DATA, "Такой записи у пациента нет")
        canceled = {**body, "Статус записи": "Отменена", "Причина отмены": "Отменена пациентом"}
        self._user_writer.do("PUT", "visits", record.id, canceled, None)
        return {**_session_field(request), **SUCCESS, "Book_Id_Mis": record.id}

    def update(self, request: SoapRequest) -> ResponseFields:
        """Update a visit's status as reported by the clinic's system. No session is required."""
        status = STATUSES.get(request.text("Status") or request.text("Status_Code"))
        if status is None:
            raise FerError("SIM_UNKNOWN_STATUS", f"Статус может быть: {', '.join(STATUSES)}")
        record = self._visit(request)
        self._user_writer.do("PUT", "visits", record.id, {**record.fields(), "Статус записи": status}, None)
        return {**_session_field(request), **SUCCESS, "Book_Id_Mis": record.id}

    def referral(self, request: SoapRequest) -> ResponseFields:
        """Reject the request, because the simulated portal has no referrals."""
        self._require_session(request)
        raise FerError(NO_REFERRAL, "Направление не найдено")

    def house_call(self, request: SoapRequest) -> ResponseFields:
        """Reject the request, because house calls are not simulated."""
        self._require_session(request)
        raise FerError(NO_DATA, "Вызов врача на дом недоступен")

    # ------------------------------------------------------------ helpers
    async def committed(self) -> None:
        await self._system.storage.committed()

    def _require_session(self, request: SoapRequest) -> BookingSession:
        return self._sessions.of(request.text("Session_ID"))

    def _visit(self, request: SoapRequest) -> Record:
        record = self._system.collections["visits"].records.get(request.text("Book_Id_Mis"))
        if record is None or record.deleted:
            raise FerError(NO_DATA, "Такой записи нет")
        return record

    def _free_slots(self, schedule: Body, request: SoapRequest) -> list[tuple[datetime, Body]]:
        first = _parse_day(request.text("Start_Date_Range"))
        last = _parse_day(request.text("End_Date_Range"))
        early = request.text("Start_Time_Range") or "00:00:00"
        late = request.text("End_Time_Range") or "24"
        return [
            (starts, slot)
            for starts, slot in self._booking.free(schedule["Расписание"])
            if (first or date.min) <= starts.date() <= (last or date.max)
            and early <= f"{starts:%H:%M:%S}" <= late
        ]

    def _slot_id(self, slot: Body) -> str:
        records = self._system.collections["slots"].equal(
            {"Расписание": slot["Расписание"], "Начало": slot["Начало"]}
        )
        return records[0].id


class HubMethods:
    """The only method that the hub serves with `--hub`: status updates from the clinic's system."""

    def __init__(self, system: System) -> None:
        self._system = system
        self.table: Mapping[str, Callable[[SoapRequest], ResponseFields]] = {
            "UpdateAppointmentStatus": self.update
        }

    def update(self, request: SoapRequest) -> ResponseFields:
        """Update the status of the citizen's visit, and store any comment as the cancellation reason."""
        status = STATUSES.get(request.text("Status") or request.text("Status_Code"))
        if status is None:
            raise FerError("SIM_UNKNOWN_STATUS", f"Статус может быть: {', '.join(STATUSES)}")
        record = self._system.collections["visits"].records.get(request.text("Book_Id_Mis"))
        if record is None or record.deleted:
            raise FerError(NO_DATA, "Такой записи нет")
        body = record.fields() | {"Статус записи": status}
        if request.text("Comment"):
            body["Причина отмены"] = request.text("Comment")
        self._system.put_unchecked("visits", record.id, body, Actor("medmost"))
        return {**SUCCESS, "Book_Id_Mis": record.id}

    async def committed(self) -> None:
        await self._system.storage.committed()


def to_fer_error(rejection: RequestRejected) -> FerError:
    """Convert a rejection by the portal's rules to a КУ ФЭР error with a `SIM_` code."""
    return FerError(f"SIM_{rejection.reason.name}", rejection.text)


_IDENTITY_FIELDS = {"Last_Name": "Фамилия", "First_Name": "Имя", "Middle_Name": "Отчество", "SNILS": "СНИЛС"}


def _matches_identity(policy: Body, identity: Mapping[str, str]) -> bool:
    """Return whether the names and СНИЛС match the policy. Values that either side omits are ignored.

    Names are compared with `lower().strip()`, as in a live client, and «ё» is treated as «е».
    """
    for name, field in _IDENTITY_FIELDS.items():
        stored = str(policy.get(field) or "")
        requested = identity[name]
        same = (
            _digits(stored) == _digits(requested)
            if name == "SNILS"
            else _normalize_name(stored) == _normalize_name(requested)
        )
        if stored and requested and not same:
            return False
    return True


def _normalize_name(text: str) -> str:
    return unicodedata.normalize("NFC", text).strip().lower().replace("ё", "е")


def _digits(text: Any) -> str:
    return "".join(char for char in str(text or "") if char.isdigit())


def _iso_date(text: Any) -> str:
    day, _, rest = str(text or "").partition(".")
    month, _, year = rest.partition(".")
    return f"{year}-{month}-{day}"


def _parse_day(text: str) -> date | None:
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        return None
    return (moment.astimezone(MOSCOW) if moment.tzinfo is not None else moment).date()


def _session_field(request: SoapRequest) -> ResponseFields:
    return {"Session_ID": request.text("Session_ID")}
