"""The registration API for organizations, certificates, information systems and API keys.

The API is the simulator's own design. The developer portal in `developer.py` provides the same operations
on the same registry.
"""

import orjson
from aiohttp import web

from medmost_stand.data.schema import Body
from medmost_stand.data.storage import Storage
from medmost_stand.gosuslugi.certificates import CertificateAuthority, validate_certificate
from medmost_stand.gosuslugi.partners import InformationSystem, Partners
from medmost_stand.server.api import Handler, Route, json_response
from medmost_stand.server.call import Call

BASE = "/api/partners/v1"
_ORGANIZATION = {
    "type": "object",
    "required": ["name", "ogrn", "inn"],
    "properties": {name: {"type": "string"} for name in ("name", "ogrn", "inn")},
}
_SYSTEM = {
    "type": "object",
    "properties": {
        "name": {"type": "string"},
        "redirect_uris": {"type": "array", "items": {"type": "string", "format": "uri"}},
        "scopes": {"type": "array", "items": {"type": "string"}},
        "certificate": {"type": "string", "description": "PEM"},
    },
}
_REQUEST = {"type": "object", "required": ["request"], "properties": {"request": {"type": "string"}}}
_INVALID = {400: "Неверное поле"}
_NOT_FOUND = {404: "Нет такой организации, системы или ключа"}
_CONFLICT = {409: "Занято другой организацией"}


class DeveloperApi:
    """Handlers of the registration API. `call.client` is the login of the organization's representative."""

    def __init__(self, partners: Partners, authority: CertificateAuthority, storage: Storage) -> None:
        self._partners = partners
        self._authority = authority
        self._storage = storage

    def routes(self) -> list[Route]:
        """Return the routes of the API."""
        system_path = f"{BASE}/systems/{{mnemonic}}"
        keys_path = f"{BASE}/systems/{{mnemonic}}/api-keys"
        ok = {200: "Готово"}
        created = {201: "Создано"}
        updated = {200: "Готово", **_INVALID, **_CONFLICT}
        return [
            _route("GET", f"{BASE}/registration", self.registration, "Что зарегистрировано", ok),
            _route(
                "PUT", f"{BASE}/organization", self.organization, "Организация", updated, body=_ORGANIZATION
            ),
            _route(
                "POST",
                f"{BASE}/certificates",
                self.issue,
                "Выпуск сертификата тестовым центром по запросу",
                created | _INVALID | _NOT_FOUND,
                body=_REQUEST,
            ),
            _route(
                "PUT",
                system_path,
                self.system,
                "Информационная система",
                updated | created | _NOT_FOUND,
                body=_SYSTEM,
            ),
            _route("POST", keys_path, self.new_key, "Новый ключ API", created | _NOT_FOUND | _CONFLICT),
            _route("DELETE", f"{keys_path}/{{id}}", self.drop_key, "Отзыв ключа API", ok | _NOT_FOUND),
        ]

    async def registration(self, call: Call) -> web.Response:
        """Return everything that the account has registered. Keys are masked."""
        return _json(registration_of(self._partners, call.client))

    async def organization(self, call: Call) -> web.Response:
        """Register or update the organization."""
        organization = self._partners.put_organization(call.client, await call.json())
        await self._storage.committed()
        return _json(organization.to_json())

    async def issue(self, call: Call) -> web.Response:
        """Issue a certificate for the organization's signing request and return `{"certificate": PEM}`."""
        ogrn = self._partners.require_organization(call.client).ogrn
        certificate = await self._authority.issue(str((await call.json()).get("request") or ""), ogrn)
        await self._storage.committed()
        return _json({"certificate": certificate}, 201)

    async def system(self, call: Call) -> web.Response:
        """Register or update a system, including its certificate if the request has one."""
        body = await call.json()
        mnemonic = call.request.match_info["mnemonic"]
        certificate = None
        if body.get("certificate"):
            ogrn = self._partners.require_organization(call.client).ogrn
            certificate = validate_certificate(str(body["certificate"]), ogrn)
        system, created = self._partners.put_system(call.client, mnemonic, body)
        if certificate is not None:
            system = self._partners.put_certificate(call.client, mnemonic, certificate)
        await self._storage.committed()
        return _json(system.to_json(), 201 if created else 200)

    async def new_key(self, call: Call) -> web.Response:
        """Create an API key and return `{"id","api_key"}`. The key cannot be retrieved again."""
        key, plain = self._partners.new_key(call.client, call.request.match_info["mnemonic"])
        await self._storage.committed()
        return _json({"id": key.id, "api_key": plain}, 201)

    async def drop_key(self, call: Call) -> web.Response:
        """Revoke an API key and return the updated system."""
        system = self._partners.drop_key(call.client, call.request.match_info["mnemonic"], call.id)
        await self._storage.committed()
        return _json(system.to_json())


def registration_of(partners: Partners, owner: str) -> Body:
    """Return an account's organization and systems, with the credentials that each system is missing."""
    organization = partners.organization(owner)
    systems = partners.systems(owner)
    return {
        "organization": None if organization is None else organization.to_json(),
        "systems": [system.to_json() | {"missing": missing_credentials(system)} for system in systems],
    }


def missing_credentials(system: InformationSystem) -> list[str]:
    """Return the names of the credentials that a system still needs to get a token."""
    checks = {"certificate": not system.certificate, "api_key": not system.keys}
    return [name for name, is_missing in checks.items() if is_missing]


def _route(
    method: str,
    path: str,
    handler: Handler,
    summary: str,
    responses: dict[int, str],
    *,
    body: Body | None = None,
) -> Route:
    return Route(method, path, handler, summary, "account", body=body, answers=responses)


def _json(body: Body, status: int = 200) -> web.Response:
    return json_response(orjson.dumps(body), status, {"Cache-Control": "no-store"})
