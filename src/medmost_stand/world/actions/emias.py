"""Simulated actions of clinic staff in EMIAS, such as receptionists, doctors and laboratory staff.

Each function returns an action, or None if it finds no suitable record. The actions skip planted records,
which are identified as follows. Conflicting and invalid policies have no phone number. Planted visits are
older than `RECENT_DAYS` or were booked by a doctor. Invalid requests are final. Foreign schedules have no
slots.
"""

from datetime import date, datetime, time, timedelta

from medmost_stand.world import care, orders, people, wire
from medmost_stand.world.actions.base import CANCEL_REASONS, RECENT_DAYS, ActionContext, UserAction
from medmost_stand.world.clinics import HORIZON_DAYS, DoctorSchedule
from medmost_stand.world.formatting import iso_time
from medmost_stand.world.identifiers import opaque_id
from medmost_stand.world.model import MOSCOW, Body


def book(context: ActionContext) -> UserAction | None:
    """Book a free slot for a patient, as the front desk or a doctor."""
    slot = context.sample("slots", status="FREE")
    patient = _patient(context)
    if slot is None or patient is None or _parse_time(slot[1]["startTime"]) <= context.now:
        return None
    schedule = context.find_one("schedules", scheduleId=slot[1]["scheduleId"])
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
        "doctorFio": _doctor_schedule(schedule).doctor_fio,
        "specialityName": schedule["arSpecialityName"],
        "status": "BOOKED",
        "source": "DOCTOR" if context.rng.random() < 0.2 else "REGISTRY",
    }
    return UserAction("POST", "visits", None, visit)


def cancel(context: ActionContext) -> UserAction | None:
    """Cancel an upcoming visit."""
    if (match := _upcoming_visit(context)) is None:
        return None
    change = {"status": "CANCELLED", "cancelReason": context.rng.choice(CANCEL_REASONS)}
    return UserAction("PUT", "visits", match[0], match[1] | change)


def move(context: ActionContext) -> UserAction | None:
    """Move an upcoming visit to another free slot of the same doctor."""
    match = _upcoming_visit(context)
    if match is None or not match[1].get("scheduleId"):
        return None
    slots = context.interface.find("slots", scheduleId=match[1]["scheduleId"], status="FREE")
    free = [slot for _, slot in slots if _parse_time(slot["startTime"]) > context.now]
    if not free:
        return None
    slot = context.rng.choice(free)
    change = {name: slot[name] for name in ("scheduleId", "startTime", "endTime")}
    return UserAction("MOVE", "visits", match[0], change)


def record_attendance(context: ActionContext) -> UserAction | None:
    """Update a recent visit to record that the patient arrived, was seen or did not attend."""
    for _ in range(40):
        match = context.interface.sample("visits")
        if match is None:
            return None
        elapsed = context.now - _parse_time(match[1]["startTime"])
        if not timedelta(0) < elapsed < timedelta(days=RECENT_DAYS):
            continue
        if match[1]["status"] == "ARRIVED":
            return UserAction("PUT", "visits", match[0], match[1] | {"status": "FULFILLED"})
        if match[1]["status"] == "BOOKED":
            status = context.rng.choices(("ARRIVED", "FULFILLED", "NOSHOW"), (5, 3, 1))[0]
            return UserAction("PUT", "visits", match[0], match[1] | {"status": status})
    return None


def change_room(context: ActionContext) -> UserAction | None:
    """Change the room of a schedule or of a single visit."""
    room = f"{context.rng.randrange(1, 6)}{context.rng.randrange(1, 30):02d}"
    if context.rng.random() < 0.5:
        match = _upcoming_visit(context)
        return (
            None if match is None else UserAction("PUT", "visits", match[0], match[1] | {"roomNumber": room})
        )
    slot = context.sample("slots", status="FREE")
    schedules = context.interface.find("schedules", scheduleId=slot[1]["scheduleId"]) if slot else []
    if not schedules:
        return None
    record_id, schedule = schedules[0]
    return UserAction("PUT", "schedules", record_id, schedule | {"room": schedule["room"] | {"number": room}})


def enter_result(context: ActionContext) -> UserAction | None:
    """Issue a laboratory or diagnostic result with its observations."""
    patient = _patient(context)
    schedule = _schedule(context)
    if patient is None or schedule is None:
        return None
    document_id = opaque_id("emias", "life", context.now.isoformat(), context.count, context.rng.random())
    issued_at = context.now.replace(second=0, microsecond=0)
    taken_at = issued_at - timedelta(minutes=context.rng.randrange(60, 3000))
    number = patient["policyNumber"]
    record = care.result(
        context.rng,
        document_id,
        number,
        doctor_schedule=_doctor_schedule(schedule),
        taken_at=taken_at,
        issued_at=issued_at,
    )
    return UserAction("POST", "results", None, wire.results_emias(record))


