"""Present a laboratory Observation that belongs to no report as a report of its own.

If a report includes the Observation later, this record is withdrawn, so the value is never shown twice.
"""

from __future__ import annotations

from medmost.domain.placeholders import HELD
from medmost.domain.record import Doc
from medmost.systems.fhir.datatypes import UnreadableError
from medmost.systems.fhir.graph import Graph, Normalized
from medmost.systems.fhir.normalize.categories import categories
from medmost.systems.fhir.normalize.report import MAX_PANEL_DEPTH, diagnostic_report

REF_PREFIX = "Observation:"
"""The prefix of these records' IDs. A FHIR ID cannot contain a colon, so no report has the same one."""
_SHARED = ("meta", "status", "code", "subject", "effectiveDateTime", "effectivePeriod", "issued", "performer")


def is_laboratory(observation: Doc) -> bool:
    try:
        return "LAB" in categories(observation)
    except UnreadableError:
        return False


def standalone_observation(record: Normalized, graph: Graph) -> None:
    observation = record.doc
    record.parts += _owners(observation, graph, MAX_PANEL_DEPTH)
    record.superseded = bool(record.parts)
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
    diagnostic_report(record, graph)
    record.parts = [part for part in record.parts if part.get("id") != observation["id"]]


def _owners(observation: Doc, graph: Graph, depth: int) -> list[Doc]:
    """Return the reports and panels through which an Observation is delivered."""
    owners = list(graph.referrers("DiagnosticReport", "result", observation))
    for panel in graph.referrers("Observation", "hasMember", observation) if depth and not owners else ():
        above = [] if is_laboratory(panel) else _owners(panel, graph, depth - 1)
        if panel["id"] != observation["id"] and (above or is_laboratory(panel)):
            owners += [panel, *above]
    return owners
