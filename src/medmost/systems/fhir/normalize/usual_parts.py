"""Request the usual parts of a report in advance, so that it is normalized only once.

This affects only speed. Normalization requests whatever is still missing, and reports malformed members.
"""

from contextlib import suppress

from medmost.domain.record import Doc
from medmost.systems.fhir.datatypes import copied, element
from medmost.systems.fhir.graph import Graph
from medmost.systems.fhir.normalize.categories import is_clinical_note
from medmost.systems.fhir.normalize.origins import context_queries
from medmost.systems.fhir.normalize.owners import objects
from medmost.systems.fhir.normalize.participants import clinic_of, describe_doctor, device_name
from medmost.systems.fhir.normalize.references import identify_all

_ACTORS = ("performer", "resultsInterpreter")
_PARTS = {"result": "Observation", "hasMember": "Observation", "specimen": "Specimen"}


def want_usual_parts(report: Doc, graph: Graph) -> bool:
    """Add the next level of a report's parts to `graph.wanted`, and return whether any was missing."""
    misses = graph.misses
    with suppress(Exception):
        if report.get("status") != "entered-in-error" and not is_clinical_note(report):
            _want_values(report, graph)
            _want_people(report, graph)
    return graph.misses > misses


def _want_values(report: Doc, graph: Graph) -> None:
    pending = [report]
    visited = {id(report)}
    while pending:
        resource = pending.pop()
        for _, query in context_queries(resource, graph):
            graph.lookup(query)
        if "device" in resource:
            device_name(element(resource, "device"), resource, graph)
        for name in _PARTS.keys() & resource.keys():
            for reference in objects(resource[name]):
                part = graph.resolve(reference, resource, _PARTS[name])
                if part is not None and id(part) not in visited:
                    visited.add(id(part))
                    pending.append(part)


def _want_people(report: Doc, graph: Graph) -> None:
    people = {name: copied(report[name]) for name in ("subject", *_ACTORS) if name in report}
    identify_all(people, graph)
    actors = [actor for name in _ACTORS for actor in objects(people.get(name))]
    clinic_of(actors, report, graph)
    for actor in actors:
        describe_doctor(actor, report, graph)
