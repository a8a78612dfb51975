"""Extract metadata from the file of a signed document (СЭМД, CDA R2)."""

from collections.abc import Collection, Mapping
from typing import Any, cast

import msgspec
from lxml import etree

from medmost.features.federal.documents.cda.times import parse_date, parse_timestamp
from medmost.systems.soap.envelope import text_of


class DocumentCard(msgspec.Struct, frozen=True, kw_only=True):
    """A document with its signatures and the dictionary versions that its registration request uses."""

    uid: str
    edition: str
    editions_version: str
    roles_version: str
    file: bytes
    by_doctor: bytes
    by_organization: bytes
    record: Mapping[str, Any] = {}  # all fields of the source record, for custom templates
    department_name: str = ""


class DocumentHeader(msgspec.Struct, frozen=True):
    """The header of a document: its patient, its version and the responsible doctor."""

    template_id: str
    version: int
    created: str  # in CDA format: 202612011015+0300
    policy_number: str
    snils: str  # the patient's СНИЛС, 11 digits
    birth_date: str  # in ISO format; empty if it is missing or incomplete
    doctor: str  # the doctor's СНИЛС, 11 digits
    doctor_name: str


def read_header(file: bytes) -> DocumentHeader:
    """Parse the document header. Raise ValueError if the file is not a CDA document."""
    try:
        root = _parse(file)
        version = int(_attribute(root, "versionNumber", "value"))
    except etree.XMLSyntaxError as error:
        raise ValueError(str(error)) from None
    patient = _find(root, "recordTarget/patientRole")
    doctor = _signer(root)
    return DocumentHeader(
        template_id=_attribute(root, "templateId", "root"),
        version=version,
        created=_attribute(root, "effectiveTime", "value"),
        policy_number=text_of(patient, "InsurancePolicy/Number"),
        snils=_snils(patient),
        birth_date=_iso_date(_attribute(patient, "patient/birthTime", "value")),
        doctor=_snils(doctor),
        doctor_name=" ".join(filter(None, _name_parts(_find(doctor, "assignedPerson/name")).values())),
    )


def creation_time(file: bytes) -> str:
    """Return the date of a document in CDA format."""
    return _attribute(_parse(file), "effectiveTime", "value")


def without_creation_time(file: bytes) -> bytes:
    """Return a document without its date, for comparing files that were generated at different times."""
    root = _parse(file)
    _find(root, "effectiveTime").clear()
    return bytes(etree.tostring(root))


def without_contacts(file: bytes) -> bytes:
    """Return a document without phone numbers, email addresses and postal addresses, for comparing files."""
    root = _parse(file)
    etree.strip_elements(root, "{*}telecom", "{*}addr")
    return bytes(etree.tostring(root, method="c14n2", strip_text=True))


def without_dictionary_labels(file: bytes, *, retained: Collection[str] = ()) -> bytes:
    """Return a document without the names and versions of its dictionaries, for comparing files.

    The dictionaries with the OIDs in `retained` keep them.
    """
    root = _parse(file)
    for element in root.iter(etree.Element):
        if element.get("codeSystem") not in retained:
            element.attrib.pop("codeSystemName", None)
            element.attrib.pop("codeSystemVersion", None)
    return bytes(etree.tostring(root))


def dictionary_oids(file: bytes) -> set[str]:
    """Return the OIDs of the dictionaries that a document uses."""
    return {element.get("codeSystem", "") for element in _parse(file).iterfind(".//*[@codeSystem]")}


def organization_and_patient(file: bytes) -> tuple[str, str]:
    """Return the organization's OID and the patient's СНИЛС (11 digits) from a document file."""
    root = _parse(file)
    organization = _attribute(root, "custodian/assignedCustodian/representedCustodianOrganization/id", "root")
    return organization, _snils(_find(root, "recordTarget/patientRole"))


