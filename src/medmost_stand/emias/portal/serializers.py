"""Serialization of doctors, schedules, appointments and referrals for the portal."""

from collections import defaultdict
from datetime import date, datetime, timedelta
from typing import Any

from medmost_stand.data.record import Record
from medmost_stand.data.schema import Body
from medmost_stand.emias.portal.catalog import Catalog, appointment_id, short_name, stable_id
from medmost_stand.emias.portal.referrals import Referral
from medmost_stand.emias.portal.specialities import code_of

RECEPTIONS = {"1863": "Первичный приём", "1864": "Повторный приём"}
FIRST_RECEPTION = 1863  # an integer in referrals, but a string elsewhere
REFERRAL_DAYS = 90


def naive(text: Any) -> str | None:
    """Remove the zone from a time. Appointment times have no zone, but slot times do."""
    return None if not isinstance(text, str) else text[:19]


class Serializer:
    """A serializer for a system's records. The `free` arguments contain a schedule's bookable slots."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog

    def resource(self, schedule: Body, free: list[Body]) -> dict[str, Any]:
        """Serialize a doctor. `room` is present only if there are free slots, which all clients rely on."""
        doctor = schedule.get("doctor") or {}
        organization = self._catalog.organization(str(schedule["lpuOid"]))
        room = (schedule.get("room") or {}).get("number")
        complex_resource: dict[str, Any] = {"id": self._catalog.complex_id(schedule), "name": room}
        if free:
            complex_resource["room"] = {
                "id": stable_id("room", f"{schedule['lpuOid']}/{room}", 6),
                "number": room,
                "lpuId": self._catalog.lpu_id(str(schedule["lpuOid"])),
                "lpuShortName": organization.get("lpuShortName"),
                "addressPointId": organization.get("addressPointId"),
                "defaultAddress": organization.get("defaultAddress"),
                "availabilityDate": min(str(slot["startTime"]) for slot in free)[:10],
            }
        speciality = schedule.get("arSpecialityId")
        main = {name: doctor[name] for name in ("firstName", "lastName", "secondName") if doctor.get(name)}
        return {
            "id": self._catalog.resource_id(schedule),
            "lpuId": self._catalog.lpu_id(str(schedule["lpuOid"])),
            "name": short_name(doctor),
            "arType": 1,
            "specialityChangeAbility": False,
            "arSpecialityId": speciality,
            "arSpecialityName": schedule.get("arSpecialityName"),
            "mainDoctor": {
                "specialityName": schedule.get("arSpecialityName"),
                "specialityId": speciality,
                **main,
                "mejiId": 0,
                "employeeId": stable_id("employee", str(doctor.get("snils")), 6),
            },
            "receptionType": self._receptions(free),
            "ldpType": [],
            "samplingType": [],
            "complexResource": [complex_resource],
            "district": speciality == 602,
            "replacement": False,
            "nondistrict": speciality != 602,
            "availableByReferral": not schedule.get("selfBooking"),
        }

    def _receptions(self, free: list[Body]) -> list[dict[str, str]]:
        codes = sorted({str((slot.get("receptionType") or {}).get("code")) for slot in free}) or ["1863"]
        return [
            {"code": code, "name": RECEPTIONS.get(code, "Приём"), "primary": "1", "home": "0"}
            for code in codes
        ]

    def schedule(self, schedule: Body, free: list[Body]) -> dict[str, Any]:
        """Serialize a doctor's free slots, grouped by day."""
        days: dict[str, list[dict[str, Any]]] = defaultdict(list)
        for slot in sorted(free, key=lambda slot: str(slot["startTime"])):
            days[str(slot["startTime"])[:10]].append(
                {"startTime": slot["startTime"], "endTime": slot["endTime"]}
            )
        room = (schedule.get("room") or {}).get("number")
        complex_resource = {"complexResourceId": self._catalog.complex_id(schedule), "cabinetNumber": room}
        daily_schedules = [
            {"date": day, "scheduleBySlot": [{**complex_resource, "slot": slots}]}
            for day, slots in days.items()
        ]
        return {"availableResource": self.resource(schedule, free), "scheduleOfDay": daily_schedules}

    def appointment(self, record: Record, now: datetime) -> dict[str, Any]:
        """Serialize an upcoming visit. Unlike slot times, its times have no zone."""
        visit = record.fields()
        organization = self._catalog.organization(str(visit.get("lpuOid")))
        schedule = self._catalog.schedule(visit.get("scheduleId")) if visit.get("scheduleId") else None
        body: dict[str, Any] = {
            "id": appointment_id(record),
            "number": str(appointment_id(record))[-8:],
            "type": "RECEPTION",
            "startTime": naive(visit.get("startTime")),
            "endTime": naive(visit.get("endTime")),
            "nameLpu": organization.get("lpuShortName"),
            "lpuAddress": organization.get("defaultAddress"),
            "lpuId": self._catalog.lpu_id(str(visit.get("lpuOid"))),
            "roomNumber": visit.get("roomNumber"),
            "toDoctor": {
                "specialityId": None if schedule is None else schedule.get("arSpecialityId"),
                "specialityName": visit.get("specialityName"),
                "receptionTypeId": "1863",
                "doctorFio": visit.get("doctorFio"),
            },
            "enableShift": may_shift(visit, now),
        }
        if schedule is not None:
            body["availableResourceId"] = self._catalog.resource_id(schedule)
            body["complexResourceId"] = self._catalog.complex_id(schedule)
        return body

    def referral(self, referral: Referral, lpu_oid: str, today: date, booked: int) -> Body:
        """Serialize a referral, whose validity period consists of dates without times.

        `booked` is the number of upcoming visits for the referral.
        """
        organization = self._catalog.organization(lpu_oid)
        body: Body = {
            "id": referral.id,
            "number": f"77{referral.id % 10**10}",
            "startTime": today.isoformat(),
            "endTime": (today + timedelta(days=REFERRAL_DAYS)).isoformat(),
            "type": "REF_TO_LDP" if referral.speciality is None else "REF_TO_DOCTOR",
            "lpuId": self._catalog.lpu_id(lpu_oid),
            "lpuType": "POLYCLINIC",
            "lpuName": organization.get("lpuShortName"),
            "countActiveAppointment": booked,
            "countAppointmentWithReceptionFact": 0,
            "isMultipleLpuSpeciality": False,
            "isComplaintSpeciality": False,
            "comment": "",
            "issuedDoctor": {"specialityName": "Терапевт участковый", "fio": referral.issued_by},
            "diagnosis": dict(zip(("code", "name"), referral.reason, strict=True)),
        }
        if referral.speciality is None:
            study = {
                "ldpTypeId": referral.study,
                "ldpTypeName": referral.name,
                "countAssignmentProcedures": 1,
            }
            return {**body, "toLdp": study}
        doctor = {
            "specialityId": referral.speciality,
            "specialityCode": code_of(referral.speciality),
            "specialityName": referral.name,
            "receptionTypeId": FIRST_RECEPTION,
        }
        return {**body, "toDoctor": doctor}


def may_shift(visit: Body, now: datetime) -> bool:
    """Return whether the patient may reschedule a visit.

    The visit must be in the future. In the simulator's model, only a doctor can move a visit that a doctor
    booked.
    """
    start = str(visit.get("startTime") or "")
    return visit.get("source") != "DOCTOR" and start[:16] > now.isoformat()[:16]
