"""Generation of visits: on free slots, outside the slot grid, and in the past."""

from datetime import date, datetime, time, timedelta
from random import Random

from medmost_stand.world.clinics import DoctorSchedule
from medmost_stand.world.model import MOSCOW, Citizen, Record

COMMENTS = ("Жалобы на кашель", "Повторный приём", "Нужна справка для работы", "Контроль давления")
CANCEL_REASONS = ("Отменено пациентом", "Врач на больничном", "Изменились планы пациента")
RECENT_DAYS = 10
"""Visits within this many days can still be open. Older open visits are planted test cases."""


class VisitScheduler:
    """An allocator of visit times. It uses each time of a schedule at most once, and only free slots."""

    def __init__(
        self, rng: Random, doctor_schedules: list[DoctorSchedule], free: list[Record], today: date
    ) -> None:
        self.rng = rng
        self.today = today
        self._doctor_schedules = doctor_schedules
        self._by_schedule = {
            doctor_schedule.schedule["schedule_id"]: doctor_schedule for doctor_schedule in doctor_schedules
        }
        self._free = free
        self._taken: set[tuple[str, datetime]] = set()

    def on_grid(self, citizen: Citizen) -> Record | None:
        """Book a free slot and mark it as busy. Return None if no free slot is left."""
        if not self._free:
            return None
        slot = self._free.pop()
        slot["status"] = "busy"
        doctor_schedule = self._by_schedule[slot["schedule_id"]]
        return self._visit(citizen, doctor_schedule, slot["starts_at"], slot["ends_at"], "booked")

    def off_grid(self, citizen: Citizen, status: str) -> Record:
        """Generate a visit in the next four weeks, at an evening hour when the schedule has no slots."""
        return self._at_free_time(citizen, status, -28, -1, range(18, 20))

    def past(self, citizen: Citizen, status: str, min_days: int, max_days: int) -> Record:
        """Generate a visit `min_days` to `max_days` ago, within the schedule's period. It has no slot."""
        return self._at_free_time(citizen, status, min_days, max_days, range(8, 20))

    def closed(self, citizen: Citizen) -> Record:
        """Generate a past visit that is no longer in the booked state."""
        status = self.rng.choices(("fulfilled", "noshow", "cancelled", "arrived"), (70, 8, 18, 4))[0]
        return self.past(citizen, status, 2, 380)

    def any(self, citizen: Citizen) -> Record:
        """Generate a typical visit: usually in the past, otherwise upcoming or recent and still open."""
        roll = self.rng.random()
        if roll < 0.27:
            return self.on_grid(citizen) or self.closed(citizen)
        if roll < 0.30:
            return self.off_grid(citizen, "booked")
        if roll < 0.34:
            return self.off_grid(citizen, "cancelled")
        if roll < 0.40:
            return self.past(citizen, "booked", 1, RECENT_DAYS - 1)
        return self.closed(citizen)

    def _at_free_time(
        self, citizen: Citizen, status: str, min_days: int, max_days: int, hours: range
    ) -> Record:
        low, high = sorted((min_days, max_days))
        while True:
            doctor_schedule = self.rng.choice(self._doctor_schedules)
            day = self.today - timedelta(days=self.rng.randint(low, high))
            start_time = time(self.rng.choice(hours), self.rng.choice((0, 15, 30, 45)))
            starts_at = datetime.combine(day, start_time, MOSCOW)
            if (doctor_schedule.schedule["schedule_id"], starts_at) not in self._taken:
                break
        return self._visit(
            citizen,
            doctor_schedule,
            starts_at,
            starts_at + timedelta(minutes=doctor_schedule.minutes),
            status,
        )

    def _visit(
        self,
        citizen: Citizen,
        doctor_schedule: DoctorSchedule,
        starts_at: datetime,
        ends_at: datetime,
        status: str,
    ) -> Record:
        schedule = doctor_schedule.schedule
        self._taken.add((schedule["schedule_id"], starts_at))
        cancelled = status == "cancelled"
        return {
            "policy_number": citizen.policy_number,
            "organization_oid": schedule["organization_oid"],
            "doctor_snils": schedule["doctor_snils"],
            "starts_at": starts_at,
            "ends_at": ends_at,
            "schedule_id": schedule["schedule_id"],
            "room": schedule["room"],
            "doctor_name": doctor_schedule.doctor_fio,
            "speciality_name": schedule["speciality_name"],
            "status": status,
            "cancel_reason": self.rng.choice(CANCEL_REASONS) if cancelled else None,
            "comment": self.rng.choice(COMMENTS) if self.rng.random() < 0.4 else None,
            "booked_by": self.rng.choices(("portal", "registry", "doctor"), (5, 4, 1))[0],
        }
