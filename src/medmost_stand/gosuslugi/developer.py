"""The developer portal page for managing an organization, its certificates, systems and API keys.

The page is the simulator's own design. It uses the same registry and validation as the registration API in
`developer_api.py`.
"""

from collections.abc import Awaitable, Callable
from typing import Any

from aiohttp import web

from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.gosuslugi.certificates import CertificateAuthority, validate_certificate
from medmost_stand.gosuslugi.developer_api import registration_of
from medmost_stand.gosuslugi.partners import Partners
from medmost_stand.server.api import Route
from medmost_stand.server.base import SystemState
from medmost_stand.server.call import Call
from medmost_stand.server.screens import Form, PageRenderer

HOME = "/developer"
FormAction = Callable[[Call, Form], Awaitable[dict[str, Any]]]


class DeveloperPage:
    """Request handlers of the developer portal.

    `call.client` is the login of the citizen who represents the organization. The account must be verified.
    """

    def __init__(
        self, state: SystemState, partners: Partners, authority: CertificateAuthority, screens: PageRenderer
    ) -> None:
        self._state = state
        self._partners = partners
        self._authority = authority
        self._screens = screens

    def routes(self) -> list[Route]:
        """Return the routes of the page and its forms. Each form responds with the page."""
        system_path = f"{HOME}/systems/{{mnemonic}}"
        return [
            self._screens.page_route(HOME, self.page, "Кабинет разработчика"),
            self._form_route(f"{HOME}/organization", self._organization, "Организация"),
            self._form_route(f"{HOME}/certificates", self._issue, "Выпуск сертификата по запросу"),
            self._form_route(f"{HOME}/systems", self._system, "Информационная система"),
            self._form_route(f"{system_path}/certificate", self._certificate, "Сертификат системы"),
            self._form_route(f"{system_path}/keys", self._key, "Новый ключ API"),
            self._form_route(f"{system_path}/keys/drop", self._drop_key, "Отзыв ключа API"),
        ]

    async def page(self, call: Call) -> web.Response:
        """Render the current state of the registration."""
        return self._render(call)

    async def _organization(self, call: Call, fields: Form) -> dict[str, Any]:
        self._partners.put_organization(call.client, dict(fields))
        return {"message": "Организация зарегистрирована"}

    async def _issue(self, call: Call, fields: Form) -> dict[str, Any]:
        ogrn = self._partners.require_organization(call.client).ogrn
        return {"certificate": await self._authority.issue(fields.get("request", ""), ogrn)}

    async def _system(self, call: Call, fields: Form) -> dict[str, Any]:
        mnemonic = fields.get("mnemonic", "")
        body = {"name": fields.get("title") or mnemonic}
        body |= {name: fields[name] for name in ("redirect_uris", "scopes") if fields.get(name)}
        self._partners.put_system(call.client, mnemonic, body)
        return {"message": f"Система {mnemonic} зарегистрирована"}

    async def _certificate(self, call: Call, fields: Form) -> dict[str, Any]:
        ogrn = self._partners.require_organization(call.client).ogrn
        pem = validate_certificate(fields.get("certificate", ""), ogrn)
        self._partners.put_certificate(call.client, _mnemonic(call), pem)
        return {"message": "Сертификат сохранён"}

    async def _key(self, call: Call, _: Form) -> dict[str, Any]:
        return {"api_key": self._partners.new_key(call.client, _mnemonic(call))[1]}

    async def _drop_key(self, call: Call, fields: Form) -> dict[str, Any]:
        self._partners.drop_key(call.client, _mnemonic(call), fields.get("key", ""))
        return {"message": "Ключ отозван"}

    def _form_route(self, path: str, action: FormAction, summary: str) -> Route:
        async def handle(call: Call) -> web.Response:
            fields: Form = {}
            try:
                self._representative(call)
                fields = await self._screens.form(call)
                result = await action(call, fields)
                await self._state.system.storage.committed()
            except RequestRejected as rejection:
                return self._render(call, 422, problem=rejection.text, values=fields)
            return self._render(call, result=result)

        return self._screens.form_route(path, handle, summary)

    def _representative(self, call: Call) -> dict[str, Any]:
        citizen = self._state.population.by_login(call.client)
        if citizen is None or not citizen["trusted"]:
            text = "Организацию представляет только подтверждённая учётная запись"
            raise RequestRejected(RejectionReason.NOT_ALLOWED, text, status=403)
        return citizen

    def _render(self, call: Call, status: int = 200, **values: Any) -> web.Response:
        defaults = {"message": None, "certificate": None, "api_key": None}
        values = {"values": {}, "problem": None} | values | {"result": defaults | values.get("result", {})}
        citizen = self._representative(call)
        registration = registration_of(self._partners, call.client)
        return self._screens.render(
            call, "developer.html", status, citizen=citizen, registration=registration, **values
        )


def _mnemonic(call: Call) -> str:
    return call.request.match_info["mnemonic"]
