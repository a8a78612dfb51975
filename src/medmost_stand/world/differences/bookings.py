"""Planted differences in visits and requests, the two collections that are synchronized both ways."""

from __future__ import annotations

from itertools import islice

from datetime import date, timedelta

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

    def __init__(self, maker: EntityBuilder, registry: VisitScheduler, cast: Roles, people: int) -> None:
        self.maker = maker
        self.rng = maker.rng
        self.registry = registry
        self.cast = cast
        self.people = people
        self.double_booked: list[Record] = []
        """The EMIAS visits whose slots were also booked on Gosuslugi by another patient."""

    def entities(self) -> list[Entity]:
        """Generate about 1.2 visits per person. Visits without a planted difference are in sync."""
        total = round(self.people * 1.2)
        entities = self._rejected() + self._conflicts() + self._invalid()
        entities += [self._only_emias(self.cast.patients) for _ in range(share(total, 0.05))]
        entities += [self._only_emias(self.cast.newcomers) for _ in range(share(total, 0.03))]
        entities += [self._only_gosuslugi(index) for index in range(max(2, round(total * 0.05)))]
        entities += [self._differing(index) for index in range(max(2, round(total * 0.09)))]
        for _ in range(share(total, 0.17)):
            record = self.registry.any(self.rng.choice(self.cast.unlinked))
            entities.append(self.maker.only("emias", record, "unlinked"))
        while len(entities) < total:
            record = self.registry.any(self._patient())
            entities.append(self.maker.in_sync(record, since=record["starts_at"]))
        return entities

    def _patient(self) -> Citizen:
        return self.rng.choice(self.cast.patients)

    def _plant(self, label: str) -> Citizen:
        """Choose a patient for a test case and label them, but leave `MIN_ORDINARY_PATIENTS` without one."""
        citizen = self._patient()
        if not citizen.planted:
            ordinary = (patient for patient in self.cast.patients if not patient.planted)
            if len(list(islice(ordinary, MIN_ORDINARY_PATIENTS + 1))) <= MIN_ORDINARY_PATIENTS:
                citizen = next(patient for patient in self.cast.patients if patient.planted)
        citizen.planted.append(label)
        return citizen

    def _only_emias(self, citizens: list[Citizen]) -> Entity:
        return self.maker.only("emias", self.registry.any(self.rng.choice(citizens)), "one_sided")

    def _only_gosuslugi(self, index: int) -> Entity:
        """Generate a Gosuslugi-only visit at a time without a slot, so that syncing it changes no slot."""
        citizen = self._patient()
        if index % 3 == 0:
            record = self.registry.past(citizen, "booked", MIN_PLANTED_AGE_DAYS, 300)
        elif index % 3 == 1:
            record = self.registry.past(citizen, "cancelled", MIN_PLANTED_AGE_DAYS, 300)
        else:
            record = self.registry.off_grid(citizen, "booked")
        return self.maker.only("gosuslugi", {**record, "booked_by": "portal"}, "one_sided")

    def _differing(self, index: int) -> Entity:
        """Generate a visit with a newer status or comment in one system, or a newer room in EMIAS."""
        rng, citizen = self.rng, self._patient()
        if index % 2 == 0 and index % 10 != 8:
            status = ("fulfilled", "cancelled", "noshow", "arrived")[index // 2 % 4]
            record = self.registry.past(citizen, status, 2, 200)
            stale = {**record, "status": "booked", "cancel_reason": None}
            return self.maker.differing("emias", record, stale)
        if index % 10 == 8:
            record = self.registry.closed(citizen)
            return self.maker.differing("emias", record, {**record, "room": "100"})
        stale = self.registry.past(citizen, "booked", MIN_PLANTED_AGE_DAYS, 200)
        if index % 6 == 5:
            ahead: System = "emias" if index % 12 == 5 else "gosuslugi"
            stale["comment"], comment = rng.sample(COMMENTS, 2)
            return self.maker.differing(ahead, {**stale, "comment": comment}, stale)
        reason = rng.choice(CANCEL_REASONS)
        record = {**stale, "status": "cancelled", "cancel_reason": reason}
        return self.maker.differing("gosuslugi", record, stale)

    def _conflicts(self) -> list[Entity]:
        """Generate conflicts for manual review: attended in EMIAS, but canceled on Gosuslugi."""
        entities = []
        for index in range(case_count(self.people, 6)):
            citizen = self._plant("visit-conflict")
            record = self.registry.past(
                citizen, ("fulfilled", "arrived")[index % 2], MIN_PLANTED_AGE_DAYS, 200
            )
            entities.append(
                self.maker.differing("emias", record, {**record, "status": "cancelled"}, "conflict")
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
            emias_visit = self.registry.on_grid(self.rng.choice(self.cast.unlinked))
            if emias_visit is None:
                raise ValueError("this world has no free slot left for a rejected visit")
            emias_visit.update(booked_by="doctor", comment=None)
            self.double_booked.append(emias_visit)
            entities.append(self.maker.only("emias", emias_visit, "unlinked"))
            citizen = self._plant("visit-rejected")
            portal_visit = {**emias_visit, "policy_number": citizen.policy_number, "booked_by": "registry"}
            entities.append(self.maker.only("gosuslugi", portal_visit, "rejected"))
        return entities

    def _invalid(self) -> list[Entity]:
        entities = []
        for system, overlays in INVALID_VALUES.items():
            for overlay in overlays[: case_count(self.people, 2)]:
                record = self.registry.past(self._patient(), "fulfilled", MIN_PLANTED_AGE_DAYS, 200)
                entities.append(self.maker.only(system, record, "invalid", overlay))
        return entities


def requests(maker: EntityBuilder, cast: Roles, people: int, part: WorldPart, today: date) -> list[Entity]:
    """Generate about one request per two people. Some have a newer status in EMIAS or are not there yet."""
    rng = maker.rng
    order_ids = iter(
        range(2_300_000_000 + part.seed % 1000 * 1_000_000 + part.number * 10_000, 2_400_000_000 * 100, 13)
    )

    def request(citizens: list[Citizen], *, answered: bool) -> Record:
        return orders.request(rng, next(order_ids), rng.choice(citizens), today, answered=answered)

    total = max(6, round(people * 0.5))
    entities = [
        maker.only("gosuslugi", request(cast.patients, answered=False), "one_sided")
        for _ in range(share(total, 0.1))
    ]
    for _ in range(share(total, 0.1)):
        record = request(cast.patients, answered=True)
        entities.append(maker.differing("emias", record, {**record, "history": record["history"][:-1]}))
    entities += [
        maker.only("emias", request(cast.unlinked, answered=rng.random() < 0.7), "unlinked")
        for _ in range(share(total, 0.12))
    ]
    entities += [
        _invalid_request(maker, request(cast.patients, answered=False), system)
        for system in ("emias", "gosuslugi")
        for _ in range(case_count(people, 2))
    ]
    while len(entities) < total:
        record = request(cast.patients, answered=rng.random() < 0.7)
        entities.append(maker.in_sync(record, since=record["history"][-1]["at"] + timedelta(minutes=1)))
    return entities


def _invalid_request(maker: EntityBuilder, record: Record, system: str) -> Entity:
    """Generate an invalid request dated February 31. It is final, so simulated users do not update it."""
    record["history"].append(
        orders.row(3, record["history"][-1]["at"] + timedelta(hours=5), None, orders.DEPARTMENT)
    )
    if system == "emias":
        return maker.only("emias", record, "invalid", {"submittedAt": f"{INVALID_TIME}+03:00"})
    order = orders.gosuslugi(record)["order"]
    invalid_time = f"{INVALID_TIME}.000+0300"
    rows = [{**order["statuses"][0], "date": invalid_time}, *order["statuses"][1:]]
    order = {**order, "orderDate": invalid_time, "requestDate": invalid_time, "statuses": rows}
    return maker.only("gosuslugi", record, "invalid", {"order": order})
