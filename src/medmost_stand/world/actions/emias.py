"""Simulated actions of clinic staff in EMIAS, such as receptionists, doctors and laboratory staff.

Each function returns an action, or None if it finds no suitable record. The actions skip planted records,
which are identified as follows. Conflicting and invalid policies have no phone number. Planted visits are
older than `RECENT_DAYS` or were booked by a doctor. Invalid requests are final. Foreign schedules have no
slots.
"""

from __future__ import annotations

from datetime import date, datetime, time, timedelta

from medmost_stand.world import care, orders, people, wire
from medmost_stand.world.actions.base import CANCEL_REASONS, RECENT_DAYS, ActionContext, UserAction
from medmost_stand.world.clinics import HORIZON_DAYS, DoctorSchedule
from medmost_stand.world.formatting import iso_time
from medmost_stand.world.identifiers import opaque_id
from medmost_stand.world.model import MOSCOW, Body


def book(scene: ActionContext) -> UserAction | None:
    """Book a free slot for a patient, as the front desk or a doctor."""
    slot, patient = scene.sample("slots", status="FREE"), _patient(scene)
    if slot is None or patient is None or _parse_time(slot[1]["startTime"]) <= scene.now:
        return None
    schedule = scene.find_one("schedules", scheduleId=slot[1]["scheduleId"])
    if schedule is None:
        return None
    visit: Body = {
        "policyNumber": patient["policyNumber"],
        "lpuOid": schedule["lpuOid"],
        "doctor": {"snils": schedule["doctor"]["snils"]},
        "startTime": slot[1]["startTime"],
        "endTime": slot[1]["endTime"],
        "scheduleId": schedule["scheduleId"],
        "roomNumber": schedule["room"]["number"],
        "doctorFio": _desk(schedule).doctor_fio,
        "specialityName": schedule["arSpecialityName"],
        "status": "BOOKED",
        "source": "DOCTOR" if scene.rng.random() < 0.2 else "REGISTRY",
    }
    return UserAction("POST", "visits", None, visit)


def cancel(scene: ActionContext) -> UserAction | None:
    """Cancel an upcoming visit."""
    if (match := _upcoming_visit(scene)) is None:
        return None
    change = {"status": "CANCELLED", "cancelReason": scene.rng.choice(CANCEL_REASONS)}
    return UserAction("PUT", "visits", match[0], match[1] | change)


def move(scene: ActionContext) -> UserAction | None:
    """Move an upcoming visit to another free slot of the same doctor."""
    match = _upcoming_visit(scene)
    if match is None or not match[1].get("scheduleId"):
        return None
    slots = scene.desk.find("slots", scheduleId=match[1]["scheduleId"], status="FREE")
    free = [slot for _, slot in slots if _parse_time(slot["startTime"]) > scene.now]
    if not free:
        return None
    slot = scene.rng.choice(free)
    change = {name: slot[name] for name in ("scheduleId", "startTime", "endTime")}
    return UserAction("MOVE", "visits", match[0], change)


def record_attendance(scene: ActionContext) -> UserAction | None:
    """Update a recent visit to record that the patient arrived, was seen or did not attend."""
    for _ in range(40):
        match = scene.desk.sample("visits")
        if match is None:
            return None
        elapsed = scene.now - _parse_time(match[1]["startTime"])
        if not timedelta(0) < elapsed < timedelta(days=RECENT_DAYS):
            continue
        if match[1]["status"] == "ARRIVED":
            return UserAction("PUT", "visits", match[0], match[1] | {"status": "FULFILLED"})
        if match[1]["status"] == "BOOKED":
            status = scene.rng.choices(("ARRIVED", "FULFILLED", "NOSHOW"), (5, 3, 1))[0]
            return UserAction("PUT", "visits", match[0], match[1] | {"status": status})
    return None


def change_room(scene: ActionContext) -> UserAction | None:
    """Change the room of a schedule or of a single visit."""
    room = f"{scene.rng.randrange(1, 6)}{scene.rng.randrange(1, 30):02d}"
    if scene.rng.random() < 0.5:
        match = _upcoming_visit(scene)
        return (
            None if match is None else UserAction("PUT", "visits", match[0], match[1] | {"roomNumber": room})
        )
    slot = scene.sample("slots", status="FREE")
    schedules = scene.desk.find("schedules", scheduleId=slot[1]["scheduleId"]) if slot else []
    if not schedules:
        return None
    record_id, schedule = schedules[0]
    return UserAction("PUT", "schedules", record_id, schedule | {"room": schedule["room"] | {"number": room}})


def enter_result(scene: ActionContext) -> UserAction | None:
    """Issue a laboratory or diagnostic result with its observations."""
    patient, schedule = _patient(scene), _schedule(scene)
    if patient is None or schedule is None:
        return None
    document_id = opaque_id("emias", "life", scene.now.isoformat(), scene.count, scene.rng.random())
    issued_at = scene.now.replace(second=0, microsecond=0)
    taken_at = issued_at - timedelta(minutes=scene.rng.randrange(60, 3000))
    number = patient["policyNumber"]
    record = care.result(scene.rng, document_id, number, _desk(schedule), taken_at, issued_at)
    return UserAction("POST", "results", None, wire.results_emias(record))


