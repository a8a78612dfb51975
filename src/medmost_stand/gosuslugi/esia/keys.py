"""ESIA's token signing keys for RS256 and GOST3410_2012_256.

The certificates are published at `/public/esia.zip`. A GOST token has a raw 64-byte signature of
`header.payload`.
"""

import io
import zipfile
from datetime import UTC, datetime, timedelta
from functools import cache

import orjson
from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.x509.oid import NameOID

from medmost_stand.auth.credentials import gost_pair
from medmost_stand.auth.openssl import ENGINE, openssl_now
from medmost_stand.auth.signature import public_key_pem
from medmost_stand.data.storage import Storage
from medmost_stand.gosuslugi.partners import Partners

_META = "esia-keys"
RSA_NAME = "RSA_STAND.cer"
GOST_NAME = "GOST_STAND.cer"


class TokenKeys:
    """The signer of ESIA tokens.

    The RSA key pair is created at startup. The GOST key pair is created on first use.
    """

    def __init__(self, storage: Storage, partners: Partners) -> None:
        self._storage = storage
        self._partners = partners
        raw = storage.meta(_META)
        self._pems: dict[str, str] = dict(_generate_rsa_pair()) if raw is None else orjson.loads(raw)
        if raw is None:
            self._save()
        self._rsa = _load_rsa_key(self._pems["rsa_key"])

    def algorithm(self, client: str) -> str:
        """Return the signing algorithm registered for the client, or RS256 if the client is unknown."""
        system = self._partners.by_mnemonic(client)
        return "RS256" if system is None else system.algorithm

    def sign(self, algorithm: str, signed: bytes) -> bytes:
        """Return the signature of `signed`: 256 bytes for RSA or 64 bytes for GOST."""
        if algorithm == "RS256":
            return self._rsa.sign(signed, padding.PKCS1v15(), hashes.SHA256())
        key, _ = self._gost()
        signature = openssl_now(
            "dgst", *ENGINE, "-md_gost12_256", "-sign", "key", "token", key=key.encode(), token=signed
        )
        if signature is None:
            raise RuntimeError("openssl failed to sign a token")
        return signature

    def verify(self, algorithm: str, signed: bytes, signature: bytes) -> bool:
        """Return whether the signature was created with the key for `algorithm`."""
        if algorithm == "RS256":
            try:
                self._rsa.public_key().verify(signature, signed, padding.PKCS1v15(), hashes.SHA256())
            except InvalidSignature:
                return False
            return True
        if algorithm != "GOST3410_2012_256" or "gost_certificate" not in self._pems:
            return False
        command = ("dgst", *ENGINE, "-md_gost12_256", "-verify", "key", "-signature", "signature", "token")
        key = public_key_pem(self._pems["gost_certificate"])
        return openssl_now(*command, key=key, signature=signature, token=signed) is not None

    def certificates(self) -> dict[str, str]:
        """Return the PEM certificates by file name.

        The GOST certificate is omitted if it cannot be created.
        """
        pems = {RSA_NAME: self._pems["rsa_certificate"]}
        try:
            pems[GOST_NAME] = self._gost()[1]
        except RuntimeError:
            return pems
        return pems

    def archive(self) -> bytes:
        """Return the contents of `/public/esia.zip`."""
        buffer = io.BytesIO()
        with zipfile.ZipFile(buffer, "w") as archive:
            for name, pem in self.certificates().items():
                archive.writestr(name, pem)
        return buffer.getvalue()

    def _gost(self) -> tuple[str, str]:
        if "gost_key" not in self._pems:
            pair = gost_pair()
            if pair is None:
                raise RuntimeError("the OpenSSL GOST engine is not available, so only RS256 is supported")
            self._pems |= {"gost_key": pair[0], "gost_certificate": pair[1]}
            self._save()
        return self._pems["gost_key"], self._pems["gost_certificate"]

    def _save(self) -> None:
        self._storage.put_meta(_META, orjson.dumps(self._pems))


@cache  # the first signature with a newly loaded key is several times slower
def _load_rsa_key(pem: str) -> rsa.RSAPrivateKey:
    # The simulator generated this key itself, and validating it would slow down every start.
    key = serialization.load_pem_private_key(pem.encode(), None, unsafe_skip_rsa_key_validation=True)
    if not isinstance(key, rsa.RSAPrivateKey):
        raise ValueError("the stored token signing key is not an RSA key")
    return key


@cache  # Key generation takes up to 0.2 s, so all simulators in a process share one key.
def _generate_rsa_pair() -> dict[str, str]:
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "ESIA STAND")])
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder().subject_name(name).issuer_name(name).public_key(key.public_key())
    builder = builder.serial_number(x509.random_serial_number())
    builder = builder.not_valid_before(now - timedelta(minutes=5)).not_valid_after(now + timedelta(days=3650))
    certificate = builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return {"rsa_key": private.decode(), "rsa_certificate": certificate.decode()}
