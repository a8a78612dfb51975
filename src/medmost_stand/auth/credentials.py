"""Keys, secrets and certificates of the client that is preregistered in the simulator."""

import base64
import secrets
import subprocess
import sys
import tempfile
import uuid
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Literal

import orjson
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from medmost_stand.language import localized

Signer = Literal["openssl-gost", "ecdsa"]
MEDMOST = "medmost"
MNEMONIC = "MEDMOST"
OGRN = "1027700132195"  # the organization that owns the preregistered client
_GOST: Signer = "openssl-gost"
_SUBJECT = f"/C=RU/CN=MEDMOST STAND/O=Стенд медмост/1.2.643.100.1={OGRN}"


@dataclass(frozen=True, slots=True)
class Credentials:
    """The credentials that medmost uses with this simulator.

    The private key is stored only so that it can be written to medmost's configuration.
    """

    gosuslugi_api_key: str
    gosuslugi_key: str  # PEM
    gosuslugi_certificate: str  # PEM
    gosuslugi_webhook: str
    signer: Signer
    emias_client_secret: str
    emias_api_key: str
    emias_webhook: str
    token_secret: str  # the simulator's own key for signing access tokens and page tokens

    def to_json(self) -> bytes:
        """Serialize the credentials for storage."""
        return orjson.dumps(asdict(self))


def generate_credentials(*, ready_pair: bool = False) -> Credentials:
    """Generate credentials with a GOST key, or warn and use ECDSA if OpenSSL has no GOST engine.

    If `ready_pair` is true, the key and certificate are left empty so that the caller can load them from a
    configuration directory.
    """
    pair, signer = (("", ""), _GOST) if ready_pair else _generate_pair()
    return Credentials(
        gosuslugi_api_key=str(uuid.uuid4()),
        gosuslugi_key=pair[0],
        gosuslugi_certificate=pair[1],
        gosuslugi_webhook=_webhook_secret(),
        signer=signer,
        emias_client_secret=secrets.token_urlsafe(24),
        emias_api_key=secrets.token_urlsafe(24),
        emias_webhook=_webhook_secret(),
        token_secret=secrets.token_hex(32),
    )


def _generate_pair() -> tuple[tuple[str, str], Signer]:
    pair = gost_pair()
    if pair is not None:
        return pair, _GOST
    sys.stderr.write(
        localized(
            "ВНИМАНИЕ: движок GOST для OpenSSL не найден, "
            "подпись стенда — ECDSA P-256, а не ГОСТ Р 34.10-2012\n",
            "WARNING: OpenSSL has no GOST engine, so the simulator signs with ECDSA P-256 instead\n",
        )
    )
    return ecdsa_pair(), "ecdsa"


def credentials_from_json(raw: bytes) -> Credentials:
    """Parse the output of `Credentials.to_json`, or raise `ValueError` or `TypeError` if it is invalid."""
    return Credentials(**orjson.loads(raw))


def with_secrets(credentials: Credentials, overrides: dict[str, Any]) -> Credentials:
    """Return a copy of `credentials` with values from an existing configuration directory."""
    return replace(credentials, **overrides)


def gost_pair() -> tuple[str, str] | None:
    """Generate a GOST R 34.10-2012 key and a self-signed certificate, both as PEM.

    Return None if OpenSSL or its GOST engine is unavailable.
    """
    with tempfile.TemporaryDirectory(prefix="medmost-stand-") as directory:
        engine = ("-engine", "gost")
        key = ["openssl", "genpkey", *engine, "-algorithm", "gost2012_256", "-pkeyopt", "paramset:A"]
        certificate = ["openssl", "req", *engine, "-new", "-x509", "-md_gost12_256", "-days", "365"]
        certificate += ["-utf8", "-subj", _SUBJECT, "-key", "key.pem", "-out", "cert.pem"]
        try:
            for command in ([*key, "-out", "key.pem"], certificate):
                subprocess.run(command, cwd=directory, check=True, capture_output=True, timeout=30)
        except OSError, subprocess.SubprocessError:
            return None
        return (Path(directory) / "key.pem").read_text(), (Path(directory) / "cert.pem").read_text()


def ecdsa_pair() -> tuple[str, str]:
    """Generate an ECDSA P-256 key and a self-signed certificate, both as PEM."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name(
        [
            x509.NameAttribute(NameOID.COUNTRY_NAME, "RU"),
            x509.NameAttribute(NameOID.ORGANIZATION_NAME, "Стенд медмост"),
            x509.NameAttribute(NameOID.COMMON_NAME, "MEDMOST STAND"),
        ]
    )
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder().subject_name(name).issuer_name(name).public_key(key.public_key())
    builder = builder.serial_number(x509.random_serial_number())
    builder = builder.not_valid_before(now - timedelta(minutes=5)).not_valid_after(now + timedelta(days=365))
    certificate = builder.sign(key, hashes.SHA256())
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return private.decode(), certificate.public_bytes(serialization.Encoding.PEM).decode()


def _webhook_secret() -> str:
    return "whsec_" + base64.b64encode(secrets.token_bytes(32)).decode()
