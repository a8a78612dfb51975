"""The origins of a result: the orders that it is `basedOn` and the Observations that it is `derivedFrom`.

A result shows nothing of its origins, but it inherits their restrictions.
"""

from collections.abc import Iterator

from medmost.domain.placeholders import HELD
from medmost.domain.record import Doc
from medmost.systems.fhir.graph import ORDER, Graph, Lookup, Normalized
from medmost.systems.fhir.normalize.episodes import encounter_labels
from medmost.systems.fhir.normalize.owners import objects, other_owners, ref_of

_LINKS = {"basedOn": ORDER, "derivedFrom": "Observation"}
"""Member -> the type of the targets that are followed."""


def restricting_resources(record: Normalized, resource: Doc, graph: Graph) -> tuple[list[Doc], list[Doc]]:
    """Return the other owners of a result's values, and the origins of all of them at any depth.

    The origins are also added to `record.related`. They are returned with their own owners, and with the
    labels of all restricted Encounters on the way.
    """
    own = [resource, *record.parts]
    visited = {ref_of(entry) for entry in own}
    owners = other_owners(record, own, visited, graph)
    record.owner_count = len(record.related)
    pending: list[tuple[Doc, tuple[Lookup, ...]]] = [(entry, ()) for entry in (*own, *owners)]
    seen = {(entry.get("resourceType"), entry.get("id")) for entry, _ in pending}
    origins: list[Doc] = []
    while pending:
        holder, path = pending.pop()
        labels = encounter_labels(record, holder, graph)
        origins += labels
        for step in path:
            record.origins[step] += labels
        for name, query in origin_queries(holder, graph):
            if query.by == "origin" and (query.type, query.value) in seen:
                continue
            found = graph.lookup(query)
            if query in graph.refused:
                record.refused.add(query)
                record.unread.append(query.type)
            elif query in graph.deleted or query in graph.denied:
                record.incomplete = True
            if query.type == ORDER or query not in graph.deleted:  # a deleted value restricts nothing
                record.origins.setdefault(query, list(found))
            if (query in graph.denied and query not in graph.refused) or any(HELD in doc for doc in found):
                record.unread.append(name)
            for origin in found:
                if (key := (query.type, origin.get("id"))) not in seen:
                    seen.add(key)
                    record.related.append(origin)
                    inherited = [origin, *other_owners(record, [origin], visited, graph)]
                    origins += inherited
                    pending += [(entry, (*path, query)) for entry in inherited]
                    for step in (*path, query):
                        record.origins[step] += inherited
    return owners, origins


def origin_queries(resource: Doc, graph: Graph) -> Iterator[tuple[str, Lookup]]:
    """Yield the member and the query for each stored origin of a resource and its contained resources."""
    for holder in (resource, *objects(resource.get("contained"))):
        for name, type_ in _LINKS.items():
            for reference in objects(holder.get(name)):
                if (query := _query(reference, type_, graph)) is not None:
                    yield name, query


def _query(reference: Doc, type_: str, graph: Graph) -> Lookup | None:
    literal = str(reference.get("reference") or "")
    if (target := graph.target({"reference": literal})) is not None:
        return Lookup("origin", type_, target.id) if target.type == type_ else None
    identifier = next(iter(objects(reference.get("identifier"))), {})
    has_type = str(reference.get("type") or type_).rpartition("/")[2] == type_
    if has_type and not literal.startswith("#") and identifier.get("system") and identifier.get("value"):
        return Lookup("identifier", type_, str(identifier["value"]), str(identifier["system"]))
    return None
