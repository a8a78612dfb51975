"""Obtain the organization's access token from ЕСИА, using its API key and electronic signature."""

import base64
from typing import Any

from medmost.domain.record import Side
from medmost.systems.error_mapping import invalid_response_error
from medmost.systems.gosuslugi.token_check import decode_jwt_part
from medmost.systems.http.calls import Call
from medmost.systems.http.client import HttpClient
from medmost.systems.http.tokens import IssuedToken
from medmost.systems.http.urls import query, segment
from medmost.systems.settings import GosuslugiSettings
from medmost.systems.signing.signer import Signer
from medmost.translation import gettext as _

DEFAULT_LIFETIME_SECONDS = 600.0
"""The assumed lifetime in seconds if a token has none. An earlier expiry costs one 401 and one renewal."""


class ExtAppToken:
    """A client for `GET …/ext-app/{api-key}/tkn?signature=`.

    The signature is a detached CMS signature of the API key, encoded as base64url without padding.
    """

    def __init__(self, http: HttpClient, settings: GosuslugiSettings, signer: Signer, path: str) -> None:
        """Initialize the client. `path` is the token endpoint and contains the placeholder `{api_key}`."""
        self._http = http
        self._settings = settings
        self._signer = signer
        self._path = path

    async def obtain(self) -> IssuedToken:
        """Request a new token.

        Raises:
            Fatal: MM-SYS-CREDENTIALS if the key or signature is rejected, or MM-SYS-SIGNER if signing fails.
        """
        key = self._settings.api_key
        signature = base64.urlsafe_b64encode(await self._signer.sign_cms(key.encode())).decode().rstrip("=")
        path = self._path.replace("{api_key}", segment(key)) + query({"signature": signature})
        until = self._http.clock.monotonic() + self._settings.deadline
        route = self._path
        response = await self._http.call(
            Call(operation="auth", method="GET", route=route, path=path, until=until)
        )
        data = response.object()
        token = data.get("accessTkn")
        if not isinstance(token, str) or not token:
            raise invalid_response_error(Side.GOSUSLUGI, _("the token response has no accessTkn"))
        return IssuedToken(token, _token_lifetime(data, token))


def _token_lifetime(data: dict[str, Any], token: str) -> float:
    seconds = data.get("expiresIn")
    if isinstance(seconds, int | float) and not isinstance(seconds, bool) and seconds > 0:
        return float(seconds)
    claims = decode_jwt_part(token, 1) or {}  # not verified, because the claims only schedule the renewal
    issued_at = claims.get("iat", claims.get("nbf"))
    expires_at = claims.get("exp")
    if isinstance(issued_at, int) and isinstance(expires_at, int) and expires_at > issued_at:
        return float(expires_at - issued_at)
    return DEFAULT_LIFETIME_SECONDS
