"""Sign-in through an OpenID provider: discovery, authorization code with PKCE, an ID token that is checked.

OpenID Connect Core 1.0 §3.1, Discovery 1.0 §4, RFC 7636, RFC 9700. The provider says who somebody is and
which groups he is in; which role that gives, the configuration says. No token of the provider is kept.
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

from medmost.config.settings import OpenId
from medmost.crypto.cipher import Cipher
from medmost.domain.errors import MedmostError, Refused, Transient
from medmost.systems.http.aiohttp_transport import way_of
from medmost.systems.http.network_errors import Obstacle, obstacle

log = structlog.get_logger("medmost.console")
ALGORITHMS: Final = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"]
"""Signatures that only the provider can make: a shared secret would let anybody who has it in."""
PATIENCE: Final = 10.0
KNOWN_FOR: Final = 3600.0  # seconds that the provider's own description is believed
TRY_FOR: Final = 600.0  # seconds that a sign-in may take
LEEWAY: Final = 60
_PLACES: Final = ("authorization_endpoint", "token_endpoint", "jwks_uri")
"""What a provider has to say of itself."""


class LoginAttempt(msgspec.Struct, frozen=True, kw_only=True):
    """A sign-in under way.

    It travels in the browser's own cookie, sealed: any process can end what another began.
    """

    state: str
    nonce: str
    verifier: str
    at: float
    back: str
    again: bool = False  # the person is signed in, and shows once more who it is


class ProviderUser(msgspec.Struct, frozen=True, kw_only=True):
    """Whom the provider has let in.

    `subject` never changes (issuer and sub); `proved_at`: when it asked for proof.
    """

    subject: str
    name: str
    role: str | None
    proved_at: float | None
    has_code: bool = False  # it has asked for a second factor


class Provider:
    """`home`: the console's public address."""

    def __init__(self, settings: OpenId, cipher: Cipher, now: Callable[[], float], home: str) -> None:
        self._settings, self._cipher, self._now = settings, cipher, now
        self._return = f"{home}/sign-in/openid/return"
        self._told: dict[str, Any] = {}
        self._keys: KeySet | None = None
        self._until = 0.0

    def renew_secret(self, settings: OpenId) -> None:
        """Shows the provider the secret of these settings from now on."""
        self._settings = settings

    async def begin(self, back: str, *, again: bool = False) -> tuple[str, str]:
        """The cookie to set and where to send the browser.

        Raises Transient where the provider does not answer.
        """
        endpoints = await self._described()
        state, nonce, verifier = (secrets.token_urlsafe(size) for size in (24, 24, 48))
        attempt = LoginAttempt(
            state=state, nonce=nonce, verifier=verifier, at=self._now(), back=back, again=again
        )
        challenge = base64.urlsafe_b64encode(hashlib.sha256(verifier.encode()).digest()).rstrip(b"=").decode()
        query = {
            "response_type": "code", "client_id": self._settings.client_id, "scope": self._settings.scopes,
            "redirect_uri": self._return, "state": state, "nonce": nonce,
            "code_challenge": challenge, "code_challenge_method": "S256",
        }  # fmt: skip
        if again:
            query |= {"prompt": "login", "max_age": "0"}
        where = str(endpoints["authorization_endpoint"])
        sealed = self._cipher.seal("openid", "attempt", None, msgspec.json.encode(attempt))
        cookie = base64.urlsafe_b64encode(sealed).decode()
        return cookie, f"{where}{'&' if '?' in where else '?'}{urlencode(query)}"

    def attempt(self, cookie: str, state: str) -> LoginAttempt:
        """What this browser had begun. Raises Refused MM-OPENID-SESSION for none, another, or an old one."""
        try:
            sealed = base64.urlsafe_b64decode(cookie.encode())
            found = msgspec.json.decode(
                self._cipher.open("openid", "attempt", None, sealed), type=LoginAttempt
            )
        except (ValueError, MedmostError):
            found = None
        if found is None or not secrets.compare_digest(found.state.encode(), state.encode()):
            raise _expired()
        if self._now() - found.at > TRY_FOR:
            raise _expired()
        return found

    async def person(self, attempt: LoginAttempt, code: str) -> ProviderUser:
        """Who has come back with `code`.

        Raises:
            Refused MM-OPENID-TOKEN: the provider refuses the code, or its answer cannot be trusted.
            Transient MM-OPENID-DOWN: it does not answer.
        """
        endpoints = await self._described()
        form = {
            "grant_type": "authorization_code", "code": code, "redirect_uri": self._return,
            "client_id": self._settings.client_id, "code_verifier": attempt.verifier,
        }  # fmt: skip
        secret, headers = self._settings.client_secret, dict[str, str]()
        ways = endpoints.get("token_endpoint_auth_methods_supported") or ["client_secret_basic"]
        if secret and "client_secret_basic" in ways:
            # RFC 6749 §2.3.1
            named = ":".join(quote(one, safe="") for one in (self._settings.client_id, secret))
            headers["Authorization"] = f"Basic {base64.b64encode(named.encode()).decode()}"
        elif secret:
            form["client_secret"] = secret
        answer = await self._call("POST", str(endpoints["token_endpoint"]), form, headers)
        claims = await self._claims(str(answer.get("id_token", "")), attempt.nonce)
        groups = claims.get(self._settings.role_claim, [])
        groups = [groups] if isinstance(groups, str) else groups if isinstance(groups, list) else []
        at, ways = claims.get("auth_time"), claims.get("amr")
        ways = [*ways, claims.get("acr")] if isinstance(ways, list) else [ways, claims.get("acr")]
        return ProviderUser(
            subject=f"{self._settings.issuer} {claims['sub']}",
            name=str(claims.get(self._settings.name_claim) or claims["sub"]),
            role=next((role for group, role in self._settings.roles.items() if group in groups), None),
            proved_at=float(at) if isinstance(at, int | float) else None,
            has_code=any(way in self._settings.second_factor for way in ways),
        )

    async def _claims(self, token: str, nonce: str) -> dict[str, Any]:
        """Returns the claims of an ID token that is the provider's, for us, of now, and for this question."""
        ours = self._settings
        expected: dict[str, Any] = {
            "iss": {"essential": True, "value": self._told["issuer"]}, "aud": {"essential": True,
            "value": ours.client_id},
            "sub": {"essential": True}, "exp": {"essential": True}, "nonce": {"essential": True,
            "value": nonce},
        }  # fmt: skip
        if self._keys is None:
            await self._described(fresh=True)
        for fresh in (False, True):  # keys change: an unknown one is looked for once
            try:
                if fresh:
                    await self._described(fresh=True)
                claims = _signed_claims(token, self._keys or KeySet([]))
                jwt.JWTClaimsRegistry(now=int(self._now()), leeway=LEEWAY, **expected).validate(claims)
                if claims.get("azp", ours.client_id) != ours.client_id:
                    break
                return claims
            except (JoseError, ValueError) as error:
                log.warning("an ID token is not believed", why=type(error).__name__)
        raise _refused(
            "MM-OPENID-TOKEN",
            "ответу поставщика входа нельзя верить: войдите ещё раз или обратитесь к администратору",
            "the provider's answer cannot be trusted: sign in again, or ask an administrator",
        )

    async def _described(self, *, fresh: bool = False) -> dict[str, Any]:
        """What the provider says of itself, with its keys."""
        if fresh or self._now() > self._until:
            endpoints = await self._call(
                "GET", f"{self._settings.issuer.rstrip('/')}/.well-known/openid-configuration"
            )
            if str(endpoints.get("issuer")).rstrip("/") != self._settings.issuer.rstrip("/"):
                raise _down("names another issuer")
            if missing := [place for place in _PLACES if not isinstance(endpoints.get(place), str)]:
                raise _down(f"does not say its {missing[0]}")
            self._keys = readable_keys((await self._call("GET", str(endpoints["jwks_uri"]))).get("keys"))
            self._told, self._until = endpoints, self._now() + KNOWN_FOR
        return self._told

    async def _call(
        self,
        method: str,
        address: str,
        form: dict[str, str] | None = None,
        headers: dict[str, str] | None = None,
    ) -> dict[str, Any]:
        timeout = aiohttp.ClientTimeout(total=PATIENCE)
        ours = self._settings
        way = way_of(ours.proxy, ours.proxy_password, ours.ca)
        try:
            async with (
                aiohttp.ClientSession(
                    timeout=timeout, connector=aiohttp.TCPConnector(ssl=way.trust or True), proxy=way.proxy
                ) as session,
                session.request(
                    method,
                    address,
                    data=form,
                    headers=headers,
                    proxy_headers=way.headers,
                    allow_redirects=False,
                ) as answer,
            ):
                body = await answer.json(content_type=None)
                if answer.status == 400 and form is not None:
                    log.warning("the provider refuses a code", why=str(body.get("error", ""))[:40])
                    return {}
                if answer.status != 200 or not isinstance(body, dict):
                    raise _down(f"answers {answer.status}")
                return body
        except (aiohttp.ClientError, TimeoutError, OSError, ValueError) as error:
            raise _down(type(error).__name__, obstacle(error, "openid.issuer")) from error


