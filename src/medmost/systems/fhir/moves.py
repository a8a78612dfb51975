"""Find where a changed Appointment takes place, and make its room follow a move to another doctor.

A clinic's own Appointment may name its Schedule only through its Slot, and may list doctors who do not see
the patient. The destination is therefore taken from the normalized forms.
"""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import NamedTuple

from medmost.domain.record import Doc
from medmost.systems.contract import Write
from medmost.systems.fhir.booking import Change
from medmost.systems.fhir.client import FhirClient
from medmost.systems.fhir.datatypes import copied, element, elements
from medmost.systems.fhir.identifiers import value_of
from medmost.systems.fhir.normalize.places import of_type
from medmost.systems.fhir.reader import FhirReader

Link = Callable[[Doc, Doc, float], Awaitable[object]]
"""Adds literal references to the logical ones in a document that a second document does not have."""


class _Actor(NamedTuple):
    """The doctor, Location or Schedule of a visit, before and after an edit."""

    before: Doc
    after: Doc

    @property
    def is_edited(self) -> bool:
        return _value(self.before) != _value(self.after)

    @property
    def is_replaced(self) -> bool:
        """Whether one known value has replaced another. A value that is only filled in is no move."""
        return self.is_edited and bool(_value(self.before) and _value(self.after))


class Moves:
    """The moves on one server. `until` is a monotonic deadline."""

    def __init__(self, client: FhirClient, reader: FhirReader, link: Link) -> None:
        self._client = client
        self._reader = reader
        self._link = link

    async def locate(self, change: Change, write: Write, current: Doc, until: float) -> Change:
        """Return an update with its destination. `current` is the normalized form of the stored resource."""
        doctor, schedule = (_edit_of(type_, write, current) for type_ in ("Practitioner", "Schedule"))
        if not (change.reserves or doctor.is_replaced or schedule.is_replaced):
            return change
        link = await self._linked(schedule, "Schedule", until)
        stored, normalized = await self._read_schedule(link, write.kind, until)
        if link and not stored:  # staff have deleted the Schedule, and may have entered it again
            link = await self._by_identifier(schedule.after, "Schedule", until)
            stored, normalized = await self._read_schedule(link, write.kind, until)
        doctors = {_value(actor) for actor in of_type(elements(normalized, "actor"), "Practitioner")} - {""}
        leaves_schedule = not schedule.is_edited and bool(doctors) and _value(doctor.after) not in doctors
        is_relocated = schedule.is_replaced or (
            doctor.is_replaced and (schedule.is_edited or leaves_schedule or not link)
        )
        if is_relocated and leaves_schedule:
            self._remove_schedule(change.resource)
            link = {}
            normalized = {}
        if is_relocated:
            _unlink_previous_doctor(change.resource, doctor)
            self._replace_places(change.resource, current, _new_places(write, current, stored, normalized))
        named = {} if is_relocated and leaves_schedule else _logical(schedule.after, "Schedule")
        destination: Doc = {"supportingInformation": [named | link], "participant": []}
        if not link:
            destination["participant"] = [{"actor": await self._linked(doctor, "Practitioner", until)}]
        return replace(change, destination=destination, is_relocated=is_relocated)

    async def _linked(self, actor: _Actor, type_: str, until: float) -> Doc:
        """Return a literal reference to the actor after the edit, or an empty one if the server lacks it."""
        target = self._reader.graph().target(actor.after)
        if target is not None and target.type == type_ and not actor.is_edited:
            return {"reference": actor.after["reference"]}
        return await self._by_identifier(actor.after, type_, until)

    async def _by_identifier(self, reference: Doc, type_: str, until: float) -> Doc:
        logical = _logical(reference, type_)
        await self._link(logical, {}, until)
        return {"reference": logical["reference"]} if "reference" in logical else {}

    async def _read_schedule(self, link: Doc, kind: str, until: float) -> tuple[Doc, Doc]:
        """Return a Schedule as it is stored and in its normalized form. Both are empty if it is unknown."""
        target = self._reader.graph().target(link)
        stored = (await self._client.read("Schedule", target.id, until))[0] if target else None
        if stored is None:
            return {}, {}
        (record,) = await self._reader.records(kind, [stored], until)
        return stored, record.doc or {}

    def _remove_schedule(self, resource: Doc) -> None:
        graph = self._reader.graph()
        entries = elements(resource, "supportingInformation")
        resource.pop("supportingInformation", None)
        if others := [entry for entry in entries if graph.type_of(entry, resource) != "Schedule"]:
            resource["supportingInformation"] = others

    def _replace_places(self, resource: Doc, current: Doc, places: list[Doc]) -> None:
        """Replace the clinic's Locations. Others, such as the patient's home, are retained."""
        graph = self._reader.graph()
        previous = of_type(_references(current), "Location")
        shown = previous[0] if previous else {}
        foreign = {
            place.get("reference")
            for place in previous[1:]
            if not _value(place) and (not place.get("display") or place["display"] != shown.get("display"))
        }
        others = []
        retained = []
        for entry in elements(resource, "participant"):
            actor = element(entry, "actor")
            is_shown_place = bool(_value(actor)) and _value(actor) == _value(shown)
            if (graph.type_of(actor, resource) or ("Location" if is_shown_place else "")) != "Location":
                others.append(entry)
            elif actor.get("reference") in foreign - {None}:
                retained.append(entry)
        added = [{"actor": place, "status": "accepted"} for place in places]
        resource["participant"] = [*others, *added, *retained]


