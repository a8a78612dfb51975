"""Sign-in through an OpenID provider: discovery, authorization code flow with PKCE, ID token validation.

Follows OpenID Connect Core 1.0 §3.1, Discovery 1.0 §4, RFC 7636 and RFC 9700. The provider reports the user's
identity and groups, and the configuration maps groups to roles. The provider's tokens are never stored.
"""

from __future__ import annotations

import base64
import hashlib
import secrets
from collections.abc import Callable
from typing import Any, Final
from urllib.parse import quote, urlencode

import aiohttp
import msgspec
import structlog
from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import KeySet

from medmost.config.settings import OpenIdSettings
from medmost.crypto.cipher import Cipher
from medmost.crypto.tls import default_https_context
from medmost.domain.errors import MedmostError, Refused, Transient
from medmost.systems.http.aiohttp_transport import connection_options
from medmost.systems.http.network_errors import ConnectionProblem, diagnose_connection
from medmost.translation import gettext as _

log = structlog.get_logger("medmost.console")
ALGORITHMS: Final = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"]
"""Accepted algorithms. All are asymmetric, because any holder of a shared secret could forge a token."""
TIMEOUT_SECONDS: Final = 10.0
METADATA_TTL_SECONDS: Final = 3600.0  # seconds to cache the provider's metadata
ATTEMPT_TTL_SECONDS: Final = 600.0  # maximum duration of a sign-in, in seconds
LEEWAY_SECONDS: Final = 60
_REQUIRED_METADATA: Final = ("authorization_endpoint", "token_endpoint", "jwks_uri")
"""Fields that the provider's metadata must contain."""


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
        self._metadata: dict[str, Any] = {}
        self._keys: KeySet | None = None
        self._metadata_expires_at = 0.0
        self._logged_failure = ""

    def renew_secret(self, settings: OpenIdSettings) -> None:
        """Use the client secret from `settings` for subsequent requests."""
        self._settings = settings

    async def start_login(self, back: str, *, again: bool = False) -> tuple[str, str]:
        """Start a sign-in and return the cookie to set and the URL to redirect the browser to.

        Raises:
            Transient MM-OPENID-DOWN: The provider is unavailable.
        """
        metadata = await self._get_metadata()
        state, nonce, verifier = (secrets.token_urlsafe(size) for size in (24, 24, 48))
        attempt = LoginAttempt(
            state=state, nonce=nonce, verifier=verifier, at=self._now(), back=back, again=again
        )
        challenge = base64.urlsafe_b64encode(hashlib.sha256(verifier.encode()).digest()).rstrip(b"=").decode()
        query = {
            "response_type": "code",
            "client_id": self._settings.client_id,
            "scope": self._settings.scopes,
            "redirect_uri": self._redirect_uri,
            "state": state,
            "nonce": nonce,
            "code_challenge": challenge,
            "code_challenge_method": "S256",
        }
        if again:
            query |= {"prompt": "login", "max_age": "0"}
        authorization_url = str(metadata["authorization_endpoint"])
        encrypted = self._cipher.encrypt("openid", "attempt", None, msgspec.json.encode(attempt))
        cookie = base64.urlsafe_b64encode(encrypted).decode()
        return cookie, f"{authorization_url}{'&' if '?' in authorization_url else '?'}{urlencode(query)}"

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
        except (ValueError, MedmostError):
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
            Transient MM-OPENID-DOWN: The provider is unavailable.
        """
        metadata = await self._get_metadata()
        form = {
            "grant_type": "authorization_code",
            "code": code,
            "redirect_uri": self._redirect_uri,
            "client_id": self._settings.client_id,
            "code_verifier": attempt.verifier,
        }
        secret = self._settings.client_secret
        headers = dict[str, str]()
        auth_methods = metadata.get("token_endpoint_auth_methods_supported") or ["client_secret_basic"]
        if secret and "client_secret_basic" in auth_methods:
            # RFC 6749 §2.3.1
            credentials = ":".join(quote(part, safe="") for part in (self._settings.client_id, secret))
            headers["Authorization"] = f"Basic {base64.b64encode(credentials.encode()).decode()}"
        elif secret:
            form["client_secret"] = secret
        response = await self._request("POST", str(metadata["token_endpoint"]), form, headers)
        claims = await self._validate_id_token(str(response.get("id_token", "")), attempt.nonce)
        self._logged_failure = ""
        role_claim = self._settings.role_claim
        profile = claims
        if _claim(claims, role_claim) is None:
            profile = claims | await self._fetch_user_info(response.get("access_token"), claims["sub"])
        groups = _claim(profile, role_claim)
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

    async def _fetch_user_info(self, access_token: str | None, subject: str) -> dict[str, Any]:
        """Return the claims of the UserInfo endpoint, or none if it does not provide them."""
        endpoint = self._metadata.get("userinfo_endpoint")
        if not (endpoint and access_token):
            return {}
        headers = {"Authorization": f"Bearer {access_token}"}
        try:
            claims = await self._request("GET", str(endpoint), headers=headers)
        except Transient:  # already logged; a user who has lost all groups must still lose the sessions
            return {}
        if claims.get("sub") != subject:
            log.warning("OpenID UserInfo response rejected, because it describes another user")
            raise _invalid_response()
        return claims

    async def _validate_id_token(self, token: str, nonce: str) -> dict[str, Any]:
        """Validate an ID token's signature, issuer, audience, expiry and nonce, and return its claims."""
        settings = self._settings
        expected: dict[str, Any] = {
            "iss": {"essential": True, "value": self._metadata["issuer"]},
            "aud": {"essential": True, "value": settings.client_id},
            "sub": {"essential": True},
            "exp": {"essential": True},
            "nonce": {"essential": True, "value": nonce},
        }
        if self._keys is None:
            await self._get_metadata(fresh=True)
        for fresh in (False, True):  # keys can be rotated, so fetch them again and retry once
            try:
                if fresh:
                    await self._get_metadata(fresh=True)
                claims = _signed_claims(token, self._keys or KeySet([]))
                jwt.JWTClaimsRegistry(now=int(self._now()), leeway=LEEWAY_SECONDS, **expected).validate(
                    claims
                )
                if claims.get("azp", settings.client_id) != settings.client_id:
                    break
                return claims
            except (JoseError, ValueError) as error:
                log.warning("ID token validation failed", why=type(error).__name__)
        raise _invalid_response()

    async def _get_metadata(self, *, fresh: bool = False) -> dict[str, Any]:
        """Return the provider's metadata.

        Fetch the metadata and the signing keys again if the cache has expired or `fresh` is set.
        """
        if fresh or self._now() > self._metadata_expires_at:
            metadata = await self._request(
                "GET", f"{self._settings.issuer.rstrip('/')}/.well-known/openid-configuration"
            )
            if str(metadata.get("issuer")).rstrip("/") != self._settings.issuer.rstrip("/"):
                raise self._log_once(_unavailable("its issuer differs from openid.issuer"))
            if missing := [name for name in _REQUIRED_METADATA if not isinstance(metadata.get(name), str)]:
                raise self._log_once(_unavailable(f"metadata is missing {missing[0]}"))
            self._keys = parse_signing_keys(
                (await self._request("GET", str(metadata["jwks_uri"]))).get("keys")
            )
            self._metadata, self._metadata_expires_at = metadata, self._now() + METADATA_TTL_SECONDS
        return self._metadata

    async def _request(
        self,
        method: str,
        url: str,
        form: dict[str, str] | None = None,
        headers: dict[str, str] | None = None,
    ) -> dict[str, Any]:
        timeout = aiohttp.ClientTimeout(total=TIMEOUT_SECONDS)
        settings = self._settings
        route = connection_options(settings.proxy, settings.proxy_password, settings.ca)
        try:
            async with (
                aiohttp.ClientSession(
                    timeout=timeout,
                    connector=aiohttp.TCPConnector(ssl=route.trust or default_https_context()),
                    proxy=route.proxy,
                ) as session,
                session.request(
                    method,
                    url,
                    data=form,
                    headers=headers,
                    proxy_headers=route.headers,
                    allow_redirects=False,
                ) as response,
            ):
                if response.status == 401 and form is not None:  # RFC 6749 §5.2; the body may be empty
                    raise self._log_once(_client_rejected())
                body = await response.json(content_type=None)
                if response.status == 400 and form is not None and isinstance(body, dict):
                    if body.get("error") in ("invalid_client", "unauthorized_client"):
                        raise self._log_once(_client_rejected())
                    log.warning(
                        "OpenID provider rejected the authorization code", why=str(body.get("error", ""))[:40]
                    )
                    return {}
                if response.status != 200 or not isinstance(body, dict):
                    raise self._log_once(_unavailable(f"unexpected response, HTTP {response.status}"))
                return body
        except (aiohttp.ClientError, TimeoutError, OSError, ValueError) as error:
            cause = diagnose_connection(error, "openid.issuer")
            raise self._log_once(_unavailable(type(error).__name__, cause)) from error

    def _log_once(self, error: Transient) -> Transient:
        """Log a failure unless it repeats the previous one since the last successful sign-in."""
        if error.en != self._logged_failure:
            self._logged_failure = error.en
            log.warning("OpenID sign-in is unavailable", code=error.code, why=error.en)
        return error


