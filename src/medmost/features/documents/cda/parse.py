"""Reads what the file of a signed document (СЭМД, CDA R2) says of itself."""

from __future__ import annotations

from typing import Any, cast

import msgspec
from lxml import etree

from medmost.systems.soap.envelope import text_of


class Card(msgspec.Struct, frozen=True, kw_only=True):
    """A document with its signatures, and the versions of the dictionaries that its card takes codes from."""

    uid: str
    edition: str
    editions_version: str
    roles_version: str
    file: bytes
    by_doctor: bytes
    by_organization: bytes


class FileHead(msgspec.Struct, frozen=True):
    """Whose document it is, which version, and who answers for it."""

    template_id: str
    version: int
    created: str  # as the file has it: 202612011015+0300
    policy_number: str
    snils: str  # of the patient, eleven digits
    doctor: str  # СНИЛС, eleven digits
    doctor_name: str


def read_head(file: bytes) -> FileHead:
    """Raises ValueError for what is no such file."""
    try:
        root = _root(file)
        version = int(_value(root, "versionNumber", "value"))
    except etree.XMLSyntaxError as error:
        raise ValueError(str(error)) from None
    patient, doctor = _one(root, "recordTarget/patientRole"), _one(root, "legalAuthenticator/assignedEntity")
    return FileHead(
        template_id=_value(root, "templateId", "root"),
        version=version,
        created=_value(root, "effectiveTime", "value"),
        policy_number=text_of(patient, "InsurancePolicy/Number"),
        snils=_snils(patient),
        doctor=_snils(doctor),
        doctor_name=" ".join(filter(None, _named(_one(doctor, "assignedPerson/name")).values())),
    )


def whose(file: bytes) -> tuple[str, str]:
    """Returns the organisation (OID) and the patient (СНИЛС, eleven digits) that a file names."""
    root = _root(file)
    organization = _value(root, "custodian/assignedCustodian/representedCustodianOrganization/id", "root")
    return organization, _snils(_one(root, "recordTarget/patientRole"))


def card_values(card: Card) -> dict[str, Any]:
    """Names, days and numbers come from the file: РЭМД compares them with it."""
    root = _root(card.file)
    patient, doctor = _one(root, "recordTarget/patientRole"), _one(root, "legalAuthenticator/assignedEntity")
    return {
        "uid": card.uid,
        "kind": card.edition,
        "kind_version": card.editions_version,
        "role_version": card.roles_version,
        "number": _value(root, "id", "extension"),
        "created": _iso(_value(root, "effectiveTime", "value")),
        "organization": _value(
            root, "custodian/assignedCustodian/representedCustodianOrganization/id", "root"
        ),
        "patient": {
            **_named(_one(patient, "patient/name")),
            "gender": {"1": "MALE", "2": "FEMALE"}.get(
                _value(patient, "patient/administrativeGenderCode", "code"), ""
            ),
            "birth_date": _iso(_value(patient, "patient/birthTime", "value")[:8]),
            "snils": _snils(patient),
            "policy_number": text_of(patient, "InsurancePolicy/Number"),
            "id": _value(patient, "id", "extension"),
        },
        "doctor": {
            **_named(_one(doctor, "assignedPerson/name")),
            "id": _value(doctor, "id", "extension"),
            "snils": _snils(doctor),
            "post": _value(doctor, "code", "code"),
            "post_version": _value(doctor, "code", "codeSystemVersion"),
        },
        "by_doctor": card.by_doctor,
        "by_organization": card.by_organization,
    }


def _root(file: bytes) -> etree._Element:
    return etree.fromstring(file, etree.XMLParser(resolve_entities=False, no_network=True))


def _one(element: etree._Element, path: str) -> etree._Element:
    """The element at a path of local names; an empty one where the file has none."""
    found = element.find("/".join(f"{{*}}{name}" for name in path.split("/")))
    return etree.Element("nothing") if found is None else found


def _value(element: etree._Element, path: str, attribute: str) -> str:
    return cast("str", _one(element, path).get(attribute, ""))


def _named(name: etree._Element) -> dict[str, str]:
    return {
        "surname": text_of(name, "family"),
        "name": text_of(name, "given"),
        "patronymic": text_of(name, "Patronymic"),
    }


def _snils(person: etree._Element) -> str:
    """Eleven digits: the file has them with dashes."""
    numbers = [
        one.get("extension", "") for one in person.iterfind("{*}id") if one.get("root") == "1.2.643.100.3"
    ]
    return "".join(sign for sign in "".join(numbers) if sign.isdigit())


def _iso(time: str) -> str:
    """Turns 202612011015+0300 into 2026-12-01T10:15:00+03:00, and 19850315 into 1985-03-15."""
    day = f"{time[:4]}-{time[4:6]}-{time[6:8]}"
    if len(time) <= len("19850315"):
        return day
    return f"{day}T{time[8:10]}:{time[10:12]}:00{time[-5:-2]}:{time[-2:]}"
