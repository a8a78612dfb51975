"""Reserve and release the Slot of an Appointment. A plain FHIR server does not prevent double booking.

A Slot that changes by a request of its own is marked as `UNCONFIRMED` before its Appointment is written. The
mark is a durable record of the intent, from which `finish` completes the work after any interruption.
"""

from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from datetime import timedelta
from functools import partial

from medmost.domain.appointments.bookable import Obstacle
from medmost.domain.appointments.slot_log import expiry
from medmost.domain.errors import Refused, Stale
from medmost.domain.record import Doc, Side
from medmost.systems.error_mapping import RemoteError, rejection_error, retry_later_error
from medmost.systems.fhir.bundles import member
from medmost.systems.fhir.client import PER_REQUEST, FhirClient
from medmost.systems.fhir.datatypes import descendants, instant
from medmost.systems.fhir.graph import Target, parse_reference
from medmost.systems.fhir.normalize.directory import is_set_aside
from medmost.systems.fhir.read_log import LoggedSlot, ReadLog
from medmost.systems.fhir.removed_slots import DOCTOR_TYPES, RETRACTED, RemovedSlots
from medmost.translation import gettext as _

RESERVATION = "urn:medmost:booking"
"""The identifier system that marks a reserved Slot, so that a retry recognizes its own reservation."""
UNCONFIRMED = "urn:medmost:unconfirmed"
BOOKING = "booking"
RELEASE = "release"
GRACE = timedelta(minutes=5)
"""A request to write the Appointment may still be in flight this long after its Slot was marked."""
OCCUPYING = frozenset({"pending", "booked", "arrived", "checked-in", "fulfilled"})
UPCOMING = frozenset({"booked", "arrived", "checked-in"})
VACATED = frozenset({"cancelled", "entered-in-error"})
MAX_ATTEMPTS = 3

Update = Callable[[Doc, float], Awaitable[object]]
"""Updates a resource on the condition that it still has the version in its `meta`."""


