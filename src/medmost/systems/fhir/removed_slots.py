"""Find the visits whose Slots a schedule edit has removed. A new Slot at their time only appears free."""

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import chain
from urllib.parse import urlencode

import structlog

from medmost.domain.appointments.bookable import Obstacle, Terms, day_at, find_obstacle, local_time
from medmost.domain.appointments.slot_log import MAX_VISIT
from medmost.domain.errors import MedmostError, Unusable
from medmost.domain.record import Doc
from medmost.systems.error_mapping import may_be_rejection
from medmost.systems.fhir.bundles import member
from medmost.systems.fhir.client import UNSUPPORTED, FhirClient
from medmost.systems.fhir.datatypes import UnreadableError, descendants, instant
from medmost.systems.fhir.graph import parse_reference
from medmost.systems.fhir.identifiers import current_identifier, value_of
from medmost.systems.fhir.normalize.closed_actors import closed_periods, last_day_of
from medmost.systems.fhir.normalize.owners import objects
from medmost.systems.fhir.normalize.visit_roles import Role, role_of
from medmost.systems.fhir.read_log import ReadLog, whole_hours
from medmost.systems.http.repeats import immediate_repeats
from medmost.systems.isolation import may_concern_one_record

log = structlog.get_logger()
MAX_CONSULTATION = timedelta(hours=1)
"""A longer visit may be a stay, during which the doctor sees other patients."""
MAX_PAGES = 3
PAGE_SIZE = 100
MAX_VALUES_PER_URL = 40
LATEST_SCHEDULES = 30
"""The number of a doctor's Schedules that are searched for Slots. The read log covers the older ones."""
RETRACTED = "entered-in-error"
DOCTOR_TYPES = ("Practitioner", "PractitionerRole")
_Conditions = Sequence[tuple[str, str]]


