"""Formatting of EMIAS records for the staff pages: status labels, Moscow times and names."""

from collections import defaultdict
from datetime import datetime
from typing import Any

from medmost_stand.clock import MOSCOW
from medmost_stand.data.record import Record
from medmost_stand.data.schema import Body
from medmost_stand.data.system import System

STATUSES = {
    "BOOKED": "Записан",
    "ARRIVED": "Пришёл",
    "FULFILLED": "Принят",
    "NOSHOW": "Не явился",
    "CANCELLED": "Отменена",
    "REJECTED": "Отклонена",
}
SLOTS = {"FREE": "свободно", "BUSY": "занято", "CLOSED": "закрыто"}
RESULTS = {"FINAL": "Готов", "PRELIMINARY": "Предварительный", "CANCELLED": "Отменён"}
_DAYS = ("понедельник", "вторник", "среда", "четверг", "пятница", "суббота", "воскресенье")


def parse_time(text: object) -> datetime | None:
    """Parse an ISO 8601 value into Moscow time, or return None if it is missing or invalid."""
    try:
        parsed = datetime.fromisoformat(str(text))
    except ValueError:
        return None
    return parsed.astimezone(MOSCOW) if parsed.tzinfo is not None else parsed.replace(tzinfo=MOSCOW)


def format_time(text: object) -> str:
    """Format a date or time for display. A value that cannot be parsed is returned as text."""
    parsed = parse_time(text)
    if parsed is None:
        return str(text or "")
    return f"{parsed:%d.%m.%Y}" if len(str(text)) == 10 else f"{parsed:%d.%m.%Y %H:%M}"


def format_day(date: datetime) -> str:
    """Format a date with its weekday."""
    return f"{date:%d.%m.%Y}, {_DAYS[date.weekday()]}"


def patient_name(policy: Body) -> str:
    """Return a patient's last name, first name and patronymic."""
    return " ".join(str(policy[name]) for name in ("lastName", "firstName", "secondName") if policy.get(name))


def doctor_name(schedule: Body) -> str:
    """Return the last name and initials of a schedule's doctor."""
    doctor = schedule.get("doctor") or {}
    initials = [f"{doctor[name][0]}." for name in ("firstName", "secondName") if doctor.get(name)]
    return " ".join([str(doctor.get("lastName", "")), *initials])


def fields_with_id(record: Record) -> defaultdict[str, Any]:
    """Return the fields and ID of a record. Missing fields default to an empty string."""
    return defaultdict(str, record.fields() | {"id": record.id})


def patient_records(
    system: System, collection: str, policy_number: str, date_field: str
) -> list[defaultdict[str, Any]]:
    """Return a patient's records in a collection, sorted by `date_field` with the newest first."""
    records = system.collections[collection].equal({"policyNumber": policy_number})
    return sorted(
        (fields_with_id(record) for record in records), key=lambda body: str(body[date_field]), reverse=True
    )


def clinic_names(system: System) -> dict[str, str]:
    """Return the names of all clinics by OID."""
    names = {}
    for record in system.collections["organizations"]:
        if not record.deleted:
            body = record.fields()
            names[str(body["oid"])] = str(body.get("lpuShortName") or body["nameFull"])
    return names


def upcoming_slots(system: System, schedule_id: str, *, free: bool = False) -> list[tuple[str, list[Body]]]:
    """Return a schedule's upcoming slots, grouped by day. If `free` is true, return only free slots."""
    filters: dict[str, object] = {"scheduleId": schedule_id}
    if free:
        filters["status"] = "FREE"
    by_day: defaultdict[str, list[Body]] = defaultdict(list)
    timed = [
        (parse_time(record.fields()["startTime"]), record)
        for record in system.collections["slots"].equal(filters)
    ]
    now = system.clock.now()
    for start, record in sorted(
        ((start, record) for start, record in timed if start is not None and start > now),
        key=lambda item: item[0],
    ):
        body = record.fields()
        status = SLOTS.get(str(body["status"]), str(body["status"]))
        by_day[format_day(start)].append(
            body | {"id": record.id, "time": f"{start:%H:%M}", "status_label": status}
        )
    return list(by_day.items())
