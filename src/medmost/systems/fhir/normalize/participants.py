"""Read the doctor, the clinic and the device from the standard elements, for deliveries and documents.

The results are stored in the `urn:medmost:` extensions that the mappings read. A server can also set them.
"""

import re

from medmost.domain.organizations.branches import parent_oid
from medmost.domain.record import Doc
from medmost.domain.results.document_facts import add_document_facts
from medmost.systems.fhir.contacts import current_name, full_name, name_parts
from medmost.systems.fhir.datatypes import copied, element, elements, has_ended, label, period_days, string
from medmost.systems.fhir.graph import Graph
from medmost.systems.fhir.normalize.references import identify
from medmost.systems.fhir.terminology import POSTS, code_in

PRIVATE = "urn:medmost:"
_SEVERAL_POSTS = "several-posts"
_HAS_LEFT = "has-left"
_PHYSICIAN = re.compile(r"\bврач\b", re.IGNORECASE)
_MAX_DEPARTMENT_DEPTH = 4


def set_extension(owner: Doc, name: str, value: str) -> None:
    """Add a private extension, unless the value is empty or the server has set the extension itself."""
    existing = elements(owner, "extension")
    if value and all(extension.get("url") != PRIVATE + name for extension in existing):
        owner["extension"] = [*existing, {"url": PRIVATE + name, "valueString": value}]


def describe_doctor(doctor: Doc, container: Doc, graph: Graph, clinic: Doc | None = None) -> None:
    """Add the name and the post to a reference to a Practitioner or a PractitionerRole.

    Of several posts, the one at the record's `clinic` applies. A doctor who has left keeps the last post, so
    that the documents that they have signed stay current.
    """
    if doctor.get("type", "Practitioner") != "Practitioner":
        doctor.pop("identifier", None)  # an organization's OID is not a doctor's SNILS
        return
    role = _role(doctor, container, graph)
    person = _person(doctor, container, graph) if doctor.get("type") else {}
    name = current_name(person, graph.today) or {}
    family, given = name_parts(name)
    if family:
        doctor.setdefault("display", full_name(name))
    for part, value in zip(
        ("last-name", "first-name", "patronymic"), (family, *given) if given else (), strict=False
    ):
        set_extension(doctor, part, value)
    is_employed = bool(role) and _is_current(role, graph)
    stored = []
    if not is_employed and "lastUpdated" in element(person, "meta") and graph.terms.table(POSTS):
        stored = graph.referrers("PractitionerRole", "practitioner", person)
    current = [entry for entry in stored if _is_current(entry, graph)]
    if (person.get("active") is False or (stored and not current)) and graph.terms.table(POSTS):
        set_extension(doctor, _HAS_LEFT, "true")
    roles = [role] if role else current
    qualifications = [element(entry, "code") for entry in elements(person, "qualification")]
    posts = _posts_of(roles) or _posts(qualifications)
    if not posts and not roles:
        roles = _last_held(stored)
        posts = _posts_of(roles)
    if len(posts) > 1 and (oid := _oid(clinic or {})):
        posts = _posts_at(oid, roles, container, graph) or posts
    if len(posts) == 1:
        set_extension(doctor, "post", posts.pop())
    else:
        set_extension(doctor, _SEVERAL_POSTS, ", ".join(sorted(posts)))


def describe_participants(people: list[Doc], organizations: list[Doc], doc: Doc, graph: Graph) -> None:
    """Describe the first person, whom the fields name, and choose the signer and the clinic of the document.

    The record's own clinic must be the first of the `organizations` that have an OID.
    """
    oids = [oid for entry in organizations if (oid := _oid(entry))]
    candidates = [copied(entry) for entry in people if entry.get("type", "Practitioner") == "Practitioner"]
    describe_doctor(people[0], doc, graph, {"identifier": {"value": oids[0]}} if oids else None)
    if not (candidates and graph.terms.table(POSTS)):  # no document can be made
        return
    described = []
    for person in candidates:
        employers = _employers(person, oids, doc, graph)
        describe_doctor(person, doc, graph, {"identifier": {"value": employers[0]}} if employers else None)
        described.append((person, employers))
        if _is_available_physician(person, graph):
            break
    else:
        person, employers = described[0]
    performers = [
        [_oid(entry), name] for entry in organizations if (name := organization_name(entry, doc, graph))
    ]
    is_outside = any(parent_oid(oid) not in map(parent_oid, employers) for oid, _ in performers)
    add_document_facts(
        doc,
        signer=person != people[0] and person,
        employers=employers != oids[:1] and employers,
        performers=is_outside and performers,
    )


def organization_name(reference: Doc, container: Doc, graph: Graph) -> str:
    if reference.get("type") != "Organization":
        return ""
    return string(reference, "display") or string(graph.resolve(reference, container) or {}, "name")


def _oid(reference: Doc) -> str:
    return string(element(reference, "identifier"), "value")


def _is_available_physician(person: Doc, graph: Graph) -> bool:
    """Return whether a described person has a doctor's post, and can sign."""
    marks = {string(entry, "url"): string(entry, "valueString") for entry in elements(person, "extension")}
    posts = (marks.get(PRIVATE + "post") or marks.get(PRIVATE + _SEVERAL_POSTS, "")).split(", ")
    is_physician = any(_PHYSICIAN.search(graph.terms.name(POSTS, post)) for post in posts)
    return is_physician and "identifier" in person and PRIVATE + _HAS_LEFT not in marks