def _signed_claims(token: str, keys: KeySet) -> dict[str, Any]:
    """Returns the claims of a token that one of the keys has signed.

    Raises JoseError or ValueError for any other token.

    Every key is tried: tokens need not name theirs, and two keys may have one name while they change.
    """
    error: Exception = ValueError("no key")
    for key in keys:
        try:
            return dict(jwt.decode(token, key, algorithms=ALGORITHMS).claims)
        except (JoseError, ValueError) as one:
            error = one
    raise error


def readable_keys(keys: Any) -> KeySet:
    """Takes the keys that can be read and leaves out the others, as RFC 7517 §5 asks.

    Raises Transient MM-OPENID-DOWN where none is left: a set of all keys that we need may be published later.
    """
    readable = []
    for key in keys if isinstance(keys, list) else ():
        try:
            readable += KeySet.import_key_set({"keys": [key]}).keys
        except (JoseError, ValueError, TypeError, KeyError, AttributeError) as error:
            log.info("a key of the OpenID provider is left out", why=type(error).__name__)
    if not readable:
        raise _down("has no usable key")
    return KeySet(readable)


def _refused(code: str, ru: str, en: str) -> Refused:
    return Refused(code, ru, en)


def _expired() -> Refused:
    return _refused(
        "MM-OPENID-SESSION",
        "вход начат в другом окне или слишком давно: начните снова",
        "the sign-in began in another window or too long ago: begin again",
    )


def _down(why: str, way: Obstacle | None = None) -> Transient:
    """`way`: what stands between us and the provider, where that is known."""
    ru = "поставщик входа не отвечает как должен" if way is None else f"поставщик входа: {way.ru}"
    en = "the OpenID provider does not answer" if way is None else f"the OpenID provider: {way.en}"
    log.warning("the OpenID provider cannot be used", why=why if way is None else way.en)
    return Transient("MM-OPENID-DOWN", ru, en)
