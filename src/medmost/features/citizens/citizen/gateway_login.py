"""Authenticate a citizen through an OpenID Connect gateway, which holds the keys and calls ЕСИА."""

import hashlib
import uuid
from collections.abc import Callable

from medmost.auth.openid_client import OpenIdClient
from medmost.config.settings import CitizenOpenIdSettings
from medmost.domain.errors import Refused, Transient
from medmost.features.citizens.citizen.gateway_claims import GatewayRejection, check_proof, parse_account
from medmost.features.citizens.citizen.sessions import CitizenSession
from medmost.systems.gosuslugi.login import EsiaAccount
from medmost.systems.oauth_errors import check_follows_logout
from medmost.translation import gettext as _


class GatewayLogin:
    """A replacement for `EsiaLogin` that does not call ЕСИА or sign anything."""

    def __init__(self, settings: CitizenOpenIdSettings, now: Callable[[], float]) -> None:
        self._settings = settings
        self._now = now
        self._client = OpenIdClient(settings, now, "citizen_openid")
        self.first_name_claim = settings.claims.first_name

    def renew_secret(self, settings: CitizenOpenIdSettings) -> None:
        """Use the client secret from `settings` for subsequent requests."""
        self._client.renew_secret(settings)

    async def address(self, session: CitizenSession, redirect_uri: str, *, has_returned: bool) -> str:
        """Return the authorization URL, or raise Transient if the gateway is unavailable.

        `has_returned` is true if the browser has just come back from the gateway's logout.
        """
        await self._discover()
        after_logout = self._client.after_logout(
            session.logged_out_at, has_logout=bool(await self.logout()), has_returned=has_returned
        )
        return await self._client.authorization_url(
            redirect_uri,
            state=session.state,
            nonce=_nonce(session.verifier),
            verifier=session.verifier,
            extra=self._settings.parameters | after_logout,
        )

    async def account(self, session: CitizenSession, code: str, redirect_uri: str) -> EsiaAccount:
        """Exchange an authorization code for the citizen's account data.

        The session gets the ID token even if the account is rejected, because a logout needs it.

        Raises:
            GatewayRejection: The gateway does not show whom ЕСИА has authenticated.
            Refused MM-OPENID-LOGOUT: The gateway has reused a session from before the last logout.
            Transient MM-OPENID-DOWN: The gateway or its UserInfo endpoint is unavailable.
        """
        try:
            tokens = await self._client.exchange_code(
                redirect_uri, code, nonce=_nonce(session.verifier), verifier=session.verifier
            )
            session.id_token = tokens.id_token
            session.subject = str(tokens.claims["sub"])
            user_info = await self._client.user_info(tokens)
        except Refused as error:
            raise GatewayRejection(error.reason) from None
        check_follows_logout(tokens.claims, session.logged_out_at, self._now())
        if user_info is None:
            raise _no_user_info()
        check_proof(tokens.claims, self._settings.proof)  # UserInfo describes the account, not the session
        return parse_account(tokens.claims | user_info, self._settings.claims)

    async def logout(self, id_token: str = "", redirect_uri: str = "") -> str:
        """Return the URL that ends the browser's session at the gateway, or an empty string."""
        return self._settings.logout_url or await self._client.logout_url(id_token, redirect_uri)

    async def probe(self) -> None:
        """Fetch the gateway's metadata and keys, or raise Transient."""
        await self._discover(fresh=True)

    async def close(self) -> None:
        """Do nothing, because no connection stays open."""

    async def _discover(self, *, fresh: bool = False) -> None:
        metadata = await self._client.metadata(fresh=fresh)
        if not metadata.get("userinfo_endpoint"):
            raise _no_user_info()


def _nonce(verifier: str) -> str:
    """Derive the nonce from the session's secret. It is a UUID, which one gateway's clients also send."""
    return str(uuid.UUID(bytes=hashlib.sha256(f"nonce {verifier}".encode()).digest()[:16], version=4))


def _no_user_info() -> Transient:
    return Transient("MM-OPENID-DOWN", _("the gateway does not provide UserInfo"))
