"""Write an Appointment together with its Slots.

A server can declare transactions and still apply their entries separately. A Slot is therefore reserved by a
request of its own before the Appointment is written, and a transaction only frees the vacated Slots.
"""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from itertools import compress
from typing import cast

import structlog

from medmost.domain.errors import MedmostError, Refused, Stale
from medmost.domain.placeholders import HELD
from medmost.domain.record import Doc
from medmost.systems.adapter.definition.language import FhirOptions, SystemFile
from medmost.systems.adapter.paths import path_reader
from medmost.systems.adapter.templates import filled_all
from medmost.systems.error_mapping import before_write, invalid_response_error, may_be_rejection, stale_error
from medmost.systems.fhir.bundles import member
from medmost.systems.fhir.client import GONE, FhirClient
from medmost.systems.fhir.datatypes import instant
from medmost.systems.fhir.identifiers import identifier_systems
from medmost.systems.fhir.read_log import ReadLog
from medmost.systems.fhir.slots import OCCUPYING, UPCOMING, VACATED, Slots, freed
from medmost.systems.http.calls import Call, SystemResponse
from medmost.systems.http.client import HttpClient, encode_json
from medmost.systems.http.urls import segment
from medmost.translation import gettext as _

log = structlog.get_logger()
Send = Callable[[], Awaitable[SystemResponse]]
"""Writes the Appointment alone."""


@dataclass(frozen=True)
class Change:
    """A write of one resource. `stored` is empty for a create, and `resource` is empty for a delete.

    Attributes:
        destination: The members that name the Schedule or the doctor, if those of `resource` may not.
        is_relocated: The visit moves to another Schedule.
        fetched: The resources that were read for this write, by reference, so that none is read twice.
    """

    stored: Doc
    resource: Doc
    key: str
    origin: str | None = None
    destination: Doc = field(default_factory=dict)
    is_relocated: bool = False
    fetched: dict[str, Doc] = field(default_factory=dict)

    @property
    def is_move(self) -> bool:
        """Whether an existing visit gets another start or Schedule, or may outgrow its Slots."""
        versions = (self.stored, self.resource)
        old_start, start = (instant(version.get("start")) for version in versions)
        old_end, end = (instant(version.get("end")) for version in versions)
        is_extended = bool(self.stored.get("slot") and old_end and end and end > old_end)
        return bool(self.stored) and (self.is_relocated or start != old_start or is_extended)

    @property
    def reserves(self) -> bool:
        has_slot = self.stored.get("status") in OCCUPYING and not self.is_move
        return self.resource.get("status") in UPCOMING and not has_slot

    @property
    def requested(self) -> Doc:
        """The Appointment for which a Slot is needed, with the Slots that it occupies now."""
        occupied = self.stored.get("slot") if self.stored.get("status") in OCCUPYING else None
        return self.resource | self.destination | {"slot": occupied}

    @property
    def releases(self) -> bool:
        if not self.resource:
            return self.stored.get("status") in UPCOMING
        is_moved = self.stored.get("slot") != self.resource.get("slot")
        return self.stored.get("status") in OCCUPYING and (is_moved or self.resource.get("status") in VACATED)

    def assign(self, slot: Doc | None) -> None:
        self.resource.pop("slot", None)
        if slot is not None:
            self.resource["slot"] = [{"reference": f"Slot/{slot['id']}"}]
            self.resource.setdefault("end", slot.get("end"))  # R4 invariant app-2


