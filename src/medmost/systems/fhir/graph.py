"""The resources that a batch of records refers to.

Normalizers are synchronous. A lookup that misses is recorded in `Graph.wanted`; the caller loads those
resources in bulk and normalizes the record again.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from medmost.domain.errors import MedmostError
from medmost.domain.record import Doc
from medmost.domain.results.doubts import Doubt
from medmost.domain.results.specimen_defects import DefectVocabulary
from medmost.systems.fhir.datatypes import element, elements, string
from medmost.systems.fhir.terminology import Terminology
from medmost.systems.specimen_defects import builtin_defects

ORDER = "ServiceRequest"
ENCOUNTER = "Encounter"
EPISODE = "EpisodeOfCare"
EPISODE_TYPES = (ENCOUNTER, EPISODE)
RESTRICTING_TYPES = (ORDER, *EPISODE_TYPES)
"""The types that medmost reads for their restrictions. A record waits if the server refuses one of them."""
_LITERAL = re.compile(r"(?:(.*)/)?([A-Z][A-Za-z]+)/([^/?#,|\s]+)(?:/_history/([^/?#\s]+))?")


class Lookup(NamedTuple):
    """A query for resources of one type: by ID, version, identifier, beneficiary or another reference.

    `origin` is a query by ID for a resource that can restrict a result (see `normalize.origins`).
    `identifiers` is a query by identifier that shares one search with the others of its type.
    `flag` is a query by ID for a resource that can only close a Schedule, so no failure of it is an error.
    `deleted` is a query by ID for the last known state of a Slot or a Schedule that no longer exists.
    """

    by: Literal[
        "id", "origin", "flag", "deleted", "version", "identifier", "identifiers", "beneficiary", "reference"
    ]
    type: str
    value: str
    qualifier: str = ""  # the version, the identifier's system, or the member that contains the reference


class Target(NamedTuple):
    type: str
    id: str
    version: str


def parse_reference(reference: str, bases: tuple[str, ...]) -> Target | None:
    """Parse a relative, absolute or versioned reference. Return None unless it points to this server."""
    match = _LITERAL.fullmatch(reference)
    if match is None or (match[1] is not None and match[1] not in bases):
        return None
    return Target(match[2], match[3], match[4] or "")


@dataclass
class Graph:
    """Loaded resources, and the settings that every normalizer needs."""

    systems: Mapping[str, str]  # resource type -> the identifier system by which the mappings know it
    today: str
    bases: tuple[str, ...] = ()  # the base URLs of this server
    extra_members: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    ignored_modifiers: tuple[str, ...] = ()
    defects: Callable[[], DefectVocabulary] = builtin_defects
    loaded: dict[Lookup, list[Doc]] = field(default_factory=dict)
    wanted: set[Lookup] = field(default_factory=set)
    deleted: set[Lookup] = field(default_factory=set)  # the resources that no longer exist
    denied: set[Lookup] = field(default_factory=set)  # the lookups that the server rejects or fails
    refused: set[Lookup] = field(default_factory=set)  # those of `RESTRICTING_TYPES` that it rejects or hides
    refused_types: set[str] = field(default_factory=set)  # it rejects every search for these
    failed: dict[Lookup, MedmostError] = field(default_factory=dict)  # those that make a record unreadable
    errors: list[MedmostError] = field(default_factory=list)  # one for each use of a failed lookup
    owners: dict[str, set[str]] = field(default_factory=dict)  # see `normalize.owners`
    terms: Terminology = field(default_factory=Terminology)
    _misses: int = 0

    @property
    def misses(self) -> int:
        """The number of lookups of resources and dictionaries that were not loaded yet."""
        return self._misses + self.terms.misses

    def referrers(self, type_: str, name: str, resource: Doc) -> list[Doc]:
        """Return the resources of a type whose member `name` refers to a stored resource."""
        return self.lookup(Lookup("reference", type_, f"{resource['resourceType']}/{resource['id']}", name))

    def lookup(self, query: Lookup) -> list[Doc]:
        if query not in self.loaded:
            self.wanted.add(query)
            self._misses += 1
        if query in self.failed:
            self.errors.append(self.failed[query])
        return self.loaded.get(query, [])

    def target(self, reference: Doc) -> Target | None:
        return parse_reference(string(reference, "reference"), self.bases)

    def resolve(self, reference: Doc, container: Doc, expected_type: str = "") -> Doc | None:
        """Return the current version of a Reference's target, or None if this server does not have it.

        `container` is the resource that holds the reference. A reference that consists only of an identifier
        is resolved if its type is known and exactly one resource matches.
        """
        literal = string(reference, "reference")
        if literal.startswith("#"):
            return next((r for r in elements(container, "contained") if r.get("id") == literal[1:]), None)
        identifier = element(reference, "identifier")
        type_ = string(reference, "type") or expected_type
        system = string(identifier, "system")
        value = str(identifier.get("value") or "")
        if (target := self.target(reference)) is not None:
            found = self.lookup(Lookup("id", target.type, target.id))
        elif system and value and type_.isalpha():
            found = self.lookup(Lookup("identifier", type_, value, system))
        else:
            return None
        return found[0] if len(found) == 1 else None

    def resolve_flag(self, reference: Doc, container: Doc) -> Doc:
        """Return a target that no record needs, or only its `resourceType` if it cannot be read."""
        type_ = self.type_of(reference, container)
        target = self.target(reference)
        query = target and Lookup("id", target.type, target.id)
        is_needed_anyway = query in self.loaded or query in self.wanted if query else type_ in self.systems
        if is_needed_anyway or string(reference, "reference").startswith("#"):
            found = self.resolve(reference, container)
        else:
            found = next(iter(self.lookup(query._replace(by="flag"))), None) if query else None
        return found or {"resourceType": type_}

    def flag_roles(self, person: Doc) -> list[Doc]:
        """Return the PractitionerRoles of a stored Practitioner, or none if they cannot be read."""
        query = Lookup("reference", "PractitionerRole", f"Practitioner/{person.get('id')}", "practitioner")
        is_stored = "lastUpdated" in element(person, "meta")
        return self.lookup(query) if is_stored and query not in self.failed else []

    def resolve_last(self, reference: Doc, container: Doc, type_: str) -> Doc:
        """Return a Slot or a Schedule even if it was deleted. The result is empty if it is unknown."""
        misses = self._misses
        current = self.resolve(reference, container, type_)
        target = self.target(reference)
        if current or self._misses != misses or target is None or target.type != type_:
            return current or {}
        found = self.lookup(Lookup("deleted", type_, target.id))
        return found[0] if len(found) == 1 else {}

    def type_of(self, reference: Doc, container: Doc) -> str:
        """Return the resource type that a Reference points to, without loading it."""
        literal = string(reference, "reference")
        if literal.startswith("#"):
            return string(self.resolve(reference, container) or {}, "resourceType")
        target = self.target(reference)
        return target.type if target else string(reference, "type").rpartition("/")[2]


@dataclass
class Normalized:
    """A resource in the form that the mappings read."""

    doc: Doc
    unread: list[str] = field(default_factory=list)  # the paths that hold the record for review
    withdrawn: bool = False  # the record must not exist in the other system
    parts: list[Doc] = field(default_factory=list)  # other resources whose changes are changes to this record
    related: list[Doc] = field(default_factory=list)  # other resources whose changes can restrict it
    owner_count: int = 0  # the number of leading `related` resources that are not origins
    incomplete: bool = False  # a change without a timestamp has affected it, such as the deletion of a part
    quoted: list[Doc] = field(default_factory=list)  # other resources whose restrictions apply
    specimens: set[str] = field(default_factory=set)  # the IDs of those that other results can share
    superseded: bool = False  # it is withdrawn because another record now contains it
    origins: dict[Lookup, list[Doc]] = field(default_factory=dict)  # the resources reached through each one
    episodes: dict[Lookup, list[Doc]] = field(default_factory=dict)  # the same, but no part of the version
    refused: set[Lookup] = field(default_factory=set)  # the origins that the server refuses
    doubts: list[Doubt] = field(default_factory=list)
    error: MedmostError | None = None  # the failure of a resource that it needs
