"""Distinguish a constant `versionId` from a counter that a restore has reset (rule: restored-system).

Both return a stored version with a later time. After a restore, medmost books a lost visit again. On a server
with a constant `versionId`, such as OpenEMR, staff have only edited the record.
"""

from collections import defaultdict
from collections.abc import Iterable
from functools import partial

from medmost.domain.errors import MedmostError
from medmost.domain.record import Doc
from medmost.systems.adapter.times import BEGINNING
from medmost.systems.fhir.bundles import BATCH_SIZE, Parameters, member
from medmost.systems.fhir.client import FhirClient
from medmost.systems.fhir.versions import counter_of
from medmost.systems.http.urls import segment
from medmost.systems.isolation import attempt

OFTEN_EDITED = ("Appointment", "Slot")


class Counters:
    """The evidence that one server counts its versions."""

    def __init__(self, client: FhirClient) -> None:
        self._client = client
        self._seen: defaultdict[str, set[int]] = defaultdict(set)  # up to two numbers for each type

    def observe(self, resources: Iterable[Doc]) -> None:
        for resource in resources:
            numbers = self._seen[str(resource.get("resourceType"))]
            if len(numbers) < 2 and (number := counter_of(resource)) is not None:
                numbers.add(number)

    async def was_reset(self, resource: Doc, until: float, *, is_other_patient: bool) -> bool:
        """Return whether a restore explains why a resource repeats its stored number with a later time."""
        type_ = str(resource.get("resourceType"))
        number = counter_of(resource) or 0
        history = await self._history(type_, str(resource.get("id")), until)
        times = {member(entry, "meta", "lastUpdated") for entry in history if counter_of(entry) == number}
        if len(times) > 1:
            return False
        has_lost_version = bool(times)
        suggests_restore = has_lost_version or is_other_patient or number > 1
        # A facade's history can consist of the current version, so it is not enough for a new booking.
        is_certain = has_lost_version and is_other_patient and type_ != "Appointment"
        return is_certain or (suggests_restore and await self._has_different_numbers(type_, until))

    async def _history(self, type_: str, id_: str, until: float) -> list[Doc]:
        declared = (await self._client.capabilities(until)).interactions.get(type_)
        if declared and declared.isdisjoint(("history-instance", "history-type")):
            return []
        path = f"/{type_}/{segment(id_)}/_history"
        return await self._first_page(type_, path, {"_since": BEGINNING.isoformat()}, until)

    async def _has_different_numbers(self, own_type: str, until: float) -> bool:
        numbers: set[int] = set()
        # A facade may count the versions of only some types, so no other type justifies a new booking.
        other_types = () if own_type == "Appointment" else OFTEN_EDITED
        for type_ in dict.fromkeys((own_type, *other_types)):
            if len(numbers | self._seen[type_]) < 2:  # a process that has just started has seen few resources
                self.observe(await self._first_page(type_, f"/{type_}", {"_count": str(BATCH_SIZE)}, until))
            numbers |= self._seen[type_]
        return len(numbers) > 1

    async def _first_page(self, type_: str, path: str, parameters: Parameters, until: float) -> list[Doc]:
        page = await attempt(partial(self._client.optional_page, path, until=until), parameters)
        return [] if page is None or isinstance(page, MedmostError) else page.resources(type_)
