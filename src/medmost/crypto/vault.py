"""Keys in Vault or OpenBao: the transit interface seals, opens and signs with them."""

from __future__ import annotations

import base64
from collections.abc import Callable
from http import HTTPStatus
from typing import Any, Final, NamedTuple

import requests
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from medmost.crypto.master_key import KeyUnavailable, ServiceKey, away, denied
from medmost.crypto.signing_key import PublicKey, read_public

SECONDS: Final = 10.0
SEALED: Final = "Vault is sealed"


class VaultAddress(NamedTuple):
    """`url`: the server's.

    `mount`: where the transit engine lies there. `ca`: a file of authorities, or empty.
    """

    url: str
    mount: str
    key: str
    namespace: str = ""
    ca: str = ""


class VaultKey(ServiceKey):
    """`token` is asked for at each call: Vault's agent renews its file before the former one ends."""

    def __init__(self, address: VaultAddress, token: Callable[[], str]) -> None:
        super().__init__(f"vault {address.namespace} {address.mount} {address.key}")
        self.address, self._token = address, token

    def _ask_to_seal(self, body: bytes) -> bytes:
        text = base64.b64encode(body).decode()
        return str(self.ask("encrypt", {"plaintext": text}, "ciphertext")).encode()

    def _ask_to_open(self, sealed: bytes) -> bytes:
        body = {"ciphertext": sealed.decode(errors="replace")}
        return base64.b64decode(self.ask("decrypt", body, "plaintext"))

    def ask(self, act: str, body: dict[str, str] | None, wanted: str) -> Any:
        """Returns the member `wanted` of the answer. Without a body Vault is only asked to show something.

        Raises KeyUnavailable, and ValueError for what Vault cannot open.
        """
        at = self.address
        headers = {"X-Vault-Token": self._token(), "X-Vault-Request": "true"}
        if at.namespace:
            headers["X-Vault-Namespace"] = at.namespace
        try:
            with requests.Session() as session:
                session.trust_env = False  # no proxy, password file or authority out of the environment
                answer = session.request(
                    "GET" if body is None else "POST",
                    f"{at.url}/v1/{at.mount}/{act}/{at.key}",
                    json=body, headers=headers, timeout=SECONDS, verify=at.ca or True,
                    allow_redirects=False,
                )  # fmt: skip
            answered = answer.json()
            if answer.status_code == HTTPStatus.OK:
                return answered["data"][wanted]
            said = " ".join("; ".join(answered["errors"]).split())
        except requests.Timeout as error:
            raise away(
                f"Vault молчит дольше {SECONDS:.0f} с", f"Vault is silent for {SECONDS:.0f} s"
            ) from error
        except requests.exceptions.SSLError as error:
            ru, en = (
                "сертификату Vault нельзя верить, проверьте ca",
                "Vault's certificate is not trusted, check ca",
            )
            raise away(ru, en) from error
        except requests.ConnectionError as error:
            raise away("до Vault не дозвониться", "Vault cannot be reached") from error
        except (requests.RequestException, LookupError, TypeError, ValueError) as error:
            raise away(
                "по этому адресу отвечает не Vault", "what answers at this address is not Vault"
            ) from error
        self._refuse(answer.status_code, said)
        raise ValueError(said)

    def _refuse(self, status: int, said: str) -> None:
        """Raises KeyUnavailable, unless Vault has merely been unable to open what it was given."""
        place = f"{self.address.mount}/{self.address.key}"
        if said == SEALED:
            raise away("Vault запечатан, распечатайте его", "Vault is sealed, unseal it")
        if status == HTTPStatus.FORBIDDEN:
            ru = f"Vault не принимает токен, или у него нет прав на {place}"
            raise denied(ru, f"Vault takes no such token, or it may not use {place}")
        if status == HTTPStatus.NOT_FOUND or "key not found" in said:
            raise denied(f"в Vault нет ключа {place}", f"there is no key {place} in Vault")
        if status != HTTPStatus.BAD_REQUEST:
            raise away(f"Vault ответил кодом {status}", f"Vault answers with {status}")


class VaultSigningKey:
    """A transit key of type ed25519 or ecdsa-p256. All calls raise KeyUnavailable."""

    def __init__(self, vault: VaultKey) -> None:
        self._vault = vault

    def public(self) -> PublicKey:
        versions = self._vault.ask("keys", None, "keys")
        newest = versions[max(versions, key=int)]
        try:
            text = newest["public_key"]
            if text.startswith("-----"):
                return read_public(text.encode())
            return Ed25519PublicKey.from_public_bytes(base64.b64decode(text))
        except (LookupError, TypeError, ValueError) as error:
            raise self._of_another_kind() from error

    def sign(self, body: bytes) -> bytes:
        try:
            signature = self._vault.ask("sign", {"input": base64.b64encode(body).decode()}, "signature")
        except ValueError as error:
            raise self._of_another_kind() from error
        return base64.b64decode(signature.rpartition(":")[2])

    def _of_another_kind(self) -> KeyUnavailable:
        name = self._vault.address.key
        return denied(
            f"ключ {name} не подписывает: нужен тип ed25519 или ecdsa-p256",
            f"the key {name} does not sign: it has to be of type ed25519 or ecdsa-p256",
        )
