"""Keys on a PKCS #11 device, such as a hardware security module, a smart card or a USB token."""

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

from medmost.crypto.master_key import KeyUnavailable, ServiceKey, service_denied, unavailable_error
from medmost.crypto.signing_key import PublicKey
from medmost.translation import gettext as _
from medmost.translation import verbatim

NONCE_BYTES = 12
TAG_BITS = 128
_UNAVAILABLE_ERRORS: Final = (
    pkcs11.NoSuchToken,
    pkcs11.TokenNotPresent,
    pkcs11.DeviceRemoved,
    pkcs11.TokenNotRecognised,
)
_PIN_ERRORS: Final = (pkcs11.PinIncorrect, pkcs11.PinInvalid, pkcs11.PinLenRange)
_rejected_pins: set[tuple[str, str]] = set()
"""The rejected (token, PIN) pairs. They are never retried, because a few wrong PINs lock a token."""


class TokenAddress(NamedTuple):
    """The location of a key: the path of the device's library, the token label and the key label."""

    module: str
    token: str
    key: str


class TokenKey(ServiceKey):
    """An AES master key on a token. The `pin` callback is called for each operation."""

    def __init__(self, address: TokenAddress, pin: Callable[[], str]) -> None:
        super().__init__(f"pkcs11 {address.token} {address.key}")
        self.address = address
        self._pin = pin
        self._lock = threading.Lock()

    def _encrypt_remotely(self, plaintext: bytes) -> bytes:
        nonce = os.urandom(NONCE_BYTES)
        with self.key() as key:
            ciphertext = key.encrypt(
                plaintext, mechanism=Mechanism.AES_GCM, mechanism_param=self._params(nonce)
            )
        return nonce + bytes(ciphertext)

    def _decrypt_remotely(self, ciphertext: bytes) -> bytes:
        with self.key() as key:
            nonce = ciphertext[:NONCE_BYTES]
            payload = ciphertext[NONCE_BYTES:]
            try:
                return bytes(
                    key.decrypt(payload, mechanism=Mechanism.AES_GCM, mechanism_param=self._params(nonce))
                )
            except pkcs11.PKCS11Error as error:
                raise ValueError(type(error).__name__) from error

    def _params(self, nonce: bytes) -> GCMParams:
        return GCMParams(nonce, self.name.encode(), TAG_BITS)

    @contextmanager
    def key(self, kind: ObjectClass = ObjectClass.SECRET_KEY) -> Iterator[Any]:
        """Open a session and yield the key object for a single operation.

        The result is typed as `Any` because the library's type hints omit the key's methods.

        Raises:
            KeyUnavailable: The token or the key is missing, the PIN is rejected, or the device fails.
        """
        address = self.address
        pin = self._pin()
        if (address.token, pin) in _rejected_pins:
            raise _wrong_pin(address)
        with self._lock:
            try:
                token = pkcs11.lib(address.module).get_token(token_label=address.token)
                with token.open(user_pin=pin) as session:
                    yield session.get_key(label=address.key, object_class=kind)
            except _PIN_ERRORS as error:
                _rejected_pins.add((address.token, pin))
                raise _wrong_pin(address) from error
            except _UNAVAILABLE_ERRORS as error:
                raise unavailable_error(_(t"the token {address.token} was not found")) from error
            except pkcs11.NoSuchKey as error:
                raise service_denied(_(t"the key {address.key} was not found on {address.token}")) from error
            except pkcs11.PKCS11Error as error:
                detail = type(error).__name__ if type(error) is not pkcs11.PKCS11Error else str(error)
                raise service_denied(verbatim(f"{address.token}: {detail}")) from error


class TokenSigningKey:
    """An ECDSA key pair whose keys have the same label. All methods may raise `KeyUnavailable`."""

    def __init__(self, token: TokenKey) -> None:
        self._token = token

    def public(self) -> PublicKey:
        with self._token.key(ObjectClass.PUBLIC_KEY) as key:
            return cast(PublicKey, load_der_public_key(encode_ec_public_key(key)))

    def sign(self, body: bytes) -> bytes:
        with self._token.key(ObjectClass.PRIVATE_KEY) as key:
            signature = key.sign(hashlib.sha256(body).digest(), mechanism=Mechanism.ECDSA)
            return bytes(encode_ecdsa_signature(signature))


def _wrong_pin(address: TokenAddress) -> KeyUnavailable:
    return service_denied(
        _(t"{address.token} rejected the PIN. It will not be retried: put the correct PIN in its file")
    )