class RemovedSlots:
    """The lookups for one reservation, all limited to its doctor. `until` is a monotonic deadline.

    `fetched` contains the resources that this write has already read, and receives further ones.
    """

    def __init__(
        self,
        client: FhirClient,
        read_log: ReadLog,
        systems: Mapping[str, str],
        fetched: dict[str, Doc],
        until: float,
    ) -> None:
        self._systems = systems
        self._client = client
        self._read_log = read_log
        self._until = until
        self._fetched = fetched
        self._roles_by_person: dict[str, list[Doc]] = {}
        self._missing = defaultdict[str, set[str]](set)  # the IDs that a search has not found, by type

    async def obstacles(self, schedules: set[str], start: datetime) -> dict[str, Obstacle | None]:
        """Return why a time cannot be booked in each existing one of these Schedules, by reference."""
        found = await self._targets(_as_references(schedules), "Schedule")
        await self._load_actors([schedule for schedule in found if schedule.get("active") is not False])
        await self._roles(self._references(found, "Practitioner"))
        moment = local_time(start.timestamp())
        return {_reference_to(schedule): find_obstacle(self._terms(schedule), moment) for schedule in found}

    async def _roles(self, people: set[str]) -> list[Doc]:
        """Return the PractitionerRoles of Practitioners. Each person's are searched for only once."""
        new = people - self._roles_by_person.keys()
        found = await self._referrers("PractitionerRole", "practitioner", new)
        for person in new:
            self._roles_by_person[person] = [
                role for role in found if person in self._references(role, "Practitioner")
            ]
        return [role for person in people for role in self._roles_by_person[person]]

    def _terms(self, schedule: Doc) -> Terms:
        resolve = partial(self._resolve, container=schedule)
        room = self._room(schedule)
        owner = resolve(next(iter(self._owners(schedule)), {}))
        # A room with a branch's own OID belongs to that branch, although the parent may manage it.
        is_closed = owner.get("active") is False and self._oid(room) in ("", self._oid(owner))
        return Terms(
            is_clinic_closed=is_closed,
            closed_periods=closed_periods(
                schedule, resolve, lambda person: self._roles_by_person.get(_reference_to(person), [])
            ),
            last_day=last_day_of(schedule.get("planningHorizon")),
        )

    def _room(self, schedule: Doc) -> Doc:
        actors = (self._resolve(reference, schedule) for reference in objects(schedule.get("actor")))
        return next((actor for actor in actors if actor.get("resourceType") == "Location"), {})

    def _owners(self, schedule: Doc) -> list[Doc]:
        """Return the reference to the organization of a Schedule's first Location, if it names one."""
        return objects(self._room(schedule).get("managingOrganization"))

    def _oid(self, resource: Doc) -> str:
        system = self._systems.get(str(resource.get("resourceType")), "")
        today = day_at(self._client.server_time.now().timestamp()).isoformat()
        with suppress(UnreadableError):
            return value_of(current_identifier(resource, system, today) or {})
        return ""

    async def exclude_from(self, slots: list[Doc]) -> list[Doc]:
        """Return the Slots that are neither retracted nor closed at their time. A horizon removes no Slot."""
        schedules = await self._targets(slots, "Schedule")
        await self._load_actors([schedule for schedule in schedules if schedule.get("active") is not False])
        terms = {
            _reference_to(schedule): self._terms(schedule)._replace(last_day="") for schedule in schedules
        }

        def is_closed(slot: Doc) -> bool:
            start = local_time((instant(slot.get("start")) or self._client.server_time.now()).timestamp())
            return any(
                find_obstacle(terms[name], start)
                for name in terms.keys() & self._references(slot, "Schedule")
            )

        return [slot for slot in slots if slot.get("status") != RETRACTED and not is_closed(slot)]

    async def _load_actors(self, schedules: list[Doc]) -> None:
        """Read the resources that can close these Schedules, and the people and places that they imply."""
        actors = [schedule.get("actor") for schedule in schedules]
        posts = [
            *await self._readable(actors, "PractitionerRole"),
            *await self._readable(actors, "HealthcareService"),
        ]
        await self._readable([actors, [post.get("practitioner") for post in posts]], "Practitioner")
        places = [post.get("location") for post in posts if len(objects(post.get("location"))) == 1]
        has_places = all(self._references(entry, "Location") for entry in actors)
        await self._readable(actors if has_places else [actors, places], "Location")
        await self._readable([self._owners(schedule) for schedule in schedules], "Organization")

    async def _readable(self, value: object, type_: str) -> list[Doc]:
        """Like `_targets`, but omit the resources that fail, because an unreadable flag closes nothing."""
        references = self._references(value, type_)
        ids = {name.partition("/")[2] for name in references - self._fetched.keys()} - self._missing[type_]
        try:
            if type_ != "HealthcareService":  # no other request needs access to services
                return await self._targets(value, type_)
            found = await self._client.find_optional(type_, sorted(ids), self._until, self._read_log)
            self._fetched |= {_reference_to(resource): resource for resource in found}
        except MedmostError as error:
            if not may_concern_one_record(error):
                raise
        self._missing[type_] |= ids
        return [self._fetched[name] for name in sorted(references & self._fetched.keys())]

    def _resolve(self, reference: Doc, container: Doc) -> Doc:
        """Return the target of a reference among the resources that this write has read."""
        literal = str(reference.get("reference") or "")
        if (target := parse_reference(literal, self._client.bases)) is not None:
            return self._fetched.get(f"{target.type}/{target.id}", {"resourceType": target.type})
        contained = (
            entry for entry in objects(container.get("contained")) if f"#{entry.get('id')}" == literal
        )
        value = member(reference, "identifier", "value")
        identified = (
            entry
            for entry in self._fetched.values()
            if value and entry.get("resourceType") == reference.get("type", "Practitioner")
            if any(identifier.get("value") == value for identifier in objects(entry.get("identifier")))
        )
        return next(chain(contained, identified), {"resourceType": reference.get("type")})

    async def is_occupied(self, slot: Doc, booking: Doc, is_rival: Callable[[Doc], bool]) -> bool:
        """Return whether a booking of `slot` overlaps a visit to the same doctor that has no valid Slot."""
        start = instant(slot.get("start"))
        end = instant(booking.get("end") or slot.get("end"))
        if start is None or end is None:
            return False
        doctors = await self._doctors(slot, booking)
        since = start - MAX_VISIT
        dates = _between("date", since, end)
        visits = await self._referrers("Appointment", "actor", doctors, dates)
        # A visit may name its doctor only through its Slot.
        others = await self._other_slots(slot, doctors, since, end)
        visits += await self._referrers("Appointment", "slot", others, dates)
        # HAPI finds no visit by a deleted Slot, and other servers reject these searches.
        recorded = await self._read_log.visits_in(others)
        visits += await self._targets(_as_references(recorded), "Appointment")
        rivals = [visit for visit in visits if is_rival(visit) and _overlaps(visit, start, end)]
        own = [visit for visit in rivals if await self._is_with(visit, doctors, slot, others)]
        unreferenced = [visit for visit in own if not visit.get("slot")]
        if unreferenced and await self._occupy(unreferenced, others, start):
            return True
        used = [visit.get("slot") for visit in own]
        valid = await self.exclude_from(await self._targets(used, "Slot"))
        return bool(self._references(used, "Slot") - set(map(_reference_to, valid)))

    async def _occupy(self, visits: list[Doc], other_slots: set[str], start: datetime) -> bool:
        """Return whether visits without a Slot occupy `start`. For a stay, a removed Slot was busy."""
        if not all(map(_may_be_stay, visits)):
            return True
        names = await self._read_log.busy_at(other_slots, start)
        stored = await self._targets(_as_references(names), "Slot")
        return bool(names - {_reference_to(slot) for slot in stored if slot.get("status") != RETRACTED})

    async def visits_of(self, cards: Sequence[str], since: datetime) -> list[Doc]:
        """Return the Appointments of these Patients that start at `since` or later."""
        patients = {f"Patient/{id_}" for id_ in cards}
        found = await self._referrers("Appointment", "patient", patients, [("date", f"ge{_utc(since)}")])
        return [visit for visit in found if (instant(visit.get("start")) or since) > since]

    async def _past_doctors(self, slot: Doc) -> set[str]:
        """Return the references to everybody who has had a Slot's Schedule, in person or in a role."""
        actors = await self._read_log.doctors_of(self._references(slot, "Schedule"))
        return actors | await self._people(_as_references(actors))

    async def _is_with(self, visit: Doc, doctors: set[str], slot: Doc, other_slots: set[str]) -> bool:
        """Return whether a visit is the doctor's, by its attending doctors or else by its Slots."""
        attending = _actors(visit, Role.ATTENDING)
        people = await self._people(attending)
        named = people | self._references(attending, "PractitionerRole")
        if doctors & named:
            return True
        is_person = any(doctor.startswith("Practitioner/") for doctor in doctors)
        assists = doctors & self._references(_actors(visit, Role.SECONDARY), *DOCTOR_TYPES)
        is_colleagues = people and is_person and not assists
        # A substitute takes over a Schedule, and its visits still name the doctor who had it.
        if is_colleagues and not named & await self._past_doctors(slot):
            return False
        used = other_slots & self._references(visit.get("slot"), "Slot")
        recorded = await self._read_log.schedules_with(used)
        # The log also has the Schedules in which the doctor only substituted for a while.
        foreign = {
            _reference_to(schedule)
            for schedule in await self._targets([{"reference": name} for __, name in recorded], "Schedule")
            if doctors.isdisjoint(self._references(schedule.get("actor"), *DOCTOR_TYPES))
        } - self._references(slot, "Schedule")
        return bool(used - {name for name, schedule in recorded if schedule in foreign})

    async def _people(self, actors: object) -> set[str]:
        return self._references([actors, await self._targets(actors, "PractitionerRole")], "Practitioner")

    async def _doctors(self, slot: Doc, booking: Doc) -> set[str]:
        """Return the references to the doctor as a Practitioner and in each PractitionerRole."""
        actors = [schedule.get("actor") for schedule in await self._targets(slot, "Schedule")]
        actors.append(booking.get("participant"))
        people = await self._people(actors)
        roles = await self._roles(people)
        return self._references(actors, *DOCTOR_TYPES) | people | set(map(_reference_to, roles))

    async def _other_slots(self, slot: Doc, doctors: set[str], since: datetime, end: datetime) -> set[str]:
        """Return the doctor's Slots in a period that may be removed. No search finds the deleted ones."""
        schedules = self._references(slot, "Schedule")
        schedules |= set(map(_reference_to, await self._referrers("Schedule", "actor", doctors)))
        hours = _between("start", *whole_hours(since, end))
        listed = await self._referrers("Slot", "schedule", schedules, hours)
        schedules |= await self._read_log.schedules_of(doctors, since, end)
        known = await self._read_log.slots_in(schedules, since, end) | set(map(_reference_to, listed))
        return known - set(map(_reference_to, await self.exclude_from(listed)))

    async def _targets(self, value: object, type_: str) -> list[Doc]:
        """Return the existing resources of a type that a value refers to."""
        references = self._references(value, type_)
        ids = {reference.partition("/")[2] for reference in references - self._fetched.keys()}
        ids -= self._missing[type_]
        self._missing[type_] |= ids - {
            str(entry.get("id")) for entry in await self._search(type_, "_id", ids)
        }
        return [self._fetched[key] for key in sorted(references & self._fetched.keys())]

    async def _referrers(
        self, type_: str, name: str, targets: set[str], conditions: _Conditions = ()
    ) -> list[Doc]:
        """Return the resources that refer to a target. The server may ignore any of the parameters."""
        found = await self._search(type_, name, targets, conditions)
        types = {target.partition("/")[0] for target in targets}
        return [resource for resource in found if targets & self._references(resource, *types)]

    async def _search(
        self, type_: str, name: str, values: set[str], conditions: _Conditions = ()
    ) -> list[Doc]:
        capabilities = await self._client.capabilities(self._until)
        if type_ in self._client.unavailable or not capabilities.has_type(type_):
            return []
        ordered = sorted(values)
        found: list[Doc] = []
        for offset in range(0, len(ordered), MAX_VALUES_PER_URL):
            found += await self._pages(type_, name, ordered[offset : offset + MAX_VALUES_PER_URL], conditions)
        self._fetched |= {_reference_to(resource): resource for resource in found}
        return found

    async def _pages(self, type_: str, name: str, values: list[str], conditions: _Conditions) -> list[Doc]:
        is_latest_only = (type_, name) == ("Schedule", "actor")  # some clinics add a Schedule for each day
        paging = (
            {"_sort": "-_lastUpdated", "_count": str(LATEST_SCHEDULES)}
            if is_latest_only
            else {"_count": str(PAGE_SIZE)}
        )
        parameters = [(name, ",".join(values)), *conditions, *paging.items()]
        link = "?" + urlencode(parameters)
        found: list[Doc] = []
        try:
            for __ in range(MAX_PAGES):
                # Otherwise, these searches would fail more bookings on an unreliable server.
                with immediate_repeats():
                    page = await self._client.follow(link, f"/{type_}", self._until, UNSUPPORTED)
                found += page.resources(type_)
                if page.next is None or (is_latest_only and len(found) >= LATEST_SCHEDULES):
                    break
                link = page.next
        except MedmostError as error:
            # Any failure of the search by patient is ignored, because it protects no other patient's time.
            if isinstance(error, Unusable) or not (name == "patient" or may_be_rejection(error)):
                raise
            log.warning(
                "a FHIR search for other visits failed, booking without it",
                search=f"{type_}?{name}",
                code=error.code,
            )
        return found

    def _references(self, value: object, *types: str) -> set[str]:
        literals = (str(entry.get("reference")) for __, entry in descendants(value))
        targets = (parse_reference(literal, self._client.bases) for literal in literals)
        return {f"{target.type}/{target.id}" for target in targets if target and target.type in types}


