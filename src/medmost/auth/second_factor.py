"""What people show beside their password.

A code of an application (RFC 6238), a passkey, or a code on paper for the day when both are gone.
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

STEP: Final = 30
"""Seconds that a code is shown; the one before is taken, too, since typing takes time (RFC 6238 §5.2)."""
SPARE: Final = 8
_SECRET: Final = 20  # bytes, as RFC 4226 recommends
_SPARE_SIGNS: Final = 15  # bytes: with 120 bits a plain digest is enough


class Passkey(msgspec.Struct, frozen=True, kw_only=True):
    """`credential`: its id and public key, as WebAuthn packs them.

    `used`: the time of the last challenge that it has signed, so that no answer is good twice.
    """

    name: str
    credential: bytes
    used: float = 0.0


class SecondFactor(msgspec.Struct, frozen=True, kw_only=True):
    """`secret`: of the application; empty where there is none. `step`: of its last code that was taken, so
    that none opens twice. `spare`: digests of the codes on paper.
    """

    secret: bytes = b""
    step: int = 0
    spare: tuple[bytes, ...] = ()
    passkeys: tuple[Passkey, ...] = ()

    def after(self, code: str, now: float) -> SecondFactor | None:
        """Returns the factor once `code` was used; None where it does not fit or was used before."""
        typed = re.sub(r"[\s-]", "", code).upper().encode()
        for step in (int(now) // STEP, int(now) // STEP - 1) if self.secret else ():
            if step > self.step and secrets.compare_digest(_codes(self.secret).generate(step * STEP), typed):
                return msgspec.structs.replace(self, step=step)
        digest = hashlib.sha256(typed).digest()
        left = tuple(other for other in self.spare if other != digest)
        return msgspec.structs.replace(self, spare=left) if len(left) < len(self.spare) else None


def new_secret() -> str:
    """Returns a secret as people type it into their application."""
    return base64.b32encode(secrets.token_bytes(_SECRET)).decode()


def begin(secret: str, code: str, now: float) -> tuple[SecondFactor, list[str]] | None:
    """Returns the factor, and its codes on paper for this once; None where `code` is not of `secret`."""
    try:
        key = base64.b32decode(re.sub(r"\s", "", secret).upper())
    except ValueError:
        return None
    started = SecondFactor(secret=key).after(code, now) if len(key) == _SECRET else None
    if started is None:
        return None
    return with_spare(started)


def with_spare(factor: SecondFactor) -> tuple[SecondFactor, list[str]]:
    """Returns the factor with new codes on paper, and these in the clear."""
    spare = [base64.b32encode(secrets.token_bytes(_SPARE_SIGNS)).decode() for _ in range(SPARE)]
    digests = tuple(hashlib.sha256(one.encode()).digest() for one in spare)
    shown = ["-".join(re.findall("....", one)) for one in spare]
    return msgspec.structs.replace(factor, spare=digests), shown


def address(secret: str, name: str) -> str:
    """Returns the `otpauth:` address that an application on the same device opens."""
    return _codes(base64.b32decode(secret)).get_provisioning_uri(name, "medmost")


def _codes(secret: bytes) -> TOTP:
    return TOTP(secret, 6, SHA1(), STEP)  # noqa: S303  # what every application computes
