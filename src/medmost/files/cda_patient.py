"""Read the patient under whom a document (СЭМД, CDA R2) is registered."""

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


def patient_of(file: bytes) -> Person:
    root = etree.fromstring(file, etree.XMLParser(resolve_entities=False, no_network=True))
    stated = {name: str(root.xpath(f"normalize-space({_ROLE}/{path})")) for name, path in _PATHS.items()}
    born = stated["birth_date"]
    canonical = {
        "snils": re.sub(r"\D", "", stated["snils"]),
        "birth_date": born and f"{born[:4]}-{born[4:6]}-{born[6:8]}",
        "sex": {"1": "male", "2": "female"}.get(stated["sex"]),
    }
    return person_of(stated | canonical)
