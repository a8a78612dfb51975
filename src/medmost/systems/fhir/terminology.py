"""Resolve FHIR codings through the Ministry of Health's dictionaries. A code is a system and a value."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Protocol

from medmost.domain.record import Doc
from medmost.systems.fhir.datatypes import codes, copied, descendants, elements, string

NSI = "1.2.643.5.1.13.13."
POSTS = f"{NSI}11.1002"
DIAGNOSES = f"{NSI}11.1005"
SPECIALTIES = f"{NSI}11.1066"
SERVICES = f"{NSI}11.1070"
VACCINES = f"{NSI}11.1078"
TESTS = f"{NSI}11.1080"
UNITS = f"{NSI}11.1358"
STUDIES = f"{NSI}11.1471"
VACCINE_GROUPS = f"{NSI}99.2.848"
LOINC = "http://loinc.org"
SNOMED = "http://snomed.info/sct"
UCUM = "http://unitsofmeasure.org"
_ALIASES = {
    "2.16.840.1.113883.6.1": LOINC,
    "2.16.840.1.113883.6.96": SNOMED,
    "2.16.840.1.113883.6.8": UCUM,
    "1.2.643.2.69.1.1.1.2": DIAGNOSES,  # ICD-10 in N3.Health
    "http://hl7.org/fhir/sid/icd-10": DIAGNOSES,
    "core-cs-nsi-medical-services": SERVICES,
    "core-cs-nsi-medical-workers-positions": POSTS,
}
_CROSS_REFERENCES = {
    TESTS: {LOINC: "LOINC"},
    STUDIES: {LOINC: "LOINC", SNOMED: "SNOMED_CT", SERVICES: "NMU"},
    VACCINES: {SNOMED: "SCTID"},
}
"""Dictionary -> another code system -> the column with its codes."""
_LABORATORY_UNIT = re.compile(r"[^/{]+/([dmu]?l|h|d)|fl|pg|s")
"""The UCUM codes that are translated. Elsewhere, the UCUM column has errors such as ug/cm^3 for mg/cm^3."""


class CodeTable(Protocol):
    """A loaded dictionary. An unknown code or column gives an empty result."""

    @property
    def codes(self) -> list[str]: ...

    def name_of(self, code: str) -> str: ...

    def value(self, code: str, column: str) -> str: ...

    def codes_with(self, column: str, value: str) -> list[str]: ...


def system_name(system: str) -> str:
    """Return the OID of a ministry dictionary or the usual URL of another system, however it is written."""
    name = system.removeprefix("urn:oid:").rstrip("/")
    return _ALIASES.get(name.rpartition("fhir.ru/ig/core/CodeSystem/")[2], name)


def is_hl7(system: str) -> bool:
    """Return whether a code system is one of HL7's. A code without a system is read as HL7's too."""
    return not system or "hl7.org/" in system or system_name(system).startswith("2.16.840.1.113883.")


def code_in(concept: Doc, system: str) -> str:
    """Return a concept's code in one system. The system "" selects a coding that has none."""
    return next((code for stated, code in codes(concept) if system_name(stated) == system), "")


def with_code_first(concept: Doc, code: str) -> Doc:
    """Return a concept with `code`, which may be empty, in the position that the mappings read."""
    codings = elements(concept, "coding")
    is_first = str(codings[0].get("code")) == code if codings else not code
    return concept if is_first else concept | {"coding": [{"code": code}, *codings]}


@dataclass
class Terminology:
    """The dictionaries of one batch. Like resources, they are loaded after a lookup has missed them."""

    tables: dict[str, CodeTable | None] = field(default_factory=dict)
    wanted: set[str] = field(default_factory=set)
    misses: int = 0

    def table(self, oid: str) -> CodeTable | None:
        if oid not in self.tables:
            self.wanted.add(oid)
            self.misses += 1
        return self.tables.get(oid)

    def add(self, loaded: Mapping[str, CodeTable]) -> None:
        """Store the result of loading the `wanted` dictionaries."""
        self.tables |= {oid: loaded.get(oid) for oid in self.wanted}
        self.wanted = set()

    def name(self, oid: str, code: str) -> str:
        table = self.table(oid) if code else None
        return table.name_of(code) if table else ""

    def candidates(self, concept: Doc, oid: str) -> list[str]:
        """Return the concept's code in a dictionary, or else the codes that refer to one of its codings."""
        if own := code_in(concept, oid):
            return [own]
        for system, column in _CROSS_REFERENCES.get(oid, {}).items():
            code = code_in(concept, system)
            if code and (table := self.table(oid)) and (found := table.codes_with(column, code)):
                return found
        return []

    def code(self, concept: Doc, oid: str) -> str:
        """Return the concept's code in a dictionary, or "" unless there is exactly one."""
        found = self.candidates(concept, oid)
        return found[0] if len(found) == 1 else ""

    def attribute(self, concept: Doc, oid: str, column: str) -> str:
        """Return the value of a column if all of the concept's candidates agree on it, or else ""."""
        found = self.candidates(concept, oid)
        table = self.table(oid) if found else None
        values = {table.value(code, column) for code in found} if table else set()
        return values.pop() if len(values) == 1 else ""

    def named(self, resource: Doc) -> Doc:
        """Return a copy of a resource in which ministry codes have names, and quantities have units."""
        result: Doc = copied(resource)
        for path, member in descendants(result):
            if not isinstance(member.get("system"), str) or not isinstance(member.get("code"), str | int):
                continue
            system = system_name(member["system"])
            code = str(member["code"])
            if path.rpartition(".")[2].startswith("coding["):
                if system.startswith(NSI) and not member.get("display") and (name := self.name(system, code)):
                    member["display"] = name
            elif unit := self._unit(system, code, string(member, "unit")):
                member["unit"] = unit
        return result

    def _unit(self, system: str, code: str, stated: str) -> str:
        """Return the Russian name of a unit, unless the source has its own wording."""
        if stated not in ("", code):
            return ""
        if system == UNITS:
            return self.name(UNITS, code)
        spelling = code.replace("L", "l").replace("*", "^")
        table = self.table(UNITS) if system == UCUM and _LABORATORY_UNIT.fullmatch(spelling) else None
        names = {table.name_of(found) for found in table.codes_with("UCUM", spelling)} if table else set()
        plain = [name for name in names if " " not in name]  # the others add a qualifier
        return plain[0] if len(plain) == 1 else ""
