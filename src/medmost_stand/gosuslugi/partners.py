"""The Gosuslugi registry of organizations and their information systems.

The registry determines which systems can request tokens, and with which certificate. It is the simulator's
model of partners.gosuslugi.ru and the ESIA technology portal.
"""

import re
import uuid
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any, Literal
from urllib.parse import urlsplit

import orjson

from medmost_stand.auth.registration import Organization, Secret, digest, named, organization_of
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.data.storage import Storage

Algorithm = Literal["RS256", "GOST3410_2012_256"]
_META = "partners"
_MNEMONIC = re.compile(r"[A-Z0-9_]{3,64}")
MAX_KEYS = 5  # Several keys can be valid at once, to allow rotation.


@dataclass(frozen=True, slots=True)
class InformationSystem:
    """A registered client system.

    `allowed` specifies whether it can use the exchange API. `certificate` is empty until one is registered.
    """

    mnemonic: str
    name: str
    ogrn: str
    certificate: str  # PEM
    redirects: tuple[str, ...] = ()
    scopes: tuple[str, ...] = ()
    keys: tuple[Secret, ...] = ()
    allowed: bool = True
    # The grant types that the system may use.
    grants: tuple[str, ...] = ("authorization_code", "refresh_token", "client_credentials")
    algorithm: Algorithm = "RS256"  # The signing algorithm of its tokens.
    trusted_only: bool = False  # Rejects unverified accounts with ESIA-007055.
    pkce: bool = False  # Requires a code_challenge (ESIA-007039).
    closed_services: tuple[str, ...] = ()  # Service codes rejected with access_denied_service.

    def allows_redirect(self, uri: str) -> bool:
        """Return whether the URI is a registered redirect URI.

        A registered URI that ends in `*` matches by prefix. This is a simulator extension for the
        preconfigured client.
        """
        return any(
            uri == registered or (registered.endswith("*") and uri.startswith(registered[:-1]))
            for registered in self.redirects
        )

    def to_json(self) -> Body:
        """Return the representation that the system's owner receives."""
        return {
            "mnemonic": self.mnemonic,
            "name": self.name,
            "certificate": self.certificate or None,
            "redirect_uris": list(self.redirects),
            "scopes": list(self.scopes),
            "api_keys": [key.to_json() for key in self.keys],
        }


