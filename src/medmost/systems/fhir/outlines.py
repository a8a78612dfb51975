"""The outline of a result: what verification reads of it while its patient has no link.

A patient can be merged, and an origin's restriction outlives the origin. If a complete read has found no
origin besides those in the outline, the membership index has a row that says so.
"""

import hashlib
from collections.abc import Iterable

from medmost.domain.record import Doc
from medmost.systems.fhir.graph import Graph, Normalized
from medmost.systems.fhir.membership import REPORT, MembershipStore
from medmost.systems.fhir.normalize.origins import context_queries
from medmost.systems.fhir.normalize.owners import member_keys, ref_of

_MEMBERS = ("subject", "basedOn", "derivedFrom")


def outline(resource: Doc) -> Doc:
    return {"resourceType": REPORT} | {name: resource[name] for name in _MEMBERS if name in resource}


async def save_sufficient(
    store: MembershipStore, results: Iterable[tuple[Doc, Normalized]], graph: Graph
) -> None:
    """Store for each completely read result whether its outline names all of its origins."""
    is_sufficient = {}
    for resource, record in results:
        if not record.withdrawn:
            named = {query for _, query in context_queries(outline(resource), graph)}
            is_sufficient[_key(resource)] = record.error is None and named.issuperset(record.origins)
    stored = {key for key, _ in await store.by_members(is_sufficient)}
    await store.add({(key, key) for key in is_sufficient.keys() - stored if is_sufficient[key]})
    await store.remove_members({key for key in stored if not is_sufficient[key]})


async def sufficient(store: MembershipStore, resources: Iterable[Doc]) -> list[Doc]:
    """Return those of the results whose outlines are known to name all of their origins."""
    by_key = {_key(resource): resource for resource in resources}
    stored = {key for key, _ in await store.by_members(by_key)}
    return [resource for key, resource in by_key.items() if key in stored]


def _key(resource: Doc) -> str:
    """Return a key that changes if the result gains or loses a value, or gets another status."""
    text = "|".join([ref_of(resource), str(resource.get("status")), *sorted(member_keys(resource))])
    return "outline:" + hashlib.blake2b(text.encode(), digest_size=12).hexdigest()
