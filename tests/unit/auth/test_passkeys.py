"""Tests for passkeys.

A response is valid only once, for a limited time, for this console's origin and from a key of the account.
"""

import json

import pytest

from medmost.auth.passkeys import CHALLENGE_TTL_SECONDS, Passkeys
from medmost.crypto.cipher import Cipher
from support.fakes.security_key import CONSOLE, SoftwareKey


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
