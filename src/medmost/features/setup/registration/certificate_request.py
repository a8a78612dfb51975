"""Create the organization's signing key and certificate signing request.

Keys use GOST R 34.10-2012 through the OpenSSL engine. If the engine is missing, ECDSA is used, which only the
simulator accepts. A production key must be created with a certified tool, so this module is not used for it.
Keys are passed to OpenSSL only through in-memory files.
"""

import subprocess
import warnings
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from medmost.domain.errors import Fatal
from medmost.systems.signing.certificates import CERTIFICATE_ERRORS
from medmost.systems.signing.signer import memory_file
from medmost.translation import Message
from medmost.translation import gettext as _

OGRN_OID: Final = "1.2.643.100.1"
INN_OID: Final = "1.2.643.100.4"  # the ИНН of a legal entity (FSB Order No. 31 of January 29, 2021)
_OPENSSL_CONFIG: Final = (
    f"oid_section = oids\n[oids]\nINNLE = {INN_OID}\n[req]\ndistinguished_name = dn\n[dn]\n"
)
_TIMEOUT_SECONDS: Final = 30


def gost_key() -> str | None:
    """Generate a GOST private key as PEM. Return None if OpenSSL or its GOST engine is missing."""
    return _openssl("genpkey", "-algorithm", "gost2012_256", "-pkeyopt", "paramset:A")


def ecdsa_key() -> str:
    """Generate an ECDSA P-256 key as PEM, for use with the simulator if the GOST engine is missing."""
    key = ec.generate_private_key(ec.SECP256R1())
    encoding = serialization.Encoding.PEM
    form = serialization.PrivateFormat.PKCS8
    return key.private_bytes(encoding, form, serialization.NoEncryption()).decode()


def certificate_request(key: str, signer: str, *, name: str, ogrn: str, inn: str, system: str) -> str:
    """Return a PKCS #10 request (PEM) with the name, ОГРН and ИНН. Raise `Fatal` (MM-ACC-KEY) on error."""
    if signer == "ecdsa":
        return _ecdsa_request(key, name=name, ogrn=ogrn, inn=inn, system=system)
    parts = {"C": "RU", "O": name, "CN": name, OGRN_OID: ogrn, "INNLE": inn, "OU": system}
    subject = "".join(f"/{field}={_escape(value)}" for field, value in parts.items())
    with memory_file(key.encode()) as key_fd, memory_file(_OPENSSL_CONFIG.encode()) as config_fd:
        request_pem = _openssl(
            *("req", "-new", "-md_gost12_256", "-utf8", "-nameopt", "utf8", "-subj", subject),
            *("-key", f"/dev/fd/{key_fd}", "-config", f"/dev/fd/{config_fd}"),
            files=(key_fd, config_fd),
        )
    if request_pem is None:
        raise _key_error(_("cannot create a certificate request with this key"))
    return request_pem


def same_key(key: str, certificate: str) -> bool:
    """Return whether the certificate was issued for this private key."""
    try:
        certificate_pem = (
            x509.load_pem_x509_certificate(certificate.encode())
            .public_bytes(serialization.Encoding.PEM)
            .decode()
        )
    except CERTIFICATE_ERRORS:
        return False
    with memory_file(key.encode()) as key_fd, memory_file(certificate_pem.encode()) as certificate_fd:
        key_public = _openssl("pkey", "-pubout", "-in", f"/dev/fd/{key_fd}", files=(key_fd,))
        certificate_public = _openssl(
            "x509", "-pubkey", "-noout", "-in", f"/dev/fd/{certificate_fd}", files=(certificate_fd,)
        )
    if (
        key_public is None and certificate_public is None
    ):  # the GOST engine is missing, so the key must be ECDSA
        private = serialization.load_pem_private_key(key.encode(), None)
        public_key = private.public_key() if isinstance(private, ec.EllipticCurvePrivateKey) else None
        return (
            public_key is not None
            and public_key == x509.load_pem_x509_certificate(certificate.encode()).public_key()
        )
    return key_public is not None and key_public == certificate_public


def subject_ogrn(certificate: str) -> str | None:
    """Return the ОГРН in the certificate's subject, or None if there is none."""
    try:
        # Long Russian names trigger this warning, because the library counts bytes instead of characters.
        with warnings.catch_warnings():
            warnings.filterwarnings("ignore", "Attribute's length", UserWarning)
            subject = x509.load_pem_x509_certificate(certificate.encode()).subject
    except CERTIFICATE_ERRORS:
        return None
    attributes = subject.get_attributes_for_oid(x509.ObjectIdentifier(OGRN_OID))
    return str(attributes[0].value) if attributes else None


def _ecdsa_request(key: str, *, name: str, ogrn: str, inn: str, system: str) -> str:
    private_key = serialization.load_pem_private_key(key.encode(), None)
    if not isinstance(private_key, ec.EllipticCurvePrivateKey):
        raise _key_error(_("the signing key is not an ECDSA key"))
    # The library limits the length in bytes, although X.520 counts characters.
    short_name = name.encode()[:64].decode(errors="ignore")
    attributes = [
        x509.NameAttribute(NameOID.COUNTRY_NAME, "RU"),
        x509.NameAttribute(NameOID.ORGANIZATION_NAME, short_name),
        x509.NameAttribute(NameOID.COMMON_NAME, system or short_name),
        x509.NameAttribute(x509.ObjectIdentifier(OGRN_OID), ogrn),
        x509.NameAttribute(x509.ObjectIdentifier(INN_OID), inn),
    ]
    builder = x509.CertificateSigningRequestBuilder().subject_name(x509.Name(attributes))
    return builder.sign(private_key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()


def _escape(value: str) -> str:
    """Escape a value for `-subj`, in which a slash starts a field and a plus sign joins two fields."""
    return "".join("\\" + char if char in "\\/+" else char for char in value)


def _openssl(command: str, *arguments: str, files: tuple[int, ...] = ()) -> str | None:
    try:
        result = subprocess.run(
            ["openssl", command, "-engine", "gost", *arguments],
            capture_output=True,
            pass_fds=files,
            timeout=_TIMEOUT_SECONDS,
            check=True,
        )
    except OSError, subprocess.SubprocessError:
        return None
    return result.stdout.decode()


def _key_error(message: Message) -> Fatal:
    return Fatal("MM-ACC-KEY", _(t"Electronic signature: {message}"))
