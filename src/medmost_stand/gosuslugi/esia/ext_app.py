"""ESIA access tokens for an organization's system, issued for an API key and a digital signature."""

import orjson
from aiohttp import web

from medmost_stand.auth.signature import from_base64, kind_of, signed_by
from medmost_stand.auth.tokens import Tokens, bearer
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.gosuslugi.esia.settings import EsiaSettings
from medmost_stand.gosuslugi.partners import Partners
from medmost_stand.server.api import json_response
from medmost_stand.server.call import Call


class ExtApp:
    """The token endpoint for systems, and the authentication (`gate`) of every exchange API request."""

    def __init__(self, partners: Partners, settings: EsiaSettings, tokens: Tokens) -> None:
        self._partners = partners
        self._settings = settings
        self._tokens = tokens

    async def token(self, call: Call) -> web.Response:
        """Issue a token (`accessTkn`, `expiresIn`) for an API key.

        The request must include a CMS signature of the key that matches the registered certificate.
        """
        api_key = call.request.match_info["api_key"]
        system = self._partners.by_key(api_key)
        if system is None or not system.certificate:
            raise _not_authenticated("ключ API не зарегистрирован или у системы нет сертификата")
        try:
            signature = from_base64(call.request.query.get("signature", ""))
        except ValueError:
            raise _not_authenticated("нет подписи, или она не в base64") from None
        key_type_allowed = kind_of(system.certificate) != "rsa" or self._settings.legacy_rsa
        if not (key_type_allowed and await signed_by(signature, api_key.encode(), system.certificate)):
            raise _not_authenticated("подпись не соответствует ключу API и сертификату системы")
        token, seconds = self._tokens.issue(system.mnemonic)
        body = orjson.dumps({"accessTkn": token, "expiresIn": seconds})
        return json_response(body, headers={"Cache-Control": "no-store"})

    def gate(self, request: web.Request) -> str:
        """Authenticate a request and return the client ID.

        Raises:
            RequestRejected: 401 if the token is missing or invalid. 403 if the system has no access to the
            exchange
                API, or the token has a subject or scopes.
        """
        claims = self._tokens.claims(bearer(request.headers.get("Authorization")))
        system = self._partners.by_mnemonic(claims.client)
        if system is None or not system.allowed or claims.subject is not None or claims.scopes:
            raise RequestRejected(RejectionReason.TOKEN_FOREIGN, "Доступ запрещен для системы")
        return claims.client


def _not_authenticated(reason: str) -> RequestRejected:
    return RequestRejected(
        RejectionReason.CREDENTIALS_WRONG, f"Не удалось аутентифицировать систему-клиента: {reason}"
    )
