"""Planted differences in visits and requests, the two collections that are synchronized both ways."""

from datetime import date, timedelta
from itertools import islice

from medmost_stand.world import orders
from medmost_stand.world.differences.entities import EntityBuilder, case_count, share
from medmost_stand.world.differences.roles import Roles
from medmost_stand.world.model import Body, Citizen, Entity, Record, System, WorldPart
from medmost_stand.world.visits import CANCEL_REASONS, COMMENTS, RECENT_DAYS, VisitScheduler

MIN_ORDINARY_PATIENTS = 2
"""The number of verified patients without a test case that even the smallest world contains."""
MIN_PLANTED_AGE_DAYS = 3 * RECENT_DAYS
"""The minimum age of planted open visits. Simulated users change only visits newer than `RECENT_DAYS`."""
INVALID_VALUES: dict[System, tuple[Body, ...]] = {
    "emias": ({"status": "WAITLIST"}, {"endTime": "2026-02-31T10:00:00+03:00"}),
    "gosuslugi": ({"Статус записи": "В листе ожидания"}, {"Окончание приёма": "31.02.2026 10:00"}),
}
INVALID_TIME = "2026-02-31T10:00:00"


class VisitGenerator:
    """A generator of visits for patients, newcomers and unlinked people, including planted differences."""

    def __init__(self, builder: EntityBuilder, scheduler: VisitScheduler, roles: Roles, people: int) -> None:
        self.builder = builder
        self.rng = builder.rng
        self.scheduler = scheduler
        self.roles = roles
        self.people = people
        self.double_booked: list[Record] = []
        """The EMIAS visits whose slots were also booked on Gosuslugi by another patient."""

    def entities(self) -> list[Entity]:
        """Generate about 1.2 visits per person. Visits without a planted difference are in sync."""
        total = round(self.people * 1.2)
        entities = self._rejected() + self._conflicts() + self._invalid()
        entities += [self._only_emias(self.roles.patients) for _ in range(share(total, 0.05))]
        entities += [self._only_emias(self.roles.newcomers) for _ in range(share(total, 0.03))]
        entities += [self._only_gosuslugi(index) for index in range(max(2, round(total * 0.05)))]
        entities += [self._differing(index) for index in range(max(2, round(total * 0.09)))]
        for _ in range(share(total, 0.17)):
            record = self.scheduler.any(self.rng.choice(self.roles.unlinked))
            entities.append(self.builder.only("emias", record, "unlinked"))
        while len(entities) < total:
            record = self.scheduler.any(self._patient())
            entities.append(self.builder.in_sync(record, since=record["starts_at"]))
        return entities

    def _patient(self) -> Citizen:
        return self.rng.choice(self.roles.patients)

    def _plant(self, label: str) -> Citizen:
        """Choose a patient for a test case and label them, but leave `MIN_ORDINARY_PATIENTS` without one."""
        citizen = self._patient()
        if not citizen.planted:
            ordinary = (patient for patient in self.roles.patients if not patient.planted)
            if len(list(islice(ordinary, MIN_ORDINARY_PATIENTS + 1))) <= MIN_ORDINARY_PATIENTS:
                citizen = next(patient for patient in self.roles.patients if patient.planted)
        citizen.planted.append(label)
        return citizen

    def _only_emias(self, citizens: list[Citizen]) -> Entity:
        return self.builder.only("emias", self.scheduler.any(self.rng.choice(citizens)), "one_sided")

    def _only_gosuslugi(self, index: int) -> Entity:
        """Generate a Gosuslugi-only visit at a time without a slot, so that syncing it changes no slot."""
        citizen = self._patient()
        if index % 3 == 0:
            record = self.scheduler.past(citizen, "booked", MIN_PLANTED_AGE_DAYS, 300)
        elif index % 3 == 1:
            record = self.scheduler.past(citizen, "cancelled", MIN_PLANTED_AGE_DAYS, 300)
        else:
            record = self.scheduler.off_grid(citizen, "booked")
        return self.builder.only("gosuslugi", {**record, "booked_by": "portal"}, "one_sided")

    def _differing(self, index: int) -> Entity:
        """Generate a visit with a newer status or comment in one system, or a newer room in EMIAS."""
        rng = self.rng
        citizen = self._patient()
        if index % 2 == 0 and index % 10 != 8:
            status = ("fulfilled", "cancelled", "noshow", "arrived")[index // 2 % 4]
            record = self.scheduler.past(citizen, status, 2, 200)
            stale = {**record, "status": "booked", "cancel_reason": None}
            return self.builder.differing("emias", record, stale)
        if index % 10 == 8:
            record = self.scheduler.closed(citizen)
            return self.builder.differing("emias", record, {**record, "room": "100"})
        stale = self.scheduler.past(citizen, "booked", MIN_PLANTED_AGE_DAYS, 200)
        if index % 6 == 5:
            ahead: System = "emias" if index % 12 == 5 else "gosuslugi"
            stale["comment"], comment = rng.sample(COMMENTS, 2)
            return self.builder.differing(ahead, {**stale, "comment": comment}, stale)
        reason = rng.choice(CANCEL_REASONS)
        record = {**stale, "status": "cancelled", "cancel_reason": reason}
        return self.builder.differing("gosuslugi", record, stale)

    def _conflicts(self) -> list[Entity]:
        """Generate visits that are attended in EMIAS but canceled on Gosuslugi. The attendance stands."""
        entities = []
        for index in range(case_count(self.people, 6)):
            citizen = self._plant("visit-conflict")
            record = self.scheduler.past(
                citizen, ("fulfilled", "arrived")[index % 2], MIN_PLANTED_AGE_DAYS, 200
            )
            entities.append(
                self.builder.differing("emias", record, {**record, "status": "cancelled"}, "overruled")
            )
        return entities

    def _rejected(self) -> list[Entity]:
        """Generate portal bookings for slots that EMIAS has already assigned to another patient.

        The other patient is unlinked, so that visit never reaches Gosuslugi. It is marked as booked by a
        doctor, and the portal visit as booked by the front desk («Регистратура»), so that simulated users
        change neither.
        """
        entities = []
        for _ in range(case_count(self.people, 5)):
            emias_visit = self.scheduler.on_grid(self.rng.choice(self.roles.unlinked))
            if emias_visit is None:
                raise ValueError("this world has no free slot left for a rejected visit")
            emias_visit.update(booked_by="doctor", comment=None)
            self.double_booked.append(emias_visit)
            entities.append(self.builder.only("emias", emias_visit, "unlinked"))
            citizen = self._plant("visit-rejected")
            portal_visit = {**emias_visit, "policy_number": citizen.policy_number, "booked_by": "registry"}
            entities.append(self.builder.only("gosuslugi", portal_visit, "rejected"))
        return entities

    def _invalid(self) -> list[Entity]:
        entities = []
        for system, overlays in INVALID_VALUES.items():
            for overlay in overlays[: case_count(self.people, 2)]:
                record = self.scheduler.past(self._patient(), "fulfilled", MIN_PLANTED_AGE_DAYS, 200)
                entities.append(self.builder.only(system, record, "invalid", overlay))
        return entities


def requests(builder: EntityBuilder, roles: Roles, people: int, part: WorldPart, today: date) -> list[Entity]:
    """Generate about one request per two people. Some have a newer status in EMIAS or are not there yet."""
    rng = builder.rng
    order_ids = iter(
        range(2_300_000_000 + part.seed % 1000 * 1_000_000 + part.number * 10_000, 2_400_000_000 * 100, 13)
    )

    def request(citizens: list[Citizen], *, answered: bool) -> Record:
        return orders.request(rng, next(order_ids), rng.choice(citizens), today, answered=answered)

    total = max(6, round(people * 0.5))
    entities = [
        builder.only("gosuslugi", request(roles.patients, answered=False), "one_sided")
        for _ in range(share(total, 0.1))
    ]
    for _ in range(share(total, 0.1)):
        record = request(roles.patients, answered=True)
        entities.append(builder.differing("emias", record, {**record, "history": record["history"][:-1]}))
    entities += [
        builder.only("emias", request(roles.unlinked, answered=rng.random() < 0.7), "unlinked")
        for _ in range(share(total, 0.12))
    ]
    entities += [
        _invalid_request(builder, request(roles.patients, answered=False), system)
        for system in ("emias", "gosuslugi")
        for _ in range(case_count(people, 2))
    ]
    while len(entities) < total:
        record = request(roles.patients, answered=rng.random() < 0.7)
        entities.append(builder.in_sync(record, since=record["history"][-1]["at"] + timedelta(minutes=1)))
    return entities


def _invalid_request(builder: EntityBuilder, record: Record, system: str) -> Entity:
    """Generate an invalid request dated February 31. It is final, so simulated users do not update it."""
    record["history"].append(
        orders.row(3, record["history"][-1]["at"] + timedelta(hours=5), None, orders.DEPARTMENT)
    )
    if system == "emias":
        return builder.only("emias", record, "invalid", {"submittedAt": f"{INVALID_TIME}+03:00"})
    order = orders.gosuslugi(record)["order"]
    invalid_time = f"{INVALID_TIME}.000+0300"
    rows = [{**order["statuses"][0], "date": invalid_time}, *order["statuses"][1:]]
    order = {**order, "orderDate": invalid_time, "requestDate": invalid_time, "statuses": rows}
    return builder.only("gosuslugi", record, "invalid", {"order": order})
