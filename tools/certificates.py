"""A throwaway certificate authority and a certificate for 127.0.0.1, so that test servers can use TLS."""

import datetime as dt
import ipaddress
import os
import ssl
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import NameOID

VALIDITY_DAYS = 30


def make(folder: Path, owner: int | None = None, *, strict: bool = False) -> dict[str, Path]:
    """Write the PEM files and return their paths, keyed by `ca`, `certificate`, `key` and `both`.

    `both` contains the key and the certificate. Servers and clients can both use it. `expired` is an expired
    certificate for the same key. If `owner` is given, the files are owned by that user ID.

    Like many private authorities, this one has no key usage extension, unless `strict` asks for one.
    """
    ca_key = ec.generate_private_key(ec.SECP256R1())
    key = ec.generate_private_key(ec.SECP256R1())
    authority = _issue_certificate(
        "medmost test authority", ca_key, "medmost test authority", ca_key, authority=True, strict=strict
    )
    server = _issue_certificate("127.0.0.1", key, "medmost test authority", ca_key, authority=False)
    expired = _issue_certificate(
        "127.0.0.1", key, "medmost test authority", ca_key, authority=False, days=-0.5
    )
    key_pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    certificate_pem = server.public_bytes(Encoding.PEM)
    files = {
        "ca": authority.public_bytes(Encoding.PEM),
        "certificate": certificate_pem,
        "expired": expired.public_bytes(Encoding.PEM),
        "key": key_pem,
        "both": key_pem + certificate_pem,
    }
    paths = {}
    for name, pem in files.items():
        paths[name] = folder / f"{name}.pem"
        paths[name].touch(mode=0o644 if name in ("ca", "certificate") else 0o600)
        paths[name].write_bytes(pem)
        if owner is not None:
            os.chown(paths[name], owner, -1)
    return paths


def trusting(ca: Path | str, purpose: ssl.Purpose = ssl.Purpose.SERVER_AUTH) -> ssl.SSLContext:
    """Return a context that accepts the authority although it has no key usage extension."""
    context = ssl.create_default_context(purpose, cafile=ca)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def _issue_certificate(
    name: str,
    key: ec.EllipticCurvePrivateKey,
    issuer: str,
    issuer_key: ec.EllipticCurvePrivateKey,
    *,
    authority: bool,
    strict: bool = False,
    days: float = VALIDITY_DAYS,
) -> x509.Certificate:
    def x509_name(common_name: str) -> x509.Name:
        return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])

    now = dt.datetime.now(dt.UTC)
    builder = (
        x509.CertificateBuilder()
        .subject_name(x509_name(name))
        .issuer_name(x509_name(issuer))
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - dt.timedelta(days=1))
        .not_valid_after(now + dt.timedelta(days=days))
        .add_extension(x509.BasicConstraints(ca=authority, path_length=None), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(issuer_key.public_key()), critical=False
        )
    )
    if strict:
        unused = ("digital_signature", "content_commitment", "key_encipherment", "data_encipherment")
        flags = dict.fromkeys((*unused, "key_agreement", "encipher_only", "decipher_only"), False)
        builder = builder.add_extension(x509.KeyUsage(key_cert_sign=True, crl_sign=True, **flags), True)
    if not authority:
        names = [x509.DNSName("localhost"), x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    return builder.sign(issuer_key, hashes.SHA256())
