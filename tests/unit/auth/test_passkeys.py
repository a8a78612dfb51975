"""Passkeys: an answer is good once, soon, at this console's address and from a key of this account."""

from __future__ import annotations

import json
from typing import Any

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from fido2.cose import ES256
from fido2.utils import sha256, websafe_encode
from fido2.webauthn import AttestationObject, AttestedCredentialData, AuthenticatorData, CollectedClientData

from medmost.auth.passkeys import VALID, Passkeys
from medmost.crypto.cipher import Cipher

CONSOLE = "https://medmost.example.org"


class Key:
    """A security key made of software."""

    def __init__(self, id_: bytes = b"first") -> None:
        self._private = ec.generate_private_key(ec.SECP256R1())
        public = ES256.from_cryptography_key(self._private.public_key())
        self._credential = AttestedCredentialData.create(bytes(16), id_, public)
        self._id = websafe_encode(id_)

    def make(self, options: dict[str, Any], origin: str = CONSOLE) -> str:
        asked = options["publicKey"]
        data = AuthenticatorData.create(
            sha256(asked["rp"]["id"].encode()), AuthenticatorData.FLAG.UP | AuthenticatorData.FLAG.AT, 0,
            self._credential,
        )  # fmt: skip
        client = CollectedClientData.create("webauthn.create", asked["challenge"], origin)
        return self._answer(client, attestationObject=AttestationObject.create("none", data, {}))

    def sign(self, options: dict[str, Any], origin: str = CONSOLE) -> str:
        asked = options["publicKey"]
        data = AuthenticatorData.create(sha256(asked["rpId"].encode()), AuthenticatorData.FLAG.UP, 0)
        client = CollectedClientData.create("webauthn.get", asked["challenge"], origin)
        signature = self._private.sign(data + client.hash, ec.ECDSA(hashes.SHA256()))
        return self._answer(client, authenticatorData=data, signature=signature)

    def _answer(self, client: bytes, **parts: bytes) -> str:
        response = {name: websafe_encode(part) for name, part in (parts | {"clientDataJSON": client}).items()}
        return json.dumps({"id": self._id, "rawId": self._id, "type": "public-key", "response": response})


class Clock:
    now = 1_800_000_000.0


@pytest.fixture
def passkeys() -> Passkeys:
    Clock.now = 1_800_000_000.0
    return Passkeys(Cipher(bytes(32)), lambda: Clock.now, CONSOLE)


def test_an_answer_is_good_once(passkeys: Passkeys) -> None:
    key = Key()
    made = passkeys.new(key.make(passkeys.ask_for_new("vera", [])), "on the ring")
    assert made is not None
    Clock.now += 1
    answer = key.sign(passkeys.ask_to_sign())
    after = passkeys.after([made], answer)
    assert after is not None
    assert passkeys.after(after, answer) is None
    Clock.now += 1
    assert passkeys.after(after, key.sign(passkeys.ask_to_sign())) is not None


def test_what_is_not_of_this_console_and_key_is_refused(passkeys: Passkeys) -> None:
    key, other = Key(), Key(b"other")
    options = passkeys.ask_for_new("vera", [])
    assert passkeys.new(key.make(options, "https://medmost.example.net"), "") is None
    made = passkeys.new(key.make(options), "")
    assert made is not None
    Clock.now += 1
    asked = passkeys.ask_to_sign()
    foreign = Passkeys(Cipher(bytes(range(32))), lambda: Clock.now, CONSOLE).ask_to_sign()
    right = json.loads(key.sign(asked))
    wrong = [{name: value} for name in ("rawId", "response") for value in (None, 1, "", [], {})]
    for answer in (
        other.sign(asked),
        Key().sign(asked),  # it only says that it is the same key
        key.sign(asked, "https://medmost.example.net"),
        key.sign(foreign),
        key.make(options),
        "{", "{}", "[]", '{"response": {"clientDataJSON": 1}}', '{"response": {"clientDataJSON": "bnVsbA"}}',
        *(json.dumps(right | part) for part in wrong),
    ):  # fmt: skip
        assert passkeys.after([made], answer) is None, answer
    late = key.sign(asked)
    Clock.now += VALID + 1
    assert passkeys.after([made], late) is None


@pytest.mark.parametrize(
    ("address", "possible"),
    [
        ("https://medmost.example.org", True), ("http://localhost:8800", True),
        ("http://medmost.example.org", False), ("http://127.0.0.1:8800", False), ("https://[::1]", False),
    ],
)  # fmt: skip
def test_browsers_have_passkeys_for_names_only(address: str, possible: bool) -> None:
    assert Passkeys(Cipher(bytes(32)), lambda: 0.0, address).possible == possible
