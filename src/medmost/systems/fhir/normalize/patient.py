"""Normalize a Patient and its Coverage into one policy."""

from medmost.domain.record import Doc
from medmost.domain.values import normalize
from medmost.systems.fhir.contacts import current_name, keep_current_contacts, name_parts
from medmost.systems.fhir.datatypes import (
    by_preference,
    codes,
    copied,
    element,
    elements,
    has_ended,
    period_days,
    string,
)
from medmost.systems.fhir.graph import Graph, Lookup, Normalized
from medmost.systems.fhir.identifiers import (
    N3_INSURERS,
    N3_POLICIES,
    OMS,
    POLICY_TYPES,
    SNILS,
    USES,
    belongs_to,
    current_identifier,
    put_first,
    value_of,
)
from medmost.systems.fhir.terminology import NSI, code_in, system_name

MAX_MERGES = 5
_DOCUMENT_TYPES = {"1": "1", "2": "3", "3": "3", "4": "2"}
"""The codes of dictionary 11.1035, with their equivalents in 99.2.245."""
_TEMPORARY_LENGTH = 9


def patient(record: Normalized, graph: Graph) -> None:
    doc = record.doc
    record.parts += _coverages(doc, graph)
    policy = current_policy(doc, graph)
    links = {string(link, "type") for link in elements(doc, "link")}
    if "replaced-by" in links:
        successor = survivor(doc, graph)
        if successor is None:
            record.unread.append("link")
        else:
            doc["movedTo"] = successor["id"]
    elif links - {"replaces", "seealso"}:
        record.unread.append("link")
    elif doc.get("active") not in (None, True):
        record.unread.append("active")
    put_first(doc, SNILS, current_identifier(doc, SNILS, graph.today))
    if policy is not None:
        # A policy is terminated when its holder dies.
        is_deceased = doc.get("deceasedBoolean") or doc.get("deceasedDateTime")
        has_expired = policy.get("use") != "official" and has_ended(policy, graph.today)
        policy["use"] = "old" if is_deceased or has_expired or "movedTo" in doc else "official"
        put_first(doc, graph.systems.get("Patient", OMS), _in_standard_form(policy))
    elif graph.errors:
        doc.pop("identifier", None)
    name = current_name(doc, graph.today)
    others = [other for other in elements(doc, "name") if other is not name]
    if name is not None:
        family, given = name_parts(name)
        doc["name"] = [name | {"use": "official", "family": family, "given": given}, *others]
    elif others:
        record.unread.append("name.use")
    keep_current_contacts(doc, graph.today)


def survivor(resource: Doc, graph: Graph) -> Doc | None:
    """Follow `replaced-by` links to the Patient in use. Return None if they do not lead to exactly one."""
    for _ in range(MAX_MERGES):
        links = [link for link in elements(resource, "link") if link.get("type") == "replaced-by"]
        if not links:
            return resource
        successor = graph.resolve(element(links[0], "other"), resource, "Patient")
        if len(links) > 1 or successor is None or successor.get("resourceType") != "Patient":
            return None
        resource = successor
    return None


def current_policy(resource: Doc, graph: Graph) -> Doc | None:
    """Return a copy of the patient's preferred policy identifier, completed from its Coverage."""
    system = graph.systems.get("Patient", OMS)
    policies: list[Doc] = [copied(i) for i in elements(resource, "identifier") if belongs_to(i, system)]
    covered = [
        _policy_of_coverage(coverage, identifier)
        for coverage in _coverages(resource, graph)
        if coverage.get("status") in ("active", "cancelled")
        for identifier in elements(coverage, "identifier")
        if belongs_to(identifier, system)
    ]
    if Lookup("beneficiary", "Coverage", string(resource, "id")) in graph.failed:
        return None  # the card's own number may be an earlier one
    for policy in by_preference(covered, USES, graph.today):
        same = next((own for own in policies if value_of(own) == value_of(policy)), None)
        if same is None:
            policies.append(policy | {"covered": True})
        elif not same.get("covered"):
            ended = {"use": "old"} if has_ended(policy, graph.today) else {}
            typed = {"type": policy["type"]} if "type" in policy and not _stated_type(same) else {}
            same |= policy | same | ended | typed | {"covered": True}
    best = next(iter(by_preference(policies, USES, graph.today)), None)
    return best and {name: value for name, value in best.items() if name != "covered"}


def _coverages(resource: Doc, graph: Graph) -> list[Doc]:
    # Only a stored Patient has a version. The ID of a contained one is unrelated to the server's IDs.
    is_stored = bool({"versionId", "lastUpdated"} & element(resource, "meta").keys())
    return graph.lookup(Lookup("beneficiary", "Coverage", string(resource, "id"))) if is_stored else []


def _policy_of_coverage(coverage: Doc, identifier: Doc) -> Doc:
    policy: Doc = copied(identifier)
    if coverage["status"] == "cancelled":
        policy["use"] = "old"
    if period := element(coverage, "period"):
        policy["period"] = copied(period)
    if not _stated_type(policy) and _stated_type(coverage):
        policy["type"] = copied(coverage["type"])
    for payor in elements(coverage, "payor")[:1]:
        insurer = {name: copied(payor[name]) for name in ("display", "identifier") if name in payor}
        policy["assigner"] = insurer | element(policy, "assigner")
    return policy


def _stated_type(owner: Doc) -> str:
    """Return the policy type as a code of dictionary 99.2.245."""
    concept = element(owner, "type")
    # RuCore has used both dictionaries under one URL. They disagree on code 2, so the number decides it.
    rucore = (
        code for system, code in codes(concept) if system.endswith("coverage-document-oms") and code != "2"
    )
    code = code_in(concept, f"{NSI}11.1035") or next(rucore, "")
    return code_in(concept, system_name(POLICY_TYPES)) or _DOCUMENT_TYPES.get(code, code)


def _in_standard_form(policy: Doc) -> Doc:
    code = (
        _stated_type(policy) or N3_POLICIES.get(string(policy, "system")) or type_by_number(value_of(policy))
    )
    if code:
        concept = element(policy, "type")
        others = [coding for coding in elements(concept, "coding") if coding.get("system") != POLICY_TYPES]
        policy["type"] = concept | {"coding": [{"system": POLICY_TYPES, "code": code}, *others]}
    if period := period_days(element(policy, "period")):
        policy["period"] = period
    insurer = string(element(policy, "assigner"), "display")
    if insurer.startswith(N3_INSURERS):
        policy["assigner"] = {"identifier": {"value": insurer.removeprefix(N3_INSURERS)}}
    if policy.get("system") in N3_POLICIES:  # written as "series:number"
        policy["value"] = value_of(policy).replace(":", "")
    return policy


def type_by_number(text: str) -> str:
    """Return the policy type if the number's format determines it. Old Moscow numbers start with 7700."""
    number = normalize.policy_number(text) or ""
    if len(number) == _TEMPORARY_LENGTH and number.isdigit():
        return "2"
    return "3" if normalize.enp_warning(number) is None and not number.startswith("7700") else ""
