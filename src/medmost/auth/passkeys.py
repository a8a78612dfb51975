"""Passkeys as a second factor (WebAuthn): a security key, a phone or the machine itself signs a challenge."""

from __future__ import annotations

import base64
import hashlib
import ipaddress
import json
import struct
from collections.abc import Callable, Sequence
from typing import Any, Final
from urllib.parse import urlsplit

import msgspec
from fido2.server import Fido2Server, reject_cross_origin
from fido2.webauthn import (
    AttestedCredentialData,
    PublicKeyCredentialRpEntity,
    PublicKeyCredentialUserEntity,
    ResidentKeyRequirement,
    UserVerificationRequirement,
)

from medmost.auth.second_factor import Passkey
from medmost.crypto.cipher import Cipher
from medmost.domain.errors import MedmostError

VALID: Final = 300.0
"""Seconds that people have to use their key."""
_VERIFICATION: Final = UserVerificationRequirement.PREFERRED


class Passkeys:
    """Asks browsers for keys and checks what they answer.

    A challenge is its own time, encrypted: another process of the same state can check the answer.
    """

    def __init__(self, cipher: Cipher, now: Callable[[], float], console: str) -> None:
        """`console`: the address under which people open it."""
        self._cipher, self._now = cipher, now
        parts = urlsplit(console)
        host = parts.hostname or "localhost"
        self.possible = not _is_number(host) and (parts.scheme == "https" or host == "localhost")
        """Whether browsers have passkeys there: a name, and https unless it is this machine."""
        origin = f"{parts.scheme}://{parts.netloc}".lower()
        self._server = Fido2Server(
            PublicKeyCredentialRpEntity(name="medmost", id=host),
            verify_origin=lambda shown: shown == origin,
            verify_top_origin=reject_cross_origin,
        )

    def ask_to_sign(self) -> dict[str, Any]:
        """Returns what the browser needs. It names no key, so that nobody learns who has one."""
        options, _ = self._server.authenticate_begin(
            challenge=self._challenge(), user_verification=_VERIFICATION
        )
        return dict(options)

    def ask_for_new(self, name: str, known: Sequence[Passkey]) -> dict[str, Any]:
        """Returns what the browser needs to make a key for the account `name`."""
        options, _ = self._server.register_begin(
            PublicKeyCredentialUserEntity(
                id=hashlib.sha256(name.encode()).digest(), name=name, display_name=name
            ),
            credentials=[AttestedCredentialData(one.credential) for one in known],
            resident_key_requirement=ResidentKeyRequirement.REQUIRED,
            user_verification=_VERIFICATION,
            challenge=self._challenge(),
        )
        return dict(options)

    def new(self, answer: str, name: str) -> Passkey | None:
        """Returns the key that the browser has made; None for another answer."""
        try:
            state, at = self._state(answer)
            credential = self._server.register_complete(state, json.loads(answer)).credential_data
        except (ValueError, TypeError, LookupError, AttributeError):
            return None
        return None if credential is None else Passkey(name=name, credential=bytes(credential), used=at)

    def after(self, known: Sequence[Passkey], answer: str) -> tuple[Passkey, ...] | None:
        """Returns the keys as they are once one of them has signed; None where none of them has."""
        try:
            state, at = self._state(answer)
            by_id = {one.credential_id: one for one in map(_credential, known)}
            signed = self._server.authenticate_complete(state, list(by_id.values()), json.loads(answer))
        except (ValueError, TypeError, LookupError, AttributeError):
            return None
        used = next(one for one in known if one.credential == bytes(signed))
        if at <= used.used:
            return None
        return tuple(msgspec.structs.replace(one, used=at) if one is used else one for one in known)

    def _challenge(self) -> bytes:
        return self._cipher.seal("passkey", "", None, struct.pack(">d", self._now()))

    def _state(self, answer: str) -> tuple[dict[str, Any], float]:
        """Returns the library's state for the challenge in an answer, and its time.

        Raises ValueError for one that is not ours, or too old.
        """
        said = json.loads(_decoded(json.loads(answer)["response"]["clientDataJSON"]))
        try:
            (at,) = struct.unpack(">d", self._cipher.open("passkey", "", None, _decoded(said["challenge"])))
        except (MedmostError, struct.error) as error:
            raise ValueError("no challenge of ours") from error
        if not 0 <= self._now() - at <= VALID:
            raise ValueError("too old")
        return {"challenge": said["challenge"], "user_verification": _VERIFICATION}, at


def _credential(passkey: Passkey) -> AttestedCredentialData:
    return AttestedCredentialData(passkey.credential)


def _decoded(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))


def _is_number(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
