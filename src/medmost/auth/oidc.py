"""Staff sign-in through the organization's OpenID provider.

The provider reports the user's identity and groups, and the configuration maps groups to roles.
"""

import base64
import secrets
from collections.abc import Callable
from contextlib import suppress
from typing import Final

import msgspec
import structlog

from medmost.auth.openid_client import OpenIdClient, claim_at
from medmost.config.settings import OpenIdSettings
from medmost.crypto.cipher import Cipher
from medmost.domain.errors import MedmostError, Refused, Transient
from medmost.systems.oauth_errors import check_follows_logout
from medmost.translation import gettext as _

log = structlog.get_logger("medmost.console")
ATTEMPT_TTL_SECONDS: Final = 600.0  # maximum duration of a sign-in, in seconds


class LoginAttempt(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a sign-in that is in progress.

    It is encrypted and stored in a browser cookie, so any process can complete the sign-in.
    """

    state: str
    nonce: str
    verifier: str
    at: float
    back: str
    again: bool = False  # a signed-in user is reauthenticating
    logged_out_at: float | None = None  # the logout that the sign-in must follow


class ProviderUser(msgspec.Struct, frozen=True, kw_only=True):
    """A user authenticated by the provider.

    Attributes:
        subject: A permanent identifier that consists of the issuer and the `sub` claim.
        proved_at: When the provider last verified the user's credentials.
    """

    subject: str
    name: str
    role: str | None
    proved_at: float | None
    has_code: bool = False  # the provider verified a second factor
    missing_claim: str = ""  # the name of the role claim, if the provider did not return it


class Provider:
    """A client for the configured OpenID provider. `console_url` is the console's public URL."""

    def __init__(
        self, settings: OpenIdSettings, cipher: Cipher, now: Callable[[], float], console_url: str
    ) -> None:
        self._settings = settings
        self._cipher = cipher
        self._now = now
        self._redirect_uri = f"{console_url}/sign-in/openid/return"
        self._client = OpenIdClient(settings, now, "openid")

    def renew_secret(self, settings: OpenIdSettings) -> None:
        """Use the client secret from `settings` for subsequent requests."""
        self._settings = settings
        self._client.renew_secret(settings)

    async def start_login(
        self, back: str, *, again: bool = False, logged_out_at: float | None = None
    ) -> tuple[str, str]:
        """Start a sign-in and return the cookie to set and the URL to redirect the browser to.

        `logged_out_at` is the time of the browser's last sign-out, unless it has signed in since.

        Raises:
            Transient MM-OPENID-DOWN: The provider is unavailable.
        """
        state, nonce, verifier = (secrets.token_urlsafe(size) for size in (24, 24, 48))
        attempt = LoginAttempt(
            state=state,
            nonce=nonce,
            verifier=verifier,
            at=self._now(),
            back=back,
            again=again,
            logged_out_at=logged_out_at,
        )
        has_logout = bool((await self._client.metadata()).get("end_session_endpoint"))
        after_logout = self._client.after_logout(logged_out_at, has_logout=has_logout)
        extra = {"prompt": "login", "max_age": "0"} if again else after_logout
        url = await self._client.authorization_url(
            self._redirect_uri, state=state, nonce=nonce, verifier=verifier, extra=extra
        )
        encrypted = self._cipher.encrypt("openid", "attempt", None, msgspec.json.encode(attempt))
        return base64.urlsafe_b64encode(encrypted).decode(), url

    async def logout(self) -> tuple[str, float]:
        """Return the provider's logout URL, which may be empty, and the time of the logout.

        The URL has no ID token, because console sessions are in the database, and tokens are never stored.
        """
        return await self._client.logout_url(), self._now()

    def read_attempt(self, cookie: str, state: str) -> LoginAttempt:
        """Return the sign-in attempt stored in the browser's cookie.

        Raises:
            Refused MM-OPENID-SESSION: The attempt is missing, does not match `state` or has expired.
        """
        try:
            encrypted = base64.urlsafe_b64decode(cookie.encode())
            attempt = msgspec.json.decode(
                self._cipher.decrypt("openid", "attempt", None, encrypted), type=LoginAttempt
            )
        except ValueError, MedmostError:
            attempt = None
        if attempt is None or not secrets.compare_digest(attempt.state.encode(), state.encode()):
            raise _expired()
        if self._now() - attempt.at > ATTEMPT_TTL_SECONDS:
            raise _expired()
        return attempt

    async def fetch_user(self, attempt: LoginAttempt, code: str) -> ProviderUser:
        """Exchange an authorization code for an ID token and return the user that it identifies.

        Raises:
            Refused MM-OPENID-TOKEN: The provider rejected the code, or the ID token is invalid.
            Refused MM-OPENID-LOGOUT: The provider has reused a session from before the last sign-out.
            Transient MM-OPENID-DOWN: The provider is unavailable.
        """
        tokens = await self._client.exchange_code(
            self._redirect_uri, code, nonce=attempt.nonce, verifier=attempt.verifier
        )
        claims = tokens.claims
        check_follows_logout(claims, attempt.logged_out_at, self._now())
        role_claim = self._settings.role_claim
        profile = claims
        if claim_at(claims, role_claim) is None:
            # The failure is already logged. A user who has lost all groups must still lose the sessions.
            with suppress(Transient):
                profile = claims | (await self._client.user_info(tokens) or {})
        groups = claim_at(profile, role_claim)
        missing_claim = role_claim if groups is None else ""
        groups = [groups] if isinstance(groups, str) else groups if isinstance(groups, list) else []
        role = next((role for group, role in self._settings.roles.items() if group in groups), None)
        if role is None:
            log.warning(
                "OpenID sign-in rejected, because no group is listed in openid.roles",
                claim=role_claim,
                groups=", ".join(map(str, groups)),
            )
        elif not profile.get(self._settings.name_claim):
            log.warning(
                "OpenID user has no name, so a new account is named after the subject; set openid.name_claim",
                claim=self._settings.name_claim,
            )
        auth_time = claims.get("auth_time")
        factors = claims.get("amr")
        factors = [*factors, claims.get("acr")] if isinstance(factors, list) else [factors, claims.get("acr")]
        return ProviderUser(
            subject=f"{self._settings.issuer} {claims['sub']}",
            name=str(profile.get(self._settings.name_claim) or claims["sub"]),
            role=role,
            proved_at=float(auth_time) if isinstance(auth_time, int | float) else None,
            has_code=any(factor in self._settings.second_factor for factor in factors),
            missing_claim=missing_claim,
        )


def _expired() -> Refused:
    return Refused(
        "MM-OPENID-SESSION", _("the sign-in was started in another window or has expired: start again")
    )
