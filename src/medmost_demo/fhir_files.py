"""Read a directory of FHIR bundles and NDJSON files, and prepare its resources for an empty server."""

import json
import re
from collections import ChainMap
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import unquote

from stdnum import luhn

from medmost.domain.record import Doc
from medmost.mapping.checks.kind import RESOURCES
from medmost.systems.fhir.datatypes import descendants
from medmost.systems.fhir.identifiers import CLINICS, FRMO_ROOT, OMS, POLICY_TYPES, SNILS, belongs_to
from medmost.systems.fhir.normalize.standalone import is_laboratory
from medmost.translation import Message
from medmost.translation import gettext as _

SYNCHRONIZED = (
    "Organization",
    "Patient",
    "Schedule",
    "Slot",
    "Appointment",
    "DiagnosticReport",
    "Immunization",
)
SUPPORTING = (
    "Observation",
    "Practitioner",
    "PractitionerRole",
    "HealthcareService",
    "Location",
    "Specimen",
    "Device",
)
"""These types are loaded only if a synchronized resource refers to them, except laboratory Observations."""
_ABSENT = {"url": "http://hl7.org/fhir/StructureDefinition/data-absent-reason", "valueCode": "unknown"}
BATCH_SIZE = 100
_LITERAL = re.compile(r"(?:.*/)?([A-Z]\w+/[^/]+)(?:/_history/[^/]+)?")
_VALID_ID = re.compile(r"(?!\d+$)[A-Za-z0-9.-]{1,64}")  # HAPI FHIR reserves numeric IDs


class NotFhirError(ValueError):
    """The argument is a `Message` with the reason."""


@dataclass
class Dataset:
    resources: dict[str, Doc] = field(default_factory=dict)  # by "Type/id"
    rejected: dict[str, Message] = field(default_factory=dict)  # file name -> the reason


def read_directory(directory: Path) -> Dataset:
    """Read every file in a directory tree. A file that is not FHIR JSON is rejected as a whole."""
    dataset = Dataset()
    by_directory = dict[Path, dict[str, str]]()
    local_urls: list[tuple[Doc, dict[str, str], dict[str, str]]] = []
    for path in sorted(directory.rglob("*")):
        name = path.relative_to(directory)
        if not path.is_file() or any(part.startswith(".") for part in name.parts):
            continue
        try:
            entries = [entry for value in _json_values(path) for entry in _entries(value, "")]
        except NotFhirError as error:
            dataset.rejected[str(name)] = error.args[0]
            continue
        urls: dict[str, str] = {}
        aliases = by_directory.setdefault(path.parent, {})  # unrelated exports use the same IDs
        for url, resource in entries:
            type_ = resource["resourceType"]
            id_ = str(resource.get("id", ""))
            original = f"{type_}/{id_}"
            if not _VALID_ID.fullmatch(id_) or dataset.resources.get(original, resource) != resource:
                known = aliases.get(original, "").partition("/")[2] if id_ else ""
                resource["id"] = known or f"demo-{len(dataset.resources)}"
            key = urls[url] = aliases[original] = f"{type_}/{resource['id']}"
            aliases[url] = key
            for identifier in _identifiers(resource):
                aliases[f"{type_}?identifier={identifier.get('system')}|{identifier.get('value')}"] = key
            dataset.resources[key] = resource
            local_urls.append((resource, urls, aliases))
    loadable = {*SYNCHRONIZED, *SUPPORTING, "Coverage"}
    dataset.resources = {k: r for k, r in dataset.resources.items() if r["resourceType"] in loadable}
    for resource, urls, aliases in local_urls:
        _rewrite_references(resource, urls, ChainMap(aliases, *by_directory.values()), dataset.resources)
    return dataset


def add_fictional_identifiers(resources: dict[str, Doc]) -> list[str]:
    """Give patients a policy, doctors a SNILS and clinics an OID if they have none. Return all policies."""
    policies = []
    for number, resource in enumerate(resources.values(), 1):
        system = {"Patient": OMS, "Practitioner": SNILS, "Organization": CLINICS}.get(
            resource["resourceType"]
        )
        if system is not None and not any(belongs_to(entry, system) for entry in _identifiers(resource)):
            resource["identifier"] = [*_identifiers(resource), _fictional(system, number)]
        if resource["resourceType"] in ("Patient", "Coverage"):
            policies += [str(entry["value"]) for entry in _identifiers(resource) if belongs_to(entry, OMS)]
    return list(dict.fromkeys(policies))


