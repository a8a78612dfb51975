"""Booking logic of emias.info, shared by its JSON-RPC and REST APIs.

Every request identifies the patient by `omsNumber` and `birthDate`. Writes are validated by the same EMIAS
rules as all other writes.
"""

import secrets
from collections import Counter
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from typing import Any

from medmost_stand.activity.reserved_patients import ReservedPatients
from medmost_stand.clock import MOSCOW
from medmost_stand.data.effects import Actor
from medmost_stand.data.record import Record
from medmost_stand.data.rejection import RequestRejected
from medmost_stand.data.rules import PERSON
from medmost_stand.data.schema import Body
from medmost_stand.data.system import System
from medmost_stand.emias.portal import errors
from medmost_stand.emias.portal.catalog import Catalog, appointment_id, short_name
from medmost_stand.emias.portal.errors import PortalError, from_rejection
from medmost_stand.emias.portal.referrals import Referral, referrals_of
from medmost_stand.emias.portal.serializers import Serializer, may_shift
from medmost_stand.emias.portal.specialities import (
    id_of,
    needs_referral,
    offered_specialities,
    specialities,
    speciality_of,
)

Params = dict[str, Any]
MAX_PERIOD_DAYS = 14
RESERVED_MINUTES = 15


@dataclass(frozen=True, slots=True)
class Reservation:
    """A slot that is held for a patient until confirmation. `params` are the booking parameters."""

    policy_number: str
    slot: tuple[str, str]  # (schedule ID, start time)
    expires_at: datetime
    params: Params


