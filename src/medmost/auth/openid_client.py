"""An OpenID Connect client: discovery, authorization code flow with PKCE, ID token validation and UserInfo.

Follows OpenID Connect Core 1.0 §3.1, Discovery 1.0 §4, RP-Initiated Logout 1.0, RFC 7636 and RFC 9700. Staff
and citizens each have their own instance. It knows nothing about sessions or roles, and never stores the
provider's tokens.
"""

import base64
import hashlib
import json
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple
from urllib.parse import quote, urlencode

import aiohttp
import structlog
from joserfc import jwt
from joserfc.errors import ClaimError, JoseError, MissingClaimError
from joserfc.jwk import KeySet

from medmost.config.settings import OpenIdClientSettings
from medmost.crypto.tls import default_https_context
from medmost.domain.errors import Refused, Transient
from medmost.systems.http.aiohttp_transport import connection_options
from medmost.systems.http.network_errors import ConnectionProblem, diagnose_connection
from medmost.systems.oauth_errors import LOGOUT_LEEWAY_SECONDS, standard_code
from medmost.translation import gettext as _

log = structlog.get_logger("medmost.console")
ALGORITHMS: Final = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"]
"""Accepted algorithms. All are asymmetric, because any holder of a shared secret could forge a token."""
TIMEOUT_SECONDS: Final = 10.0
METADATA_TTL_SECONDS: Final = 3600.0  # seconds to cache the provider's metadata
LEEWAY_SECONDS: Final = 60
_TIME_CLAIMS: Final = ("exp", "iat", "nbf")
_REQUIRED_METADATA: Final = ("authorization_endpoint", "token_endpoint", "jwks_uri")
"""Fields that the provider's metadata must contain."""


class Tokens(NamedTuple):
    """A validated ID token with its claims, and the access token that came with it."""

    claims: dict[str, Any]
    access_token: str | None
    id_token: str


