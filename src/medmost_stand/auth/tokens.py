"""JWT access tokens, which remain valid after a restart with the same state."""

import base64
import hashlib
import hmac
import secrets
from dataclasses import dataclass, replace
from typing import Any, Protocol

import orjson

from medmost_stand.clock import OffsetClock
from medmost_stand.data.rejection import RejectionReason, RequestRejected

_MAX_CACHED_TOKENS = 5000  # maximum number of tokens whose parsed claims are cached


def encoded(raw: bytes) -> str:
    """Encode bytes as base64url without padding, as JWTs require (RFC 7515 §2)."""
    return base64.urlsafe_b64encode(raw).rstrip(b"=").decode()


def decoded(text: str) -> bytes:
    """Decode base64url without padding, or raise `ValueError` if the text cannot be decoded."""
    return base64.urlsafe_b64decode(text.encode() + b"=" * (-len(text) % 4))


class TokenSigner(Protocol):
    """An object that signs tokens and verifies its own signatures."""

    def algorithm(self, client: str) -> str:
        """Return the `alg` header value for a client's tokens."""
        ...

    def sign(self, algorithm: str, signed: bytes) -> bytes:
        """Return the signature of `header.payload`."""
        ...

    def verify(self, algorithm: str, signed: bytes, signature: bytes) -> bool:
        """Return whether this signer created the signature."""
        ...


class HmacSigner:
    """An HS256 signer. Only the system has the secret, so clients treat its tokens as opaque."""

    def __init__(self, secret: bytes) -> None:
        self._secret = secret

    def algorithm(self, client: str) -> str:  # noqa: ARG002  # the same for all clients
        """Return "HS256"."""
        return "HS256"

    def sign(self, algorithm: str, signed: bytes) -> bytes:  # noqa: ARG002  # always HS256
        """Return the 32-byte HMAC-SHA256 of the data."""
        return hmac.new(self._secret, signed, hashlib.sha256).digest()

    def verify(self, algorithm: str, signed: bytes, signature: bytes) -> bool:
        """Return whether the signature was created with HS256 and the same secret."""
        return algorithm == "HS256" and hmac.compare_digest(self.sign(algorithm, signed), signature)


@dataclass(frozen=True, slots=True)
class Claims:
    """The claims of a token. `subject` is the user's oid, or None in a client system's own token."""

    client: str
    issued: float
    expires: float
    subject: int | None
    scopes: frozenset[str]
    permissions: frozenset[str]  # sysnames of the consents granted with the token
    sid: str


class Tokens:
    """A token issuer and validator. `lifetime_seconds` may change at run time."""

    def __init__(self, issuer: str, signer: TokenSigner, lifetime_seconds: int, clock: OffsetClock) -> None:
        self.lifetime_seconds = lifetime_seconds
        self.issuer = issuer
        self.signer = signer
        self.issued: list[dict[str, object]] = []
        self._clock = clock
        self._revoked_until = 0.0
        self._claims_cache: dict[str, Claims] = {}

    def issue(self, client: str, lifetime_seconds: int | None = None, **claims: object) -> tuple[str, int]:
        """Return a new token and its lifetime in seconds. A negative lifetime creates an expired token."""
        issued_at = self._clock.seconds()
        now = int(issued_at)
        seconds = self.lifetime_seconds if lifetime_seconds is None else lifetime_seconds
        body = {
            "iss": self.issuer,
            "client_id": client,
            "iat": now,
            "nbf": now,
            "exp": now + seconds,
            "jti": secrets.token_hex(8),
        } | claims
        self.issued.append({"at": issued_at, "client": client, "life": seconds})
        token = self.sign_claims(client, body, "access")
        # JWT times are rounded down to seconds. Cache the exact times so that the token is valid for the full
        # lifetime reported to the client.
        self._cache_claims(token, replace(_claims(body), issued=issued_at, expires=issued_at + seconds))
        return token, seconds

    def sign_claims(self, client: str, claims: dict[str, Any], kind: str) -> str:
        """Return a signed JWT with these claims. `kind` is the `sbt` header value, "access" or "id"."""
        algorithm = self.signer.algorithm(client)
        header = {"alg": algorithm, "typ": "JWT", "sbt": kind, "ver": 0}
        signed = encoded(orjson.dumps(header)) + "." + encoded(orjson.dumps(claims))
        return signed + "." + encoded(self.signer.sign(algorithm, signed.encode()))

    def client(self, token: str) -> str:
        """Return a token's client ID, or reject it with TOKEN_INVALID or TOKEN_EXPIRED."""
        return self.claims(token).client

    def claims(self, token: str) -> Claims:
        """Validate a token and return its claims, or reject it with TOKEN_INVALID or TOKEN_EXPIRED."""
        claims = self._claims_cache.get(token)
        if claims is None:
            claims = self._parse(token)
            self._cache_claims(token, claims)
        if claims.expires <= self._clock.seconds() or claims.issued <= self._revoked_until:
            raise RequestRejected(
                RejectionReason.TOKEN_EXPIRED, "Срок действия маркера доступа истёк, запросите новый"
            )
        return claims

    def revoke_all(self) -> None:
        """Treat every token issued so far as expired."""
        self._revoked_until = self._clock.seconds()

    def _cache_claims(self, token: str, claims: Claims) -> None:
        if len(self._claims_cache) >= _MAX_CACHED_TOKENS:
            self._claims_cache.clear()
        self._claims_cache[token] = claims

    def _parse(self, token: str) -> Claims:
        try:
            head, payload, signature = token.split(".")
            header = orjson.loads(decoded(head))
            body = orjson.loads(decoded(payload))
            if header["sbt"] == "access" and self.signer.verify(
                header["alg"], f"{head}.{payload}".encode(), decoded(signature)
            ):
                return _claims(body)
        except ValueError, KeyError, TypeError:
            pass  # a malformed token is rejected like one with an invalid signature
        raise RequestRejected(
            RejectionReason.TOKEN_INVALID, "Маркер доступа выдан не этой системой или повреждён"
        )


def _claims(body: dict[str, Any]) -> Claims:
    scopes = str(body.get("scope", "")).split()
    # A consent also grants its scopes, even if the login did not request them.
    for row in body.get("permissions", ()):
        scopes += [scope["sysname"] for scope in row["scopes"]]
    return Claims(
        client=body["client_id"],
        issued=body["iat"],
        expires=body["exp"],
        subject=body.get("urn:esia:sbj_id"),
        scopes=frozenset(scope.partition("?oid=")[0] for scope in scopes),
        permissions=frozenset(row["sysname"] for row in body.get("permissions", ())),
        sid=str(body.get("urn:esia:sid", "")),
    )


def bearer(header: str | None) -> str:
    """Return the bearer token in an `Authorization` header, or raise `RequestRejected` (TOKEN_MISSING)."""
    scheme, _, token = (header or "").partition(" ")
    if scheme.lower() != "bearer" or not token.strip():
        raise RequestRejected(
            RejectionReason.TOKEN_MISSING, "Нет маркера доступа: нужен заголовок Authorization: Bearer"
        )
    return token.strip()