class BookingService:
    """The booking operations.

    Each method takes the request parameters and returns the value of `result` or `payload`, or raises
    `PortalError`.
    """

    def __init__(self, system: System, reserved_patients: ReservedPatients) -> None:
        self._system = system
        self._reserved_patients = reserved_patients
        self._reserved: dict[int, Reservation] = {}
        self._catalog = Catalog(system)
        self._serializer = Serializer(self._catalog)

    # ------------------------------------------------------------ patient
    def patient(self, params: Params) -> Body:
        """Return the active policy that matches both the policy number and the birth date."""
        policy_ids = self._system.collections["policies"].keyed(
            (str(params.get("omsNumber") or "").replace(" ", ""),)
        )
        for policy_id in policy_ids:
            policy = self._system.collections["policies"].records[policy_id].fields()
            if (
                policy.get("birthDate") == str(params.get("birthDate") or "")[:10]
                and policy.get("status") == "ACTIVE"
            ):
                self._reserved_patients.add(policy["policyNumber"])
                return policy
        raise PortalError(
            errors.PATIENT_NOT_FOUND, "Пациент с таким номером полиса и датой рождения не найден"
        )

    def patient_info(self, params: Params) -> Body:
        """Handle `getPatientInfo3`. Return only the clinic attachments, which is all that clients read."""
        policy = self.patient(params)
        oid = (policy.get("attachment") or {}).get("lpuOid")
        attached = []
        if oid:
            organization = self._catalog.organization(oid)
            lpu = {"name": organization.get("lpuShortName"), "address": organization.get("defaultAddress")}
            attached = [
                {"lpu": lpu, "status": "Прикреплён", "createDate": f"{policy.get('validFrom')}T00:00:00"}
            ]
        return {"attachments": {"attachment": attached}}

    # ------------------------------------------------------------ availability
    def specialities(self, params: Params) -> list[Body]:
        self.patient(params)
        return specialities(self._catalog)

    def doctors(self, params: Params) -> list[Body]:
        """Return the doctors for a specialty, for a referral or for rescheduling a booked visit."""
        policy = self.patient(params)
        speciality = self._requested_speciality(policy, params)
        if speciality is None:
            return []  # the referral is for a study, and the simulator has no rooms for studies
        schedules = [
            schedule for schedule in self._catalog.live("schedules") if speciality_of(schedule) == speciality
        ]
        if params.get("lpuId") is not None:
            schedules = [
                schedule
                for schedule in schedules
                if str(self._catalog.lpu_id(str(schedule["lpuOid"]))) == str(params["lpuId"])
            ]
        return [self._serializer.resource(schedule, self._free_slots(schedule)) for schedule in schedules]

    def lpus(self, params: Params) -> list[Body]:
        """Return the clinics that offer a specialty, or all clinics with schedules if none is specified."""
        self.patient(params)
        code = params.get("specialityCode")
        speciality = id_of(code)
        oids = {
            str(schedule["lpuOid"])
            for schedule in self._catalog.live("schedules")
            if code is None or speciality_of(schedule) == speciality
        }
        organizations = [(oid, self._catalog.organization(oid)) for oid in sorted(oids)]
        return [
            {
                "lpuId": self._catalog.lpu_id(oid),
                "lpuShortName": organization.get("lpuShortName"),
                "defaultAddress": organization.get("defaultAddress"),
            }
            for oid, organization in organizations
        ]

    def schedule(self, params: Params) -> Body:
        """Return a doctor's free slots. If `period` is set, it must not start after today."""
        self.patient(params)
        free = self._free_slots(self._resource(params))
        period = params.get("period")
        if isinstance(period, dict):
            first = _parse_date(period.get("dateFrom"))
            last = _parse_date(period.get("dateTo"))
            today = self._now().date()
            if first is not None and first > today:
                raise PortalError(errors.FUTURE_PERIOD, "Период должен начинаться сегодня")
            last = min(last or date.max, today + timedelta(days=MAX_PERIOD_DAYS))
            free = [slot for slot in free if str(slot["startTime"])[:10] <= last.isoformat()]
        return self._serializer.schedule(self._resource(params), free)

    # ------------------------------------------------------------ appointments
    def appointments(self, params: Params) -> list[Body]:
        """Return the patient's upcoming visits."""
        now = self._now()
        visits = [
            record for record in self._visits(self.patient(params)) if _is_upcoming(record.fields(), now)
        ]
        return [self._serializer.appointment(record, now) for record in visits]

    def create(self, params: Params) -> Body:
        """Book a slot.

        Raises:
            PortalError: If the slot is taken, the patient already has an upcoming visit in this specialty, or
                a required referral is missing.
        """
        policy = self.patient(params)
        schedule = self._resource(params)
        self._check_can_book(policy, schedule, params)
        body = {
            "policyNumber": policy["policyNumber"],
            **self._visit_fields(schedule, params),
            "source": "PORTAL",
        }
        record = self._write(
            lambda: self._system.create("visits", {**body, "status": "BOOKED"}, Actor(PERSON))
        )
        return _booking_result(record)

    def reserve(self, params: Params) -> int:
        """Reserve a slot for 15 minutes, during which it is not offered to other patients.

        The request is validated in the same way as a booking.
        """
        policy = self.patient(params)
        schedule = self._resource(params)
        self._check_can_book(policy, schedule, params)
        visit = self._visit_fields(schedule, params)
        reservation = secrets.randbelow(9 * 10**8) + 10**8
        expires_at = self._now() + timedelta(minutes=RESERVED_MINUTES)
        slot_key = (str(schedule["scheduleId"]), str(visit["startTime"]))
        self._reserved[reservation] = Reservation(policy["policyNumber"], slot_key, expires_at, params)
        return reservation

    def confirm(self, params: Params) -> Body:
        """Create a visit from a reservation."""
        reservation = self._reservation(params)
        self.release(params)
        return self.create(reservation.params)

    def release(self, params: Params) -> None:
        """Cancel a reservation and free its slot."""
        self._reservation(params)
        del self._reserved[int(params["reservationId"])]

    def reserved_speciality(self, params: Params) -> int | None:
        """Return the specialty of a reservation."""
        return speciality_of(self._resource(self._reservation(params).params))

    def speciality(self, params: Params) -> int:
        """Return the specialty in the request, or raise `PortalError` if it is missing."""
        speciality = id_of(params.get("specialityId"))
        if speciality is None:
            raise PortalError(errors.INVALID, "Не указана специальность: specialityId")
        return speciality

    def _check_can_book(self, policy: Body, schedule: Body, params: Params) -> None:
        """Raise `PortalError` if the patient may not book this doctor."""
        now = self._now()
        speciality = speciality_of(schedule)
        _, schedules = offered_specialities(self._catalog).get(speciality or 0, ("", []))
        referred = any(
            self._is_requested(referral, params) and referral.speciality == speciality
            for referral in self._referrals(policy)
        )
        if needs_referral(schedules) and not referred:
            raise PortalError(errors.REFERRAL_REQUIRED, "К этому специалисту записывают по направлению")
        for record in self._visits(policy):
            visit = record.fields()
            if _is_upcoming(visit, now) and self._speciality_of(visit) == speciality:
                raise PortalError(errors.ALREADY_BOOKED, "Вы уже записаны к этому специалисту")

    def _reservation(self, params: Params) -> Reservation:
        policy = self.patient(params)
        number = str(params.get("reservationId"))
        reservation = self._reserved.get(int(number)) if number.isascii() and number.isdigit() else None
        if (
            reservation is None
            or reservation.policy_number != policy["policyNumber"]
            or reservation.expires_at < self._now()
        ):
            raise PortalError(errors.NOT_FOUND, "Такой брони у вас нет, или её время вышло", 404)
        return reservation

    def shift(self, params: Params) -> Body:
        """Reschedule a visit and return the ID and number of the new appointment."""
        record = self._appointment(self.patient(params), params)
        if not may_shift(record.fields(), self._now()):
            raise PortalError(errors.SHIFT_NOT_ALLOWED, "Эту запись нельзя перенести")
        changes = self._visit_fields(self._resource(params), params)
        return _booking_result(
            self._write(lambda: self._system.move(record.id, changes, None, Actor(PERSON)))
        )

    def cancel(self, params: Params) -> str:
        record = self._appointment(self.patient(params), params)
        body = {**record.fields(), "status": "CANCELLED", "cancelReason": "Отменена пациентом"}
        self._write(lambda: self._system.replace("visits", record.id, body, None, Actor(PERSON)))
        return "Запись отменена"

    def referrals(self, params: Params) -> list[Body]:
        """Return the patient's referrals to doctors and studies."""
        policy = self.patient(params)
        now = self._now()
        visits = [visit for record in self._visits(policy) if _is_upcoming(visit := record.fields(), now)]
        booked = Counter(self._speciality_of(visit) for visit in visits)
        oid = str((policy.get("attachment") or {}).get("lpuOid") or "")
        return [
            self._serializer.referral(
                referral, oid, now.date(), 0 if referral.speciality is None else booked[referral.speciality]
            )
            for referral in self._referrals(policy)
        ]

    def assignments(self, params: Params) -> list[Body]:
        """Return an empty list, because the simulator has no laboratory orders.

        Older clients also call this method to validate the patient's credentials.
        """
        self.patient(params)
        return []

    def prescriptions(self, params: Params) -> list[Body]:
        """Return an empty list, because the portal has no electronic prescriptions in the simulator."""
        self.patient(params)
        return []

    # ------------------------------------------------------------ helpers
    async def committed(self) -> None:
        await self._system.storage.committed()

    def _now(self) -> datetime:
        return self._system.clock.now()

    def _write(self, write: Any) -> Record:
        try:
            record: Record = write()
        except RequestRejected as rejection:
            raise from_rejection(rejection) from None
        return record

    def _visits(self, policy: Body) -> list[Record]:
        return self._system.collections["visits"].equal({"policyNumber": policy["policyNumber"]})

    def _appointment(self, policy: Body, params: Params) -> Record:
        requested_id = str(params.get("appointmentId"))
        for record in self._visits(policy):
            if str(appointment_id(record)) == requested_id and record.fields().get("status") == "BOOKED":
                return record
        raise PortalError(errors.NOT_FOUND, "Такой записи у вас нет")

    def _resource(self, params: Params) -> Body:
        requested_id = str(params.get("availableResourceId"))
        schedule = (
            self._catalog.resource(int(requested_id))
            if requested_id.isascii() and requested_id.isdigit()
            else None
        )
        if schedule is None:
            raise PortalError(errors.NOT_FOUND, "Врач с таким availableResourceId не найден")
        return schedule

    def _visit_fields(self, schedule: Body, params: Params) -> Body:
        """Return the time, location and doctor fields of a visit. The slot must be free in this schedule."""
        start = _parse_time(params.get("startTime"))
        slot = next(
            (
                candidate
                for candidate in self._free_slots(schedule)
                if _parse_time(candidate["startTime"]) == start
            ),
            None,
        )
        if slot is None:
            raise PortalError("SIM_SLOT_TAKEN", "Это время уже занято или не предлагается")
        doctor = schedule.get("doctor") or {}
        return {
            "lpuOid": schedule["lpuOid"],
            "doctor": {"snils": doctor.get("snils")},
            "startTime": slot["startTime"],
            "endTime": slot["endTime"],
            "scheduleId": schedule["scheduleId"],
            "roomNumber": (schedule.get("room") or {}).get("number"),
            "doctorFio": short_name(doctor),
            "specialityName": schedule.get("arSpecialityName"),
        }

    def _free_slots(self, schedule: Body) -> list[Body]:
        now = self._now()
        filters = {"scheduleId": schedule["scheduleId"], "status": "FREE"}
        slots = (record.fields() for record in self._system.collections["slots"].equal(filters))
        reserved = {
            reservation.slot for reservation in self._reserved.values() if reservation.expires_at > now
        }
        return [
            slot
            for slot in slots
            if datetime.fromisoformat(str(slot["startTime"])) > now
            and (str(slot["scheduleId"]), str(slot["startTime"])) not in reserved
        ]

    def _requested_speciality(self, policy: Body, params: Params) -> int | None:
        if params.get("referralId") is not None:
            for referral in self._referrals(policy):
                if self._is_requested(referral, params):
                    return referral.speciality
            raise PortalError(errors.NOT_FOUND, "Такого направления у вас нет")
        if params.get("specialityId") is None and params.get("appointmentId") is not None:
            return self._speciality_of(self._appointment(policy, params).fields())
        return self.speciality(params)

    def _speciality_of(self, visit: Body) -> int | None:
        schedule = self._catalog.schedule(visit["scheduleId"]) if visit.get("scheduleId") else None
        return None if schedule is None else speciality_of(schedule)

    def _referrals(self, policy: Body) -> list[Referral]:
        return referrals_of(policy, offered_specialities(self._catalog))

    @staticmethod
    def _is_requested(referral: Referral, params: Params) -> bool:
        return str(referral.id) == str(params.get("referralId"))


def _booking_result(record: Record) -> Body:
    number = appointment_id(record)
    return {"appointmentId": number, "appointmentNumber": str(number)[-8:]}


def _is_upcoming(visit: Body, now: datetime) -> bool:
    start = _parse_time(visit.get("startTime"))
    return visit.get("status") == "BOOKED" and start is not None and start > now


def _parse_time(text: Any) -> datetime | None:
    """Parse a time in any zone, or return None if it is invalid. The default zone is Moscow.

    Clients send the time of a slot back in their own time zone.
    """
    try:
        parsed = datetime.fromisoformat(str(text))
    except ValueError:
        return None
    return parsed if parsed.tzinfo is not None else parsed.replace(tzinfo=MOSCOW)


def _parse_date(text: Any) -> date | None:
    try:
        return date.fromisoformat(str(text)[:10])
    except ValueError:
        return None
