"""The systems, staff and citizens of one clinic. Staff make no mistake, and do not work on weekends."""

import random
import time
from collections import Counter, defaultdict
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from itertools import count

from drills.harness import DAY, HOUR, MINUTE
from simulation import documents
from simulation.lasting_installation import DOCTOR
from simulation.request_statuses import with_portal_row
from simulation.system_model import EPOCH, matches, moscow

PORTAL, EMIAS = documents.BOTH
MOSCOW = timezone(timedelta(hours=3))
FIRST_MONDAY = datetime(2027, 1, 11, tzinfo=MOSCOW).timestamp()
SCHEDULE = "1400000"
BOOKING_DAYS = 7
RARE_SHARE = 0.03
"""The share of visits with instructions, and of results that are not laboratory tests."""
assert FIRST_MONDAY - EPOCH > 30 * DAY, "the history must be old"


def iso(at):
    return datetime.fromtimestamp(int(at), MOSCOW).isoformat()


def times(side, at):
    if side == PORTAL:
        return {"Начало приёма": moscow(at)[:16], "Окончание приёма": moscow(at + MINUTE)[:16]}
    return {"startTime": iso(at), "endTime": iso(at + MINUTE)}


def is_working_day(day):
    return day % 7 < 5


@dataclass
class Visit:
    patient: str
    at: float
    changed_at: float
    status: str = "booked"


