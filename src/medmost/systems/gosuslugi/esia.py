"""The organisation's access token: API key and electronic signature at ЕСИА."""

from __future__ import annotations

import base64
from typing import Any

from medmost.domain.record import Side
from medmost.systems.error_mapping import page_error
from medmost.systems.gosuslugi.token_check import part_of
from medmost.systems.http.client import Call, Http
from medmost.systems.http.tokens import Grant
from medmost.systems.http.urls import query, segment
from medmost.systems.settings import GosuslugiSettings
from medmost.systems.signing.signer import Signer

UNKNOWN_LIFE = 600.0
"""Seconds a token is trusted that does not tell its life; a shorter one costs a 401 and a renewal."""


class ExtAppToken:
    """`GET …/ext-app/{api-key}/tkn?signature=`: a detached CMS over the API key, base64url unpadded."""

    def __init__(self, http: Http, settings: GosuslugiSettings, signer: Signer, path: str) -> None:
        """`path`: where the token is, with {api_key} in it."""
        self._http = http
        self._settings = settings
        self._signer = signer
        self._path = path

    async def obtain(self) -> Grant:
        """Raises Fatal: MM-SYS-CREDENTIALS: key or signature is refused. MM-SYS-SIGNER: none can be made."""
        key = self._settings.api_key
        signature = base64.urlsafe_b64encode(await self._signer.sign_cms(key.encode())).decode().rstrip("=")
        path = self._path.replace("{api_key}", segment(key)) + query({"signature": signature})
        until = self._http.clock.monotonic() + self._settings.deadline
        route = self._path
        answer = await self._http.call(
            Call(operation="auth", method="GET", route=route, path=path, until=until)
        )
        data = answer.object()
        token = data.get("accessTkn")
        if not isinstance(token, str) or not token:
            raise page_error(
                Side.GOSUSLUGI, "the token answer has no accessTkn", "в ответе нет маркера доступа"
            )
        return Grant(token, _life(data, token))


def _life(data: dict[str, Any], token: str) -> float:
    seconds = data.get("expiresIn")
    if isinstance(seconds, int | float) and not isinstance(seconds, bool) and seconds > 0:
        return float(seconds)
    claims = part_of(token, 1) or {}  # unchecked: it only tells when to ask for the next one
    begins, ends = claims.get("iat", claims.get("nbf")), claims.get("exp")
    if isinstance(begins, int) and isinstance(ends, int) and ends > begins:
        return float(ends - begins)
    return UNKNOWN_LIFE
