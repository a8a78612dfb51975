"""A passkey for tests without a browser."""

import json
from typing import Any

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from fido2.cose import ES256
from fido2.utils import sha256, websafe_encode
from fido2.webauthn import AttestationObject, AttestedCredentialData, AuthenticatorData, CollectedClientData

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