class OpenIdClient:
    """A client for one provider. `section` is the name of its settings, for error messages."""

    def __init__(self, settings: OpenIdClientSettings, now: Callable[[], float], section: str) -> None:
        self._settings = settings
        self._now = now
        self._section = section
        self._metadata: dict[str, Any] = {}
        self._keys: KeySet | None = None
        self._metadata_expires_at = 0.0
        self._logged_failure = ""

    def renew_secret(self, settings: OpenIdClientSettings) -> None:
        """Use the client secret from `settings` for subsequent requests."""
        self._settings = settings

    async def authorization_url(
        self, redirect_uri: str, *, state: str, nonce: str, verifier: str, extra: Mapping[str, str]
    ) -> str:
        """Return the URL that starts a sign-in. `extra` cannot replace a standard parameter.

        Raises:
            Transient MM-OPENID-DOWN: The provider is unavailable.
        """
        metadata = await self.metadata()
        challenge = base64.urlsafe_b64encode(hashlib.sha256(verifier.encode()).digest()).rstrip(b"=").decode()
        query = {
            "response_type": "code",
            "client_id": self._settings.client_id,
            "scope": self._settings.scopes,
            "redirect_uri": redirect_uri,
            "state": state,
            "nonce": nonce,
            "code_challenge": challenge,
            "code_challenge_method": "S256",
        }
        return with_query(metadata["authorization_endpoint"], {**extra, **query})

    async def exchange_code(self, redirect_uri: str, code: str, *, nonce: str, verifier: str) -> Tokens:
        """Exchange an authorization code for tokens.

        Raises:
            Refused MM-OPENID-TOKEN: The provider rejected the code, or the ID token is invalid.
            Transient MM-OPENID-DOWN: The provider is unavailable.
        """
        metadata = await self.metadata()
        form = {
            "grant_type": "authorization_code",
            "code": code,
            "redirect_uri": redirect_uri,
            "client_id": self._settings.client_id,
            "code_verifier": verifier,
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
        id_token = str(response.get("id_token", ""))
        claims = await self._validate_id_token(id_token, nonce)
        self._logged_failure = ""
        return Tokens(claims, response.get("access_token"), id_token)

    async def logout_url(self, id_token: str = "", redirect_uri: str = "") -> str:
        """Return the URL that ends the browser's session at the provider, or an empty string.

        This works while the provider is down, if its metadata has ever been read.
        """
        if not self._metadata:
            with suppress(Transient):
                await self.metadata()
        if not (endpoint := self._metadata.get("end_session_endpoint")):
            return ""
        optional = {"id_token_hint": id_token, "post_logout_redirect_uri": redirect_uri}
        query = {name: value for name, value in optional.items() if value}
        return with_query(str(endpoint), {"client_id": self._settings.client_id, **query})

    def after_logout(
        self, logged_out_at: float | None, *, has_logout: bool, has_returned: bool = False
    ) -> dict[str, str]:
        """Return the authorization parameters that keep a browser's next user out of the last one's session.

        `max_age` has an effect only if that session has survived the provider's logout, for example during an
        outage. It also makes `auth_time` mandatory. `prompt=login` is the last resort, because Keycloak then
        rejects any other user. If the browser `has_returned` from the logout just now, `max_age` is at least
        a minute, because a broker also applies it to the time that the user spends at its own provider.
        """
        if logged_out_at is None:
            return {}
        min_seconds = LOGOUT_LEEWAY_SECONDS if has_returned else 0
        max_age = {"max_age": str(max(min_seconds, int(self._now() - logged_out_at)))}
        return max_age if has_logout else {"prompt": "login"} | max_age

    async def user_info(self, tokens: Tokens) -> dict[str, Any] | None:
        """Return the claims of the UserInfo endpoint, or None if the provider does not offer it.

        Raises:
            Refused MM-OPENID-TOKEN: The response describes another user.
            Transient MM-OPENID-DOWN: The endpoint is unavailable.
        """
        endpoint = self._metadata.get("userinfo_endpoint")
        if not (endpoint and tokens.access_token):
            return None
        headers = {"Authorization": f"Bearer {tokens.access_token}"}
        claims = await self._request("GET", str(endpoint), headers=headers)
        if claims.get("sub") != tokens.claims["sub"]:
            log.warning("OpenID UserInfo response rejected, because it describes another user")
            raise _invalid_response("UserInfo describes another user")
        return claims

    async def metadata(self, *, fresh: bool = False) -> dict[str, Any]:
        """Return the provider's metadata.

        Fetch the metadata and the signing keys again if the cache has expired or `fresh` is set.
        """
        if fresh or self._now() > self._metadata_expires_at:
            metadata = await self._request(
                "GET", f"{self._settings.issuer.rstrip('/')}/.well-known/openid-configuration"
            )
            if str(metadata.get("issuer")).rstrip("/") != self._settings.issuer.rstrip("/"):
                raise self._log_once(_unavailable(f"its issuer differs from {self._section}.issuer"))
            if missing := [name for name in _REQUIRED_METADATA if not isinstance(metadata.get(name), str)]:
                raise self._log_once(_unavailable(f"metadata is missing {missing[0]}"))
            self._keys = parse_signing_keys(
                (await self._request("GET", str(metadata["jwks_uri"]))).get("keys")
            )
            self._metadata, self._metadata_expires_at = metadata, self._now() + METADATA_TTL_SECONDS
        return self._metadata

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
            await self.metadata(fresh=True)
        for fresh in (False, True):  # keys can be rotated, so fetch them again and retry once
            try:
                if fresh:
                    await self.metadata(fresh=True)
                claims = _signed_claims(token, self._keys or KeySet([]))
                jwt.JWTClaimsRegistry(now=int(self._now()), leeway=LEEWAY_SECONDS, **expected).validate(
                    claims
                )
                if claims.get("azp", settings.client_id) != settings.client_id:
                    raise ClaimError("azp")
                return claims
            except ClaimError as error:
                reason = _describe_claim_error(error)
                break
            except (JoseError, ValueError) as error:
                reason = f"the ID token's format or signature is invalid ({type(error).__name__})"
        log.warning("ID token validation failed", why=reason)
        raise _invalid_response(reason)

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
                    raise self._log_once(_client_rejected(self._section))
                body = _parse_json(await response.read())
                if response.status == 200 and response.content_type == "application/jwt":
                    raise self._log_once(_unavailable("UserInfo must be JSON, not a signed or encrypted JWT"))
                if response.status == 400 and form is not None and isinstance(body, dict):
                    if body.get("error") in ("invalid_client", "unauthorized_client"):
                        raise self._log_once(_client_rejected(self._section))
                    code = standard_code(body.get("error")) or "HTTP 400"
                    log.warning("OpenID provider rejected the authorization code", why=code)
                    raise _invalid_response(f"the authorization code was rejected ({code})")
                if response.status != 200 or not isinstance(body, dict):
                    raise self._log_once(_unavailable(f"unexpected response, HTTP {response.status}"))
                return body
        except (aiohttp.ClientError, TimeoutError, OSError, ValueError) as error:
            cause = diagnose_connection(error, f"{self._section}.issuer")
            raise self._log_once(_unavailable(type(error).__name__, cause)) from error

    def _log_once(self, error: Transient) -> Transient:
        """Log a failure unless it repeats the previous one since the last successful sign-in."""
        if error.en != self._logged_failure:
            self._logged_failure = error.en
            log.warning("OpenID sign-in is unavailable", code=error.code, why=error.en)
        return error


def with_query(url: str, query: Mapping[str, str]) -> str:
    """Append parameters to a URL that may already have some."""
    return f"{url}{'&' if '?' in url else '?'}{urlencode(query)}"


def claim_at(claims: dict[str, Any], path: str) -> Any:
    """Return the claim with this name or at this dotted path. A claim's own name can contain dots."""
    if path in claims:
        return claims[path]
    for name, value in claims.items():
        is_parent = isinstance(value, dict) and path.startswith(f"{name}.")
        if is_parent and (found := claim_at(value, path.removeprefix(f"{name}."))) is not None:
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


def _describe_claim_error(error: ClaimError) -> str:
    """Name the claim that failed validation, without its value."""
    if isinstance(error, MissingClaimError):
        return f"the ID token has no claim {error.claim}"
    advice = ": compare the provider's clock with this server's" if error.claim in _TIME_CLAIMS else ""
    return f"the ID token's claim {error.claim} is invalid{advice}"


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


def _parse_json(body: bytes) -> Any:
    """Return None for any other format, such as the error page of a proxy."""
    try:
        return json.loads(body)
    except ValueError:
        return None


def _invalid_response(reason: str) -> Refused:
    return Refused(
        "MM-OPENID-TOKEN",
        _("the provider's response could not be validated: sign in again or contact an administrator"),
        reason=reason,
    )


def _unavailable(reason: str, cause: ConnectionProblem | None = None) -> Transient:
    """Return the error for a provider failure. `cause` is the network problem, if known."""
    message = (
        _(t"the OpenID provider is unavailable ({reason})")
        if cause is None
        else _(t"OpenID provider error: {cause}")
    )
    return Transient("MM-OPENID-DOWN", message)


def _client_rejected(section: str) -> Transient:
    return Transient(
        "MM-OPENID-DOWN",
        _(
            t"the OpenID provider rejected medmost's credentials: check {section}.client_id and "
            t"{section}.client_secret"
        ),
    )
