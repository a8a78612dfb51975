"""Add the target's type and business identifier to references, so that a mapping can read them in place."""

import re

from medmost.domain.record import Doc
from medmost.domain.values import normalize
from medmost.systems.fhir.contacts import current_name, name_parts
from medmost.systems.fhir.datatypes import codes, copied, descendants, element, string
from medmost.systems.fhir.graph import Graph
from medmost.systems.fhir.identifiers import belongs_to, current_identifier, value_of
from medmost.systems.fhir.normalize.patient import current_policy, survivor

_ROOM_WORD = re.compile(r"\b(кабинет|каб|room)(?![^\W\d])", re.IGNORECASE)
_AT_HOME = "На дому"


def identify_all(resource: Doc, graph: Graph) -> list[str]:
    """Identify every reference in a resource, except in its contained resources.

    Return the identifiers, such as a SNILS, by which a patient's policy number was looked up.
    """
    card_identifiers = []
    members = {name: member for name, member in resource.items() if name != "contained"}
    for path, reference in list(descendants(members)):
        if isinstance(reference.get("reference"), str) or isinstance(reference.get("identifier"), dict):
            stated = value_of(element(reference, "identifier"))
            identify(reference, resource, graph, _USUAL_TYPES.get(path, ""))
            is_logical = reference.get("type") == "Patient" and "reference" not in reference
            if is_logical and stated != value_of(element(reference, "identifier")):
                card_identifiers.append(stated)
    return card_identifiers


_USUAL_TYPES = {
    "subject": "Patient",
    "patient": "Patient",
    "schedule": "Schedule",
    "location": "Location",
    "partOf": "Organization",
    "managingOrganization": "Organization",
}


def identify(reference: Doc, container: Doc, graph: Graph, expected_type: str = "") -> None:
    """Set the `type` and `identifier` of one reference. A PractitionerRole stands for its Practitioner."""
    identifier = element(reference, "identifier")
    type_ = graph.type_of(reference, container) or expected_type or _type_by_identifier(identifier, graph)
    if type_ == "PractitionerRole" and "Practitioner" in graph.systems:
        role = graph.resolve(reference, container) or {}
        practitioner = copied(element(role, "practitioner"))
        if graph.type_of(practitioner, container) in ("Practitioner", ""):
            identify(practitioner, container, graph, "Practitioner")
            reference.pop("identifier", None)
            reference |= {name: value for name, value in practitioner.items() if name != "reference"}
            return
    system = graph.systems.get(type_)
    if system is None:
        if expected_type == "Patient":  # the identifier of a group or a device is not a policy number
            reference.pop("identifier", None)
        return
    reference["type"] = type_
    stated = value_of(identifier) if _is_business_identifier(identifier, type_, system) else ""
    needs_target = "reference" in reference or not stated or bool(graph.extra_members.get(type_))
    target = graph.resolve(reference, container, type_) if needs_target else None
    value = (business_identifier(target, graph) if target else "") or stated
    if value:
        reference["identifier"] = {"system": system, "value": value}
    else:
        reference.pop("identifier", None)
    if target is not None:
        reference |= {
            name: copied(target[name]) for name in graph.extra_members.get(type_, ()) if name in target
        }
        if type_ == "Practitioner" and "name" in reference:
            family, given = name_parts(current_name(target, graph.today) or {})
            reference["name"] = [{"use": "official", "family": family, "given": given}]
        if type_ == "Location" and is_home(target):
            reference["display"] = _home_name(string(reference, "display") or string(target, "name"))
        elif type_ == "Location" and not reference.get("display") and (room := room_name(target)):
            reference["display"] = room


def is_home(location: Doc) -> bool:
    """Return whether a Location is only the patient's residence, and not an office with that type too."""
    concepts = location.get("type")
    return isinstance(concepts, list) and {
        any(entry.get("code") == "PTRES" for _, entry in descendants(concept)) for concept in concepts
    } == {True}


def _home_name(stated: str) -> str:
    """Return the room of a house call. Any other name is omitted, because it may be a shared address."""
    return stated if _AT_HOME.casefold() in stated.casefold() else _AT_HOME


def room_name(location: Doc) -> str:
    """Return the name of a Location that is a room by its `physicalType` or, without one, by that name."""
    name = string(location, "name")
    types = {code for _, code in codes(element(location, "physicalType"))}
    return name if "ro" in types or (not types and _ROOM_WORD.search(name)) else ""


def business_identifier(resource: Doc, graph: Graph) -> str:
    """Return the value by which the mappings know a resource, or "" if it has none."""
    type_ = string(resource, "resourceType")
    if type_ == "Patient":
        patient = survivor(resource, graph)
        return value_of((patient and current_policy(patient, graph)) or {})
    identifier = current_identifier(resource, graph.systems.get(type_, ""), graph.today)
    if identifier is not None:
        return value_of(identifier)
    if type_ == "Location":  # a room or a building is known by the organization that runs it
        owner = graph.resolve(element(resource, "managingOrganization"), resource, "Organization")
        return business_identifier(owner, graph) if owner and owner["resourceType"] == "Organization" else ""
    return string(resource, "id") if type_ == "Schedule" else ""


def _type_by_identifier(identifier: Doc, graph: Graph) -> str:
    types = [type_ for type_, system in graph.systems.items() if belongs_to(identifier, system)]
    return types[0] if len(types) == 1 else ""


def _is_business_identifier(identifier: Doc, type_: str, system: str) -> bool:
    """Return whether a reference's own identifier is the wanted one, and not a local number."""
    value = value_of(identifier)
    if "system" not in identifier or belongs_to(identifier, system) or type_ == "Schedule":
        return True
    if type_ == "Practitioner":
        return normalize.snils(value) is not None
    return type_ in ("Organization", "Location") and value.startswith("1.2.643.")
