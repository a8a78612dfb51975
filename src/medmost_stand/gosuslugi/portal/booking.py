"""The clinics, doctors and free slots that the portal offers for booking, based on its copy of EMIAS data."""

from collections import defaultdict
from dataclasses import dataclass
from datetime import datetime

from medmost_stand.clock import MOSCOW
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.data.system import System

DAYS = ("понедельник", "вторник", "среда", "четверг", "пятница", "суббота", "воскресенье")


@dataclass(frozen=True, slots=True)
class Choice:
    """An option in a selection list."""

    value: str
    name: str
    details: str
    is_attached: bool = False


class BookingQueries:
    """Read-only queries for the booking pages. Bookings are written separately, under the portal's rules."""

    def __init__(self, system: System) -> None:
        self._system = system

    def clinics(self, attached: str) -> list[Choice]:
        """Return the clinics that allow self-booking, with the citizen's assigned clinic first."""
        schedule_counts: defaultdict[str, int] = defaultdict(int)
        for schedule in self.open_schedules():
            schedule_counts[schedule["OID организации"]] += 1
        choices = [
            Choice(oid, self.clinic(oid), f"врачей: {count}", oid == attached)
            for oid, count in schedule_counts.items()
        ]
        return sorted(choices, key=lambda choice: (not choice.is_attached, choice.name))

    def clinic(self, oid: str) -> str:
        """Return the name of a clinic, or its OID if the portal has no record of it."""
        for record in self._system.collections["organizations"].equal({"OID": oid}):
            body = record.fields()
            return str(body.get("Краткое наименование") or body["Полное наименование"])
        return oid

    def doctors(self, oid: str) -> list[tuple[str, list[Choice]]]:
        """Return the clinic's doctors who have free slots, grouped by specialty."""
        by_specialty: defaultdict[str, list[Choice]] = defaultdict(list)
        for schedule in self.open_schedules():
            free = self.free(schedule["Расписание"]) if schedule["OID организации"] == oid else []
            if free:
                availability = (
                    f"свободно {len(free)}, ближайшее {min(starts for starts, _ in free):%d.%m в %H:%M}"
                )
                name = schedule.get("Специальность") or "Врач"
                by_specialty[name].append(Choice(schedule["Расписание"], doctor_of(schedule), availability))
        return sorted(
            (name, sorted(doctors, key=lambda choice: choice.name)) for name, doctors in by_specialty.items()
        )

    def schedule(self, oid: str, number: str) -> Body:
        """Return a clinic's schedule.

        Raises:
            RequestRejected: NOT_FOUND if the schedule does not exist or does not allow self-booking.
        """
        for record in self._system.collections["schedules"].equal(
            {"Расписание": number, "OID организации": oid}
        ):
            body = record.fields()
            if body.get("Самозапись", "Да") == "Да":
                return body
        raise RequestRejected(
            RejectionReason.NOT_FOUND, "К этому врачу через портал не записывают", status=404
        )

    def days(self, number: str) -> list[tuple[str, list[tuple[str, str]]]]:
        """Return a schedule's free slots by day label, each as `(HH:MM, the slot's start value)`."""
        by_day: defaultdict[str, list[tuple[str, str]]] = defaultdict(list)
        for starts, slot in sorted(self.free(number), key=lambda entry: entry[0]):
            by_day[f"{starts:%d.%m.%Y}, {DAYS[starts.weekday()]}"].append((f"{starts:%H:%M}", slot["Начало"]))
        return list(by_day.items())

    def visit(self, policy_number: str, schedule: Body, starts: str, comment: str) -> Body:
        """Build the visit record for a submitted booking form.

        Raises:
            RequestRejected: SLOT_TAKEN if the slot is no longer free on the portal.
        """
        slot = next((slot for _, slot in self.free(schedule["Расписание"]) if slot["Начало"] == starts), None)
        if slot is None:
            raise RequestRejected(RejectionReason.SLOT_TAKEN, "Это время уже занято: выберите другое")
        body = {
            "Номер полиса": policy_number,
            "OID организации": schedule["OID организации"],
            "СНИЛС врача": schedule["СНИЛС врача"],
            "Начало приёма": slot["Начало"],
            "Окончание приёма": slot.get("Окончание"),
            "Расписание": schedule["Расписание"],
            "Кабинет": schedule.get("Кабинет"),
            "Врач": doctor_of(schedule),
            "Специальность": schedule.get("Специальность"),
            "Статус записи": "Записан",
            "Кем записан": "Пациент",
            "Комментарий": comment,
        }
        return {name: value for name, value in body.items() if value}

    def open_schedules(self) -> list[Body]:
        """Return the schedules that allow self-booking."""
        schedules = [
            record.fields() for record in self._system.collections["schedules"] if not record.deleted
        ]
        return [schedule for schedule in schedules if schedule.get("Самозапись", "Да") == "Да"]

    def free(self, number: str) -> list[tuple[datetime, Body]]:
        """Return the future slots that are marked as free and have no booked visit on the portal."""
        now = self._system.clock.now()
        slots = self._system.collections["slots"].equal({"Расписание": number, "Состояние": "Свободно"})
        visits = self._system.collections["visits"].equal({"Расписание": number, "Статус записи": "Записан"})
        booked_starts = {record.fields()["Начало приёма"] for record in visits}
        bodies = [record.fields() for record in slots]
        timed = [(parse_time(slot["Начало"]), slot) for slot in bodies if slot["Начало"] not in booked_starts]
        return [(starts, slot) for starts, slot in timed if starts > now]


def doctor_of(schedule: Body) -> str:
    """Return the doctor's last name and initials."""
    names = (schedule.get("Имя врача"), schedule.get("Отчество врача"))
    return f"{schedule['Фамилия врача']} " + " ".join(f"{name[0]}." for name in names if name)


def parse_time(text: str) -> datetime:
    return datetime.strptime(text[:16], "%d.%m.%Y %H:%M").replace(tzinfo=MOSCOW)
