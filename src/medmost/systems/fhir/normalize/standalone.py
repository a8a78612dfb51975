"""Present a laboratory Observation that belongs to no report as a report of its own.

If a report includes the Observation later, this record is withdrawn permanently. The value is then never
shown twice, and it does not outlive the report or its restrictions.
"""

from itertools import chain

from medmost.domain.placeholders import HELD
from medmost.domain.record import Doc
from medmost.systems.fhir.datatypes import UnreadableError
from medmost.systems.fhir.graph import Graph, Normalized
from medmost.systems.fhir.normalize.categories import categories
from medmost.systems.fhir.normalize.owners import MAX_PANEL_DEPTH, REF_PREFIX, lookup_of, ref_of
from medmost.systems.fhir.normalize.report import diagnostic_report

_SHARED = ("meta", "status", "code", "subject", "effectiveDateTime", "effectivePeriod", "issued", "performer")


def is_laboratory(observation: Doc) -> bool:
    try:
        return "LAB" in categories(observation)
    except UnreadableError:
        return False


def standalone_observation(record: Normalized, graph: Graph) -> None:
    observation = record.doc
    record.superseded = record.incomplete = _has_been_used(observation, graph, MAX_PANEL_DEPTH)
    if record.superseded or not is_laboratory(observation):
        record.withdrawn = True
        return
    record.doc = {name: observation[name] for name in (*_SHARED, HELD) if name in observation} | {
        "resourceType": "DiagnosticReport",
        "id": REF_PREFIX + observation["id"],
        "result": [{"reference": f"Observation/{observation['id']}"}],
    }
    if "effectiveInstant" in observation:
        record.doc["effectiveDateTime"] = observation["effectiveInstant"]
    diagnostic_report(record, graph, lambda member: _is_in_report(member, graph))
    if not record.doc["contained"] and any(_is_in_report(part, graph) for part in record.parts):
        record.superseded = record.incomplete = True  # reports have taken all members of this panel
    record.parts = [part for part in record.parts if part.get("id") != observation["id"]]


def _is_in_report(observation: Doc, graph: Graph, depth: int = MAX_PANEL_DEPTH) -> bool:
    """Return whether the index has a report that has included an Observation, directly or in a panel."""
    owners = graph.owners.get(ref_of(observation), set())
    if any(not owner.startswith(REF_PREFIX) for owner in owners):
        return True
    panels = [panel for owner in sorted(owners) for panel in graph.lookup(lookup_of(owner))] if depth else []
    return any(_is_in_report(panel, graph, depth - 1) for panel in panels)


def _has_been_used(observation: Doc, graph: Graph, depth: int) -> bool:
    """Return whether a report, or a panel that is a result itself, has ever included an Observation."""
    ref = ref_of(observation)
    if _is_in_report(observation, graph) or graph.referrers("DiagnosticReport", "result", observation):
        return True
    indexed = [graph.lookup(lookup_of(owner)) for owner in sorted(graph.owners.get(ref, set()) - {ref})]
    panels = [*graph.referrers("Observation", "hasMember", observation), *chain.from_iterable(indexed)]
    others = {ref_of(panel): panel for panel in panels if ref_of(panel) != ref}
    return not all(indexed) or any(
        is_laboratory(panel) or (depth > 0 and _has_been_used(panel, graph, depth - 1))
        for panel in others.values()
    )