class Slots:
    def __init__(self, client: FhirClient, update: Update, log: ReadLog, systems: Mapping[str, str]) -> None:
        self._systems = systems
        self._client = client
        self._update = update
        self._log = log
        self._expects_slots = True  # as in the last booking; decides only which search is sent first

    async def record(self, resources: list[Doc]) -> None:
        """Record the Schedules and statuses of normalized Slots, and the doctors of normalized Schedules."""
        await self._log.add_slots_of(self._schedule_names([slot.get("schedule") for slot in resources]))
        # The visit of a reservation always refers to its Slot, so only staff's Slots count as busy.
        slots = [
            LoggedSlot(
                f"Slot/{slot.get('id')}",
                f"Schedule/{schedule.id}",
                start,
                expires_at,
                is_busy=slot.get("status") == "busy" and not _mark(slot, RESERVATION),
            )
            for slot in resources
            for schedule in self._targets(slot.get("schedule"), "Schedule")
            if (start := instant(slot.get("start"))) and (expires_at := self._expiry(slot))
        ]
        await self._log.add_slots(slots)
        actors = [
            (f"Schedule/{schedule.get('id')}", f"{type_}/{doctor.id}")
            for schedule in resources
            for type_ in DOCTOR_TYPES
            for doctor in self._targets(schedule.get("actor"), type_)
        ]
        await self._log.add_schedules(actors)

    async def record_visits(self, appointments: list[Doc]) -> None:
        """Record the Slots of the normalized Appointments that have not ended."""
        visits = {
            (f"Appointment/{appointment.get('id')}", f"Slot/{slot.id}"): expires_at
            for appointment in appointments
            if not self._has_ended(appointment) and (expires_at := self._expiry(appointment))
            for slot in self._targets(appointment.get("slot"), "Slot")
        }
        await self._log.add_visits(visits)

    def _expiry(self, resource: Doc) -> float | None:
        """Return when the log's entries about a Slot or a visit expire, or None if they already have."""
        times = [time.timestamp() for name in ("start", "end") if (time := instant(resource.get(name)))]
        expires_at = expiry(max(times, default=0.0))
        return expires_at if expires_at > self._client.server_time.now().timestamp() else None

    def _schedule_names(self, references: object) -> set[str]:
        """Return the literal references and the business identifiers, which outlast a deleted Schedule."""
        typed = (entry for __, entry in descendants(references) if entry.get("type") == "Schedule")
        values = {str(value) for entry in typed if (value := member(entry, "identifier", "value"))}
        return values | {f"Schedule/{target.id}" for target in self._targets(references, "Schedule")}

    async def _choose(
        self, appointment: Doc, schedules: set[str], owner: str, fetched: dict[str, Doc], until: float
    ) -> Doc | None:
        """Return the appointment's Slot as it must be stored, or None if there is no Slot at that time.

        `owner` identifies the booking. Raises `Refused` with the meaning `slot_taken` if no Slot is free,
        and without a meaning if the time cannot be booked or the appointment is longer than the free Slots.
        """
        removed = RemovedSlots(self._client, self._log, self._systems, fetched, until)
        slots = await self._bookable(
            appointment, await self._candidates(appointment, schedules, until), removed
        )
        if not slots:
            return None
        taken = await self._taken([slot["id"] for slot in slots], appointment, owner, until)
        usable = [slot for slot in slots if slot["id"] not in taken]
        occupied = {target.id for target in self._targets(appointment.get("slot"), "Slot")}
        busy = [slot for slot in usable if slot.get("status") == "busy"]
        own = [slot for slot in busy if _mark(slot, RESERVATION) == owner or slot["id"] in occupied]
        free = [slot for slot in usable if slot.get("status") == "free"]
        available = own + [slot for slot in free if slot["id"] in occupied or not is_set_aside(slot)]
        if fitting := [slot for slot in available if _fits(appointment, slot)]:
            is_rival = partial(_is_rival, appointment=appointment, owner=owner)
            if await removed.is_occupied(fitting[0], appointment, is_rival):
                raise self._taken_error()
            return _marked(freed(fitting[0]), RESERVATION, owner) | {"status": "busy"}
        if available:
            raise self._misfit_error()
        raise self._taken_error()

    async def _bookable(self, appointment: Doc, slots: list[Doc], removed: RemovedSlots) -> list[Doc]:
        """Return the Slots whose time can be booked. Raise `Refused` if none of the Schedules allows it."""
        slots = [slot for slot in slots if slot.get("status") != RETRACTED]
        sources = [slot.get("schedule") for slot in slots] or appointment.get("supportingInformation")
        names = {f"Schedule/{target.id}" for target in self._targets(sources, "Schedule")}
        start = instant(appointment.get("start"))
        obstacles = await removed.obstacles(names, start) if start else {}
        closed = {name.partition("/")[2]: obstacle for name, obstacle in obstacles.items() if obstacle}
        if closed and len(closed) == len(names) and not self._has_ended(appointment):
            raise self._closed_error(min(closed.values()))
        return [slot for slot in slots if not self._is_in(slot, set(closed))]

    async def reserve(
        self, appointment: Doc, owner: str, fetched: dict[str, Doc], until: float, *, is_move: bool
    ) -> Doc | None:
        """Reserve and return the appointment's Slot, or return None if it needs none."""
        if is_move and await self._is_joint(appointment, until):
            reason = _("The visit also needs the time of another doctor or a device").ru
            raise rejection_error(self._side, RemoteError("joint-visit", reason))
        schedules = await self._schedules(appointment, fetched, until)
        if not self._expects_slots and await self._uses_slots(appointment, schedules, until) is False:
            await self._bookable(
                appointment, [], RemovedSlots(self._client, self._log, self._systems, fetched, until)
            )
            return None
        if slot := await self._reserve(appointment, schedules, owner, fetched, until):
            self._expects_slots = True
            return slot
        is_required = is_move or not self._has_ended(appointment)
        if is_required and await self._uses_slots(appointment, schedules, until):
            raise self._misfit_error() if is_move else self._taken_error()
        self._expects_slots = False
        return None

    async def _reserve(
        self, appointment: Doc, schedules: set[str], owner: str, fetched: dict[str, Doc], until: float
    ) -> Doc | None:
        """Store and return the result of `_choose`."""
        for __ in range(MAX_ATTEMPTS):
            if (slot := await self._choose(appointment, schedules, owner, fetched, until)) is None:
                return None
            # Servers ignore an update without changes, so the time makes a retry renew the reservation.
            period = {"start": self._client.server_time.now().isoformat(timespec="seconds")}
            with suppress(Stale):
                await self._update(_marked(slot, UNCONFIRMED, BOOKING, period=period), until)
                fetched[f"Slot/{slot['id']}"] = slot
                return slot
            fetched.clear()  # staff may be editing the schedule
        raise retry_later_error(self._side, None)

    async def _is_joint(self, appointment: Doc, until: float) -> bool:
        """Return whether a visit has Slots in several Schedules. A move reserves only one Slot."""
        ids = sorted({target.id for target in self._targets(appointment.get("slot"), "Slot")})
        if len(ids) < 2:
            return False
        slots = [(await self._client.read("Slot", id_, until))[0] or {} for id_ in ids]
        schedules = self._targets([slot.get("schedule") for slot in slots], "Schedule")
        return len({target.id for target in schedules}) > 1

    def _has_ended(self, appointment: Doc) -> bool:
        """Return whether a visit is history, as in a migration. Clinics purge their past Slots."""
        end = instant(appointment.get("end") or appointment.get("start"))
        return end is not None and end < self._client.server_time.now()

    async def _uses_slots(self, appointment: Doc, schedules: set[str], until: float) -> bool | None:
        """Return whether a visit or its Schedules have had Slots, or None if the search is inconclusive."""
        if "Slot" in self._client.unavailable:
            return False
        if self._targets(appointment.get("slot"), "Slot"):
            return True
        names = self._schedule_names(appointment.get("supportingInformation"))
        if await self._log.has_slots_of(names | {f"Schedule/{id_}" for id_ in schedules}):
            return True
        if not schedules:
            return False
        try:
            page = await self._client.page("/Slot", {"schedule": _references(schedules), "_count": 1}, until)
        except Refused:  # access control denies the first Slot, but the requested one may be readable
            return True
        slots = page.resources("Slot")
        if any(self._is_in(slot, schedules) for slot in slots):
            return True
        return None if slots or page.next else False  # a server can ignore `schedule`

    def _taken_error(self) -> Refused:
        reason = _("The slot is already taken").ru
        return rejection_error(self._side, RemoteError("slot-taken", reason, means="slot_taken"))

    def _closed_error(self, obstacle: Obstacle) -> Refused:
        reason = _("The schedule takes no bookings for this day").ru
        return rejection_error(self._side, RemoteError(obstacle.value, reason))

    def _misfit_error(self) -> Refused:
        reason = _("The visit does not fit into one slot of the schedule").ru
        return rejection_error(self._side, RemoteError("slot-misfit", reason))

    async def held_by(self, appointment: Doc, owner: str, until: float) -> list[Doc]:
        """Return the busy Slots that an appointment references and that no other booking uses."""
        ids = [target.id for target in self._targets(appointment.get("slot"), "Slot")]
        slots = [(await self._client.read("Slot", id_, until))[0] for id_ in ids]
        taken = await self._taken(ids, appointment, owner, until) if ids else set()
        return [
            slot
            for slot in slots
            if slot
            and slot.get("status") == "busy"
            and slot["id"] not in taken
            and _mark(slot, RESERVATION) in ("", owner)
        ]

    async def announce_release(self, appointment: Doc, owner: str, until: float) -> None:
        """Mark the Slots that must be freed once the appointment no longer uses them."""
        with suppress(Refused):  # a cancellation must reach the clinic even if the Slot is read-only
            for slot in await self.held_by(appointment, owner, until):
                await self._update(_marked(slot, UNCONFIRMED, RELEASE), until)

    async def release(self, appointment: Doc, owner: str, until: float) -> None:
        for slot in await self.held_by(appointment, owner, until):
            await self._update(freed(slot), until)

    async def restore(self, slot: Doc, until: float) -> None:
        """Undo the release of `slot`, unless another booking has taken it since."""
        current, __ = await self._client.read("Slot", str(slot["id"]), until)
        if current is not None and current.get("status") == "free":
            with suppress(Stale):
                await self._update(slot | {"meta": current["meta"]}, until)

    async def finish(self, until: Callable[[], float]) -> list[str]:
        """Free or confirm a page of unconfirmed Slots, and return the IDs of the freed ones."""
        marks = f"{UNCONFIRMED}|{BOOKING},{UNCONFIRMED}|{RELEASE}"
        parameters = {"identifier": marks, "_sort": "_lastUpdated", "_count": 200}
        page = await self._client.page("/Slot", parameters, until())
        slots = [slot for slot in page.resources("Slot") if _mark(slot, UNCONFIRMED)]
        expired = [slot for slot in slots if self._is_expired(slot)]
        leaked = await self.leaked(slots)
        freed_ids = []
        for slot in slots:
            with suppress(Stale, Refused):  # the mark remains for the next attempt
                if slot in leaked:
                    await self._update(freed(slot), until())
                    freed_ids.append(slot["id"])
                elif slot in expired:
                    await self._update(_marked(slot, UNCONFIRMED, None), until())
        return freed_ids

    async def leaked(self, slots: list[Doc]) -> list[Doc]:
        """Return the Slots that medmost keeps busy although no Appointment uses them."""
        candidates = [
            slot
            for slot in slots
            if slot.get("status") == "busy"
            and (_mark(slot, UNCONFIRMED) == RELEASE or (_mark(slot, RESERVATION) and self._is_expired(slot)))
        ]
        references = [f"Slot/{slot['id']}" for slot in candidates]
        used = {
            target.id
            for appointment in await self._client.search_any("Appointment", "slot", references, PER_REQUEST)
            if appointment.get("status") not in VACATED
            for target in self._targets(appointment.get("slot"), "Slot")
        }
        return [slot for slot in candidates if slot["id"] not in used]

    def _is_expired(self, slot: Doc) -> bool:
        changed = instant(member(slot, "meta", "lastUpdated"))
        now = self._client.last_date or self._client.server_time.now()
        return changed is not None and now - changed > GRACE

    @property
    def _side(self) -> Side:
        return self._client.side

    async def _schedules(self, appointment: Doc, fetched: dict[str, Doc], until: float) -> set[str]:
        """Return the ID of the appointment's Schedule, or else those of its doctor's Schedules."""
        schedules = {
            target.id for target in self._targets(appointment.get("supportingInformation"), "Schedule")
        }
        doctors = {target.id for target in self._targets(appointment.get("participant"), "Practitioner")}
        if not schedules and doctors:
            actors = [f"Practitioner/{id_}" for id_ in sorted(doctors)]
            found = await self._client.search_any("Schedule", "actor", actors, until)
            fetched.update({f"Schedule/{schedule.get('id')}": schedule for schedule in found})
            schedules = {
                str(schedule["id"])
                for schedule in found
                if doctors & {target.id for target in self._targets(schedule.get("actor"), "Practitioner")}
            }
        return schedules

    def _is_in(self, slot: Doc, schedules: set[str]) -> bool:
        return any(target.id in schedules for target in self._targets(slot.get("schedule"), "Schedule"))

    async def _candidates(self, appointment: Doc, schedules: set[str], until: float) -> list[Doc]:
        """Return the Slots at the appointment's start."""
        start = instant(appointment.get("start"))
        if start is None or not schedules:
            return []
        parameters = {"schedule": _references(schedules), "start": appointment["start"]}
        return [
            slot
            for slot in await self._client.search("Slot", parameters, until)
            if instant(slot.get("start")) == start and self._is_in(slot, schedules)
        ]

    async def _taken(self, ids: list[str], appointment: Doc, owner: str, until: float) -> set[str]:
        """Return the Slots among `ids` that other appointments use, whatever the Slots' own status is."""
        parameters = {"slot": ",".join(f"Slot/{id_}" for id_ in ids)}
        if "start" in appointment:  # limits the result if the server ignores `slot`
            parameters["date"] = appointment["start"]
        return {
            target.id
            for other in await self._client.search("Appointment", parameters, until)
            if _is_rival(other, appointment, owner)
            for target in self._targets(other.get("slot"), "Slot")
        }

    def _targets(self, value: object, type_: str) -> list[Target]:
        references = (str(entry.get("reference")) for __, entry in descendants(value))
        targets = (parse_reference(reference, self._client.bases) for reference in references)
        return [target for target in targets if target is not None and target.type == type_]


