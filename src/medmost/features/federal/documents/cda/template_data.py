"""Build the template data for a document: record, patient's policy, organization and identifiers."""

import re
from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any, Final

import msgspec

from medmost.domain.kinds import Kind
from medmost.domain.organizations.branches import parent_oid
from medmost.domain.record import Fields
from medmost.domain.results.marks import PERFORMER, lines_of
from medmost.features.federal.documents.cda.editions import Edition
from medmost.features.federal.documents.cda.render import Titles
from medmost.translation import gettext as _

DEFAULT_SYSTEM_NUMBER: Final = "1.1"
"""The default system and instance numbers in the OIDs that a clinic assigns."""
_REGION: Final = re.compile(r"\.12\.2\.(\d{1,2})\.")
_POSTAL_CODE: Final = re.compile(r"\b\d{6}\b")
_NAMES: Final = ("last_name", "first_name", "patronymic")
_PATIENT_FIELDS: Final = (
    *_NAMES,
    "policy_number",
    "policy_type",
    "birth_date",
    "sex",
    "snils",
    "phone",
    "valid_to",
)
_ORGANIZATION_FIELDS: Final = ("full_name", "ogrn", "phone", "address")
"""Fields that the built-in templates use. They are reported as missing if there is no parent record."""
_DERIVED_FIELD_TITLES: Final = {
    "region": _("region in the OID"),
    "postal_code": _("postal code"),
    "system": _("system number"),
    "at": _("document time"),
    "specimens[0].name": _("specimen"),
}


class DocumentNumber(msgspec.Struct, frozen=True):
    """The identifier of one document version. All versions of a document share the same `set`."""

    set: str
    version: int = 1

    @property
    def number(self) -> str:
        return f"{self.set}-{self.version}"


class PolicyHolder(msgspec.Struct, frozen=True):
    """The patient of a document: the ID in medmost and the policy fields."""

    id: str
    policy: Fields


def document_data(
    edition: Edition,
    record: Fields,
    holder: PolicyHolder,
    *,
    organization: Fields | None,
    number: DocumentNumber,
    systems: Mapping[str, str],
    created: datetime,
    facts: Mapping[str, Any] | None = None,
) -> dict[str, dict[str, Any]]:
    """Return the data sections that templates use.

    Args:
        systems: A mapping from an organization's OID to its system number.
        created: The time at which the document is generated. РЭМД checks it against the validity periods of
            the edition and of the certificates, so it must not be the date of an old record.
        facts: See `document_facts`. None omits everything that release 0.12.0 did not state, so that its
            files can be recognized.
    """
    oid = parent_oid(record.get("organization_oid"))
    clinic = dict(organization or {})
    address = str(clinic.get("address") or "")
    region = _REGION.search(f"{oid}.")
    postal_code = _POSTAL_CODE.search(address)
    department = record.get("organization_oid")
    explanations = _explanations(record, facts or {})
    return {
        "record": dict(record),
        "patient": {**dict.fromkeys(_PATIENT_FIELDS), **holder.policy, "id": holder.id},
        "organization": {
            **dict.fromkeys(_ORGANIZATION_FIELDS),
            **clinic,
            "oid": oid,
            "department": department if department != oid else None,
            "region": region[1] if region else None,
            "postal_code": postal_code[0] if postal_code else None,
            "system": None if oid is None else f"{oid}.100.{systems.get(oid, DEFAULT_SYSTEM_NUMBER)}",
        },
        "document": {
            "set": number.set,
            "version": number.version,
            "number": number.number,
            "at": record.get(edition.at) or record.get("taken_at"),  # the time of issue is optional
            "created": created.isoformat(timespec="minutes"),
            **(dict.fromkeys(explanations) if facts is None else explanations),
        },
    }


def _explanations(record: Fields, facts: Mapping[str, Any]) -> dict[str, Any]:
    """Return the values that tell a reader what was examined, and by which laboratory."""
    by_row = facts.get("specimens", [])
    if len(by_row) != len(record.get("observations") or ()):  # the copy retains rows that the record has lost
        by_row = [""] * len(record.get("observations") or ())
    names = dict.fromkeys([*facts["listed_specimens"], *by_row]) if "listed_specimens" in facts else ()
    specimens = [
        {"name": name, "rows": [index for index, own in enumerate(by_row) if own == name]} for name in names
    ]
    clinic = parent_oid(record.get("organization_oid"))
    performers = [
        name
        for oid, name in facts.get("performers", ())
        if parent_oid(oid) != clinic and PERFORMER + name not in lines_of(record)
    ]
    return {
        "performers": "; ".join(performers) or None,
        "collected_at": facts.get("collected_at"),
        "title": record.get("title"),
        "has_file": bool(record.get("document_url")) or None,
        "specimens": specimens or None,
    }


def document_titles(kinds: Mapping[str, Kind], kind: str) -> dict[str, Titles]:
    """Return the display names of each section and its fields."""

    def title_getter(name: str) -> Callable[[str, str], str]:
        def title(field: str, lang: str) -> str:
            if field in _DERIVED_FIELD_TITLES:
                return _DERIVED_FIELD_TITLES[field].text(lang)
            return kinds[name].title_of(field, lang) if name in kinds else field

        return title

    record_kind = kinds[kind]
    return {
        "record": Titles(record_kind.title, title_getter(kind)),
        "patient": Titles(_("The patient's policy"), title_getter("policy")),
        "organization": Titles(_("Organization"), title_getter("organization")),
        "document": Titles(record_kind.title, title_getter(kind)),
    }
