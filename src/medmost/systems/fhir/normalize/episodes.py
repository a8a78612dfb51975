"""The labels that a result or a vaccination inherits from its Encounters and its Patient.

These resources change for many unrelated reasons, so they are no part of a record's version. Verification
finds a changed label by comparing the content.
"""

from collections.abc import Iterable, Iterator

from medmost.domain.record import Doc
from medmost.systems.fhir.bundles import member
from medmost.systems.fhir.datatypes import element
from medmost.systems.fhir.graph import ENCOUNTER, Graph, Lookup, Normalized
from medmost.systems.fhir.normalize.owners import objects
from medmost.systems.fhir.normalize.patient import survivor
from medmost.systems.fhir.normalize.security import UNRESTRICTED, confidentiality


def encounter_labels(record: Normalized, resource: Doc, graph: Graph) -> list[Doc]:
    """Return the labels of a resource's restricted Encounters, and hold the record if one cannot be read."""
    labels = []
    for query in encounter_queries(resource, graph):
        found = record.episodes[query] = [_label_of(encounter) for encounter in graph.lookup(query)]
        if query in graph.denied:
            record.unread.append(ENCOUNTER if query in graph.refused else "encounter")
        labels += [label for label in found if confidentiality([label]) not in UNRESTRICTED]
    return labels


def patient_labels(record: Normalized, resource: Doc, graph: Graph) -> list[Doc]:
    """Return the labels NOPAT on a record's card, and on the card that has replaced it.

    R and V on a Patient hide a person from staff, not the person's records from that person.
    """
    labels = []
    for reference in objects(resource.get("subject") or resource.get("patient")):
        if (query := query_of(reference, "Patient", graph, graph.systems.get("Patient", ""))) is not None:
            cards = _cards(query, graph)
            found = [_label_of(card) for old in cards for card in (old, survivor(old, graph) or old)]
            own = [label for label in found if confidentiality([label]) == "NOPAT"]
            record.episodes[query] = own or [_without_label(label) for label in found]
            labels += own
    return labels


def _cards(query: Lookup, graph: Graph) -> list[Doc]:
    """Return the Patients that a query finds. A policy number may be only on their Coverage."""
    cards = graph.lookup(query)
    if cards or query.by != "identifiers" or query not in graph.loaded:
        return cards
    coverages = graph.lookup(query._replace(type="Coverage"))
    holders = (graph.resolve(element(entry, "beneficiary"), entry, "Patient") for entry in coverages)
    return [card for card in holders if card]


def encounter_queries(resource: Doc, graph: Graph) -> Iterator[Lookup]:
    for holder in (resource, *objects(resource.get("contained"))):
        for reference in objects(holder.get("encounter")):
            if (query := query_of(reference, ENCOUNTER, graph)) is not None:
                yield query


def query_of(reference: Doc, type_: str, graph: Graph, usual_system: str = "") -> Lookup | None:
    """Return the query for a stored Encounter or Patient, or None if the reference cannot name one."""
    literal = str(reference.get("reference") or "")
    if (target := graph.target({"reference": literal})) is not None:
        by_id = Lookup("origin" if type_ == ENCOUNTER else "id", type_, target.id)
        return by_id if target.type == type_ else None
    identifier = next(iter(objects(reference.get("identifier"))), {})
    system = identifier.get("system") or usual_system
    has_type = str(reference.get("type") or type_).rpartition("/")[2] == type_
    if has_type and not literal.startswith("#") and system and identifier.get("value"):
        return Lookup("identifiers", type_, str(identifier["value"]), str(system))
    return None


def edit_times(resources: Iterable[Doc]) -> dict[str, str]:
    """Return when each Encounter and Patient among these resources was last edited."""
    return {
        f"{resource['resourceType']}/{resource.get('id')}": str(member(resource, "meta", "lastUpdated"))
        for resource in resources
        if resource.get("resourceType") in (ENCOUNTER, "Patient")
    }


def _without_label(resource: Doc) -> Doc:
    return resource | {"meta": {"lastUpdated": member(resource, "meta", "lastUpdated")}}


def _label_of(resource: Doc) -> Doc:
    """Return only a resource's own labels. Those of its diagnoses or contacts concern no other record."""
    return {name: resource[name] for name in ("resourceType", "id", "meta") if name in resource}
