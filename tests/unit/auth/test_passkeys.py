"""Tests for passkeys.

A response is valid only once, for a limited time, for this console's origin and from a key of the account.
"""

from __future__ import annotations

import json
from typing import Any

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from fido2.cose import ES256
from fido2.utils import sha256, websafe_encode
from fido2.webauthn import AttestationObject, AttestedCredentialData, AuthenticatorData, CollectedClientData

from medmost.auth.passkeys import CHALLENGE_TTL_SECONDS, Passkeys
from medmost.crypto.cipher import Cipher

CONSOLE = "https://medmost.example.org"


class SoftwareKey:
    """A software implementation of a security key."""

    def __init__(self, id_: bytes = b"first") -> None:
        self._private = ec.generate_private_key(ec.SECP256R1())
        public = ES256.from_cryptography_key(self._private.public_key())
        self._credential = AttestedCredentialData.create(bytes(16), id_, public)
        self._id = websafe_encode(id_)

    def register(self, options: dict[str, Any], origin: str = CONSOLE) -> str:
        request = options["publicKey"]
        data = AuthenticatorData.create(
            sha256(request["rp"]["id"].encode()),
            AuthenticatorData.FLAG.UP | AuthenticatorData.FLAG.AT,
            0,
            self._credential,
        )
        client = CollectedClientData.create("webauthn.create", request["challenge"], origin)
        return self._response(client, attestationObject=AttestationObject.create("none", data, {}))

    def sign(self, options: dict[str, Any], origin: str = CONSOLE) -> str:
        request = options["publicKey"]
        data = AuthenticatorData.create(sha256(request["rpId"].encode()), AuthenticatorData.FLAG.UP, 0)
        client = CollectedClientData.create("webauthn.get", request["challenge"], origin)
        signature = self._private.sign(data + client.hash, ec.ECDSA(hashes.SHA256()))
        return self._response(client, authenticatorData=data, signature=signature)

    def _response(self, client: bytes, **parts: bytes) -> str:
        response = {name: websafe_encode(part) for name, part in (parts | {"clientDataJSON": client}).items()}
        return json.dumps({"id": self._id, "rawId": self._id, "type": "public-key", "response": response})


class Clock:
    now = 1_800_000_000.0


@pytest.fixture
def passkeys() -> Passkeys:
    Clock.now = 1_800_000_000.0
    return Passkeys(Cipher(bytes(32)), lambda: Clock.now, CONSOLE)


def test_response_is_valid_only_once(passkeys: Passkeys) -> None:
    key = SoftwareKey()
    passkey = passkeys.verify_registration(
        key.register(passkeys.registration_options("vera", [])), "on the ring"
    )
    assert passkey is not None
    Clock.now += 1
    response = key.sign(passkeys.authentication_options())
    updated = passkeys.verify_authentication([passkey], response)
    assert updated is not None
    assert passkeys.verify_authentication(updated, response) is None
    Clock.now += 1
    assert passkeys.verify_authentication(updated, key.sign(passkeys.authentication_options())) is not None


def test_invalid_foreign_or_expired_response_is_rejected(passkeys: Passkeys) -> None:
    key = SoftwareKey()
    other = SoftwareKey(b"other")
    options = passkeys.registration_options("vera", [])
    assert passkeys.verify_registration(key.register(options, "https://medmost.example.net"), "") is None
    passkey = passkeys.verify_registration(key.register(options), "")
    assert passkey is not None
    Clock.now += 1
    challenge = passkeys.authentication_options()
    foreign = Passkeys(Cipher(bytes(range(32))), lambda: Clock.now, CONSOLE).authentication_options()
    valid = json.loads(key.sign(challenge))
    malformed = [{name: value} for name in ("rawId", "response") for value in (None, 1, "", [], {})]
    for response in (
        other.sign(challenge),
        SoftwareKey().sign(challenge),  # a different key with the same credential ID
        key.sign(challenge, "https://medmost.example.net"),
        key.sign(foreign),
        key.register(options),
        "{",
        "{}",
        "[]",
        '{"response": {"clientDataJSON": 1}}',
        '{"response": {"clientDataJSON": "bnVsbA"}}',
        *(json.dumps(valid | part) for part in malformed),
    ):
        assert passkeys.verify_authentication([passkey], response) is None, response
    expired = key.sign(challenge)
    Clock.now += CHALLENGE_TTL_SECONDS + 1
    assert passkeys.verify_authentication([passkey], expired) is None


@pytest.mark.parametrize(
    ("address", "possible"),
    [
        ("https://medmost.example.org", True),
        ("http://localhost:8800", True),
        ("http://medmost.example.org", False),
        ("http://127.0.0.1:8800", False),
        ("https://[::1]", False),
    ],
)
def test_passkeys_require_a_host_name_and_a_secure_origin(address: str, possible: bool) -> None:
    assert Passkeys(Cipher(bytes(32)), lambda: 0.0, address).is_supported == possible
