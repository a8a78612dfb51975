"""EMIAS authentication: the OAuth client credentials grant, then a token and API key on every request."""

import binascii

import orjson
from aiohttp import BasicAuth, web

from medmost_stand.auth.tokens import Tokens, bearer
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.emias.points import Points
from medmost_stand.server.api import json_response
from medmost_stand.server.call import Call


class EmiasAuth:
    """The token endpoint, and the `gate` callback that authenticates exchange API requests."""

    def __init__(self, points: Points, tokens: Tokens) -> None:
        self._points = points
        self._tokens = tokens

    async def token(self, call: Call) -> web.Response:
        """Handle `POST /oauth/token`, with responses as in RFC 6749 §5.1 and §5.2.

        The credentials may be sent in a form, in JSON or with Basic authentication.
        """
        fields = await _credentials(call.request)
        if fields.get("grant_type") != "client_credentials":
            return _oauth_error(400, "unsupported_grant_type", "Поддерживается только client_credentials")
        point = self._points.get(fields.get("client_id", ""))
        if point is None or point.secret is None or not point.secret.equals(fields.get("client_secret", "")):
            return _oauth_error(401, "invalid_client", "Неизвестный client_id или неверный client_secret")
        token, seconds = self._tokens.issue(point.client_id)
        body = {"access_token": token, "token_type": "Bearer", "expires_in": seconds}
        return json_response(orjson.dumps(body), headers={"Cache-Control": "no-store"})

    def gate(self, request: web.Request) -> str:
        """Authenticate a request and return its client ID.

        Raises:
            RequestRejected: With status 401 if the token or API key is missing or invalid. With status 403 if
            they
                belong to different clients, or if the client has no exchange access.
        """
        client = self._tokens.client(bearer(request.headers.get("Authorization")))
        api_key = request.headers.get("X-API-Key")
        if not api_key:
            raise RequestRejected(
                RejectionReason.API_KEY_MISSING, "Нет ключа интеграции: нужен заголовок X-API-Key"
            )
        owner = self._points.by_key(api_key)
        if owner is None:
            raise RequestRejected(RejectionReason.API_KEY_UNKNOWN, "Ключ интеграции не зарегистрирован")
        if owner.client_id != client:
            raise RequestRejected(
                RejectionReason.API_KEY_FOREIGN, "Маркер доступа и ключ интеграции выданы разным системам"
            )
        if not owner.allowed:
            raise RequestRejected(RejectionReason.TOKEN_FOREIGN, "Этой системе обмен не разрешён")
        return client


async def _credentials(request: web.Request) -> dict[str, str]:
    fields: dict[str, str] = {}
    if request.content_type == "application/json":
        try:
            body = orjson.loads(await request.read())
        except orjson.JSONDecodeError:
            raise RequestRejected(
                RejectionReason.BAD_REQUEST, "Тело запроса не разбирается как JSON"
            ) from None
        if isinstance(body, dict):
            fields = {name: value for name, value in body.items() if isinstance(value, str)}
    else:
        fields = {name: value for name, value in (await request.post()).items() if isinstance(value, str)}
    header = request.headers.get("Authorization", "")
    if header.lower().startswith("basic "):
        try:
            basic = BasicAuth.decode(header, "utf-8")
        except ValueError, binascii.Error:
            raise RequestRejected(
                RejectionReason.BAD_REQUEST, "Заголовок Authorization: Basic не разбирается"
            ) from None
        fields |= {"client_id": basic.login, "client_secret": basic.password}
    return fields


def _oauth_error(status: int, code: str, text: str) -> web.Response:
    headers = {"WWW-Authenticate": 'Basic realm="emias"'} if status == 401 else {}
    body = orjson.dumps({"error": code, "error_description": text})
    return json_response(body, status, headers)
