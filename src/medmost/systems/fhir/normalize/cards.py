"""Find the Patient that a resource names, and determine whether its context names the same person."""

from collections.abc import Iterable, Iterator

from medmost.domain.record import Doc
from medmost.domain.results.doubts import Doubt, DoubtCause
from medmost.systems.fhir.contacts import current_name, name_parts
from medmost.systems.fhir.datatypes import element
from medmost.systems.fhir.graph import EPISODE_TYPES, RESTRICTING_TYPES, Graph, Lookup
from medmost.systems.fhir.identifiers import SNILS, current_identifier, value_of
from medmost.systems.fhir.normalize.owners import objects
from medmost.systems.fhir.normalize.patient import survivor
from medmost.systems.fhir.normalize.references import business_identifier


def query_of(reference: Doc, type_: str, graph: Graph, usual_system: str = "") -> Lookup | None:
    """Return the query for a stored resource of a record's context, or None if a reference names none."""
    literal = str(reference.get("reference") or "")
    if (target := graph.target({"reference": literal})) is not None:
        by_id = Lookup("id" if type_ == "Patient" else "origin", type_, target.id)
        return by_id if target.type == type_ else None
    identifier = next(iter(objects(reference.get("identifier"))), {})
    system = identifier.get("system") or usual_system
    has_type = str(reference.get("type") or type_).rpartition("/")[2] == type_
    if not (has_type and not literal.startswith("#") and system and identifier.get("value")):
        return None
    is_batched = type_ in (*EPISODE_TYPES, "Patient")
    return Lookup("identifiers" if is_batched else "identifier", type_, str(identifier["value"]), str(system))


def cards_of(resource: Doc, graph: Graph) -> dict[Lookup, list[Doc]]:
    """Return the stored Patients that a resource names, by their query."""
    return {query: _cards(query, graph) for query in _patient_queries(resource, graph)}


def _patient_queries(resource: Doc, graph: Graph) -> Iterator[Lookup]:
    for reference in objects(resource.get("subject") or resource.get("patient")):
        if (query := query_of(reference, "Patient", graph, graph.systems.get("Patient", ""))) is not None:
            yield query


def _cards(query: Lookup, graph: Graph) -> list[Doc]:
    """Return the Patients that a query finds. A policy number may be only on their Coverage."""
    cards = graph.lookup(query)
    if cards or query.by != "identifiers" or query not in graph.loaded:
        return cards
    coverages = graph.lookup(query._replace(type="Coverage"))
    holders = (graph.resolve(element(entry, "beneficiary"), entry, "Patient") for entry in coverages)
    return [card for card in holders if card]


def other_patients(resource: Doc, context: Iterable[Doc], graph: Graph) -> Iterator[Doubt]:
    """Yield a `Doubt` for each order, Encounter, episode and Specimen that names another patient."""
    own = cards_of(resource, graph)
    for holder in (part for entry in context for part in (entry, *objects(entry.get("contained")))):
        if holder.get("resourceType") in (*RESTRICTING_TYPES, "Specimen"):
            for query in _patient_queries(holder, graph):
                if own and query not in own and _is_other(query, own, graph):
                    names = f"{holder['resourceType']}/{holder.get('id')} → Patient/{query.value}"
                    yield Doubt(DoubtCause.OTHER_PATIENT, names)


def _is_other(query: Lookup, own: dict[Lookup, list[Doc]], graph: Graph) -> bool:
    """Return whether a query names another person. A card that cannot be read counts as another's."""
    cards = [card for found in own.values() for old in found for card in (old, survivor(old, graph) or old)]
    known = {pair for card in cards for pair in _identifiers(card)}
    if (query.qualifier, query.value) in known or any(card.get("id") == query.value for card in cards):
        return False
    found = graph.lookup(query._replace(by="origin")) if query.by == "id" else _cards(query, graph)
    if not found:  # the number of a laboratory's own register identifies nobody here
        return query.by == "id" or query.qualifier in {graph.systems.get("Patient"), *dict(known)}
    others = [survivor(card, graph) or card for card in found]
    if not cards:  # the record has only a policy number
        return {key.value for key in own}.isdisjoint(business_identifier(card, graph) for card in others)
    return not any(_is_same_person(card, other, graph) for card in cards for other in others)


def _is_same_person(card: Doc, other: Doc, graph: Graph) -> bool:
    """Compare two cards. A newborn can have the mother's number, and namesakes differ only in theirs."""
    if card.get("id") == other.get("id"):
        return True
    (family, given), (other_family, other_given) = (_name(entry, graph) for entry in (card, other))
    if not (card.get("birthDate") and given) or (card["birthDate"], given[0]) != (
        other.get("birthDate"),
        next(iter(other_given), ""),
    ):
        return False
    numbers = zip(*(_numbers(entry, graph) for entry in (card, other)), strict=True)
    matches = [one == another for one, another in numbers if one and another]
    return any(matches) if matches else (family, given) == (other_family, other_given)


def _name(card: Doc, graph: Graph) -> tuple[str, list[str]]:
    family, given = name_parts(current_name(card, graph.today) or {})
    return str(family).casefold(), [str(name).casefold() for name in given]


def _numbers(card: Doc, graph: Graph) -> tuple[str, str]:
    return value_of(current_identifier(card, SNILS, graph.today) or {}), business_identifier(card, graph)


def _identifiers(card: Doc) -> set[tuple[str, str]]:
    return {(str(entry.get("system")), str(entry.get("value"))) for entry in objects(card.get("identifier"))}