def _reference_to(resource: Doc) -> str:
    return f"{resource.get('resourceType')}/{resource.get('id')}"


def _as_references(names: set[str]) -> list[Doc]:
    return [{"reference": name} for name in names]


def _actors(visit: Doc, role: Role) -> list[object]:
    """Return the actors in a role who have not declined. An unreadable role counts as attending."""
    actors: list[object] = []
    for participant in objects(visit.get("participant")):
        stated = Role.ATTENDING
        with suppress(UnreadableError):
            stated = role_of(participant)
        if stated is role and participant.get("status") != "declined":
            actors.append(participant.get("actor"))
    return actors


def _between(name: str, since: datetime, end: datetime) -> _Conditions:
    return [(name, f"ge{_utc(since)}"), (name, f"lt{_utc(end)}")]


def _utc(moment: datetime) -> str:
    return f"{moment.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}"


def _may_be_stay(visit: Doc) -> bool:
    start = instant(visit.get("start"))
    end = instant(visit.get("end"))
    return start is not None and end is not None and end - start > MAX_CONSULTATION


def _overlaps(visit: Doc, start: datetime, end: datetime) -> bool:
    own_start = instant(visit.get("start"))
    if own_start is None or own_start >= end:
        return False
    return own_start >= start or (instant(visit.get("end")) or own_start) > start
