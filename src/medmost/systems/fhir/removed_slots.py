"""Find the visits whose Slots a schedule edit has removed. A new Slot at their time only appears free."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from urllib.parse import urlencode

import structlog

from medmost.domain.errors import MedmostError
from medmost.domain.record import Doc
from medmost.systems.error_mapping import may_be_rejection
from medmost.systems.fhir.client import FhirClient
from medmost.systems.fhir.datatypes import descendants, instant
from medmost.systems.fhir.graph import parse_reference

log = structlog.get_logger()
MAX_VISIT = timedelta(hours=8)
MAX_PAGES = 3
PAGE_SIZE = 100
RETRACTED = "entered-in-error"
_DOCTOR_TYPES = ("Practitioner", "PractitionerRole")


class RemovedSlots:
    """The lookups for one reservation, all limited to its doctor. `until` is a monotonic deadline."""

    def __init__(self, client: FhirClient, until: float) -> None:
        self._client = client
        self._until = until

    async def is_occupied(self, slot: Doc, booking: Doc, is_rival: Callable[[Doc], bool]) -> bool:
        """Return whether a booking of `slot` overlaps a visit to the same doctor whose Slot was removed."""
        start = instant(slot.get("start"))
        end = instant(booking.get("end") or slot.get("end"))
        if start is None or end is None:
            return False
        schedules = self._references(slot.get("schedule"), "Schedule")
        actors = [schedule.get("actor") for schedule in await self._existing("Schedule", schedules)]
        doctors = self._references([actors, booking.get("participant")], *_DOCTOR_TYPES)
        period = (f"ge{_utc(start - MAX_VISIT)}", f"lt{_utc(end)}")
        dates = [("date", limit) for limit in period]
        visits = await self._referrers("Appointment", "actor", doctors, dates)
        # A visit may name its doctor only through its Slot.
        schedules |= set(map(_reference_to, await self._referrers("Schedule", "actor", doctors, [])))
        conditions = [("status", RETRACTED), *(("start", limit) for limit in period)]
        slots = await self._referrers("Slot", "schedule", schedules, conditions)
        retracted = {_reference_to(other) for other in slots if other.get("status") == RETRACTED}
        visits += await self._referrers("Appointment", "slot", retracted, dates)
        rivals = [visit for visit in visits if is_rival(visit) and _overlaps(visit, start, end)]
        used = self._references([visit.get("slot") for visit in rivals], "Slot")
        valid = [other for other in await self._existing("Slot", used) if other.get("status") != RETRACTED]
        return bool(used - set(map(_reference_to, valid)))

    async def _existing(self, type_: str, references: set[str]) -> list[Doc]:
        ids = sorted(reference.partition("/")[2] for reference in references)
        return await self._client.search_any(type_, "_id", ids, self._until)

    async def _referrers(
        self, type_: str, name: str, targets: set[str], conditions: list[tuple[str, str]]
    ) -> list[Doc]:
        """Return the resources that refer to a target. The server may ignore any of the parameters."""
        if not targets or type_ in self._client.unavailable:
            return []
        parameters = [(name, ",".join(sorted(targets))), *conditions, ("_count", str(PAGE_SIZE))]
        link = "?" + urlencode(parameters)
        found: list[Doc] = []
        try:
            for __ in range(MAX_PAGES):
                page = await self._client.follow(link, f"/{type_}", self._until)
                found += page.resources(type_)
                if page.next is None:
                    break
                link = page.next
        except MedmostError as error:
            if not may_be_rejection(error):
                raise
            log.warning(
                "the FHIR server rejected a search for visits with removed Slots, booking without it",
                search=f"{type_}?{name}",
                code=error.code,
            )
        types = {target.partition("/")[0] for target in targets}
        return [resource for resource in found if targets & self._references(resource, *types)]

    def _references(self, value: object, *types: str) -> set[str]:
        literals = (str(entry.get("reference")) for __, entry in descendants(value))
        targets = (parse_reference(literal, self._client.bases) for literal in literals)
        return {f"{target.type}/{target.id}" for target in targets if target and target.type in types}


def _reference_to(resource: Doc) -> str:
    return f"{resource.get('resourceType')}/{resource.get('id')}"


def _utc(moment: datetime) -> str:
    return f"{moment.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}"


def _overlaps(visit: Doc, start: datetime, end: datetime) -> bool:
    own_start = instant(visit.get("start"))
    if own_start is None or own_start >= end:
        return False
    return own_start >= start or (instant(visit.get("end")) or own_start) > start
