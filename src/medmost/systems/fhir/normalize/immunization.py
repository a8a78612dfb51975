"""Normalize an Immunization. Only a completed, fully potent dose counts as a vaccination."""

from __future__ import annotations

from medmost.domain.record import Doc
from medmost.systems.fhir.datatypes import (
    UnreadableError,
    day_of,
    element,
    elements,
    fill_text,
    label,
    required_label,
    string,
)
from medmost.systems.fhir.graph import Graph, Normalized
from medmost.systems.fhir.normalize.observations import value_text


def immunization(record: Normalized, graph: Graph) -> None:
    doc = record.doc
    if doc.get("status") in ("not-done", "entered-in-error"):
        record.withdrawn = True
        return
    if doc.get("status") != "completed":
        record.unread.append("status")
    if doc.get("isSubpotent") not in (None, False):
        record.unread.append("isSubpotent")
    if occurred := string(doc, "occurrenceDateTime"):
        doc["occurrenceDateTime"] = day_of(occurred)
    fill_text(element(doc, "vaccineCode"))
    performers = elements(doc, "performer")
    performers.sort(key=lambda performer: element(performer, "actor").get("type") == "Organization")
    if performers and element(performers[0], "actor").get("type") == "Organization":
        performers.insert(0, {"actor": {}})  # the mapping reads the doctor from the first entry
    _merge_protocols(doc)
    _merge_reactions(doc, graph)


def _merge_protocols(doc: Doc) -> None:
    """List all diseases of a combination vaccine in the first protocol. Gosuslugi has one dose number."""
    protocols = elements(doc, "protocolApplied")
    doses = [str(p.get("doseNumberPositiveInt", p.get("doseNumberString"))) for p in protocols]
    diseases: dict[str, Doc] = {}
    for index, protocol in enumerate(protocols):
        if doses[index] != doses[0]:
            raise UnreadableError(f"protocolApplied[{index}].doseNumber")
        for disease in elements(protocol, "targetDisease"):
            diseases.setdefault(required_label(disease, f"protocolApplied[{index}].targetDisease"), disease)
    if diseases:
        # The code of one disease would misrepresent a combination.
        single = next(iter(diseases.values())) if len(diseases) == 1 else {}
        protocols[0]["targetDisease"] = [single | {"text": ", ".join(diseases)}]


def _merge_reactions(doc: Doc, graph: Graph) -> None:
    texts = []
    for index, reaction in enumerate(elements(doc, "reaction")):
        detail, path = element(reaction, "detail"), f"reaction[{index}].detail"
        text = string(detail, "display")
        if "reference" in detail and (observation := graph.resolve(detail, doc)) is not None:
            if observation.get("status") == "entered-in-error":
                continue
            value = " ".join(filter(None, value_text(observation, path)))
            text = text or ": ".join(filter(None, [label(element(observation, "code")), value]))
        if not text:
            raise UnreadableError(path)
        texts.append(text)
    if "reaction" in doc:
        first = doc["reaction"][0] if texts else {}
        doc["reaction"] = [first | {"detail": element(first, "detail") | {"display": "; ".join(texts)}}]
