"""A key and a certificate of its own for tests that sign."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

ALWAYS = datetime(2000, 1, 1, tzinfo=UTC), datetime(2100, 1, 1, tzinfo=UTC)


def ecdsa_files(
    folder: Path, snils: str = "", valid: tuple[datetime, datetime] | None = None, ogrn: str = ""
) -> tuple[Path, Path]:
    """Write an ECDSA key and its certificate, and return both files.

    By default, an organization's certificate is valid for 30 days. A person's (with `snils`) is always valid,
    because tests of documents use their own clocks.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    names = [x509.NameAttribute(NameOID.COMMON_NAME, "TEST")]
    if snils:
        names.append(x509.NameAttribute(x509.ObjectIdentifier("1.2.643.100.3"), snils))
    if ogrn:
        names.append(x509.NameAttribute(x509.ObjectIdentifier("1.2.643.100.1"), ogrn))
    name = x509.Name(names)
    now = datetime.now(UTC)
    period = valid or (ALWAYS if snils else (now, now + timedelta(days=30, hours=1)))
    builder = x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number(), *period)
    certificate = builder.sign(key, hashes.SHA256())
    key_path = folder / f"ec{snils}.pem"
    certificate_path = folder / f"ec-cert{snils}.pem"
    pkcs8 = serialization.PrivateFormat.PKCS8
    plain = serialization.NoEncryption()
    key_path.write_bytes(key.private_bytes(serialization.Encoding.PEM, pkcs8, plain))
    certificate_path.write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
    return key_path, certificate_path