class Partners:
    """The registry, persisted with the records. Built-in clients are not stored but added at every start."""

    def __init__(self, storage: Storage, builtin: Sequence[InformationSystem] = ()) -> None:
        self._storage = storage
        self._organizations: dict[str, Organization] = {}
        self._systems: dict[str, InformationSystem] = {}
        self._by_key: dict[str, str] = {}
        raw = storage.meta(_META)
        stored: dict[str, Any] = orjson.loads(raw) if raw else {"organizations": [], "systems": []}
        for row in stored["organizations"]:
            self._organizations[row["ogrn"]] = Organization(**row)
        for row in stored["systems"]:
            row |= {
                name: tuple(row[name])
                for name in ("redirects", "scopes", "grants", "closed_services")
                if name in row
            }
            self._index(InformationSystem(**row | {"keys": tuple(Secret(**key) for key in row["keys"])}))
        self._builtin = {system.mnemonic for system in builtin}
        for system in builtin:
            self._index(system)

    def by_key(self, api_key: str) -> InformationSystem | None:
        """Return the system that an API key was issued to, or None."""
        mnemonic = self._by_key.get(digest(api_key))
        return None if mnemonic is None else self._systems[mnemonic]

    def by_mnemonic(self, mnemonic: str) -> InformationSystem | None:
        """Return the system with this mnemonic (its `client_id` in ESIA), or None."""
        return self._systems.get(mnemonic)

    def allowed(self, mnemonic: str) -> bool:
        """Return whether a system can use the exchange API."""
        system = self._systems.get(mnemonic)
        return system is not None and system.allowed

    def all(self) -> list[InformationSystem]:
        """Return all registered systems."""
        return list(self._systems.values())

    def register(self, system: InformationSystem) -> None:
        """Register or replace a system that has no owner account. Tests do this at `/stand/esia/systems`."""
        self._builtin.discard(system.mnemonic)
        self._put(system)

    def register_builtin(self, system: InformationSystem) -> None:
        """Register or replace a built-in system, which is not persisted."""
        self._builtin.add(system.mnemonic)
        self._index(system)

    # Operations on behalf of one account.
    def organization(self, owner: str) -> Organization | None:
        """Return the organization that an account represents, or None."""
        return next(
            (organization for organization in self._organizations.values() if organization.owner == owner),
            None,
        )

    def systems(self, owner: str) -> list[InformationSystem]:
        """Return the systems of the account's organization, sorted by mnemonic."""
        organization = self.organization(owner)
        systems = [
            system
            for system in self._systems.values()
            if organization is not None and system.ogrn == organization.ogrn
        ]
        return sorted(
            (system for system in systems if system.mnemonic not in self._builtin),
            key=lambda system: system.mnemonic,
        )

    def put_organization(self, owner: str, body: Body) -> Organization:
        """Register or update the account's organization.

        Raises:
            RequestRejected: A field is invalid, the OGRN is registered to another account, or the OGRN would
            change
                while the organization has systems.
        """
        updated = organization_of(body, owner)
        current = self.organization(owner)
        other = self._organizations.get(updated.ogrn)
        if other is not None and other.owner != owner:
            raise RequestRejected(
                RejectionReason.DUPLICATE,
                "Организация с этим ОГРН зарегистрирована другим пользователем",
                "ogrn",
            )
        if current is not None and current.ogrn != updated.ogrn and self.systems(owner):
            text = "ОГРН не меняется, пока у организации есть информационные системы"
            raise RequestRejected(RejectionReason.DUPLICATE, text, "ogrn")
        if current is not None:
            del self._organizations[current.ogrn]
        self._organizations[updated.ogrn] = updated
        self._save()
        return updated

    def put_system(self, owner: str, mnemonic: str, body: Body) -> tuple[InformationSystem, bool]:
        """Register or update a system of the account's organization. Return it and whether it was created."""
        organization = self.require_organization(owner)
        if not _MNEMONIC.fullmatch(mnemonic):
            text = "Мнемоника системы: от 3 до 64 заглавных латинских букв, цифр и знаков _"
            raise RequestRejected(RejectionReason.INVALID_FIELD, text, "mnemonic")
        existing = self._systems.get(mnemonic)
        if existing is not None and (existing.ogrn != organization.ogrn or mnemonic in self._builtin):
            raise RequestRejected(
                RejectionReason.DUPLICATE,
                "Система с такой мнемоникой уже есть у другой организации",
                "mnemonic",
            )
        base = existing or InformationSystem(mnemonic, mnemonic, organization.ogrn, "")
        system = replace(
            base,
            name=named(str(body.get("name") or base.name), "name", "название системы до 255 знаков"),
            redirects=_parse_redirect_uris(body["redirect_uris"])
            if "redirect_uris" in body
            else base.redirects,
            scopes=_parse_string_list(body["scopes"]) if "scopes" in body else base.scopes,
        )
        self._put(system)
        return system, existing is None

    def put_certificate(self, owner: str, mnemonic: str, pem: str) -> InformationSystem:
        """Set the certificate that verifies a system's signatures. The caller must validate the PEM first."""
        system = replace(self.require_system(owner, mnemonic), certificate=pem)
        self._put(system)
        return system

    def new_key(self, owner: str, mnemonic: str) -> tuple[Secret, str]:
        """Create an API key (a UUID). Return its stored form and the plaintext, which is not retained."""
        system = self.require_system(owner, mnemonic)
        if len(system.keys) >= MAX_KEYS:
            raise RequestRejected(
                RejectionReason.DUPLICATE,
                f"У системы уже {MAX_KEYS} ключей: отзовите один из них",
                "api_keys",
            )
        plain = str(uuid.uuid4())
        key = Secret.of(uuid.uuid4().hex[:8], plain)
        self._put(replace(system, keys=(*system.keys, key)))
        return key, plain

    def drop_key(self, owner: str, mnemonic: str, key_id: str) -> InformationSystem:
        """Revoke an API key, or raise `RequestRejected` (NOT_FOUND)."""
        system = self.require_system(owner, mnemonic)
        remaining = tuple(key for key in system.keys if key.id != key_id)
        if len(remaining) == len(system.keys):
            raise RequestRejected(RejectionReason.NOT_FOUND, "Такого ключа нет", status=404)
        self._put(replace(system, keys=remaining))
        return self._systems[mnemonic]

    def require_system(self, owner: str, mnemonic: str) -> InformationSystem:
        """Return a system of the account's organization, or raise `RequestRejected` (NOT_FOUND)."""
        system = next(
            (candidate for candidate in self.systems(owner) if candidate.mnemonic == mnemonic), None
        )
        if system is None:
            raise RequestRejected(
                RejectionReason.NOT_FOUND,
                "У вашей организации нет системы с такой мнемоникой",
                "mnemonic",
                status=404,
            )
        return system

    def require_organization(self, owner: str) -> Organization:
        """Return the account's organization, or raise `RequestRejected` (NOT_FOUND) if none is registered."""
        organization = self.organization(owner)
        if organization is None:
            raise RequestRejected(
                RejectionReason.NOT_FOUND, "Сначала зарегистрируйте организацию", "organization", status=404
            )
        return organization

    def _put(self, system: InformationSystem) -> None:
        self._index(system)
        self._save()

    def _index(self, system: InformationSystem) -> None:
        self._by_key = {key: name for key, name in self._by_key.items() if name != system.mnemonic}
        self._systems[system.mnemonic] = system
        self._by_key |= {key.digest: system.mnemonic for key in system.keys}

    def _save(self) -> None:
        systems = [
            asdict(system) for system in self._systems.values() if system.mnemonic not in self._builtin
        ]
        stored = {
            "organizations": [asdict(organization) for organization in self._organizations.values()],
            "systems": systems,
        }
        self._storage.put_meta(_META, orjson.dumps(stored))


def _parse_redirect_uris(value: object) -> tuple[str, ...]:
    uris = _parse_string_list(value, "redirect_uris")
    for uri in uris:
        parts = urlsplit(uri)
        if parts.scheme not in ("http", "https") or not parts.netloc or parts.fragment:
            text = "Поле «redirect_uris»: нужны адреса http:// или https:// без #"
            raise RequestRejected(RejectionReason.INVALID_FIELD, text, "redirect_uris")
    return uris


def _parse_string_list(value: object, field: str = "scopes") -> tuple[str, ...]:
    """Parse a list of strings, or one whitespace-separated string as submitted by a form."""
    items = value.split() if isinstance(value, str) else value
    if (
        not isinstance(items, list)
        or len(items) > 50
        or not all(isinstance(item, str) and 0 < len(item) < 500 for item in items)
    ):
        raise RequestRejected(
            RejectionReason.INVALID_FIELD, f"Поле «{field}»: нужен список строк, не больше 50", field
        )
    return tuple(dict.fromkeys(items))
