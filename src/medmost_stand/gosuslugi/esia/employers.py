"""Employment data in ESIA format: roles, organizations and employee groups.

In the simulator's model, some adults with a verified account work at one of the generated clinics, and some
of those are the head of their clinic.
"""

from collections.abc import Iterable
from datetime import date

from medmost_stand.data.schema import Body
from medmost_stand.gosuslugi.esia.persons import ADULT_AGE, Citizen, age, document_id, seeded_rng, with_etag

EMPLOYED_SHARE = 0.15
CHIEF_SHARE = 0.3
_FIRST_OID = 1_000_900_000
_ORGANIZATION_FIELDS = {
    "fullName": ("Полное наименование", "org_fullname"),
    "shortName": ("Краткое наименование", "org_shortname"),
    "ogrn": ("ОГРН", "org_ogrn"),
    "inn": ("ИНН", "org_inn"),
    "kpp": ("КПП", "org_inn"),
}
"""The ESIA fields of an organization, each with the portal's field name and the required scope."""


def employers(citizen: Citizen, organizations: Iterable[Body], today: date) -> list[Body]:
    """Return the portal's records of a person's employers. A person has at most one."""
    rng = seeded_rng(citizen, "employer")
    if not citizen["trusted"] or age(citizen, today) < ADULT_AGE or rng.random() >= EMPLOYED_SHARE:
        return []
    candidates = legal_entities(organizations)
    return (
        [rng.choice(sorted(candidates, key=lambda organization: str(organization["OID"])))]
        if candidates
        else []
    )


def legal_entities(organizations: Iterable[Body]) -> list[Body]:
    """Return the organizations that have an ESIA account: legal entities, but not their branches."""
    return [
        organization
        for organization in organizations
        if organization.get("ОГРН") and not organization.get("Головная организация")
    ]


def oid_of(organization: Body) -> int:
    """Return the organization's ESIA ID, derived from its OID in the registry of medical organizations."""
    return _FIRST_OID + document_id({"oid": organization["OID"]}, "organisation") % 90_000


def is_chief(citizen: Citizen) -> bool:
    """Return whether the person is the head of their organization."""
    return seeded_rng(citizen, "chief").random() < CHIEF_SHARE


def role(citizen: Citizen, organization: Body) -> Body:
    """Build an element of `/rs/prns/{oid}/roles`. Roles are returned in full even without `embed`."""
    chief = is_chief(citizen)
    return {
        "oid": oid_of(organization),
        "prnOid": citizen["oid"],
        "fullName": organization.get("Полное наименование"),
        "shortName": organization.get("Краткое наименование"),
        "ogrn": organization.get("ОГРН"),
        "type": "LEGAL",
        "chief": chief,
        "admin": chief,
        "phone": organization.get("Телефон"),
        "email": f"{document_id(citizen, 'work')}@clinic.example",
        "active": True,
        "hasRightOfSubstitution": chief,
        "hasApprovalTabAccess": False,
        "isLiquidated": False,
    }


def organization_body(organization: Body, scopes: frozenset[str] | None = None) -> Body:
    """Build the response for `/rs/orgs/{oid}`, limited to the fields that `scopes` allow, if given."""
    fields = {
        name: organization.get(field)
        for name, (field, scope) in _ORGANIZATION_FIELDS.items()
        if scopes is None or scope in scopes
    }
    esia_id = oid_of(organization)
    fixed = {
        "stateFacts": ["Identifiable"],
        "id": esia_id,
        "oid": esia_id,
        "type": "LEGAL",
        "isLiquidated": False,
    }
    return with_etag(fixed | {name: value for name, value in fields.items() if value})


def addresses(organization: Body) -> list[Body]:
    """Return the organization's registered address as a list of at most one element."""
    text = organization.get("Адрес")
    if not text:
        return []
    element_id = document_id({"oid": organization["OID"]}, "address")
    return [_element(element_id, type="OLG", addressStr=text, countryId="RUS", zipCode=str(text)[:6])]


def contacts(organization: Body) -> list[Body]:
    """Return the organization's phone number as a list of at most one element."""
    phone = organization.get("Телефон")
    element_id = document_id({"oid": organization["OID"]}, "phone")
    return [_element(element_id, type="OPH", vrfStu="NOT_VERIFIED", value=phone)] if phone else []


def branch(organization: Body) -> Body:
    """Build an element of `/rs/orgs/{oid}/brhs`."""
    names = {"name": organization.get("Краткое наименование"), "kpp": organization.get("КПП")}
    return _element(document_id({"oid": organization["OID"]}, "branch"), **names)


def _element(element_id: int, **fields: object) -> Body:
    return with_etag({"stateFacts": ["Identifiable"], "id": element_id, **fields})


def employee(citizen: Citizen) -> Body:
    """Build an element of `/rs/orgs/{oid}/emps`."""
    chief = is_chief(citizen)
    return with_etag(
        {"stateFacts": ["Identifiable"], "id": citizen["oid"], "prnOid": citizen["oid"], "chief": chief}
    )


def groups(citizen: Citizen) -> list[Body]:
    """Return the elements of `/rs/orgs/{oid}/emps/{oid}/grps`. Only the head is a profile administrator."""
    return [administrators()] if is_chief(citizen) else []


def administrators() -> Body:
    """Build the profile administrators group, which every organization has."""
    name = "Администраторы профиля организации"
    return with_etag({"stateFacts": ["Identifiable"], "id": "ORG_ADMIN", "grp_id": "ORG_ADMIN", "name": name})
