"""Validate the signatures and claims of ЕСИА tokens."""

import asyncio
import base64
import binascii
from typing import Any, Final

import msgspec
import orjson
from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa

from medmost.domain.errors import Refused
from medmost.systems.clock import Clock
from medmost.systems.gosuslugi.esia_certificates import EsiaCertificates
from medmost.systems.oauth_errors import check_follows_logout
from medmost.systems.signing import gost
from medmost.systems.signing.certificates import CERTIFICATE_ERRORS
from medmost.systems.signing.signer import GOST_DIGEST, RAW_BYTES, memory_file
from medmost.translation import gettext as _

MAX_SKEW_SECONDS: Final = 300.0  # the tolerated clock skew in seconds
GOST: Final = "GOST3410_2012_256"


class Subject(msgspec.Struct, frozen=True):
    """The subject of a token. `trusted` is true if ЕСИА has verified the account."""

    oid: str
    trusted: bool


class TokenValidator:
    """A validator for ЕСИА tokens. `client` and `issuer` are the expected `aud` and `iss` claims."""

    def __init__(self, certificates: EsiaCertificates, clock: Clock, client: str, issuer: str) -> None:
        self._certificates = certificates
        self._clock = clock
        self._client = client
        self._issuer = issuer

    async def subject(self, id_token: str, access_token: str, logged_out_at: float | None = None) -> Subject:
        """Validate both tokens and return their subject. Raise Refused MM-LINK-TOKEN or MM-OPENID-LOGOUT."""
        id_claims = await self._validated_claims(id_token)
        access_claims = await self._validated_claims(access_token)
        person = id_claims.get("urn:esia:sbj")
        person = person if isinstance(person, dict) else {}
        oid = person.get("urn:esia:sbj:oid")
        same_subject = oid is not None and str(oid) == str(id_claims.get("sub")) == str(
            access_claims.get("urn:esia:sbj_id")
        )
        audience = id_claims.get("aud")
        audience = audience if isinstance(audience, list) else [audience]
        if not same_subject or self._client not in audience or access_claims.get("client_id") != self._client:
            raise _invalid_token("the tokens were issued for a different user or client")
        if person.get("urn:esia:sbj:typ", "P") != "P":
            raise _invalid_token("the account does not belong to an individual")
        check_follows_logout(id_claims, logged_out_at, self._clock.now().timestamp())
        return Subject(str(oid), person.get("urn:esia:sbj:is_tru") is True)

    async def _validated_claims(self, token: str) -> dict[str, Any]:
        payload, __, encoded_signature = token.rpartition(".")
        header = decode_jwt_part(token, 0)
        claims = decode_jwt_part(token, 1)
        if header is None or claims is None:
            raise _invalid_token("malformed token")
        if not await self._has_valid_signature(str(header.get("alg")), payload.encode(), encoded_signature):
            raise _invalid_token("the token is not signed by ЕСИА")
        now = self._clock.now().timestamp()
        not_before = claims.get("nbf", claims.get("iat"))
        expires_at = claims.get("exp")
        if claims.get("iss") != self._issuer:
            raise _invalid_token("unexpected issuer")
        if (
            not isinstance(expires_at, int)
            or expires_at + MAX_SKEW_SECONDS < now
            or (isinstance(not_before, int) and not_before - MAX_SKEW_SECONDS > now)
        ):
            raise _invalid_token("the token has expired or is not valid yet (exp, nbf): check the clock")
        return claims

    async def _has_valid_signature(self, algorithm: str, payload: bytes, encoded_signature: str) -> bool:
        try:
            signature = base64.urlsafe_b64decode(encoded_signature + "=" * (-len(encoded_signature) % 4))
        except binascii.Error, ValueError:
            return False
        for refresh in (False, True):
            for certificate in await self._certificates.trusted(refresh=refresh):
                if await _verify(algorithm, certificate, payload, signature):
                    return True
        return False


def decode_jwt_part(token: str, index: int) -> dict[str, Any] | None:
    """Return the header (0) or claims (1) of a JWT without verifying it, or None if it is malformed."""
    parts = token.split(".")
    if len(parts) != 3:
        return None
    text = parts[index]
    try:
        decoded = orjson.loads(base64.urlsafe_b64decode(text + "=" * (-len(text) % 4)))
    except binascii.Error, ValueError:
        return None
    return decoded if isinstance(decoded, dict) else None


async def _verify(algorithm: str, certificate: bytes, payload: bytes, signature: bytes) -> bool:
    if algorithm == GOST:
        return len(signature) == RAW_BYTES and await _verify_gost(certificate, payload, signature)
    if algorithm != "RS256":
        return False
    try:
        key = x509.load_pem_x509_certificate(certificate).public_key()
    except CERTIFICATE_ERRORS:  # the certificate uses the other algorithm
        return False
    if not isinstance(key, rsa.RSAPublicKey):
        return False
    try:
        key.verify(signature, payload, padding.PKCS1v15(), hashes.SHA256())
    except InvalidSignature:
        return False
    return True


async def _verify_gost(certificate: bytes, payload: bytes, signature: bytes) -> bool:
    """Verify a GOST signature.

    OpenSSL is preferred because it is fast. If it has no GOST engine, as in OpenSSL 4, a Python library is
    used instead.
    """
    public_key = await _openssl(("openssl", "x509", "-engine", "gost", "-pubkey", "-noout"), certificate, ())
    if public_key is None:
        der = x509.load_pem_x509_certificate(certificate).public_bytes(serialization.Encoding.DER)
        return await asyncio.to_thread(gost.is_signed, der, payload, signature)
    with memory_file(public_key) as key_fd, memory_file(signature) as signature_fd:
        command = (*GOST_DIGEST, "-verify", f"/dev/fd/{key_fd}", "-signature", f"/dev/fd/{signature_fd}")
        return await _openssl(command, payload, (key_fd, signature_fd)) is not None


async def _openssl(command: tuple[str, ...], data: bytes, files: tuple[int, ...]) -> bytes | None:
    """Run OpenSSL and return its output, or None on failure, which includes a key mismatch."""
    pipe = asyncio.subprocess.PIPE
    try:
        process = await asyncio.create_subprocess_exec(
            *command, stdin=pipe, stdout=pipe, stderr=pipe, pass_fds=files
        )
    except OSError:
        return None
    output, __ = await process.communicate(data)
    return output if process.returncode == 0 else None


def _invalid_token(reason: str) -> Refused:
    return Refused(
        "MM-LINK-TOKEN",
        _("the sign-in confirmation from Gosuslugi could not be validated: sign in again"),
        said="token",
        reason=reason,
    )
