"""Choose the doctor and the place of an Appointment from its participants and its Schedule.

The mapping reads the first Practitioner and the first Location, so other doctors are removed.
"""

from medmost.domain.appointments.skipped_values import SKIPPED
from medmost.domain.record import Doc
from medmost.domain.values import normalize
from medmost.systems.adapter.record import ADDED
from medmost.systems.fhir.datatypes import copied, element, elements, string
from medmost.systems.fhir.graph import Graph, Normalized
from medmost.systems.fhir.identifiers import value_of
from medmost.systems.fhir.normalize.participants import is_vacant_role, name_doctor
from medmost.systems.fhir.normalize.places import name_room, of_type, workplaces
from medmost.systems.fhir.normalize.references import business_identifier, identify, is_home
from medmost.systems.fhir.normalize.visit_roles import Role, is_main, role_of


def set_doctor_and_place(record: Normalized, graph: Graph) -> None:
    doc = record.doc
    stated = elements(doc, "participant")
    scheduled = _from_schedule(doc, graph)
    ranked = sorted(stated, key=lambda entry: (_has_declined(entry), not is_main(entry)))
    practitioners = [entry for entry in ranked if _actor(entry).get("type") == "Practitioner"]
    doctors = _doctors(practitioners, of_type(scheduled, "Practitioner"), doc, graph)
    skipped = [entry for entry in practitioners if entry not in doctors]
    record.unread += _problems(doc, stated, skipped)
    participants = [entry for entry in ranked if entry not in skipped]
    implied = [] if doctors else of_type(scheduled, "Practitioner")[:1]
    for entry in doctors[:1]:
        name_doctor(_actor(entry), doc, graph)
    bystanders = [entry for entry in skipped if role_of(entry) is not Role.ATTENDING]
    actors = [_actor(entry) for entry in ranked if entry not in bystanders]
    employers = [] if of_type(actors, "Location") else workplaces([*map(_actor, bystanders)], doc, graph)
    # A referrer's employer is used only if nothing else names a clinic, and the referrer's room never.
    last_resort = [{"type": "Location", "identifier": place["identifier"]} for place in employers]
    implied += _place(actors, of_type(scheduled, "Location"), doc, graph) or last_resort
    if stated:
        doc["participant"] = participants + [{"actor": actor, "status": "accepted"} for actor in implied]
    values = [normalize.snils(_identifier(_actor(entry))) for entry in skipped]
    values += [_identifier(place) for place in employers if place not in implied]
    values += [] if doctors else [None]
    if values:
        doc[ADDED] = {SKIPPED: [value or "" for value in values]}


def _actor(participant: Doc) -> Doc:
    return element(participant, "actor")


def _identifier(actor: Doc) -> str:
    return value_of(element(actor, "identifier"))


def _has_declined(participant: Doc) -> bool:
    return participant.get("status") == "declined"


def _is_same_person(actor: Doc, other: Doc) -> bool:
    keys = ((_identifier(actor), _identifier(other)), (actor.get("reference"), other.get("reference")))
    return any(key and key == other_key for key, other_key in keys)


def _is_among(participant: Doc, actors: list[Doc]) -> bool:
    return any(_is_same_person(_actor(participant), actor) for actor in actors)


def _doctors(practitioners: list[Doc], scheduled: list[Doc], doc: Doc, graph: Graph) -> list[Doc]:
    """Return the participants who can be the visit's doctor.

    A secondary role does not demote the Schedule's doctor. Anyone else in such a role counts only if the
    visit's own doctors have declined, or if it has none and the Schedule names that person or no doctor.
    """
    people = [
        entry
        for entry in practitioners
        if role_of(entry) is not Role.BYSTANDER and not is_vacant_role(_actor(entry), doc, graph)
    ]
    own = [
        entry for entry in people if role_of(entry) is Role.ATTENDING or _is_among(entry, scheduled[:1])
    ] or [entry for entry in people if _is_among(entry, scheduled)]
    if not own:
        return [] if scheduled else people
    return people if all(map(_has_declined, own)) else own


def _problems(doc: Doc, participants: list[Doc], skipped: list[Doc]) -> list[str]:
    """Report a group appointment, and a booked one that the patient or every doctor has declined."""
    problems = []
    for type_ in ("Patient", "Practitioner"):
        indexes = [
            index
            for index, entry in enumerate(participants)
            if _actor(entry).get("type") == type_ and entry not in skipped
        ]
        if type_ == "Patient" and len(indexes) > 1:
            problems.append(f"participant[{indexes[1]}].actor")
        statuses = {string(participants[index], "status") for index in indexes}
        if doc.get("status") == "booked" and statuses == {"declined"}:
            problems.append(f"participant[{indexes[0]}].status")
    return problems


def _place(actors: list[Doc], scheduled: list[Doc], doc: Doc, graph: Graph) -> list[Doc]:
    """Name the room of a visit, and return its implied Location if it has none of its own."""
    name_room(actors, doc, graph)
    own = of_type(actors, "Location")[:1]
    for home in (
        place for place in own if not _identifier(place) and is_home(graph.resolve(place, doc) or {})
    ):
        others = [actor for actor in actors if actor is not home]
        clinics = [*of_type(others, "Location"), *scheduled, *workplaces(others, doc, graph)]
        if clinic := next(filter(_identifier, clinics), None):  # the clinic that sends the doctor
            home["identifier"] = clinic["identifier"]
    implied = [] if own else [*workplaces(actors, doc, graph), *scheduled][:1]
    names_only_clinic = [place for place in own if "reference" not in place and not place.get("display")]
    for place in (*implied, *names_only_clinic):
        is_same_clinic = bool(scheduled) and _identifier(scheduled[0]) == _identifier(place)
        if is_same_clinic and (room := scheduled[0].get("display")):
            place["display"] = room
    return implied


def _from_schedule(doc: Doc, graph: Graph) -> list[Doc]:
    """Add the Schedule of an appointment's Slot to the appointment, and return its doctor and place."""
    known = elements(doc, "supportingInformation")
    stated = of_type(known, "Schedule")
    booked = graph.resolve_last(next(iter(elements(doc, "slot")), {}), doc, "Slot")
    if link := copied(element(booked, "schedule")):
        identify(link, booked, graph, "Schedule")
        if not stated:
            doc["supportingInformation"] = [*known, link]
        schedule = graph.resolve_last(link, booked, "Schedule")
    else:
        link = next((entry for entry in stated if "reference" in entry), {})
        schedule = graph.resolve_last(link, doc, "Schedule")
    for entry in of_type([link, *stated], "Schedule") if schedule and "Schedule" in graph.systems else ():
        if entry.get("reference") == link.get("reference"):  # `identify` finds no deleted Schedule
            value = business_identifier(schedule, graph)
            entry.setdefault("identifier", {"system": graph.systems["Schedule"], "value": value})
    actors: list[Doc] = copied(elements(schedule, "actor"))
    for actor in actors:
        identify(actor, schedule, graph)
    name_room(actors, schedule, graph)
    doctors = [
        actor for actor in of_type(actors, "Practitioner") if not is_vacant_role(actor, schedule, graph)
    ]
    for doctor in doctors[:1]:
        name_doctor(doctor, schedule, graph)
    return [*doctors, *of_type(actors, "Location"), *workplaces(actors, schedule, graph)]
