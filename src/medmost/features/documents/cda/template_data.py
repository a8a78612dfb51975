"""What a document takes besides its record: the patient's policy, the organisation, its numbers."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec

from medmost.domain.kinds import Kind
from medmost.domain.record import Fields
from medmost.features.documents.cda.editions import Edition
from medmost.features.documents.cda.render import Titles

USUAL_SYSTEM: Final = "1.1"
"""Number of the clinic's system and of its instance, in the identifiers that the clinic gives."""
_BRANCH: Final = re.compile(r"\.0\.\d+$")
_REGION: Final = re.compile(r"\.12\.2\.(\d{2})\.")
_POSTAL_CODE: Final = re.compile(r"\b\d{6}\b")
_PATIENT: Final = (
    "policy_number",
    "policy_type",
    "last_name",
    "first_name",
    "patronymic",
    "birth_date",
    "sex",
)
_OWN_TITLES: Final = {
    "region": ("регион в OID", "region in the OID"),
    "postal_code": ("почтовый индекс", "postal code"),
    "system": ("номер системы", "number of the system"),
    "at": ("время документа", "time of the document"),
}


class DocumentNumber(msgspec.Struct, frozen=True):
    """A file among others: versions of one document are a set."""

    set: str
    version: int = 1

    @property
    def number(self) -> str:
        return f"{self.set}-{self.version}"


class Holder(msgspec.Struct, frozen=True):
    """Whose document it is: the patient's number with us, and the policy."""

    id: str
    policy: Fields


def head_of(oid: str | None) -> str | None:
    """Returns the OID of the organisation that a subdivision belongs to."""
    return _BRANCH.sub("", oid) if oid else None


def document_data(
    edition: Edition,
    record: Fields,
    holder: Holder,
    organization: Fields | None,
    number: DocumentNumber,
    systems: Mapping[str, str],
) -> dict[str, dict[str, Any]]:
    """Returns the parts that templates name. `systems`: OID of an organisation -> number of its system."""
    oid = head_of(record.get("organization_oid"))
    clinic = dict(organization or {})
    address, region = str(clinic.get("address") or ""), _REGION.search(f"{oid}.")
    code = _POSTAL_CODE.search(address)
    names = ("full_name", "ogrn", "phone", "address")
    return {
        "record": dict(record),
        "patient": {
            "id": holder.id,
            **{name: holder.policy.get(name) for name in (*_PATIENT, "snils", "phone", "valid_to")},
        },
        "organization": {
            **{name: clinic.get(name) for name in names},
            "oid": oid,
            "region": region[1] if region else None,
            "postal_code": code[0] if code else None,
            "system": None if oid is None else f"{oid}.100.{systems.get(oid, USUAL_SYSTEM)}",
        },
        "document": {
            "set": number.set,
            "version": number.version,
            "number": number.number,
            "at": record.get(edition.at),
        },
    }


def document_titles(kinds: Mapping[str, Kind], kind: str) -> dict[str, Titles]:
    """Returns what people call the fields of each part."""

    def of(name: str) -> Callable[[str, str], str]:
        def title(field: str, lang: str) -> str:
            if field in _OWN_TITLES:
                return _OWN_TITLES[field][lang == "en"]
            return kinds[name].title_of(field, lang) if name in kinds else field

        return title

    own = kinds[kind]
    return {
        "record": Titles((own.title_ru, own.title_en), of(kind)),
        "patient": Titles(("Полис пациента", "The patient's policy"), of("policy")),
        "organization": Titles(("Организация", "Organization"), of("organization")),
        "document": Titles((own.title_ru, own.title_en), of(kind)),
    }