def _is_rival(other: Doc, appointment: Doc, owner: str) -> bool:
    """Return whether `other` is an active visit, and not the booking itself."""
    has_owner = any(entry.get("value") == owner for __, entry in descendants(other.get("identifier")))
    return other.get("status") in OCCUPYING and other.get("id") != appointment.get("id") and not has_owner


def _references(schedules: set[str]) -> str:
    return ",".join(f"Schedule/{id_}" for id_ in sorted(schedules))


def _fits(appointment: Doc, slot: Doc) -> bool:
    """Return whether an appointment ends with its Slot or earlier. Some Slots end at the 59th second."""
    end, limit = (instant(resource.get("end")) for resource in (appointment, slot))
    return end is None or limit is None or end - limit < timedelta(minutes=1)


def freed(slot: Doc) -> Doc:
    return _marked(_marked(slot, RESERVATION, None), UNCONFIRMED, None) | {"status": "free"}


def _mark(slot: Doc, system: str) -> str:
    marks = (entry for entry in slot.get("identifier") or () if member(entry, "system") == system)
    return next((str(mark.get("value")) for mark in marks), "")


def _marked(slot: Doc, system: str, value: str | None, **members: Doc) -> Doc:
    """Return the Slot with the identifier of this system replaced, or removed if `value` is None."""
    identifiers = [entry for entry in slot.get("identifier") or () if member(entry, "system") != system]
    identifiers += [{"system": system, "value": value, **members}] if value else []
    others = {name: content for name, content in slot.items() if name != "identifier"}
    return others | ({"identifier": identifiers} if identifiers else {})
