"""Keys on a device behind PKCS #11: a security module, a smart card, a USB token."""

from __future__ import annotations

import hashlib
import os
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final, NamedTuple, cast

import pkcs11
from cryptography.hazmat.primitives.serialization import load_der_public_key
from pkcs11 import GCMParams, Mechanism, ObjectClass
from pkcs11.util.ec import encode_ec_public_key, encode_ecdsa_signature

from medmost.crypto.master_key import KeyUnavailable, ServiceKey, away, denied
from medmost.crypto.signing_key import PublicKey

NONCE, TAG_BITS = 12, 128
_AWAY: Final = (pkcs11.NoSuchToken, pkcs11.TokenNotPresent, pkcs11.DeviceRemoved, pkcs11.TokenNotRecognised)
_PIN: Final = (pkcs11.PinIncorrect, pkcs11.PinInvalid, pkcs11.PinLenRange)
_refused: set[tuple[str, str]] = set()
"""Tokens with a PIN that they have refused. It is not shown to them again: a few wrong ones lock a token."""


class TokenAddress(NamedTuple):
    """`module`: the file of the device's library. `token` and `key`: their labels."""

    module: str
    token: str
    key: str


class TokenKey(ServiceKey):
    """An AES key. `pin` is asked for at each call."""

    def __init__(self, address: TokenAddress, pin: Callable[[], str]) -> None:
        super().__init__(f"pkcs11 {address.token} {address.key}")
        self.address, self._pin = address, pin
        self._one_at_a_time = threading.Lock()

    def _ask_to_seal(self, body: bytes) -> bytes:
        nonce = os.urandom(NONCE)
        with self.key() as key:
            sealed = key.encrypt(body, mechanism=Mechanism.AES_GCM, mechanism_param=self._params(nonce))
        return nonce + bytes(sealed)

    def _ask_to_open(self, sealed: bytes) -> bytes:
        with self.key() as key:
            nonce, text = sealed[:NONCE], sealed[NONCE:]
            try:
                return bytes(
                    key.decrypt(text, mechanism=Mechanism.AES_GCM, mechanism_param=self._params(nonce))
                )
            except pkcs11.PKCS11Error as error:
                raise ValueError(type(error).__name__) from error

    def _params(self, nonce: bytes) -> GCMParams:
        return GCMParams(nonce, self.name.encode(), TAG_BITS)

    @contextmanager
    def key(self, kind: ObjectClass = ObjectClass.SECRET_KEY) -> Iterator[Any]:
        """Gives the key for one use: the library's types leave out what it can do. Raises KeyUnavailable."""
        at, pin = self.address, self._pin()
        if (at.token, pin) in _refused:
            raise _wrong_pin(at)
        with self._one_at_a_time:
            try:
                token = pkcs11.lib(at.module).get_token(token_label=at.token)
                with token.open(user_pin=pin) as session:
                    yield session.get_key(label=at.key, object_class=kind)
            except _PIN as error:
                _refused.add((at.token, pin))
                raise _wrong_pin(at) from error
            except _AWAY as error:
                raise away(f"нет устройства {at.token}", f"there is no token {at.token}") from error
            except pkcs11.NoSuchKey as error:
                raise denied(
                    f"на {at.token} нет ключа {at.key}", f"there is no key {at.key} on {at.token}"
                ) from error
            except pkcs11.PKCS11Error as error:
                said = type(error).__name__ if type(error) is not pkcs11.PKCS11Error else str(error)
                raise denied(f"{at.token}: {said}", f"{at.token}: {said}") from error


class TokenSigningKey:
    """A pair of ECDSA keys with the same label. All calls raise KeyUnavailable."""

    def __init__(self, token: TokenKey) -> None:
        self._token = token

    def public(self) -> PublicKey:
        with self._token.key(ObjectClass.PUBLIC_KEY) as key:
            return cast(PublicKey, load_der_public_key(encode_ec_public_key(key)))

    def sign(self, body: bytes) -> bytes:
        with self._token.key(ObjectClass.PRIVATE_KEY) as key:
            signature = key.sign(hashlib.sha256(body).digest(), mechanism=Mechanism.ECDSA)
            return bytes(encode_ecdsa_signature(signature))


def _wrong_pin(at: TokenAddress) -> KeyUnavailable:
    ru = f"{at.token} не принимает PIN. Второй раз он не предъявляется: положите в файл верный"
    return denied(
        ru, f"{at.token} does not take the PIN. It is not tried again: put the right one into its file"
    )