def _employers(doctor: Doc, oids: list[str], container: Doc, graph: Graph) -> list[str]:
    """Return the record's organization at which a doctor works, or else all the doctor's employers."""
    role = _role(doctor, container, graph)
    stated = _employer_of(role, container, graph)
    if oids and parent_oid(stated) == parent_oid(oids[0]):
        return oids[:1]
    person = _person(doctor, container, graph) if doctor.get("type") else {}
    is_stored = "lastUpdated" in element(person, "meta")
    stored = graph.referrers("PractitionerRole", "practitioner", person) if is_stored else []
    roles = [entry for entry in stored if _is_current(entry, graph)] or _last_held(stored)
    known = {_employer_of(entry, container, graph) for entry in (*roles, role) if entry} or {""}
    if own := [oid for oid in oids if parent_oid(oid) in map(parent_oid, known)]:
        return own[:1]
    if oids and not stated and "" in known:  # that post may be at the record's organization
        return oids[:1]
    named = {stated} if stated else known - {""}
    return sorted(named if len(named) == 1 else {parent_oid(oid) or "" for oid in named})


def _employer_of(role: Doc, container: Doc, graph: Graph) -> str:
    """Return the OID of a role's organization. A department without one is known by its clinic's."""
    employer = copied(element(role, "organization"))
    for _ in range(_MAX_DEPARTMENT_DEPTH):
        identify(employer, container, graph, "Organization")
        if _oid(employer):
            break
        employer = copied(element(graph.resolve(employer, container) or {}, "partOf"))
    return _oid(employer)


def current_posts(doctor: Doc, container: Doc, graph: Graph, clinic: Doc) -> set[str]:
    """Return the posts of a doctor's current roles. Of several, those at `clinic` apply, if it has any."""
    roles = [_role(doctor, container, graph)]
    if not roles[0] and "lastUpdated" in element(person := _person(doctor, container, graph), "meta"):
        stored = graph.referrers("PractitionerRole", "practitioner", person)
        roles = [role for role in stored if _is_current(role, graph)]
    posts = _posts_of(roles)
    if len(posts) > 1 and (oid := _oid(clinic)):
        return _posts_at(oid, roles, container, graph) or posts
    return posts


def _is_current(role: Doc, graph: Graph) -> bool:
    return bool(role.get("active", True)) and not has_ended(role, graph.today)


def _last_held(roles: list[Doc]) -> list[Doc]:
    """Return the roles that ended last. A role that is only marked as inactive counts as the latest."""
    ends = [period_days(element(role, "period")).get("end", "9999") for role in roles]
    return [role for role, end in zip(roles, ends, strict=True) if end == max(ends)]


def _posts_at(oid: str, roles: list[Doc], container: Doc, graph: Graph) -> set[str]:
    """Return the posts at a clinic, or else those at its parent organization or at its own branches."""
    employed = [(_employer_of(role, container, graph), role) for role in roles]
    return _posts_of([role for other, role in employed if other == oid]) or _posts_of(
        [role for other, role in employed if oid.startswith(f"{other}.0.") or other.startswith(f"{oid}.0.")]
    )


def _posts_of(roles: list[Doc]) -> set[str]:
    return _posts([concept for role in roles for concept in elements(role, "code")])


def name_doctor(doctor: Doc, container: Doc, graph: Graph) -> None:
    """Add a missing `display` to a reference to a Practitioner or a PractitionerRole."""
    if doctor.get("display"):
        return
    name = current_name(_person(doctor, container, graph), graph.today) or {}
    if name_parts(name)[0]:
        doctor["display"] = full_name(name)


def is_vacant_role(reference: Doc, container: Doc, graph: Graph) -> bool:
    """Return whether a reference is to a PractitionerRole that is known to have no practitioner."""
    role = _role(reference, container, graph)
    return bool(role) and not element(role, "practitioner")


def _person(doctor: Doc, container: Doc, graph: Graph) -> Doc:
    role = _role(doctor, container, graph)
    return graph.resolve(element(role, "practitioner") if role else doctor, container, "Practitioner") or {}


def _posts(concepts: list[Doc]) -> set[str]:
    return {code_in(concept, POSTS) for concept in concepts} - {""}


def _role(reference: Doc, container: Doc, graph: Graph) -> Doc:
    is_role = graph.type_of(reference, container) == "PractitionerRole"
    return (graph.resolve(reference, container) if is_role else None) or {}


def clinic_of(actors: list[Doc], container: Doc, graph: Graph) -> Doc | None:
    """Return the first Organization with an OID among the actors, or else among their employers."""
    organizations = [actor for actor in actors if actor.get("type") == "Organization"]
    for actor in () if organizations else actors:
        if employer := copied(element(_role(actor, container, graph), "organization")):
            identify(employer, container, graph, "Organization")
            organizations.append(employer)
    return next((organization for organization in organizations if "identifier" in organization), None)


def device_name(reference: Doc, container: Doc, graph: Graph) -> str:
    if display := string(reference, "display"):
        return display
    device = graph.resolve(reference, container) or {}
    if device.get("resourceType") == "DeviceMetric":
        device = graph.resolve(element(device, "source"), container) or {}
    names = sorted(elements(device, "deviceName"), key=lambda name: name.get("type") != "model-name")
    return (
        string(names[0], "name") if names else string(device, "modelNumber") or label(element(device, "type"))
    )
