"""A minimal OpenID Connect gateway to ESIA, with the claims of «ЕСИА Шлюз».

It has one client, and signs in the user of the portal's session. Codes and tokens are kept in memory.
"""

import base64
import hashlib
import hmac
import secrets
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

import orjson
from aiohttp import web
from joserfc import jwt
from joserfc.jwk import RSAKey
from yarl import URL

from medmost_stand.auth.credentials import MEDMOST
from medmost_stand.auth.tokens import encoded
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.gosuslugi.esia import documents, persons
from medmost_stand.gosuslugi.portal.login import PortalAuth
from medmost_stand.server.api import Route, json_response
from medmost_stand.server.base import SystemState
from medmost_stand.server.call import Call
from medmost_stand.server.screens import see_other

PATH: Final = "/gateway"
CLIENT_ID: Final = MEDMOST
CLIENT_SECRET: Final = "Demo-gateway-1"  # noqa: S105 - the simulator prints it
TOKEN_SECONDS: Final = 300
_REDIRECT: Final = {303: "Переход", 400: "Неверный запрос"}


@dataclass(frozen=True, slots=True)
class _Grant:
    """An authorization request, and the login of the citizen who has completed it."""

    request: Mapping[str, str]
    login: str


class Gateway:
    """The authorization code flow with PKCE, for a client whose pages are under `console_url`."""

    def __init__(self, state: SystemState, auth: PortalAuth, console_url: str) -> None:
        self._state = state
        self._auth = auth
        self._console_url = console_url.rstrip("/")
        self._key = RSAKey.generate_key(2048)
        self._requests: dict[str, Mapping[str, str]] = {}
        self._codes: dict[str, _Grant] = {}
        self._tokens: dict[str, _Grant] = {}

    def routes(self) -> list[Route]:
        return [
            Route("GET", f"{PATH}/.well-known/openid-configuration", self.metadata, "Шлюз: адреса", "open"),
            Route("GET", f"{PATH}/keys", self.keys, "Шлюз: открытые ключи", "open"),
            Route("GET", f"{PATH}/authorize", self.authorize, "Шлюз: вход", "open", answers=_REDIRECT),
            Route("GET", PATH + "/authorize/{id}", self.resume, "Шлюз: код", "session", answers=_REDIRECT),
            Route("POST", f"{PATH}/token", self.token, "Шлюз: обмен кода на токены", "open"),
            Route("GET", f"{PATH}/userinfo", self.user_info, "Шлюз: сведения о гражданине", "open"),
            Route("GET", f"{PATH}/logout", self.logout, "Шлюз: выход", "open", answers=_REDIRECT),
        ]

    @property
    def _issuer(self) -> str:
        return self._state.address + PATH

    async def metadata(self, _: Call) -> web.Response:
        return _json(
            {
                "issuer": self._issuer,
                "jwks_uri": f"{self._issuer}/keys",
                "authorization_endpoint": f"{self._issuer}/authorize",
                "token_endpoint": f"{self._issuer}/token",
                "userinfo_endpoint": f"{self._issuer}/userinfo",
                "end_session_endpoint": f"{self._issuer}/logout",
                "response_types_supported": ["code"],
                "subject_types_supported": ["public"],
                "id_token_signing_alg_values_supported": ["RS256"],
            }
        )

    async def keys(self, _: Call) -> web.Response:
        return _json({"keys": [self._key.as_dict(private=False)]})

    async def authorize(self, call: Call) -> web.Response:
        """Store the request, because the portal's sign-in returns to a path without its query."""
        request = dict(call.request.query)
        is_own_page = request.get("redirect_uri", "").startswith(f"{self._console_url}/")
        if request.get("client_id") != CLIENT_ID or not is_own_page:
            text = f"Шлюз знает только клиента {CLIENT_ID} с адресом {self._console_url} (--console-url)"
            raise RequestRejected(RejectionReason.BAD_REQUEST, text)
        key = secrets.token_urlsafe()
        self._requests[key] = request
        return see_other(f"{PATH}/authorize/{key}")

    async def resume(self, call: Call) -> web.Response:
        """Send the signed-in citizen back to the client with a code."""
        request = self._requests.pop(call.id, None)
        if request is None:
            raise RequestRejected(RejectionReason.BAD_REQUEST, "Запрос на вход устарел: войдите ещё раз")
        code = secrets.token_urlsafe()
        self._codes[code] = _Grant(request, call.client)
        target = URL(request["redirect_uri"]).update_query(code=code, state=request.get("state", ""))
        return see_other(str(target))

    async def token(self, call: Call) -> web.Response:
        """Exchange a code for tokens, once."""
        expected = b"Basic " + base64.b64encode(f"{CLIENT_ID}:{CLIENT_SECRET}".encode())
        presented = call.request.headers.get("Authorization", "").encode(errors="replace")
        if not hmac.compare_digest(presented, expected):
            return _json({"error": "invalid_client"}, 401)
        form = await call.form()
        grant = self._codes.pop(str(form.get("code")), None)
        challenge = encoded(hashlib.sha256(str(form.get("code_verifier")).encode()).digest())
        if grant is None or grant.request.get("code_challenge") != challenge:
            return _json({"error": "invalid_grant"}, 400)
        now = int(self._state.clock.seconds())
        claims = {
            "iss": self._issuer,
            "aud": CLIENT_ID,
            "sub": grant.login,
            "nonce": grant.request.get("nonce"),
            "iat": now,
            "exp": now + TOKEN_SECONDS,
        }
        access_token = secrets.token_urlsafe()
        self._tokens[access_token] = grant
        id_token = jwt.encode({"alg": "RS256"}, claims, self._key)
        return _json({"access_token": access_token, "token_type": "Bearer", "id_token": id_token})

    async def user_info(self, call: Call) -> web.Response:
        """Return the data that ESIA provides for the requested scopes, in the claim `info`."""
        grant = self._tokens.get(call.request.headers.get("Authorization", "").removeprefix("Bearer "))
        citizen = None if grant is None else self._state.population.by_login(grant.login)
        if grant is None or citizen is None:
            return _json({"error": "invalid_token"}, 401)
        scopes = frozenset(grant.request.get("scope", "").split())
        records = self._state.system.collections["policies"].equal({"Номер полиса": citizen["policy_number"]})
        policies = [record.fields() for record in records]
        papers = documents.documents(citizen, scopes, policies, self._state.clock.now().date())
        info = persons.person(citizen, scopes) | {"uid": str(citizen["oid"]), "documents": papers}
        return _json({"sub": grant.login, "info": info})

    async def logout(self, call: Call) -> web.Response:
        """End the sessions of the portal and of ESIA."""
        return await self._auth.logout(call, {})


def _json(body: Body, status: int = 200) -> web.Response:
    return json_response(orjson.dumps(body), status)
