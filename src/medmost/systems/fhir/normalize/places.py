"""Find the clinic and the room among the actors of a Schedule or an Appointment."""

from medmost.domain.record import Doc
from medmost.systems.fhir.datatypes import copied, element, elements
from medmost.systems.fhir.graph import Graph
from medmost.systems.fhir.normalize.references import identify, is_home, room_name


def of_type(references: list[Doc], type_: str) -> list[Doc]:
    return [reference for reference in references if reference.get("type") == type_]


def name_room(actors: list[Doc], container: Doc, graph: Graph) -> None:
    """Give an unnamed first Location, such as a building, the name of the room that follows it."""
    places = of_type(actors, "Location")
    for place in places[1:]:
        location = (graph.resolve(place, container) if "reference" in place else None) or {}
        is_room = room_name(location) or is_home(location)
        if is_room and not places[0].get("display"):
            places[0]["display"] = place["display"]


def workplaces(actors: list[Doc], container: Doc, graph: Graph) -> list[Doc]:
    """Return the Location that a PractitionerRole or HealthcareService implies, if no actor is a Location."""
    if of_type(actors, "Location"):
        return []
    for actor in actors:
        if graph.type_of(actor, container) in ("PractitionerRole", "HealthcareService"):
            role = graph.resolve(actor, container) or {}
            owners = [element(role, "organization"), element(role, "providedBy")]
            locations = elements(role, "location")
            for reference in copied([*(locations if len(locations) == 1 else []), *owners]):
                reference.pop("display", None)  # it usually names a clinic or a building
                identify(reference, role, graph)
                if "identifier" in reference:
                    known = {name: reference[name] for name in ("identifier", "display") if name in reference}
                    return [{"type": "Location"} | known]
    return []
