"""Request the usual parts of a report or a vaccination in advance, so that it is normalized only once.

This affects only speed. Normalization requests whatever is still missing, and reports malformed members.
"""

from contextlib import suppress

from medmost.domain.record import Doc
from medmost.systems.fhir.datatypes import copied, element
from medmost.systems.fhir.graph import Graph, Normalized
from medmost.systems.fhir.normalize.categories import is_clinical_note
from medmost.systems.fhir.normalize.immunization import is_void
from medmost.systems.fhir.normalize.origins import walk_context
from medmost.systems.fhir.normalize.owners import objects
from medmost.systems.fhir.normalize.participants import clinic_of, describe_doctor, device_name
from medmost.systems.fhir.normalize.references import identify_all

_ACTORS = ("performer", "resultsInterpreter")
_IS_WITHDRAWN = {"DiagnosticReport": is_clinical_note, "Immunization": is_void}


def want_usual_parts(resource: Doc, graph: Graph) -> bool:
    """Add the next level of a resource's parts to `graph.wanted`, and return whether any was missing."""
    misses = graph.misses
    is_withdrawn = _IS_WITHDRAWN.get(str(resource.get("resourceType")))
    with suppress(Exception):
        if is_withdrawn and resource.get("status") != "entered-in-error" and not is_withdrawn(resource):
            walk_context(Normalized(resource, parts=_want_values(resource, graph)), resource, graph)
            _want_people(resource, graph)
    return graph.misses > misses


def _want_values(report: Doc, graph: Graph) -> list[Doc]:
    """Request a report's values with their specimens and devices, and return the values that are loaded."""
    pending = [report]
    values: dict[int, Doc] = {}
    while pending:
        resource = pending.pop()
        if "device" in resource:
            device_name(element(resource, "device"), resource, graph)
        for reference in objects(resource.get("specimen")):
            graph.resolve(reference, resource, "Specimen")
        for reference in objects(resource.get("result") or resource.get("hasMember")):
            value = graph.resolve(reference, resource, "Observation")
            if value is not None and id(value) not in values:
                values[id(value)] = value
                pending += [] if value.get("status") == "entered-in-error" else [value]
    return list(values.values())


def _want_people(resource: Doc, graph: Graph) -> None:
    people = {name: copied(resource.get(name)) for name in ("subject", "patient", "location", *_ACTORS)}
    identify_all(people, graph)
    actors = [entry.get("actor", entry) for name in _ACTORS for entry in objects(people[name])]
    if "identifier" not in element(people, "location"):
        clinic_of(actors, resource, graph)
    for actor in actors:
        describe_doctor(actor, resource, graph)
