"""Authenticate a citizen through an OpenID Connect gateway, which holds the keys and calls ЕСИА."""

from __future__ import annotations

import hashlib
import uuid
from collections.abc import Callable

from medmost.auth.openid_client import OpenIdClient, with_query
from medmost.config.settings import CitizenOpenIdSettings
from medmost.domain.errors import Refused, Transient
from medmost.features.citizens.citizen.gateway_claims import GatewayRejection, check_proof, parse_account
from medmost.systems.gosuslugi.login import EsiaAccount
from medmost.translation import gettext as _


class GatewayLogin:
    """A replacement for `EsiaLogin` that does not call ЕСИА or sign anything. It stores no tokens."""

    def __init__(self, settings: CitizenOpenIdSettings, now: Callable[[], float]) -> None:
        self._settings = settings
        self._client = OpenIdClient(settings, now, "citizen_openid")
        self._end_session_url = ""

    def renew_secret(self, settings: CitizenOpenIdSettings) -> None:
        """Use the client secret from `settings` for subsequent requests."""
        self._client.renew_secret(settings)

    async def address(self, state: str, verifier: str, redirect_uri: str) -> str:
        """Return the authorization URL, or raise Transient if the gateway is unavailable."""
        await self._discover()
        return await self._client.authorization_url(
            redirect_uri,
            state=state,
            nonce=_nonce(verifier),
            verifier=verifier,
            extra=self._settings.parameters,
        )

    async def account(self, code: str, verifier: str, redirect_uri: str) -> EsiaAccount:
        """Exchange an authorization code for the citizen's account data.

        Raises:
            GatewayRejection: The gateway does not show whom ЕСИА has authenticated.
            Transient MM-OPENID-DOWN: The gateway or its UserInfo endpoint is unavailable.
        """
        try:
            tokens = await self._client.exchange_code(
                redirect_uri, code, nonce=_nonce(verifier), verifier=verifier
            )
            user_info = await self._client.user_info(tokens)
        except Refused:
            raise GatewayRejection("the code, the ID token or the UserInfo response is invalid") from None
        if user_info is None:
            raise _no_user_info()
        check_proof(tokens.claims, self._settings.proof)  # UserInfo describes the account, not the session
        return parse_account(tokens.claims | user_info, self._settings.claims)

    def logout(self, redirect_uri: str) -> str:
        """Return the URL that ends the browser's session at the gateway, or an empty string."""
        if self._settings.logout_url or not self._end_session_url:
            return self._settings.logout_url
        query = {"client_id": self._settings.client_id, "post_logout_redirect_uri": redirect_uri}
        return with_query(self._end_session_url, query)

    async def probe(self) -> None:
        """Fetch the gateway's metadata and keys, or raise Transient."""
        await self._discover(fresh=True)

    async def close(self) -> None:
        """Do nothing, because no connection stays open."""

    async def _discover(self, *, fresh: bool = False) -> None:
        metadata = await self._client.metadata(fresh=fresh)
        if not metadata.get("userinfo_endpoint"):
            raise _no_user_info()
        self._end_session_url = str(metadata.get("end_session_endpoint") or "")


def _nonce(verifier: str) -> str:
    """Derive the nonce from the session's secret. It is a UUID, which one gateway's clients also send."""
    return str(uuid.UUID(bytes=hashlib.sha256(f"nonce {verifier}".encode()).digest()[:16], version=4))


def _no_user_info() -> Transient:
    return Transient("MM-OPENID-DOWN", _("the gateway does not provide UserInfo"))