def vaccinate(context: ActionContext) -> UserAction | None:
    """Record a vaccination for today, unless the patient already has the same one today."""
    patient = _patient(context)
    schedule = _schedule(context)
    if patient is None or schedule is None:
        return None
    birth_date = date.fromisoformat(patient["birthDate"])
    today = context.now.date()
    record = care.vaccination(
        context.rng, patient["policyNumber"], birth_date, _doctor_schedule(schedule), today, days=0
    )
    body = wire.vaccinations_emias(record)
    key = {name: body[name] for name in ("policyNumber", "infectionName", "dateVaccination", "doseNumber")}
    return (
        None
        if context.interface.find("vaccinations", **key)
        else UserAction("POST", "vaccinations", None, body)
    )


def process_request(context: ActionContext) -> UserAction | None:
    """Add one status to a request: received, completed, rejected or returned for correction."""
    match = context.sample("requests", final=False)
    if match is None:
        return None
    body = match[1]
    now = context.now.replace(microsecond=0)
    if now <= _parse_time(body["statusAt"]):
        return None
    if body["statusId"] in (2, 15):
        entry = orders.decision(context.rng, now)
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


def change_policy(context: ActionContext) -> UserAction | None:
    """Change a policy's insurer or assigned clinic."""
    match = context.sample("policies", status="ACTIVE")
    if match is None or not match[1].get("phone"):
        return None
    body = match[1]
    if context.rng.random() < 0.5:
        others = [insurer for insurer in people.INSURERS if insurer[0] != body["insurer"]["code"]]
        code, name = context.rng.choice(others)
        return UserAction("PUT", "policies", match[0], body | {"insurer": {"code": code, "name": name}})
    schedule = _schedule(context)
    if schedule is None or schedule["lpuOid"] == body["attachment"]["lpuOid"]:
        return None
    return UserAction("PUT", "policies", match[0], body | {"attachment": {"lpuOid": schedule["lpuOid"]}})


def open_slot(context: ActionContext) -> UserAction | None:
    """Add a slot after a doctor's last one, or on the next working morning."""
    sample = context.sample("slots", status="FREE")
    if sample is None:
        return None
    schedule_id = sample[1]["scheduleId"]
    free = context.interface.find("slots", scheduleId=schedule_id, status="FREE")
    busy = context.interface.find("slots", scheduleId=schedule_id, status="BUSY")
    last = max((slot for _, slot in free + busy), key=lambda slot: _parse_time(slot["startTime"]))
    starts_at = _parse_time(last["startTime"])
    ends_at = _parse_time(last["endTime"])
    length = ends_at - starts_at
    starts_at = max(ends_at, datetime.combine(context.now.date() + timedelta(days=1), time(8), MOSCOW))
    if starts_at.hour >= 19:
        starts_at = datetime.combine(starts_at.date() + timedelta(days=1), time(8), MOSCOW)
    while starts_at.weekday() > 4:
        starts_at += timedelta(days=1)
    if starts_at.date() > context.now.date() + timedelta(days=2 * HORIZON_DAYS):
        return None
    slot = {
        "scheduleId": schedule_id,
        "startTime": iso_time(starts_at),
        "endTime": iso_time(starts_at + length),
        "status": "FREE",
        "receptionType": sample[1]["receptionType"],
    }
    return UserAction("POST", "slots", None, slot)


def register(context: ActionContext) -> UserAction | None:
    """Register a new policy. Its holder does not get an ESIA account."""
    schedule = _schedule(context)
    if schedule is None:
        return None
    record = people.registration(context.rng, schedule["lpuOid"], context.now.date())
    return UserAction("POST", "policies", None, wire.policies_emias(record))


def _patient(context: ActionContext) -> Body | None:
    """Return an active policy that is not planted. Planted policies have no phone number."""
    match = context.sample("policies", status="ACTIVE")
    return match[1] if match and match[1].get("phone") else None


def _schedule(context: ActionContext) -> Body | None:
    """Return a schedule that has free slots, and is therefore not planted."""
    slot = context.sample("slots", status="FREE")
    return context.find_one("schedules", scheduleId=slot[1]["scheduleId"]) if slot else None


def _upcoming_visit(context: ActionContext) -> tuple[str, Body] | None:
    """Return a future booked visit that was created by the patient or the front desk."""
    match = context.sample("visits", 40, status="BOOKED")
    if (
        match is None
        or match[1].get("source") == "DOCTOR"
        or _parse_time(match[1]["startTime"]) <= context.now
    ):
        return None
    return match


def _doctor_schedule(schedule: Body) -> DoctorSchedule:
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