def _value(reference: Doc) -> str:
    return value_of(element(reference, "identifier"))


def _logical(reference: Doc, type_: str) -> Doc:
    return {"type": type_, "identifier": {"value": _value(reference)}}


def _references(doc: Doc) -> list[Doc]:
    actors = (element(entry, "actor") for entry in elements(doc, "participant"))
    return [*actors, *elements(doc, "supportingInformation")]


def _first(doc: Doc | None, type_: str) -> Doc:
    return next(iter(of_type(_references(doc or {}), type_)), {})


def _edit_of(type_: str, write: Write, current: Doc) -> _Actor:
    """Return the change of an actor. The write's base may have been normalized by an earlier release."""
    before = _first(current, type_)
    edited = _first(write.doc, type_)
    return _Actor(before, before if _value(edited) == _value(_first(write.base, type_)) else edited)


def _unlink_previous_doctor(resource: Doc, doctor: _Actor) -> None:
    """Remove the link to a previous doctor without a SNILS, for whom the edit has only filled one in."""
    for entry in elements(resource, "participant") if doctor.is_edited and _value(doctor.after) else ():
        actor = element(entry, "actor")
        if _value(actor) == _value(doctor.after) and actor.get("reference") == doctor.before.get("reference"):
            is_renamed = actor.get("display") not in (None, doctor.before.get("display"))
            entry["actor"] = {"type": "Practitioner", "identifier": actor["identifier"]}
            entry["actor"] |= {"display": actor["display"]} if is_renamed else {}


def _new_places(write: Write, current: Doc, schedule: Doc, normalized: Doc) -> list[Doc]:
    """Return the Locations as the new Schedule states them, or else a reference to the clinic alone."""
    clinic = _value(_edit_of("Location", write, current).after)
    scheduled = of_type(elements(normalized, "actor"), "Location")
    is_same_clinic = bool(scheduled) and _value(scheduled[0]) == clinic
    literals = {str(place.get("reference", "#")) for place in scheduled if is_same_clinic}
    usable = {literal for literal in literals if not literal.startswith("#")}
    places = [copied(actor) for actor in elements(schedule, "actor") if actor.get("reference") in usable]
    places = places or [{"type": "Location", "identifier": {"value": clinic}}]
    room = _first(write.doc, "Location").get("display")
    if room and room != _first(write.base, "Location").get("display"):
        places[0]["display"] = room
    return places
