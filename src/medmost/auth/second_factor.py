"""Second factors: one-time codes from an authenticator app (RFC 6238), passkeys and recovery codes.

Recovery codes are for users who have lost access to the other two.
"""

from __future__ import annotations

import base64
import hashlib
import re
import secrets
from typing import Final

import msgspec
from cryptography.hazmat.primitives.hashes import SHA1
from cryptography.hazmat.primitives.twofactor.totp import TOTP

STEP_SECONDS: Final = 30
"""TOTP time step, in seconds. The previous code is also valid, because typing takes time (RFC 6238 §5.2)."""
RECOVERY_CODE_COUNT: Final = 8
_SECRET_BYTES: Final = 20  # as RFC 4226 recommends
_RECOVERY_CODE_BYTES: Final = 15  # 120 random bits, so an unsalted digest is sufficient


class Passkey(msgspec.Struct, frozen=True, kw_only=True):
    """A registered passkey.

    Attributes:
        credential: The credential ID and public key, in WebAuthn's binary format.
        used: Time of the last challenge signed with this passkey. It prevents replay of a response.
    """

    name: str
    credential: bytes
    used: float = 0.0


class SecondFactor(msgspec.Struct, frozen=True, kw_only=True):
    """The second factors of one account.

    Attributes:
        secret: The secret shared with the authenticator app, or empty if no app is configured.
        step: Time step of the last accepted code. It prevents reuse of a code.
        spare: Digests of the unused recovery codes.
    """

    secret: bytes = b""
    step: int = 0
    spare: tuple[bytes, ...] = ()
    passkeys: tuple[Passkey, ...] = ()

    def after(self, code: str, now: float) -> SecondFactor | None:
        """Return a copy with `code` marked as used, or None if the code is invalid or was already used."""
        normalized = re.sub(r"[\s-]", "", code).upper().encode()
        for step in (int(now) // STEP_SECONDS, int(now) // STEP_SECONDS - 1) if self.secret else ():
            if step > self.step and secrets.compare_digest(
                _totp(self.secret).generate(step * STEP_SECONDS), normalized
            ):
                return msgspec.structs.replace(self, step=step)
        digest = hashlib.sha256(normalized).digest()
        remaining = tuple(other for other in self.spare if other != digest)
        return msgspec.structs.replace(self, spare=remaining) if len(remaining) < len(self.spare) else None


def new_secret() -> str:
    """Generate a secret in the Base32 form that users enter in an authenticator app."""
    return base64.b32encode(secrets.token_bytes(_SECRET_BYTES)).decode()


def enroll_totp(secret: str, code: str, now: float) -> tuple[SecondFactor, list[str]] | None:
    """Create a factor from `secret` and return it with its recovery codes in plaintext.

    The plaintext codes are available only this once. Return None if `secret` is malformed or `code` was not
    generated from it.
    """
    try:
        key = base64.b32decode(re.sub(r"\s", "", secret).upper())
    except ValueError:
        return None
    factor = SecondFactor(secret=key).after(code, now) if len(key) == _SECRET_BYTES else None
    if factor is None:
        return None
    return with_recovery_codes(factor)


def with_recovery_codes(factor: SecondFactor) -> tuple[SecondFactor, list[str]]:
    """Generate new recovery codes and return the updated factor and the codes in plaintext."""
    codes = [
        base64.b32encode(secrets.token_bytes(_RECOVERY_CODE_BYTES)).decode()
        for _ in range(RECOVERY_CODE_COUNT)
    ]
    digests = tuple(hashlib.sha256(code.encode()).digest() for code in codes)
    formatted = ["-".join(re.findall("....", code)) for code in codes]
    return msgspec.structs.replace(factor, spare=digests), formatted


def provisioning_uri(secret: str, name: str) -> str:
    """Return the `otpauth:` URI that configures an authenticator app on the same device."""
    return _totp(base64.b32decode(secret)).get_provisioning_uri(name, "medmost")


def _totp(secret: bytes) -> TOTP:
    return TOTP(secret, 6, SHA1(), STEP_SECONDS)  # noqa: S303  # the algorithm that all authenticator apps support