def coded_units(file: bytes, oid: str) -> list[tuple[str, str, str]]:
    """Return each distinct unit of a document, with its code and that code's name in the dictionary `oid`."""
    units = (
        (quantity.get("unit", ""), translation.get("code", ""), translation.get("displayName", ""))
        for quantity in _parse(file).iterfind(".//*[@unit]")
        for translation in quantity.iterfind("{*}translation")
        if translation.get("codeSystem") == oid
    )
    return list(dict.fromkeys(units))


def card_values(card: DocumentCard) -> dict[str, Any]:
    """Return the template values for a registration request.

    Names, dates and numbers are read from the file because РЭМД validates the request against it.
    """
    root = _parse(card.file)
    patient = _find(root, "recordTarget/patientRole")
    doctor = _signer(root)
    organization = _find(root, "custodian/assignedCustodian/representedCustodianOrganization")
    return {
        "uid": card.uid,
        "kind": card.edition,
        "kind_version": card.editions_version,
        "role_version": card.roles_version,
        "number": _attribute(root, "id", "extension"),
        "version": _attribute(root, "versionNumber", "value"),
        "file": card.file,
        "created": _iso_time(_attribute(root, "effectiveTime", "value")),
        "organization": _attribute(organization, "id", "root"),
        "organization_name": text_of(organization, "name"),
        "department": _attribute(patient, "providerOrganization/id", "extension"),
        "department_name": card.department_name or text_of(organization, "name"),
        "record": card.record,
        "patient": {
            **_name_parts(_find(patient, "patient/name")),
            "gender": {"1": "MALE", "2": "FEMALE"}.get(
                _attribute(patient, "patient/administrativeGenderCode", "code"), ""
            ),
            "birth_date": _iso_date(_attribute(patient, "patient/birthTime", "value")),
            "snils": _snils(patient),
            "policy_number": text_of(patient, "InsurancePolicy/Number"),
            "id": _attribute(patient, "id", "extension"),
        },
        "doctor": {
            **_name_parts(_find(doctor, "assignedPerson/name")),
            "id": _attribute(doctor, "id", "extension"),
            "snils": _snils(doctor),
            "post": _attribute(doctor, "code", "code"),
            "post_version": _attribute(doctor, "code", "codeSystemVersion"),
        },
        "by_doctor": card.by_doctor,
        "by_organization": card.by_organization,
    }


def _parse(file: bytes) -> etree._Element:
    return etree.fromstring(file, etree.XMLParser(resolve_entities=False, no_network=True))


def _find(element: etree._Element, path: str) -> etree._Element:
    """Return the element at a path of local names, or an empty element if it does not exist."""
    match = element.find("/".join(f"{{*}}{name}" for name in path.split("/")))
    return etree.Element("nothing") if match is None else match


def _signer(root: etree._Element) -> etree._Element:
    """Return the responsible doctor. Newer editions have no `legalAuthenticator`, only an author."""
    doctor = _find(root, "legalAuthenticator/assignedEntity")
    return doctor if len(doctor) else _find(root, "author/assignedAuthor")


def _attribute(element: etree._Element, path: str, attribute: str) -> str:
    return cast("str", _find(element, path).get(attribute, ""))


def _name_parts(name: etree._Element) -> dict[str, str]:
    return {
        "surname": text_of(name, "family"),
        "name": text_of(name, "given"),
        "patronymic": text_of(name, "Patronymic"),
    }


def _snils(person: etree._Element) -> str:
    """Return a person's СНИЛС as 11 digits, without the separators used in the file."""
    numbers = [
        identifier.get("extension", "")
        for identifier in person.iterfind("{*}id")
        if identifier.get("root") == "1.2.643.100.3"
    ]
    return "".join(char for char in "".join(numbers) if char.isdigit())


def _iso_date(text: str) -> str:
    day = parse_date(text)
    return day.isoformat() if day else ""


def _iso_time(text: str) -> str:
    """Convert 202612011015+0300 to 2026-12-01T10:15:00+03:00.

    A signed file cannot be rewritten, and may have only a date. It is sent as that day's start in Moscow.
    """
    moment = parse_timestamp(text) or parse_timestamp(f"{text}0000+0300")
    return moment.isoformat() if moment else ""