class RolloutUsers:
    """The users of both systems. Each action is a first entry, and adds its second entry to `unentered`."""

    def __init__(self, portal, emias):
        self.systems = {PORTAL: portal, EMIAS: emias}
        self.random = random.Random(1)
        self.patients = []
        self.linked = []
        self.visits = []
        self.orders = []
        self.unentered = []
        self.writes = 0
        self.free_times = []
        self._serials = count(100)
        self._refs = defaultdict(list)
        self._slots = {}
        for system in self.systems.values():
            self._index(system)
        schedule = {
            "scheduleId": SCHEDULE,
            "arSpecialityId": 6,
            "arSpecialityName": "Офтальмолог",
            "doctor": {"snils": DOCTOR, "lastName": "Врач", "firstName": "Анна"},
            "lpuOid": documents.CLINIC,
            "selfBooking": True,
            "period": {"dateFrom": "2020-01-01", "dateTo": "2040-01-01"},
        }
        emias.user_create("schedules", schedule)

    # ------------------------------------------------------------ the systems
    def _index(self, system):
        """Replace the model's linear searches by patient, which would dominate the run time."""
        scan = system._by_key

        def search(collection, body):
            patient = body.get("policyNumber") or body.get("Номер полиса")
            if patient is None:
                return scan(collection, body)
            found = self.records(system.side, collection, patient)
            return [system.serialize(collection, row) for row in found if matches(body, row.doc)]

        system.rules.max_page_size = 500
        system.on_effect = self._on_effect
        system._by_key = search
        system._has_policy = lambda patient: bool(self._refs[system.side, "policies", patient])

    def _on_effect(self, system, effect, stored):
        system.effects.clear()
        self.writes += 1
        if effect.op == "create" and effect.collection == "slots":
            self._slots[system.side, stored.doc.get("startTime") or stored.doc["Начало"][:16]] = stored
        elif effect.op == "create":
            patient = documents.patient_of(system.side, effect.collection, stored.doc)
            self._refs[system.side, effect.collection, patient].append(stored)
        if (system.side, effect.collection) == (EMIAS, "visits"):
            self._update_slots(effect.before, effect.after)

    def _update_slots(self, before, after):
        statuses = {before["startTime"]: "FREE"} if before else {}
        if after and after["status"] != "CANCELLED":
            statuses[after["startTime"]] = "BUSY"
        for start, status in statuses.items():
            slot = self._slots.get((EMIAS, start))
            if slot and slot.doc["status"] != status:
                self.systems[EMIAS].user_update("slots", slot.ref, slot.doc | {"status": status})

    def records(self, side, collection, patient):
        return [row for row in self._refs[side, collection, patient] if row.doc]

    def _visits_at(self, side, patient, at):
        return [row for row in self.records(side, "visits", patient) if matches(times(side, at), row.doc)]

    def is_offered(self, side, at):
        slot = self._slots.get((side, times(side, at)["startTime" if side == EMIAS else "Начало приёма"]))
        return slot is not None and (slot.doc.get("status") or slot.doc["Состояние"]) in ("FREE", "Свободно")

    def _enter(self, kind, patient, side, action):
        action(side)
        if kind == "policy" or patient in self.linked:
            self.unentered.append((kind, patient, lambda: action(documents.OTHER[side])))

    # ------------------------------------------------------------ visits
    def publish_slots(self, day, number):
        for index in range(number if is_working_day(day) else 0):
            at = FIRST_MONDAY + day * DAY + 12 * HOUR + index * MINUTE
            slot = {"scheduleId": SCHEDULE, "status": "FREE", **times(EMIAS, at)}
            self.systems[EMIAS].user_create("slots", slot)
            self.free_times.append(at)

    def _take_time(self):
        self.free_times = [at for at in self.free_times if at > time.time() + DAY]
        return self.free_times.pop(0)

    def book(self, first_side, patient, past_time=None):
        at = past_time or self._take_time()
        has_instructions = first_side == EMIAS and self.random.random() < 2 * RARE_SHARE
        values = {"comment": "Приём", "room": "1", "doctor_name": "Врач"}

        def action(side):
            assert past_time or self.is_offered(side, at), f"{side} does not offer {iso(at)}"
            doc = documents.new_document(side, "visits", patient, (1, 8, 0, DOCTOR), values) | times(side, at)
            doc |= (
                {"Расписание": SCHEDULE} if side == PORTAL else {"scheduleId": SCHEDULE, "source": "REGISTRY"}
            )
            if has_instructions:
                doc["Указания пациенту" if side == PORTAL else "patientInstruction"] = "Приходите натощак"
            self.systems[side].user_create("visits", doc)

        self._enter("visit", patient, first_side, action)
        self.visits.append(Visit(patient, at, time.time()))
        return self.visits[-1]

    def end(self, first_side, visit, status):
        visit.status = status

        def action(side):
            change = {documents.STATUS[side]: documents.STATES[status][side == EMIAS]}
            for row in self._visits_at(side, visit.patient, visit.at):
                self.systems[side].user_update("visits", row.ref, row.doc | change)

        self._enter("visit", visit.patient, first_side, action)

    def move(self, first_side, visit):
        old = visit.at
        new = self._take_time()
        visit.at = new
        visit.changed_at = time.time()

        def action(side):
            assert self.is_offered(side, new), f"{side} does not offer {iso(new)}"
            system = self.systems[side]
            (row,) = self._visits_at(side, visit.patient, old)
            moved = row.doc | times(side, new)
            if side == PORTAL:
                system.user_update("visits", row.ref, moved)
            else:
                successor = system.user_create("visits", moved | {"movedFrom": row.ref})
                system.user_update("visits", row.ref, row.doc | {"status": "CANCELLED", "movedTo": successor})

        self._enter("visit", visit.patient, first_side, action)

    def book_several(self, first_side, number):
        """Book patients who have no upcoming visit. Only linked citizens use the portal."""
        booked = {visit.patient for visit in self.visits if visit.at > time.time()}
        patients = self.linked if first_side == PORTAL else self.patients
        for patient in self.random.sample(sorted(set(patients) - booked), number):
            self.book(first_side, patient)

    def changeable_visits(self, number):
        """Return some upcoming visits that both systems have."""
        now = time.time()
        visits = [
            visit
            for visit in self.visits
            if visit.status == "booked" and visit.changed_at + HOUR < now < visit.at - 6 * HOUR
            if all(self._visits_at(side, visit.patient, visit.at) for side in self.systems)
        ]
        return self.random.sample(visits, min(number, len(visits)))

    def finish_visits(self):
        for visit in self.visits:
            if visit.status == "booked" and visit.at < time.time():
                self.end(EMIAS, visit, "fulfilled")

    # ------------------------------------------------------------ other records
    def register(self, first_side):
        serial = next(self._serials)
        patient = f"77564108341{serial:05d}"
        values = {"phone": "79100000000", "email": "a@example.ru", "insurer_name": "СМО"}
        values |= {"clinic_oid": documents.CLINIC, "last_name": documents.letters(serial)}
        born = datetime(1940, 1, 1, tzinfo=MOSCOW) + timedelta(days=serial)

        def action(side):
            doc = documents.new_document(side, "policies", patient, None, values)
            doc |= {"Дата рождения": f"{born:%d.%m.%Y}"} if side == PORTAL else {"birthDate": f"{born:%F}"}
            self.systems[side].user_create("policies", doc)

        self._enter("policy", patient, first_side, action)
        return patient

    def edit_policy(self, first_side, patient):
        field = next(field for field in documents.TRACKED_FIELDS["policies"] if field.owner == first_side)
        value = documents.token(field.value_type, next(self._serials))

        def action(side):
            (row,) = self.records(side, "policies", patient)
            text = documents.format_value(field.value_type, side, value)
            self.systems[side].user_update("policies", row.ref, documents.put(row.doc, field.at(side), text))

        self._enter("policy", patient, first_side, action)

    def submit_request(self, patient):
        number = 2_000_000 + next(self._serials)
        doc = documents.new_document(PORTAL, "requests", patient, (number, number), {"comment": "Прошу"})
        order = doc["order"]
        (status,) = order["statuses"]
        copy = {
            "orderId": number,
            "serviceCode": order["eserviceId"],
            "serviceName": order["serviceName"],
            "policyNumber": patient,
            "submittedAt": order["orderDate"],
            "comment": "Прошу",
            "history": [{"id": f"r{number}", "statusId": 2, "title": status["title"], "at": status["date"]}],
        }
        docs = {PORTAL: doc, EMIAS: copy}
        self.orders.append((patient, number))
        self._enter(
            "request", patient, PORTAL, lambda side: self.systems[side].user_create("requests", docs[side])
        )

    def close_request(self, first_side):
        """Fulfill the oldest open request in EMIAS, or withdraw it at the portal."""
        patient, number = self.orders.pop(0)
        status = {"statusId": 3 if first_side == EMIAS else 10, "title": "Закрыто"}
        now = iso(time.time())

        def action(side):
            rows = self.records(side, "requests", patient)
            (row,) = (row for row in rows if documents.natural_key(side, "requests", row.doc) == str(number))
            if side == PORTAL:
                doc = with_portal_row(row.doc, status | {"id": number * 10, "date": now})
            else:
                doc = row.doc | {"history": [*row.doc["history"], status | {"id": f"s{number}", "at": now}]}
            self.systems[side].user_update("requests", row.ref, doc)

        self._enter("request", patient, first_side, action)

    def add_result(self, patient):
        values = {"title": "Анализ", "conclusion": "Норма"}
        doc = documents.new_document(EMIAS, "results", patient, f"d{next(self._serials)}", values)
        doc["issuedAt"] = iso(time.time())
        if self.random.random() < RARE_SHARE:
            doc["type"] = "DIAG"
        self.systems[EMIAS].user_create("results", doc)

    def vaccinate(self, patient):
        key = (iso(time.time())[:10], 1 + len(self.records(EMIAS, "vaccinations", patient)))
        doc = documents.new_document(
            EMIAS, "vaccinations", patient, key, {"vaccine": "Вакцина", "reaction": None}
        )
        self.systems[EMIAS].user_create("vaccinations", doc)

    # ------------------------------------------------------------ checks
    def assert_no_record_is_lost_or_duplicated(self):
        linked = set(self.linked)
        for side in self.systems:
            expected = Counter(
                (visit.patient, iso(visit.at)[:16], visit.status)
                for visit in self.visits
                if visit.status != "cancelled" and (side == EMIAS or visit.patient in linked)
            )
            actual = Counter(
                (patient, documents.slot_of(side, row.doc)[3], status)
                for patient in self.patients
                for row in self.records(side, "visits", patient)
                if (status := documents.status_of(side, row.doc)) != "cancelled"
            )
            assert (expected - actual, actual - expected) == ({}, {}), side
        for collection in ("policies", "results", "vaccinations", "requests"):
            for patient in linked:
                copies, sources = (self.records(side, collection, patient) for side in self.systems)
                assert len(copies) == len(sources), collection
