"""The context of a result or a vaccination: its orders, source values, Encounters, episodes and Patient.

A record shows nothing of its context, but it inherits the restrictions. Orders and source values are its
origins, and part of its version. The others change for many unrelated reasons, so verification finds their
labels by comparing the content.
"""

from collections.abc import Iterable, Iterator

from medmost.domain.placeholders import HELD
from medmost.domain.record import Doc
from medmost.domain.results.doubts import Doubt, DoubtCause
from medmost.systems.fhir.bundles import member
from medmost.systems.fhir.graph import ENCOUNTER, EPISODE, EPISODE_TYPES, ORDER, Graph, Lookup, Normalized
from medmost.systems.fhir.normalize.cards import cards_of, query_of
from medmost.systems.fhir.normalize.owners import objects, other_owners, ref_of
from medmost.systems.fhir.normalize.patient import survivor
from medmost.systems.fhir.normalize.security import UNRESTRICTED, confidentiality

_LINKS = {"basedOn": ORDER, "derivedFrom": "Observation", "encounter": ENCOUNTER}
"""Member -> the type of the targets that are followed."""
_LINKS_BY_TYPE = {ENCOUNTER: {"partOf": ENCOUNTER, "episodeOfCare": EPISODE}, EPISODE: {}}


def walk_context(record: Normalized, resource: Doc, graph: Graph) -> tuple[list[Doc], list[Doc]]:
    """Return the other owners of a record's values, and the context of all of them at any depth.

    Origins are returned with their own owners, and are added to `record.related`.
    """
    own = [resource, *record.parts]
    visited = {ref_of(entry) for entry in own}
    owners = other_owners(record, own, visited, graph)
    record.owner_count = len(record.related)
    pending: list[tuple[Doc, tuple[list[Doc], ...]]] = [(entry, ()) for entry in (*own, *owners)]
    seen = {(entry.get("resourceType"), entry.get("id")) for entry, _ in pending}
    context: list[Doc] = []
    while pending:
        holder, path = pending.pop()  # the path has what is reached through each reference on the way
        for name, query in context_queries(holder, graph):
            is_episode = query.type in EPISODE_TYPES
            if query.by == "origin" and (query.type, query.value) in seen and not is_episode:
                continue
            found = _follow(record, name, query, graph)
            reached = record.episodes if is_episode else record.origins
            if query.type != "Observation" or query not in graph.deleted:  # a deleted value restricts nothing
                reached.setdefault(query, list(found))
            for target in found:
                inherited = [target]
                if (key := (query.type, target.get("id"))) not in seen:
                    seen.add(key)
                    record.related += [] if is_episode else [target]
                    inherited += other_owners(record, [target], visited, graph)
                    context += inherited
                    pending += [(entry, (*path, reached[query])) for entry in inherited]
                for step in (*path, reached[query]):
                    step.extend(inherited)
    return owners, context


def _follow(record: Normalized, name: str, query: Lookup, graph: Graph) -> list[Doc]:
    """Return the targets of a reference. A failed read holds the record; a hidden target needs a review."""
    found = graph.lookup(query)
    is_episode = query.type in EPISODE_TYPES
    if query in graph.refused:
        cause = DoubtCause(query.type) if query.type in graph.refused_types else DoubtCause.UNREADABLE
        record.doubts.append(Doubt(cause, f"{query.type}/{query.value}"))
        record.refused |= set() if is_episode else {query}
    elif query in graph.denied or any(HELD in doc for doc in found):
        record.unread.append(name)
    if not is_episode and query not in graph.refused and (query in graph.deleted or query in graph.denied):
        record.incomplete = True
    return list(map(_episode, found)) if is_episode else found


def context_queries(resource: Doc, graph: Graph) -> Iterator[tuple[str, Lookup]]:
    """Yield the member and the query for each link of a resource and of its contained resources."""
    for holder in (resource, *objects(resource.get("contained"))):
        for name, type_ in _LINKS_BY_TYPE.get(str(holder.get("resourceType")), _LINKS).items():
            queries = (query_of(reference, type_, graph) for reference in objects(holder.get(name)))
            yield from ((name, query) for query in queries if query is not None)


def labeling(context: Iterable[Doc]) -> list[Doc]:
    """Return the resources whose labels a record gets. An ordinary label in its context changes nothing."""
    return [entry for entry in context if confidentiality([entry]) not in UNRESTRICTED]


def patient_labels(record: Normalized, resource: Doc, graph: Graph) -> list[Doc]:
    """Return the labels NOPAT on a record's card, and on the card that has replaced it.

    R and V on a Patient hide a person from staff, not the person's records from that person.
    """
    labels = []
    for query, cards in cards_of(resource, graph).items():
        found = [_only(card, "meta") for old in cards for card in (old, survivor(old, graph) or old)]
        own = [label for label in found if confidentiality([label]) == "NOPAT"]
        times = [label | {"meta": {"lastUpdated": member(label, "meta", "lastUpdated")}} for label in found]
        record.episodes[query] = own or times
        labels += own
    return labels


def edit_times(resources: Iterable[Doc]) -> dict[str, str]:
    """Return when each Encounter, episode and Patient among these resources was last edited."""
    return {
        f"{resource['resourceType']}/{resource.get('id')}": str(member(resource, "meta", "lastUpdated"))
        for resource in resources
        if resource.get("resourceType") in (*EPISODE_TYPES, "Patient")
    }


def _episode(resource: Doc) -> Doc:
    """Return an Encounter or an episode without its diagnoses, whose labels concern no other record."""
    contained = [
        part for part in objects(resource.get("contained")) if part.get("resourceType") in EPISODE_TYPES
    ]
    links = _only(resource, "meta", "subject", "patient", *_LINKS_BY_TYPE[ENCOUNTER])
    return links | {"contained": list(map(_episode, contained))}


def _only(resource: Doc, *names: str) -> Doc:
    return {name: resource[name] for name in ("resourceType", "id", *names) if name in resource}