def _claim(claims: dict[str, Any], path: str) -> Any:
    """Return the claim with this name or at this dotted path. A claim's own name can contain dots."""
    if path in claims:
        return claims[path]
    for name, value in claims.items():
        is_parent = isinstance(value, dict) and path.startswith(f"{name}.")
        if is_parent and (found := _claim(value, path.removeprefix(f"{name}."))) is not None:
            return found
    return None


def _signed_claims(token: str, keys: KeySet) -> dict[str, Any]:
    """Verify a token's signature against `keys` and return its claims.

    Every key is tried, because a token does not have to contain a key ID and two keys can share an ID during
    rotation.

    Raises:
        JoseError, ValueError: The token is malformed, or none of the keys signed it.
    """
    error: Exception = ValueError("no key")
    for key in keys:
        try:
            return dict(jwt.decode(token, key, algorithms=ALGORITHMS).claims)
        except (JoseError, ValueError) as failure:
            error = failure
    raise error


def parse_signing_keys(keys: Any) -> KeySet:
    """Parse the provider's keys and ignore the unsupported ones, as RFC 7517 §5 recommends.

    Raises:
        Transient MM-OPENID-DOWN: No usable key remains. The provider may publish one later.
    """
    readable = []
    for key in keys if isinstance(keys, list) else ():
        try:
            readable += KeySet.import_key_set({"keys": [key]}).keys
        except (JoseError, ValueError, TypeError, KeyError, AttributeError) as error:
            log.info("ignoring an unusable key of the OpenID provider", why=type(error).__name__)
    if not readable:
        raise _unavailable("no usable signing key")
    return KeySet(readable)


def _invalid_response() -> Refused:
    return Refused(
        "MM-OPENID-TOKEN",
        _("the provider's response could not be validated: sign in again or contact an administrator"),
    )


def _expired() -> Refused:
    return Refused(
        "MM-OPENID-SESSION", _("the sign-in was started in another window or has expired: start again")
    )


def _unavailable(reason: str, cause: ConnectionProblem | None = None) -> Transient:
    """Return the error for a provider failure. `cause` is the network problem, if known."""
    message = (
        _("the OpenID provider is unavailable ({reason})").format(reason=reason)
        if cause is None
        else _("OpenID provider error: {cause}").format(cause=cause)
    )
    return Transient("MM-OPENID-DOWN", message)


def _client_rejected() -> Transient:
    return Transient(
        "MM-OPENID-DOWN",
        _(
            "the OpenID provider rejected medmost's credentials: check openid.client_id and "
            "openid.client_secret"
        ),
    )
