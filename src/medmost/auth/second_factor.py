"""Second factors: one-time codes from an authenticator app (RFC 6238), passkeys and recovery codes.

Recovery codes are for users who have lost access to the other two.
"""

import base64
import hashlib
import re
import secrets
from typing import Final

import msgspec
from cryptography.hazmat.primitives.hashes import SHA1
from cryptography.hazmat.primitives.twofactor.totp import TOTP

from medmost.operations.effects import Effect, Loss
from medmost.translation import gettext as _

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

    @property
    def id(self) -> str:
        return hashlib.sha256(self.credential).hexdigest()[:16]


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


def authenticator_effect(factor: SecondFactor) -> Effect:
    """Return what a new authenticator key replaces."""
    losses = [Loss("key", _("The previous key stops working."))] if factor.secret else []
    if factor.secret or factor.passkeys:
        losses.append(Loss("recovery codes", _("New recovery codes replace the previous ones.")))
    return Effect((f"authenticator {hashlib.sha256(factor.secret).hexdigest()}",), losses=tuple(losses))


def passkey_removal_effect(factor: SecondFactor, id_: str) -> Effect:
    """Return what the removal of a passkey loses. The effect is empty if the passkey is gone."""
    if all(passkey.id != id_ for passkey in factor.passkeys):
        return Effect()
    losses = [Loss("passkey", _("This passkey stops working, and your other sessions end."))]
    if not factor.secret and all(passkey.id == id_ for passkey in factor.passkeys):
        losses.append(
            Loss("last", _("It is your last second factor, so the recovery codes are deleted too."))
        )
    return Effect((f"passkey {id_}",), losses=tuple(losses))


def new_secret(previous: str = "") -> str:
    """Generate a secret in the Base32 form that users enter in an app, unless `previous` is a valid one."""
    return base64.b32encode(parse_secret(previous) or secrets.token_bytes(_SECRET_BYTES)).decode()


def parse_secret(secret: str) -> bytes | None:
    """Decode a secret. Return None if it is malformed."""
    try:
        key = base64.b32decode(re.sub(r"\s", "", secret).upper())
    except ValueError:
        return None
    return key if len(key) == _SECRET_BYTES else None


def enroll_totp(secret: str, code: str, now: float) -> tuple[SecondFactor, list[str]] | None:
    """Create a factor from `secret` and return it with its recovery codes in plaintext.

    The plaintext codes are available only this once. Return None if `secret` is malformed or `code` was not
    generated from it.
    """
    key = parse_secret(secret)
    factor = SecondFactor(secret=key).after(code, now) if key else None
    if factor is None:
        return None
    return with_recovery_codes(factor)


def with_recovery_codes(factor: SecondFactor) -> tuple[SecondFactor, list[str]]:
    """Generate new recovery codes and return the updated factor and the codes in plaintext."""
    codes = [
        base64.b32encode(secrets.token_bytes(_RECOVERY_CODE_BYTES)).decode()
        for __ in range(RECOVERY_CODE_COUNT)
    ]
    digests = tuple(hashlib.sha256(code.encode()).digest() for code in codes)
    formatted = ["-".join(re.findall("....", code)) for code in codes]
    return msgspec.structs.replace(factor, spare=digests), formatted


def provisioning_uri(secret: str, name: str) -> str:
    """Return the `otpauth:` URI that configures an authenticator app on the same device."""
    return _totp(base64.b32decode(secret)).get_provisioning_uri(name, "medmost")


def _totp(secret: bytes) -> TOTP:
    return TOTP(secret, 6, SHA1(), STEP_SECONDS)  # noqa: S303  # the algorithm that all authenticator apps support
