"""Keys in Vault or OpenBao, used for encryption and signing through the transit secrets engine."""

import base64
from collections.abc import Callable
from http import HTTPStatus
from typing import Any, Final, NamedTuple

import requests
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from medmost.crypto.master_key import KeyUnavailable, ServiceKey, service_denied, unavailable_error
from medmost.crypto.requests_session import open_session
from medmost.crypto.signing_key import PublicKey, read_public
from medmost.translation import gettext as _

TIMEOUT_SECONDS: Final = 10.0
SEALED: Final = "Vault is sealed"


class VaultAddress(NamedTuple):
    """The location of a transit key.

    Attributes:
        url: The URL of the server.
        mount: The mount path of the transit engine.
        ca: The path of a CA bundle, or an empty string.
    """

    url: str
    mount: str
    key: str
    namespace: str = ""
    ca: str = ""


class VaultKey(ServiceKey):
    """A master key in Vault.

    The `token` callback is called for each request, because Vault Agent replaces the token file before the
    previous token expires.
    """

    def __init__(self, address: VaultAddress, token: Callable[[], str]) -> None:
        super().__init__(f"vault {address.namespace} {address.mount} {address.key}")
        self.address = address
        self._token = token

    def _encrypt_remotely(self, plaintext: bytes) -> bytes:
        encoded = base64.b64encode(plaintext).decode()
        return str(self.request_transit("encrypt", {"plaintext": encoded}, "ciphertext")).encode()

    def _decrypt_remotely(self, ciphertext: bytes) -> bytes:
        body = {"ciphertext": ciphertext.decode(errors="replace")}
        return base64.b64decode(self.request_transit("decrypt", body, "plaintext"))

    def request_transit(self, action: str, body: dict[str, str] | None, member: str) -> Any:
        """Send a transit request and return the `member` of the response data.

        The request is a POST, or a GET if `body` is None.

        Raises:
            KeyUnavailable: Vault is unreachable or denies access to the key.
            ValueError: Vault rejected the input, for example because it cannot be decrypted.
        """
        address = self.address
        headers = {"X-Vault-Token": self._token(), "X-Vault-Request": "true"}
        if address.namespace:
            headers["X-Vault-Namespace"] = address.namespace
        try:
            with open_session(address.ca) as session:
                response = session.request(
                    "GET" if body is None else "POST",
                    f"{address.url}/v1/{address.mount}/{action}/{address.key}",
                    json=body,
                    headers=headers,
                    timeout=TIMEOUT_SECONDS,
                    allow_redirects=False,
                )
            payload = response.json()
            if response.status_code == HTTPStatus.OK:
                return payload["data"][member]
            message = " ".join("; ".join(payload["errors"]).split())
        except requests.Timeout as error:
            raise unavailable_error(_(t"Vault did not respond within {TIMEOUT_SECONDS:.0f} s")) from error
        except requests.exceptions.SSLError as error:
            raise unavailable_error(_("Vault's certificate is not trusted: check the ca option")) from error
        except requests.ConnectionError as error:
            raise unavailable_error(_("Vault cannot be reached")) from error
        except (requests.RequestException, LookupError, TypeError, ValueError) as error:
            raise unavailable_error(_("the server at this address is not Vault")) from error
        self._raise_if_unavailable(response.status_code, message)
        raise ValueError(message)

    def _raise_if_unavailable(self, status: int, message: str) -> None:
        """Raise `KeyUnavailable` for an error response, unless Vault only rejected the input."""
        key_path = f"{self.address.mount}/{self.address.key}"
        if message == SEALED:
            raise unavailable_error(_("Vault is sealed: unseal it"))
        if status == HTTPStatus.FORBIDDEN:
            raise service_denied(_(t"Vault rejected the token, or the token has no access to {key_path}"))
        if status == HTTPStatus.NOT_FOUND or "key not found" in message:
            raise service_denied(_(t"the key {key_path} does not exist in Vault"))
        if status != HTTPStatus.BAD_REQUEST:
            raise unavailable_error(_(t"Vault responded with status {status}"))


class VaultSigningKey:
    """A transit key of type ed25519 or ecdsa-p256. All methods may raise `KeyUnavailable`."""

    def __init__(self, vault: VaultKey) -> None:
        self._vault = vault

    def public(self) -> PublicKey:
        versions = self._vault.request_transit("keys", None, "keys")
        newest = versions[max(versions, key=int)]
        try:
            text = newest["public_key"]
            if text.startswith("-----"):
                return read_public(text.encode())
            return Ed25519PublicKey.from_public_bytes(base64.b64decode(text))
        except (LookupError, TypeError, ValueError) as error:
            raise self._wrong_key_type() from error

    def sign(self, body: bytes) -> bytes:
        try:
            signature = self._vault.request_transit(
                "sign", {"input": base64.b64encode(body).decode()}, "signature"
            )
        except ValueError as error:
            raise self._wrong_key_type() from error
        return base64.b64decode(signature.rpartition(":")[2])

    def _wrong_key_type(self) -> KeyUnavailable:
        name = self._vault.address.key
        return service_denied(_(t"the key {name} cannot sign: it must be of type ed25519 or ecdsa-p256"))
