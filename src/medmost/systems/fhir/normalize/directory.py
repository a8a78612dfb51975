"""Normalize organizations, schedules, slots and appointments."""

from __future__ import annotations

from medmost.domain.record import Doc
from medmost.systems.fhir.comments import citizens_part
from medmost.systems.fhir.contacts import address_text, keep_current_contacts
from medmost.systems.fhir.datatypes import (
    by_preference,
    codes,
    copied,
    element,
    elements,
    fill_text,
    has_ended,
    label,
    period_days,
    string,
    trim_fractions,
)
from medmost.systems.fhir.graph import Graph, Normalized
from medmost.systems.fhir.identifiers import CLINICS, INN, OGRN, SCHEDULE, current_identifier, put_first
from medmost.systems.fhir.normalize.references import identify
from medmost.systems.fhir.terminology import SNOMED, system_name

_ADDRESS_USES = {"work": 0, "": 0, "temp": 1, "billing": 2}
_UNCONFIRMED = ("proposed", "pending", "waitlist")
_MAIN_ROLES = frozenset({"PPRF", "ATND"})


def organization(record: Normalized, graph: Graph) -> None:
    doc = record.doc
    doc.setdefault("active", True)  # R4: an organization is assumed to be active unless it says otherwise
    for system in (OGRN, INN, graph.systems.get("Organization", CLINICS)):
        put_first(doc, system, current_identifier(doc, system, graph.today))
    for concept in elements(doc, "type"):
        fill_text(concept)
    keep_current_contacts(doc, graph.today)
    addresses = [address for address in elements(doc, "address") if not has_ended(address, graph.today)]
    if "address" in doc:
        ranked = by_preference(addresses, _ADDRESS_USES, graph.today)
        doc["address"] = [address | {"text": address_text(address)} for address in ranked]


def schedule(record: Normalized, graph: Graph) -> None:
    doc = record.doc
    system = graph.systems.get("Schedule", SCHEDULE)
    put_first(doc, system, current_identifier(doc, system, graph.today) or {"value": doc.get("id")})
    if "actor" in doc:
        doc["actor"] += _workplaces(doc["actor"], doc, graph)
    if horizon := period_days(element(doc, "planningHorizon")):
        doc["planningHorizon"] = horizon
    for specialty in elements(doc, "specialty"):
        fill_text(specialty)
        # Gosuslugi has a numeric specialty code. The name is synchronized in any case.
        specialty["coding"] = [
            c
            for c in elements(specialty, "coding")
            if str(c.get("code")).isdigit() and system_name(string(c, "system")) != SNOMED
        ]


def slot(record: Normalized, _graph: Graph) -> None:
    doc = record.doc
    record.withdrawn = doc.get("status") == "entered-in-error"
    if doc.get("status") == "busy-tentative":
        doc["status"] = "busy"
    trim_fractions(doc, "start", "end")


def appointment(record: Normalized, graph: Graph) -> None:
    doc = record.doc
    trim_fractions(doc, "start", "end")
    if doc.get("status") == "checked-in":
        doc["status"] = "arrived"
    elif doc.get("status") in _UNCONFIRMED:  # Gosuslugi could only show these as booked
        record.unread.append("status")
    for concept in (*elements(doc, "specialty"), element(doc, "cancelationReason")):
        fill_text(concept)
    if forms := [text for concept in elements(doc, "serviceType") if (text := label(concept))]:
        doc["serviceType"][0]["text"] = "; ".join(dict.fromkeys(forms))
    if "comment" in doc:  # an explicit null does not count as a field that the server has lost
        doc["comment"] = citizens_part(doc["comment"])
    participants = elements(doc, "participant")
    record.unread += _participant_problems(doc, participants)
    participants.sort(key=lambda entry: (entry.get("status") == "declined", not _is_main(entry)))
    actors = [element(entry, "actor") for entry in participants]
    implied = _workplaces(actors, doc, graph)
    for reference in elements(doc, "slot")[:1]:
        implied += _from_slot(doc, reference, graph)
    for actor in implied:
        if not any(other.get("type") == actor["type"] for other in actors):
            actors.append(actor)
            participants.append({"actor": actor, "status": "accepted"})


def _is_main(participant: Doc) -> bool:
    return any(code in _MAIN_ROLES for role in elements(participant, "type") for _, code in codes(role))


def _participant_problems(doc: Doc, participants: list[Doc]) -> list[str]:
    """Report a group appointment, and a booked one that the patient or every doctor has declined."""
    problems = []
    for type_ in ("Patient", "Practitioner"):
        indexes = [i for i, entry in enumerate(participants) if element(entry, "actor").get("type") == type_]
        if type_ == "Patient" and len(indexes) > 1:
            problems.append(f"participant[{indexes[1]}].actor")
        statuses = {string(participants[index], "status") for index in indexes}
        if doc.get("status") == "booked" and statuses == {"declined"}:
            problems.append(f"participant[{indexes[0]}].status")
    return problems


def _workplaces(actors: list[Doc], container: Doc, graph: Graph) -> list[Doc]:
    """Return the Location that a PractitionerRole or HealthcareService implies, if no actor is a Location."""
    if any(actor.get("type") == "Location" for actor in actors):
        return []
    for actor in actors:
        if graph.type_of(actor, container) in ("PractitionerRole", "HealthcareService"):
            role = graph.resolve(actor, container) or {}
            owners = [element(role, "organization"), element(role, "providedBy")]
            locations = elements(role, "location")
            for reference in copied([*(locations if len(locations) == 1 else []), *owners]):
                identify(reference, role, graph)
                if "identifier" in reference:
                    return [{"type": "Location", "identifier": reference["identifier"]}]
    return []


def _from_slot(doc: Doc, reference: Doc, graph: Graph) -> list[Doc]:
    """Add the Schedule of an appointment's Slot to the appointment, and return its doctor and place."""
    booked = graph.resolve(reference, doc, "Slot") or {}
    link = copied(element(booked, "schedule"))
    if not link:
        return []
    identify(link, booked, graph, "Schedule")
    known = elements(doc, "supportingInformation")
    if not any(entry.get("type") == "Schedule" for entry in known):
        doc["supportingInformation"] = [*known, link]
    grid = graph.resolve(link, booked, "Schedule") or {}
    actors: list[Doc] = copied(elements(grid, "actor"))
    for actor in actors:
        identify(actor, grid, graph)
    actors += _workplaces(actors, grid, graph)
    return [actor for actor in actors if actor.get("type") in ("Practitioner", "Location")]
