"""Digital profile consents, which a client requests with the `permissions` parameter at login.

ESIA does not publish its consent types or their actions, purposes and scopes. The table in this module is
the simulator's own, except for the documented names of APIPGU.
"""

import base64
from dataclasses import dataclass
from typing import Any

import orjson

from medmost_stand.auth.tokens import decoded
from medmost_stand.gosuslugi.esia.errors import EsiaError
from medmost_stand.gosuslugi.esia.scopes import API_GEPS, API_ORDER, PERSON_SCOPES

YEAR_MINUTES = 525_600


@dataclass(frozen=True, slots=True)
class ConsentType:
    """The allowed actions and purposes, and the mandatory and forbidden scopes, of a consent type."""

    title: str
    actions: frozenset[str]
    purposes: frozenset[str]
    mandatory: frozenset[str]
    forbidden: frozenset[str]


TYPES: dict[str, ConsentType] = {
    "APIPGU": ConsentType(
        "Отправка заявлений на Госуслуги от вашего имени",
        frozenset({"ALL_ACTIONS_TO_DATA"}),
        frozenset({"APIPGU"}),
        frozenset({API_ORDER}),
        frozenset({"health_ext"}),
    ),
    "MEDICAL": ConsentType(
        "Передача сведений о полисе и медицинских документах",
        frozenset({"ALL_ACTIONS_TO_DATA"}),
        frozenset({"MEDICAL_CARE"}),
        frozenset({"medical_doc"}),
        frozenset({API_ORDER, API_GEPS}),
    ),
}


@dataclass(frozen=True, slots=True)
class Permission:
    """A requested consent. `minutes` is its validity period."""

    sysname: str
    responsible: str
    minutes: int
    scopes: tuple[str, ...]

    @property
    def title(self) -> str:
        """The description displayed to the user."""
        return TYPES[self.sysname].title


def parse_permissions(text: str, allowed: tuple[str, ...] | None) -> tuple[Permission, ...]:
    """Parse a `permissions` parameter, which is base64url-encoded JSON with optional padding.

    Raises:
        EsiaError: ESIA-007003 if the value is malformed, or ESIA-0367… if a consent is invalid.
    """
    try:
        rows = orjson.loads(decoded(text.rstrip("=").translate(str.maketrans("+/ ", "-_-"))))
    except ValueError:
        raise EsiaError("ESIA-007003", "permissions") from None
    if not isinstance(rows, list) or not rows or not all(isinstance(row, dict) for row in rows):
        raise EsiaError("ESIA-007003", "permissions")
    return tuple(_parse_permission(row, allowed) for row in rows)


def encode_permissions(permissions: list[dict[str, Any]]) -> str:
    """Encode consents as a `permissions` parameter, without padding as the documentation specifies."""
    return base64.urlsafe_b64encode(orjson.dumps(permissions)).rstrip(b"=").decode()


def _parse_permission(row: dict[str, Any], allowed: tuple[str, ...] | None) -> Permission:
    sysname = row.get("sysname")
    if not sysname:
        raise EsiaError("ESIA-036700")
    consent_type = TYPES.get(sysname) if isinstance(sysname, str) else None
    if consent_type is None:
        raise EsiaError("ESIA-036701")
    scopes = _sysnames(row.get("scopes"))
    if consent_type.mandatory - set(scopes):
        raise EsiaError("ESIA-036702")
    if consent_type.forbidden & set(scopes):
        raise EsiaError("ESIA-036704")
    if any(scope not in PERSON_SCOPES or (allowed is not None and scope not in allowed) for scope in scopes):
        raise EsiaError("ESIA-036703")
    actions = _sysnames(row.get("actions"))
    if not actions:
        raise EsiaError("ESIA-036705")
    if set(actions) - consent_type.actions:
        raise EsiaError("ESIA-036706")
    _check_purpose(_sysnames(row.get("purposes")), consent_type)
    minutes = row.get("expire")
    if isinstance(minutes, bool) or not isinstance(minutes, int) or not 1 <= minutes <= YEAR_MINUTES:
        raise EsiaError("ESIA-036716")
    return Permission(str(sysname), str(row.get("responsibleObject", "")), minutes, scopes)


def _check_purpose(purposes: tuple[str, ...], consent_type: ConsentType) -> None:
    if not purposes:
        raise EsiaError("ESIA-036707")
    if len(purposes) > 1:
        raise EsiaError("ESIA-036727")
    if purposes[0] not in consent_type.purposes:
        raise EsiaError("ESIA-036726")


def _sysnames(rows: object) -> tuple[str, ...]:
    """Extract the names from a list of `{"sysname": …}` objects."""
    if not isinstance(rows, list):
        return ()
    return tuple(str(row["sysname"]) for row in rows if isinstance(row, dict) and row.get("sysname"))