def vaccinate(scene: ActionContext) -> UserAction | None:
    """Record a vaccination for today, unless the patient already has the same one today."""
    patient, schedule = _patient(scene), _schedule(scene)
    if patient is None or schedule is None:
        return None
    birth_date, today = date.fromisoformat(patient["birthDate"]), scene.now.date()
    record = care.vaccination(scene.rng, patient["policyNumber"], birth_date, _desk(schedule), today, 0)
    body = wire.vaccinations_emias(record)
    key = {name: body[name] for name in ("policyNumber", "infectionName", "dateVaccination", "doseNumber")}
    return None if scene.desk.find("vaccinations", **key) else UserAction("POST", "vaccinations", None, body)


def process_request(scene: ActionContext) -> UserAction | None:
    """Add one status to a request: received, completed, rejected or returned for correction."""
    match = scene.sample("requests", final=False)
    if match is None:
        return None
    body, now = match[1], scene.now.replace(microsecond=0)
    if now <= _parse_time(body["statusAt"]):
        return None
    if body["statusId"] in (2, 15):
        entry = orders.decision(scene.rng, now)
    else:
        entry = orders.row(2, now, "Сообщение доставлено", orders.DEPARTMENT)
    row = orders.emias_row(body["orderId"], len(body["history"]), entry)
    change = {
        "history": [*body["history"], row],
        "statusId": row["statusId"],
        "statusName": row["title"],
        "statusAt": row["at"],
        "final": row["statusId"] in orders.FINAL,
    }
    return UserAction("PUT", "requests", match[0], body | change)


def change_policy(scene: ActionContext) -> UserAction | None:
    """Change a policy's insurer or assigned clinic."""
    match = scene.sample("policies", status="ACTIVE")
    if match is None or not match[1].get("phone"):
        return None
    body = match[1]
    if scene.rng.random() < 0.5:
        others = [insurer for insurer in people.INSURERS if insurer[0] != body["insurer"]["code"]]
        code, name = scene.rng.choice(others)
        return UserAction("PUT", "policies", match[0], body | {"insurer": {"code": code, "name": name}})
    schedule = _schedule(scene)
    if schedule is None or schedule["lpuOid"] == body["attachment"]["lpuOid"]:
        return None
    return UserAction("PUT", "policies", match[0], body | {"attachment": {"lpuOid": schedule["lpuOid"]}})


def open_slot(scene: ActionContext) -> UserAction | None:
    """Add a slot after a doctor's last one, or on the next working morning."""
    sample = scene.sample("slots", status="FREE")
    if sample is None:
        return None
    schedule_id = sample[1]["scheduleId"]
    free = scene.desk.find("slots", scheduleId=schedule_id, status="FREE")
    busy = scene.desk.find("slots", scheduleId=schedule_id, status="BUSY")
    last = max((slot for _, slot in free + busy), key=lambda slot: _parse_time(slot["startTime"]))
    starts_at, ends_at = _parse_time(last["startTime"]), _parse_time(last["endTime"])
    length = ends_at - starts_at
    starts_at = max(ends_at, datetime.combine(scene.now.date() + timedelta(days=1), time(8), MOSCOW))
    if starts_at.hour >= 19:
        starts_at = datetime.combine(starts_at.date() + timedelta(days=1), time(8), MOSCOW)
    while starts_at.weekday() > 4:
        starts_at += timedelta(days=1)
    if starts_at.date() > scene.now.date() + timedelta(days=2 * HORIZON_DAYS):
        return None
    slot = {
        "scheduleId": schedule_id,
        "startTime": iso_time(starts_at),
        "endTime": iso_time(starts_at + length),
        "status": "FREE",
        "receptionType": sample[1]["receptionType"],
    }
    return UserAction("POST", "slots", None, slot)


def register(scene: ActionContext) -> UserAction | None:
    """Register a new policy. Its holder does not get an ESIA account."""
    schedule = _schedule(scene)
    if schedule is None:
        return None
    record = people.registration(scene.rng, schedule["lpuOid"], scene.now.date())
    return UserAction("POST", "policies", None, wire.policies_emias(record))


def _patient(scene: ActionContext) -> Body | None:
    """Return an active policy that is not planted. Planted policies have no phone number."""
    match = scene.sample("policies", status="ACTIVE")
    return match[1] if match and match[1].get("phone") else None


def _schedule(scene: ActionContext) -> Body | None:
    """Return a schedule that has free slots, and is therefore not planted."""
    slot = scene.sample("slots", status="FREE")
    return scene.find_one("schedules", scheduleId=slot[1]["scheduleId"]) if slot else None


def _upcoming_visit(scene: ActionContext) -> tuple[str, Body] | None:
    """Return a future booked visit that was created by the patient or the front desk."""
    match = scene.sample("visits", 40, status="BOOKED")
    if match is None or match[1].get("source") == "DOCTOR" or _parse_time(match[1]["startTime"]) <= scene.now:
        return None
    return match


def _desk(schedule: Body) -> DoctorSchedule:
    doctor = schedule["doctor"]
    names = {
        "doctor_snils": doctor.get("snils"),
        "doctor_last_name": doctor["lastName"],
        "doctor_first_name": doctor["firstName"],
        "doctor_patronymic": doctor.get("secondName"),
        "organization_oid": schedule["lpuOid"],
    }
    return DoctorSchedule(names, 15)


def _parse_time(text: str) -> datetime:
    return datetime.fromisoformat(text)


ACTIONS = (
    (book, 24),
    (cancel, 8),
    (move, 5),
    (record_attendance, 14),
    (change_room, 6),
    (enter_result, 16),
    (vaccinate, 10),
    (process_request, 8),
    (change_policy, 4),
    (open_slot, 4),
    (register, 1),
)
"""The actions of clinic staff, with their relative weights."""
