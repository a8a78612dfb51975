"""Passkeys (WebAuthn) as a second factor.

A security key, a phone or the user's computer signs a challenge.
"""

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

CHALLENGE_TTL_SECONDS: Final = 300.0
"""Lifetime of a challenge, in seconds."""
_VERIFICATION: Final = UserVerificationRequirement.PREFERRED


class Passkeys:
    """A WebAuthn relying party that creates challenges and validates the browser's responses.

    A challenge is an encrypted timestamp. It is not stored, so any process that shares the state database can
    validate the response.
    """

    def __init__(self, cipher: Cipher, now: Callable[[], float], console_url: str) -> None:
        """Set up the relying party for the console's public URL."""
        self._cipher = cipher
        self._now = now
        parts = urlsplit(console_url)
        host = parts.hostname or "localhost"
        self.is_supported = not _is_ip_address(host) and (parts.scheme == "https" or host == "localhost")
        """Whether browsers allow passkeys at this URL: it needs a host name, and HTTPS unless localhost."""
        origin = f"{parts.scheme}://{parts.netloc}".lower()
        self._server = Fido2Server(
            PublicKeyCredentialRpEntity(name="medmost", id=host),
            verify_origin=lambda claimed_origin: claimed_origin == origin,
            verify_top_origin=reject_cross_origin,
        )

    def authentication_options(self) -> dict[str, Any]:
        """Return the browser's options for authenticating with a passkey.

        The options list no credentials, so they do not reveal which users have a passkey.
        """
        options, _ = self._server.authenticate_begin(
            challenge=self._create_challenge(), user_verification=_VERIFICATION
        )
        return dict(options)

    def registration_options(self, name: str, existing: Sequence[Passkey]) -> dict[str, Any]:
        """Return the browser's options for creating a passkey for the account `name`."""
        options, _ = self._server.register_begin(
            PublicKeyCredentialUserEntity(
                id=hashlib.sha256(name.encode()).digest(), name=name, display_name=name
            ),
            credentials=[AttestedCredentialData(passkey.credential) for passkey in existing],
            resident_key_requirement=ResidentKeyRequirement.REQUIRED,
            user_verification=_VERIFICATION,
            challenge=self._create_challenge(),
        )
        return dict(options)

    def verify_registration(self, response: str, name: str) -> Passkey | None:
        """Return the passkey that the browser created, or None if the response is invalid."""
        try:
            state, issued_at = self._parse_challenge(response)
            credential = self._server.register_complete(state, json.loads(response)).credential_data
        except ValueError, TypeError, LookupError, AttributeError:
            return None
        return (
            None if credential is None else Passkey(name=name, credential=bytes(credential), used=issued_at)
        )

    def verify_authentication(self, passkeys: Sequence[Passkey], response: str) -> tuple[Passkey, ...] | None:
        """Validate a signed challenge and return the passkeys with the last-used time updated.

        Return None if none of the passkeys signed the response, or if the challenge is not newer than the
        last one signed by that passkey.
        """
        try:
            state, issued_at = self._parse_challenge(response)
            by_id = {key.credential_id: key for key in map(_credential, passkeys)}
            signer = self._server.authenticate_complete(state, list(by_id.values()), json.loads(response))
        except ValueError, TypeError, LookupError, AttributeError:
            return None
        used_key = next(key for key in passkeys if key.credential == bytes(signer))
        if issued_at <= used_key.used:
            return None
        return tuple(
            msgspec.structs.replace(key, used=issued_at) if key is used_key else key for key in passkeys
        )

    def _create_challenge(self) -> bytes:
        return self._cipher.encrypt("passkey", "", None, struct.pack(">d", self._now()))

    def _parse_challenge(self, response: str) -> tuple[dict[str, Any], float]:
        """Return the fido2 state for the challenge in `response`, and the time the challenge was created.

        Raises:
            ValueError: The challenge was not issued by this installation, or it has expired.
        """
        client_data = json.loads(_base64url_decode(json.loads(response)["response"]["clientDataJSON"]))
        try:
            (issued_at,) = struct.unpack(
                ">d", self._cipher.decrypt("passkey", "", None, _base64url_decode(client_data["challenge"]))
            )
        except (MedmostError, struct.error) as error:
            raise ValueError("unknown challenge") from error
        if not 0 <= self._now() - issued_at <= CHALLENGE_TTL_SECONDS:
            raise ValueError("challenge expired")
        return {"challenge": client_data["challenge"], "user_verification": _VERIFICATION}, issued_at


def _credential(passkey: Passkey) -> AttestedCredentialData:
    return AttestedCredentialData(passkey.credential)


def _base64url_decode(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))


def _is_ip_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
