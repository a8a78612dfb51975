"""Convert a gateway's claims to ЕСИА's format, so that one set of identity rules serves both sign-ins."""

import re
from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from medmost.auth.openid_client import claim_at
from medmost.config.settings import CitizenClaims
from medmost.domain.errors import Refused
from medmost.domain.patients.identity import PLACEHOLDER_DATES, PLACEHOLDER_SNILS
from medmost.systems.gosuslugi.login import EsiaAccount
from medmost.systems.gosuslugi.policy_holders import parse_holders
from medmost.translation import gettext as _

_OID: Final = re.compile(r"[1-9][0-9]{6,18}")  # a gateway's own row number or UUID does not match
_ISO_DATE: Final = re.compile(r"([0-9]{4})-([0-9]{2})-([0-9]{2})")
_FLAGS: Final = {"true": True, "false": False}
_SEXES: Final = {"m": "M", "male": "M", "f": "F", "female": "F"}


class GatewayRejection(Refused):
    """A sign-in that does not show whom ЕСИА has authenticated.

    `reason` is only for staff, and never contains the value of a claim.
    """

    def __init__(self, reason: str) -> None:
        message = _("Gosuslugi did not confirm the login ({code})").format(code="OpenID")
        super().__init__("MM-LINK-TOKEN", message, reason=reason)


def check_proof(id_token: dict[str, Any], proof: Mapping[str, str]) -> None:
    """Reject a session that ЕСИА did not authenticate, such as one with the gateway's own password."""
    missing = []
    for path, expected in proof.items():
        value = claim_at(id_token, path)
        if expected not in map(_text, value if isinstance(value, list) else [value]):
            missing.append(path)
    if missing:
        raise GatewayRejection(f"no sign-in through ESIA is shown by {', '.join(missing)}")


def parse_account(claims: dict[str, Any], paths: CitizenClaims) -> EsiaAccount:
    """Return the account that the claims describe.

    Raises:
        GatewayRejection: A required claim is missing or invalid.
    """

    def claim(path: str) -> Any:
        return claim_at(claims, path) if path else None

    oid = _oid(claim(paths.oid))
    trusted = _FLAGS.get((_text(claim(paths.trusted)) or "").lower())
    if oid and trusted is False:  # such an account may have no SNILS yet
        return EsiaAccount(oid=oid, trusted=False, holders=())
    person = {
        "lastName": claim(paths.last_name),
        "firstName": claim(paths.first_name),
        "middleName": claim(paths.patronymic),
        "birthDate": claim(paths.birth_date),
        "gender": claim(paths.sex),
        "snils": claim(paths.snils),
        "documents": claim(paths.documents),
    }
    person = _in_esia_format(person)
    kids = [_in_esia_format(kid) for kid in _elements(claim(paths.children)) if _oid(kid.get("id"))]
    parsed = parse_holders(oid, person, person["documents"], {"elements": kids})
    holders = tuple(replace(holder, through_gateway=True) for holder in parsed)
    # The identity rules treat an unknown value as no contradiction, so they need the birth date and SNILS.
    required = (
        (paths.oid, bool(oid)),
        (paths.trusted, trusted is not None),
        (paths.birth_date, holders[0].birth_date not in (None, *PLACEHOLDER_DATES)),
        (paths.snils, holders[0].snils not in (None, *PLACEHOLDER_SNILS)),
    )
    if missing := [path for path, is_valid in required if not is_valid]:
        raise GatewayRejection(f"missing or invalid claims: {', '.join(missing)}")
    return EsiaAccount(oid=oid, trusted=True, holders=holders)


def _in_esia_format(person: dict[str, Any]) -> dict[str, Any]:
    born = _text(person.get("birthDate")) or ""
    iso = _ISO_DATE.fullmatch(born)
    return person | {
        "birthDate": ".".join(reversed(iso.groups())) if iso else born,
        "gender": _SEXES.get((_text(person.get("gender")) or "").lower()),
        "documents": {"elements": _elements(person.get("documents"))},
    }


def _elements(value: Any) -> list[dict[str, Any]]:
    """Return the objects of a list, with or without ЕСИА's wrapper."""
    elements = value.get("elements") if isinstance(value, dict) else value
    return [item for item in elements if isinstance(item, dict)] if isinstance(elements, list) else []


def _oid(value: Any) -> str:
    """Return an ЕСИА account ID, or an empty string if the value cannot be one."""
    text = _text(value) or ""
    return text if _OID.fullmatch(text) else ""


def _text(value: Any) -> str | None:
    """Return a string, an integer or a boolean as it is written in JSON, and None for any other value."""
    if isinstance(value, int):
        return str(value).lower()
    return value if isinstance(value, str) else None
