"""The owners of an Observation: the reports and panels that include it, or once did.

A server's search finds only the current owners, and some servers match only relative references. The index in
`systems.fhir.membership` therefore stores every inclusion under keys that do not depend on the reference's
form.
"""

import hashlib
import re
from collections.abc import Iterator
from typing import Any
from urllib.parse import unquote

from medmost.domain.record import Doc
from medmost.systems.contract import STANDALONE_PREFIX
from medmost.systems.fhir.datatypes import descendants
from medmost.systems.fhir.graph import ORDER, Graph, Lookup, Normalized

REF_PREFIX = STANDALONE_PREFIX
MAX_PANEL_DEPTH = 6
_LITERAL = re.compile(r"(?:(?:.*/)?Observation/|urn:uuid:)?([^/?#|\s]+)(?:/_history/[^/]*)?/?")
_CONDITIONAL = re.compile(r"(?:.*/)?Observation\?(?:.*&)?identifier=(?:([^|&]*)\|)?([^&]+).*")


def ref_of(resource: Doc) -> str:
    """Return the record ID of a report or an Observation."""
    prefix = REF_PREFIX if resource.get("resourceType") == "Observation" else ""
    return f"{prefix}{resource.get('id')}"


def lookup_of(ref: str) -> Lookup:
    type_ = "Observation" if ref.startswith(REF_PREFIX) else "DiagnosticReport"
    return Lookup("id", type_, ref.removeprefix(REF_PREFIX))


def keys_of(observation: Doc) -> set[str]:
    """Return every key by which an owner can refer to a stored Observation."""
    keys = {ref_of(observation)}
    for identifier in objects(observation.get("identifier")):
        keys.add(_identifier_key(identifier.get("system"), identifier.get("value")))
        keys.add(_identifier_key("", identifier.get("value")))
    return keys


def member_keys(owner: Doc) -> set[str]:
    """Return the keys of the stored Observations that a report or a panel refers to."""
    keys = set()
    for reference in _members(owner):
        text = unquote(str(reference.get("reference") or "")).strip()
        identifier = reference.get("identifier")
        if conditional := _CONDITIONAL.fullmatch(text):
            keys.add(_identifier_key(conditional[1], conditional[2]))
        elif literal := _LITERAL.fullmatch(text):
            keys.add(REF_PREFIX + literal[1])
        elif isinstance(identifier, dict) and identifier.get("value"):
            keys.add(_identifier_key(identifier.get("system"), identifier["value"]))
        if text.startswith("urn:"):
            keys.add(_identifier_key("", text))
    return keys


def logical_members(owner: Doc, graph: Graph) -> list[Doc]:
    """Return the Observations that an owner refers to by an identifier instead of by their ID."""
    found = []
    for reference in _members(owner):
        identifier = reference.get("identifier")
        text = str(reference.get("reference") or "")
        is_logical = not text.startswith("#") and graph.target({"reference": text}) is None
        if (
            is_logical
            and isinstance(identifier, dict)
            and identifier.get("system")
            and identifier.get("value")
        ):
            query = Lookup("identifier", "Observation", str(identifier["value"]), str(identifier["system"]))
            found += graph.lookup(query)
    return found


def other_owners(record: Normalized, members: list[Doc], visited: set[str], graph: Graph) -> list[Doc]:
    """Return the reports and panels that include these Observations, and add them to `visited`.

    They are returned without their contained values. Former owners are only added to `record.related`.
    """
    level = [entry for entry in members if entry.get("resourceType") == "Observation"]
    found = []
    related: dict[str, Doc] = {}
    while level:
        observation = level.pop()
        for ref in sorted(graph.owners.get(ref_of(observation), set()) - visited):
            owner = next(iter(graph.lookup(lookup_of(ref))), None)
            if owner is None:  # its deletion may have ended a restriction
                record.incomplete = True
                continue
            related[ref] = owner
            if owner.get("status") != "entered-in-error" and member_keys(owner) & keys_of(observation):
                visited.add(ref)
                contained = objects(owner.get("contained"))
                found.append(owner | {"contained": [r for r in contained if r.get("resourceType") == ORDER]})
                level += [owner] if ref.startswith(REF_PREFIX) else []
    record.related += related.values()
    return found


def fully_included(owners: list[Doc], parts: list[Doc]) -> list[Doc]:
    """Return the owners that have no values but these. The title of any other may refer to another value."""
    keys = {key for part in parts if part.get("resourceType") == "Observation" for key in keys_of(part)}
    found = []
    for owner in owners:  # a panel comes before its own owners
        if all(member_keys({"result": reference}) & keys for reference in _members(owner)):
            found.append(owner)
            keys |= keys_of(owner) if owner.get("resourceType") == "Observation" else set()
    return found


def _members(owner: Doc) -> Iterator[Doc]:
    """Yield the references to members. Malformed resources are read too, because a held one still counts."""
    for _, part in descendants(owner):
        for name in ("result", "hasMember"):
            yield from objects(part.get(name))


def objects(value: Any) -> list[Doc]:
    """Return the objects in a member that may be malformed."""
    return [entry for entry in (value if isinstance(value, list) else [value]) if isinstance(entry, dict)]


def _identifier_key(system: Any, value: Any) -> str:
    """Return a digest, because an identifier can contain personal data."""
    return "identifier:" + hashlib.blake2b(f"{system or ''}|{value}".encode(), digest_size=12).hexdigest()
