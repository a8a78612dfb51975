"""The ESIA scopes, their descriptions on the consent page, and the parsing of scope parameters."""

import re
from collections.abc import Iterable

from medmost_stand.gosuslugi.esia.errors import EsiaError

API_ORDER = "http://lk.gosuslugi.ru/api-order"
API_GEPS = "http://lk.gosuslugi.ru/api-geps"
# Requested with client_credentials to get a token after the user has changed a consent.
CHANGED_CONSENT = "prm_chg"

PERSON_SCOPES: dict[str, str] = {
    "openid": "Вход на сайт с учётной записью Госуслуг",
    "fullname": "Фамилия, имя, отчество",
    "birthdate": "Дата рождения",
    "birthplace": "Место рождения",
    "gender": "Пол",
    "citizenship": "Гражданство",
    "snils": "СНИЛС",
    "inn": "ИНН",
    "id_doc": "Документ, удостоверяющий личность",
    "email": "Адрес электронной почты",
    "mobile": "Номер мобильного телефона",
    "contacts": "Контакты",
    "addresses": "Адреса",
    "vehicles": "Транспортные средства",
    "medical_doc": "Полис ОМС",
    "military_doc": "Военный билет",
    "foreign_passport_doc": "Заграничный паспорт",
    "drivers_licence_doc": "Водительское удостоверение",
    "birth_cert_doc": "Свидетельство о рождении",
    "residence_doc": "Вид на жительство",
    "temporary_residence_doc": "Разрешение на временное проживание",
    "usr_org": "Организации, в которых вы работаете",
    "usr_avt": "Фотография",
    "self_employed": "Статус самозанятого",
    "categories": "Льготные категории",
    "kid_fullname": "Фамилия, имя, отчество ребёнка",
    "kid_birthdate": "Дата рождения ребёнка",
    "kid_gender": "Пол ребёнка",
    "kid_snils": "СНИЛС ребёнка",
    "kid_inn": "ИНН ребёнка",
    "kid_birth_cert_doc": "Свидетельство о рождении ребёнка",
    "kid_medical_doc": "Полис ОМС ребёнка",
    "remd_medical_doc": "Электронные медицинские документы",
    "health_ext": "Состояние здоровья",
    API_ORDER: "Отправка заявлений от вашего имени",
    API_GEPS: "Государственная электронная почта",
}
ORGANIZATION_SCOPES = frozenset(
    """org_shortname org_fullname org_type org_ogrn org_inn org_leg org_kpp org_agencyterrange org_agencytype
    org_oktmo org_ctts org_addrs org_vhls org_grps org_emps org_brhs org_brhs_ctts org_brhs_addrs org_rcs
    org_stms org_invts""".split()
)
ORGANIZATION_SCOPE_PREFIX = "http://esia.gosuslugi.ru/"  # Used in both requests and tokens.
_ORGANIZATION_SCOPE = re.compile(r"(?:http://esia\.gosuslugi\.ru/)?(\w+)(?:\?org_oid=(\d+))?")
_CHANGED = re.compile(rf"{CHANGED_CONSENT}\?oid=(\d+)")


def parse_person_scopes(scope: str, allowed: tuple[str, ...] | None) -> tuple[str, ...]:
    """Return the unique names in a scope parameter in their original order, without `?oid=…` suffixes.

    Raises:
        EsiaError: ESIA-007013 if the parameter is empty, or ESIA-007006 if a scope is unknown or not in
            `allowed`.
    """
    names = tuple(dict.fromkeys(name.partition("?oid=")[0] for name in scope.split()))
    if not names:
        raise EsiaError("ESIA-007013")
    for name in names:
        if name not in PERSON_SCOPES or (allowed is not None and name not in allowed):
            raise EsiaError("ESIA-007006", name if name in PERSON_SCOPES else "scope")
    return names


def split_scopes(scope: str) -> tuple[str, str]:
    """Split a scope parameter into person scopes and organization scopes."""
    names = scope.split()
    organization_scopes = [name for name in names if _normalize_organization_scope(name) is not None]
    return " ".join(name for name in names if name not in organization_scopes), " ".join(organization_scopes)


def parse_organization_scopes(scope: str) -> tuple[str, ...]:
    """Normalize organization scopes to `org_ogrn?org_oid=1000`, or `org_ogrn` if no ID is specified.

    Raises:
        EsiaError: ESIA-007006 if a scope is unknown.
    """
    normalized = [_normalize_organization_scope(name) for name in scope.split()]
    if None in normalized:
        raise EsiaError("ESIA-007006", "scope_org")
    return tuple(dict.fromkeys(name for name in normalized if name is not None))


def organization_id_in(scope: str) -> str:
    """Return the organization ID in a scope, or "" if it has none."""
    return scope.partition("?org_oid=")[2]


def scopes_for_organization(scopes: Iterable[str], oid: str) -> frozenset[str]:
    """Return the bare names of the scopes that apply to the organization with this ID."""
    normalized = (_normalize_organization_scope(scope) or "" for scope in scopes)
    return frozenset(scope.partition("?")[0] for scope in normalized if organization_id_in(scope) == oid)


def _normalize_organization_scope(name: str) -> str | None:
    match = _ORGANIZATION_SCOPE.fullmatch(name)
    if match is None or match[1] not in ORGANIZATION_SCOPES:
        return None
    return f"{match[1]}?org_oid={match[2]}" if match[2] else match[1]


def changed_consent_of(scope: str) -> int | None:
    """Return the user's OID from a `prm_chg?oid=…` scope, or None for any other scope."""
    match = _CHANGED.fullmatch(scope.strip())
    return int(match[1]) if match else None