class Bookings:
    """The Appointment writes of one server. `until` is a monotonic deadline."""

    def __init__(self, http: HttpClient, client: FhirClient, system: SystemFile, read_log: ReadLog) -> None:
        self._http = http
        self._client = client
        self._system = system
        self._options = system.fhir or FhirOptions()
        self._root = system.records.removesuffix("/{collection}")
        self._is_known_nonatomic = False
        self.slots = Slots(client, self.update_slot, read_log, identifier_systems(system))

    async def write(self, change: Change, send: Send, until: float) -> SystemResponse:
        """Apply a change to any resource, and return the response for that resource."""
        is_appointment = (change.stored or change.resource).get("resourceType") == "Appointment"
        if not (is_appointment and self._options.reserve_slots) or HELD in change.stored:
            return await send()
        origin = path_reader(self._system.record.origin or "medmost.origin")(change.stored)
        owner = str(origin or change.origin or f"Appointment/{change.stored.get('id')}")
        if change.reserves:
            with before_write():
                slot = await self.slots.reserve(
                    change.requested, owner, change.fetched, until, is_move=change.is_move
                )
            change.assign(slot)
        try:
            response = await self._in_transaction(change, owner, until)
            return response or await self._in_steps(change, owner, send, until)
        except Refused, Stale:
            if change.reserves:
                await self._release(_without_slots_of(change.resource, change.stored), owner, until)
            raise

    async def _has_transactions(self, until: float) -> bool:
        requests = (self._system.create, self._system.change, self._system.delete)
        is_standard = not any(r.at or r.body or r.method or r.ask or r.later for r in requests)
        is_allowed = self._options.transactions and is_standard and not self._is_known_nonatomic
        return is_allowed and (await self._client.capabilities(until)).transactions

    async def _in_transaction(self, change: Change, owner: str, until: float) -> SystemResponse | None:
        """Write the Appointment and free its vacated Slots in one request.

        Return None if the Appointment was not written. Separate requests then show what is rejected.
        """
        with before_write():
            if not change.releases or not await self._has_transactions(until):
                return None
            vacated = await self.slots.held_by(_left_behind(change), owner, until)
        if not vacated:
            return None
        try:
            results = await self._send_transaction(change, vacated, until)
        except MedmostError as error:
            if may_be_rejection(error):
                return None
            raise
        applied = [str(member(result, "response", "status")).startswith("2") for result in results]
        if not all(applied):
            log.warning("the FHIR server applied part of a transaction, using separate requests from now on")
            self._is_known_nonatomic = True
            if not applied[-1]:
                for slot in compress(vacated, applied):
                    await self.slots.restore(slot, until)
                return None
            await self._release(_left_behind(change), owner, until)
        outcome = results[-1]["response"]
        resource = results[-1].get("resource")
        headers = {name: outcome[name.lower()] for name in ("Location", "ETag") if name.lower() in outcome}
        return SystemResponse(self._http.side, 200, headers, encode_json(resource) if resource else b"")

    async def _send_transaction(self, change: Change, vacated: list[Doc], until: float) -> list[Doc]:
        """Return the result of each entry. The Appointment's result is the last."""
        definition = self._system.change if change.resource else self._system.delete
        request = _conditional("PUT" if change.resource else "DELETE", change.stored)
        entries = [self._entry(_conditional("PUT", slot), freed(slot)) for slot in vacated]
        entries.append(self._entry(request, change.resource))
        call = Call(
            operation="write",
            method="POST",
            route=self._root or "/",
            path=self._root or "/",
            until=until,
            headers=filled_all(definition.headers, {"origin": change.origin, "key": f"{change.key}-bundle"}),
            body=encode_json({"resourceType": "Bundle", "type": "transaction", "entry": entries}),
            content_type=self._system.accepts,
        )
        results = (await self._http.call(call)).object().get("entry")
        is_complete = (
            isinstance(results, list)
            and len(results) == len(entries)
            and all(member(result, "response", "status") for result in results)
        )
        if not is_complete:
            message = _("the response does not confirm the whole transaction")
            raise invalid_response_error(self._http.side, message)
        return cast("list[Doc]", results)

    def _entry(self, request: Doc, resource: Doc) -> Doc:
        url = f"{self._client.bases[0]}/{request['url']}"
        return {"request": request} | ({"fullUrl": url, "resource": resource} if resource else {})

    async def _in_steps(self, change: Change, owner: str, send: Send, until: float) -> SystemResponse:
        with before_write():
            await self.slots.announce_release(_left_behind(change), owner, until)
        response = await send()
        if response.status not in self._system.change.later:
            await self._release(_left_behind(change), owner, until)
        return response

    async def _release(self, appointment: Doc, owner: str, until: float) -> None:
        try:
            await self.slots.release(appointment, owner, until)
        except MedmostError as error:
            slots = [member(slot, "reference") for slot in appointment["slot"]]
            log.warning("a FHIR Slot could not be released, will retry", slots=slots, code=error.code)

    async def update_slot(self, slot: Doc, until: float) -> None:
        """Store a Slot on the condition that it still has the version in its `meta`."""
        request = _conditional("PUT", slot)
        call = Call(
            operation="write",
            method="PUT",
            route=f"{self._root}/Slot/{{id}}",
            path=f"{self._root}/{request['url']}",
            until=until,
            headers={"If-Match": request["ifMatch"]},
            body=encode_json(slot),
            content_type=self._system.accepts,
            ok=(200, 204, 409, GONE),
            kind="Slot",
        )
        if (await self._http.call(call)).status in (409, GONE):
            raise stale_error(self._http.side)


def _left_behind(change: Change) -> Doc:
    """Return the stored Appointment with only the Slots that the change vacates."""
    return _without_slots_of(change.stored, change.resource) if change.releases else {}


def _without_slots_of(appointment: Doc, other: Doc) -> Doc:
    """Return an Appointment without the Slots that another version of it occupies."""
    occupied = other.get("slot") or () if other.get("status") in OCCUPYING else ()
    kept = [member(slot, "reference") for slot in occupied]
    return appointment | {
        "slot": [s for s in appointment.get("slot") or () if member(s, "reference") not in kept]
    }


def _conditional(method: str, resource: Doc) -> Doc:
    return {
        "method": method,
        "url": f"{resource['resourceType']}/{segment(str(resource['id']))}",
        "ifMatch": f'W/"{member(resource, "meta", "versionId")}"',
    }
