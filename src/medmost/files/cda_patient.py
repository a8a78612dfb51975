"""Read the patient and the clinic under which a document (СЭМД, CDA R2) is registered."""

import re
from typing import Final

from lxml import etree

from medmost.domain.patients.identity import Person, person_of

_ROLE: Final = "/*/*[local-name() = 'recordTarget']/*[local-name() = 'patientRole']"
_PATHS: Final = {
    "snils": "*[local-name() = 'id'][@root = '1.2.643.100.3']/@extension",
    "birth_date": "*/*[local-name() = 'birthTime']/@value",
    "sex": "*/*[local-name() = 'administrativeGenderCode']/@code",
    "first_name": "*[local-name() = 'patient']/*/*[local-name() = 'given']",
}


def _parse(file: bytes) -> etree._Element:
    return etree.fromstring(file, etree.XMLParser(resolve_entities=False, no_network=True))


def clinic_in(file: bytes) -> str:
    """Return the OID of a document's subdivision, or else that of its organization."""
    identifier = _parse(file).find("{*}custodian/{*}assignedCustodian/*/{*}id")
    return "" if identifier is None else str(identifier.get("extension") or identifier.get("root", ""))


def patient_of(file: bytes) -> Person:
    root = _parse(file)
    stated = {name: str(root.xpath(f"normalize-space({_ROLE}/{path})")) for name, path in _PATHS.items()}
    born = stated["birth_date"]
    canonical = {
        "snils": re.sub(r"\D", "", stated["snils"]),
        "birth_date": born and f"{born[:4]}-{born[4:6]}-{born[6:8]}",
        "sex": {"1": "male", "2": "female"}.get(stated["sex"]),
    }
    return person_of(stated | canonical)
