"""Normalize organizations, schedules, slots and appointments."""

from functools import partial

from medmost.domain.appointments.bookable import format_periods
from medmost.domain.appointments.specialties import ROLE, format_codings
from medmost.domain.record import Doc
from medmost.systems.adapter.record import ADDED
from medmost.systems.fhir.bundles import member
from medmost.systems.fhir.comments import citizens_part
from medmost.systems.fhir.contacts import address_text, keep_current_contacts
from medmost.systems.fhir.datatypes import (
    by_preference,
    codes,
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
from medmost.systems.fhir.normalize.closed_actors import absences, closed_periods, is_closed, last_day_of
from medmost.systems.fhir.normalize.owners import objects
from medmost.systems.fhir.normalize.participants import current_posts, is_vacant_role
from medmost.systems.fhir.normalize.places import name_room, of_type, workplaces
from medmost.systems.fhir.normalize.visit_actors import set_doctor_and_place
from medmost.systems.fhir.terminology import SNOMED, system_name

_ADDRESS_USES = {"work": 0, "": 0, "temp": 1, "billing": 2}
_SET_ASIDE = ("WALKIN", "EMERGENCY")  # in HL7 table 0276
_UNCONFIRMED = ("proposed", "pending", "waitlist")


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
        actors = elements(doc, "actor")
        places = workplaces(actors, doc, graph)
        _apply_closures(doc, actors, graph)
        name_room(actors, doc, graph)
        doc["actor"] = sorted(actors, key=lambda actor: is_vacant_role(actor, doc, graph)) + places
    if horizon := period_days(element(doc, "planningHorizon")):
        doc["planningHorizon"] = horizon
    codings = specialty_codings(doc)
    if not codings or codings[0][0]:  # only the crosswalk explains a code without a system
        codings += [(ROLE, post) for post in sorted(_doctor_posts(doc, graph))]
    set_codings(doc, codings)
    for specialty in elements(doc, "specialty"):
        fill_text(specialty)
        # Gosuslugi has a numeric specialty code. The name is synchronized in any case.
        specialty["coding"] = _numeric_codings(specialty)


def _numeric_codings(concept: Doc) -> list[Doc]:
    return [
        coding
        for coding in elements(concept, "coding")
        if str(coding.get("code")).isdigit() and system_name(string(coding, "system")) != SNOMED
    ]


def specialty_codings(schedule: Doc) -> list[tuple[str, str]]:
    """Return the system and the code of each numeric coding of a Schedule's first specialty."""
    return [
        (system_name(system), code)
        for specialty in elements(schedule, "specialty")[:1]
        for system, code in codes({"coding": _numeric_codings(specialty)})
    ]


def set_codings(schedule: Doc, codings: list[tuple[str, str]]) -> None:
    if any(system for system, _ in codings):
        schedule[ADDED] = schedule.get(ADDED, {}) | {"codings": format_codings(codings)}


def _doctor_posts(schedule: Doc, graph: Graph) -> set[str]:
    """Return the posts of the doctor that the mapping reads. A role among the actors decides them."""
    actors = elements(schedule, "actor")
    doctors = of_type(actors, "Practitioner")
    if not doctors:
        return set()
    same = (actor for actor in doctors if actor.get("identifier") == doctors[0].get("identifier"))
    role = next((actor for actor in same if graph.type_of(actor, schedule) == "PractitionerRole"), None)
    return current_posts(role or doctors[0], schedule, graph, next(iter(of_type(actors, "Location")), {}))


def _apply_closures(doc: Doc, actors: list[Doc], graph: Graph) -> None:
    """List the days on which a Schedule is closed. Deactivate it, or else put the working actors first."""
    resolve = partial(graph.resolve_flag, container=doc)
    if "" < last_day_of(doc.get("planningHorizon")) < graph.today:
        return
    roles_of = graph.flag_roles
    if periods := closed_periods(doc, resolve, roles_of):
        absent = (item for item in absences(doc, resolve, roles_of) if not "" < item.until <= graph.today)
        doc[ADDED] = doc.get(ADDED, {}) | {"closed": format_periods(periods, absent)}
    if any(period.holds(graph.today) and not period.until for period in periods):
        doc["active"] = False
    else:
        actors[:] = sorted(actors, key=lambda actor: is_closed(resolve(actor), resolve, graph.today))


def is_set_aside(slot: Doc) -> bool:
    """Return whether a Slot is for walk-in or emergency patients, so that citizens cannot book it."""
    codings = elements(element(slot, "appointmentType"), "coding")
    return any(string(coding, "code") in _SET_ASIDE for coding in codings)


def slot(record: Normalized, _graph: Graph) -> None:
    doc = record.doc
    record.withdrawn = doc.get("status") == "entered-in-error"
    if doc.get("status") == "busy-tentative":
        doc["status"] = "busy"
    elif doc.get("status") == "free" and is_set_aside(doc):
        doc["status"] = "busy-unavailable"
    trim_fractions(doc, "start", "end")


def excludes_patient(doc: Doc) -> bool:
    """Return whether a normalized Appointment is about its patient, who may not even know of it."""
    participants = objects(doc.get("participant"))
    patients = [entry for entry in participants if member(entry, "actor", "type") == "Patient"]
    return bool(patients) and all(entry.get("required") == "information-only" for entry in patients)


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
    set_doctor_and_place(record, graph)