def batches(resources: dict[str, Doc]) -> Iterator[list[Doc]]:
    """Yield the needed resources in groups. Each group refers only to itself and to earlier groups."""
    visited: set[str] = set()
    batch: list[Doc] = []

    def visit(key: str) -> None:
        if key in resources and key not in visited:
            visited.add(key)
            for __, member in descendants(resources[key]):
                visit(str(member.get("reference")))
            batch.append(resources[key])

    for key, resource in resources.items():
        if resource["resourceType"] not in SUPPORTING or _is_laboratory_value(resource):
            visit(key)
        if len(batch) >= BATCH_SIZE:
            yield batch
            batch = []
    if batch:
        yield batch


def standalone_observations(resources: dict[str, Doc]) -> list[str]:
    """Return the keys of the laboratory Observations that are not part of a report or a panel."""
    parts = {
        str(member.get("reference"))
        for resource in resources.values()
        for __, member in descendants([resource.get("result"), resource.get("hasMember")])
    }
    return [key for key, resource in resources.items() if _is_laboratory_value(resource) and key not in parts]


def _is_laboratory_value(resource: Doc) -> bool:
    return resource["resourceType"] == "Observation" and is_laboratory(resource)


def _json_values(path: Path) -> list[Any]:
    """Parse a file as one JSON value, or else as one value on each line."""
    try:
        data = path.read_bytes()
        text = data.decode(json.detect_encoding(data))
    except OSError as error:
        raise NotFhirError(_(t"cannot be read ({error.strerror})")) from None
    except UnicodeDecodeError:
        raise NotFhirError(_("not UTF-8 text")) from None
    try:
        return [json.loads(text)]
    except (ValueError, RecursionError) as error:
        first_error = getattr(error, "lineno", 1)
    values = []
    for number, line in enumerate(text.split("\n"), 1):
        try:
            values += [json.loads(line)] if line.strip() else []
        except ValueError, RecursionError:
            at = number if values else first_error
            raise NotFhirError(_(t"not JSON (line {at})")) from None
    if not values:
        raise NotFhirError(_("the file is empty"))
    return values


def _entries(value: Any, url: str) -> Iterator[tuple[str, Doc]]:
    """Yield each resource with its `fullUrl`, from nested bundles too."""
    type_ = value.get("resourceType") if isinstance(value, dict) else None
    if not isinstance(type_, str) or type_ not in RESOURCES:
        raise NotFhirError(_("the JSON has no FHIR R4 resourceType"))
    if type_ != "Bundle":
        yield url, value
        return
    entries = value.get("entry") or []
    if not isinstance(entries, list) or not all(isinstance(entry, dict) for entry in entries):
        raise NotFhirError(_("Bundle.entry is not a list of objects"))
    for entry in entries:
        if "resource" in entry:
            yield from _entries(entry["resource"], str(entry.get("fullUrl", "")))


def _rewrite_references(
    resource: Doc, urls: dict[str, str], aliases: Mapping[str, str], loaded: dict[str, Doc]
) -> None:
    """Rewrite references as a server does. Servers reject dangling ones, so those become unknown."""
    for __, member in descendants(resource):
        reference = member.get("reference")
        if not isinstance(reference, str) or reference.startswith("#"):
            continue
        literal = _LITERAL.fullmatch(reference)
        key = urls.get(reference) or aliases.get(unquote(reference)) or (literal and aliases.get(literal[1]))
        if reference and key in loaded:
            member["reference"] = key
        else:
            del member["reference"]
            member.setdefault("extension", [dict(_ABSENT)])


def _identifiers(resource: Doc) -> list[Doc]:
    entries = resource.get("identifier")
    return [entry for entry in entries if isinstance(entry, dict)] if isinstance(entries, list) else []


def _fictional(system: str, number: int) -> Doc:
    if system == CLINICS:
        return {"system": system, "value": f"{FRMO_ROOT}77.9{number:06}"}
    if system == SNILS:
        digits = str(200_000_000 + number)
        checksum = sum(int(digit) * (9 - index) for index, digit in enumerate(digits)) % 101 % 100
        return {"system": system, "value": f"{digits}{checksum:02}"}
    digits = f"7799{number:011}"
    policy_type = {"coding": [{"system": POLICY_TYPES, "code": "3"}]}
    return {"system": system, "value": digits + luhn.calc_check_digit(digits), "type": policy_type}
