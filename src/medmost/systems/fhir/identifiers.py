"""Identifier systems of RuCore and N3.Health, and the selection of a resource's current identifier."""

from medmost.domain.record import Doc
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.fhir.datatypes import by_preference, elements

OMS = "https://fhir.ru/ig/core/systems/oms"
SNILS = "https://fhir.ru/ig/core/systems/snils"
INN = "https://fhir.ru/ig/core/systems/inn"
OGRN = "https://fhir.ru/ig/core/systems/ogrn"
CLINICS = "https://fhir.ru/ig/core/CodeSystem/core-cs-nsi-register-of-medical-organizations"
SCHEDULE = "urn:medmost:schedule"
POLICY_TYPES = "urn:oid:1.2.643.5.1.13.13.99.2.245"
FRMO_ROOT = "1.2.643.5.1.13.13.12.2."
"""Every OID in the federal register of medical organizations starts with this."""

N3_SNILS = "urn:oid:1.2.643.2.69.1.1.1.6.223"
N3_POLICIES = {
    "urn:oid:1.2.643.2.69.1.1.1.6.226": "1",
    "urn:oid:1.2.643.2.69.1.1.1.6.227": "2",
    "urn:oid:1.2.643.2.69.1.1.1.6.228": "3",
}
"""N3.Health has one identifier system for each policy type."""
N3_INSURERS = "1.2.643.5.1.13.2.1.1.635."
"""N3.Health writes the insurer's code after this prefix in `assigner.display`."""

_ALIASES = {
    OMS: ("http://fhir.ru/ig/core/systems/oms", *N3_POLICIES),
    SNILS: ("http://fhir.ru/ig/core/systems/snils", "urn:oid:1.2.643.100.3", N3_SNILS),
    INN: ("http://fhir.ru/ig/core/systems/inn", "https://www.nalog.gov.ru/inn"),
    OGRN: ("http://fhir.ru/ig/core/systems/ogrn", "urn:oid:1.2.643.100.1"),
    CLINICS: ("urn:oid:1.2.643.5.1.13.13.11.1461",),
}
USES = {"official": 0, "usual": 1, "": 1, "temp": 2, "secondary": 3}


def equivalents(system: str) -> tuple[str, ...]:
    """Return an identifier system and the other names under which servers use it."""
    return (system, *_ALIASES.get(system, ()))


def belongs_to(identifier: Doc, system: str) -> bool:
    """Return whether an identifier has a value in this system."""
    value = value_of(identifier)
    is_clinic = system == CLINICS and value.startswith(FRMO_ROOT)
    return bool(value) and (is_clinic or identifier.get("system") in equivalents(system))


def value_of(identifier: Doc) -> str:
    return str(identifier.get("value") or "").strip().removeprefix("urn:oid:")


def identifier_systems(system: SystemFile) -> dict[str, str]:
    """Return the identifier system by which the mappings know each resource type."""
    return {
        name: reference if isinstance(reference, str) else reference.identifier
        for name, reference in system.references.items()
    }


def current_identifier(resource: Doc, system: str, today: str) -> Doc | None:
    """Return the resource's preferred identifier in a system, according to `use` and `period`."""
    candidates = [entry for entry in elements(resource, "identifier") if belongs_to(entry, system)]
    candidates.sort(key=lambda entry: entry.get("system") != system)
    return next(iter(by_preference(candidates, USES, today)), None)


def put_first(resource: Doc, system: str, identifier: Doc | None) -> None:
    """Make `identifier` the first one in `system`, which is the one that a mapping reads."""
    if identifier is not None:
        same = (identifier.get("system"), identifier.get("value"))
        others = [e for e in elements(resource, "identifier") if (e.get("system"), e.get("value")) != same]
        resource["identifier"] = [identifier | {"system": system, "value": value_of(identifier)}, *others]


def search_token(system: str, value: str) -> str:
    """Return the value of an `identifier` search parameter that also matches the system's aliases."""
    for special in "\\,|$":
        value = value.replace(special, f"\\{special}")
    return ",".join(f"{name}|{value}" for name in equivalents(system))
