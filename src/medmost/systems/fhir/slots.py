"""Reserve and release the Slot of an Appointment. A plain FHIR server does not prevent double booking."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from medmost.domain.errors import Stale
from medmost.domain.record import Doc, Side
from medmost.systems.error_mapping import RemoteError, rejection_error, retry_later_error
from medmost.systems.fhir.client import FhirClient, member
from medmost.systems.fhir.datatypes import descendants, instant
from medmost.systems.fhir.graph import Target, parse_reference
from medmost.translation import gettext as _

RESERVATION = "urn:medmost:booking"
"""The identifier system that marks a reserved Slot, so that a retry recognizes its own reservation."""
OCCUPYING = frozenset({"pending", "booked", "arrived", "checked-in", "fulfilled"})
UPCOMING = frozenset({"booked", "arrived", "checked-in"})
MAX_ATTEMPTS = 3

Update = Callable[[Doc, float], Awaitable[object]]
"""Updates a resource on the condition that it still has the version in its `meta`."""


class Slots:
    def __init__(self, client: FhirClient, update: Update) -> None:
        self._client, self._update = client, update

    async def reserve(self, appointment: Doc, owner: str, until: float) -> Doc | None:
        """Mark the appointment's Slot as busy and return it, or return None if there is no Slot at that time.

        `owner` identifies the booking. Raises `Refused` with the meaning `slot_taken` if no Slot is free.
        """
        for __ in range(MAX_ATTEMPTS):
            slots = await self._candidates(appointment, until)
            if not slots:
                return None
            taken = await self._taken(appointment, owner, until)
            usable = [slot for slot in slots if slot["id"] not in taken]
            if own := [slot for slot in usable if slot.get("status") == "busy" and _owner(slot) == owner]:
                return own[0]
            slot = next((slot for slot in usable if slot.get("status") == "free"), None)
            if slot is None:
                raise rejection_error(
                    self._side,
                    RemoteError("slot-taken", _("The slot is already taken").ru, means="slot_taken"),
                )
            identifiers = [*_other_identifiers(slot), {"system": RESERVATION, "value": owner}]
            try:
                await self._update(slot | {"status": "busy", "identifier": identifiers}, until)
            except Stale:
                continue
            return slot
        raise retry_later_error(self._side, None)

    async def release(self, appointment: Doc, owner: str, until: float) -> None:
        """Free the busy Slots that an appointment referenced, unless another booking uses them."""
        targets = self._targets(appointment.get("slot"), "Slot")
        taken = await self._taken(appointment, owner, until) if targets else set()
        for target in targets:
            slot, __ = await self._client.read("Slot", target.id, until)
            if (
                slot
                and slot.get("status") == "busy"
                and target.id not in taken
                and _owner(slot) in ("", owner)
            ):
                freed = {name: value for name, value in slot.items() if name != "identifier"}
                others = _other_identifiers(slot)
                await self._update(
                    freed | {"status": "free"} | ({"identifier": others} if others else {}), until
                )

    @property
    def _side(self) -> Side:
        return self._client.side

    async def _candidates(self, appointment: Doc, until: float) -> list[Doc]:
        """Return the Slots at the appointment's start in its Schedule, or else in its doctor's Schedules."""
        start = instant(appointment.get("start"))
        schedules = {
            target.id for target in self._targets(appointment.get("supportingInformation"), "Schedule")
        }
        doctors = {target.id for target in self._targets(appointment.get("participant"), "Practitioner")}
        if not schedules and doctors:
            actors = [f"Practitioner/{id_}" for id_ in sorted(doctors)]
            schedules = {
                str(schedule["id"])
                for schedule in await self._client.search_any("Schedule", "actor", actors, until)
                if doctors & {target.id for target in self._targets(schedule.get("actor"), "Practitioner")}
            }
        if start is None or not schedules:
            return []
        parameters = {
            "schedule": ",".join(f"Schedule/{id_}" for id_ in sorted(schedules)),
            "start": appointment["start"],
        }
        return [
            slot
            for slot in await self._client.search("Slot", parameters, until)
            if instant(slot.get("start")) == start
            and slot.get("status") != "entered-in-error"
            and schedules & {target.id for target in self._targets(slot.get("schedule"), "Schedule")}
        ]

    async def _taken(self, appointment: Doc, owner: str, until: float) -> set[str]:
        """Return the Slots of other appointments at the same time, whatever the Slots' own status is."""
        if "start" not in appointment:
            return set()
        return {
            target.id
            for other in await self._client.search("Appointment", {"date": appointment["start"]}, until)
            if other.get("status") in OCCUPYING
            and other.get("id") != appointment.get("id")
            and not any(entry.get("value") == owner for __, entry in descendants(other.get("identifier")))
            for target in self._targets(other.get("slot"), "Slot")
        }

    def _targets(self, value: object, type_: str) -> list[Target]:
        references = (str(entry.get("reference")) for __, entry in descendants(value))
        targets = (parse_reference(reference, self._client.bases) for reference in references)
        return [target for target in targets if target is not None and target.type == type_]


def _owner(slot: Doc) -> str:
    marks = (entry for entry in slot.get("identifier") or () if member(entry, "system") == RESERVATION)
    return next((str(mark.get("value")) for mark in marks), "")


def _other_identifiers(slot: Doc) -> list[Doc]:
    return [entry for entry in slot.get("identifier") or () if member(entry, "system") != RESERVATION]
