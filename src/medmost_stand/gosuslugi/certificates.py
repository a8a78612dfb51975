"""Validation of client certificates, and a test certificate authority (CA) that issues them.

On the real Gosuslugi, an accredited CA issues the certificate and its owner uploads it. The simulator has
its own CA so that the complete registration process can be tested.
"""

import asyncio
import secrets
import tempfile
from datetime import UTC, datetime, timedelta
from pathlib import Path

import orjson
from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.storage import Storage

OGRN_OID = x509.ObjectIdentifier("1.2.643.100.1")  # приказ ФСБ от 27.12.2011 № 795
_META = "certificate-authority"
_CA_NAME = "Тестовый УЦ стенда"
_VALIDITY_DAYS = 365
_OPENSSL_TIMEOUT_SECONDS = 20


def validate_certificate(pem: str, ogrn: str) -> str:
    """Validate a certificate and return it as normalized PEM.

    Raises:
        RequestRejected: INVALID_FIELD if it is malformed, belongs to another organization, is not valid yet
        or has
            expired.
    """
    try:
        certificate = x509.load_pem_x509_certificate(pem.strip().encode())
    except ValueError:
        raise _invalid_field(
            "certificate", "нужен сертификат в виде PEM (-----BEGIN CERTIFICATE-----)"
        ) from None
    _check_ogrn(certificate.subject, ogrn, "certificate")
    now = datetime.now(UTC)
    if (
        not certificate.not_valid_before_utc <= now + timedelta(minutes=5)
        or certificate.not_valid_after_utc <= now
    ):
        raise _invalid_field("certificate", "срок действия сертификата ещё не начался или истёк")
    return certificate.public_bytes(serialization.Encoding.PEM).decode()


class CertificateAuthority:
    """A test CA that issues certificates valid for one year.

    Its GOST key is generated on first use and stored with the simulator's records.
    """

    __test__ = False  # Prevents pytest from collecting this class.

    def __init__(self, storage: Storage) -> None:
        self._storage = storage
        self._lock = asyncio.Lock()

    async def issue(self, pem: str, ogrn: str) -> str:
        """Issue a PEM certificate for a PKCS #10 request.

        Raises:
            RequestRejected: INVALID_FIELD if the request is invalid.
        """
        try:
            request = x509.load_pem_x509_csr(pem.strip().encode())
        except ValueError:
            text = "нужен запрос на сертификат в виде PEM (-----BEGIN CERTIFICATE REQUEST-----)"
            raise _invalid_field("request", text) from None
        _check_ogrn(request.subject, ogrn, "request")
        try:
            key = request.public_key()
        except UnsupportedAlgorithm:
            return await self._issue_gost(pem)
        if not isinstance(key, ec.EllipticCurvePublicKey) or not request.is_signature_valid:
            raise _invalid_field(
                "request", "нужен ключ ГОСТ Р 34.10-2012 (на стенде без модуля ГОСТ — ECDSA P-256)"
            )
        return self._issue_ecdsa(request, key)

    async def _issue_gost(self, pem: str) -> str:
        serial = f"0x{secrets.token_hex(15)}"
        with tempfile.TemporaryDirectory(prefix="medmost-stand-") as name:
            directory = Path(name)
            (directory / "request.pem").write_text(pem)
            (directory / "usage").write_text("keyUsage=critical,digitalSignature,nonRepudiation\n")
            async with self._lock:
                await self._write_ca_files(directory)
            if not await _openssl(directory, "req", "-in", "request.pem", "-verify", "-noout"):
                raise _invalid_field("request", "подпись запроса не сходится с ключом в нём")
            succeeded = await _openssl(
                directory,
                *(
                    "x509",
                    "-req",
                    "-in",
                    "request.pem",
                    "-CA",
                    "ca.pem",
                    "-CAkey",
                    "ca.key",
                    "-md_gost12_256",
                ),
                *(
                    "-days",
                    str(_VALIDITY_DAYS),
                    "-set_serial",
                    serial,
                    "-extfile",
                    "usage",
                    "-out",
                    "made.pem",
                ),
            )
            if not succeeded:
                raise _invalid_field("request", "сертификат по этому запросу не выпускается")
            return (directory / "made.pem").read_text()

    async def _write_ca_files(self, directory: Path) -> None:
        raw = self._storage.meta(_META)
        if raw is not None:
            ca_files = orjson.loads(raw)
        else:
            subject = f"/C=RU/O={_CA_NAME}/CN={_CA_NAME}"
            key_command = (
                "genpkey",
                "-algorithm",
                "gost2012_256",
                "-pkeyopt",
                "paramset:A",
                "-out",
                "ca.key",
            )
            certificate_command = (
                "req",
                "-new",
                "-x509",
                "-md_gost12_256",
                "-days",
                "3650",
                "-utf8",
                "-subj",
                subject,
            )
            if not await _openssl(directory, *key_command) or not await _openssl(
                directory, *certificate_command, "-key", "ca.key", "-out", "ca.pem"
            ):
                raise _invalid_field(
                    "request", "на этой машине стенд не может выпускать сертификаты ГОСТ: нет модуля"
                )
            ca_files = {name: (directory / name).read_text() for name in ("ca.key", "ca.pem")}
            self._storage.put_meta(_META, orjson.dumps(ca_files))
        for name, text in ca_files.items():
            (directory / name).write_text(text)

    def _issue_ecdsa(self, request: x509.CertificateSigningRequest, key: ec.EllipticCurvePublicKey) -> str:
        # Used only without the GOST engine. The CA key signs one certificate and is then discarded.
        ca_key = ec.generate_private_key(ec.SECP256R1())
        issuer = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, _CA_NAME)])
        now = datetime.now(UTC)
        builder = x509.CertificateBuilder().subject_name(request.subject).issuer_name(issuer).public_key(key)
        builder = builder.serial_number(x509.random_serial_number()).not_valid_before(
            now - timedelta(minutes=5)
        )
        certificate = builder.not_valid_after(now + timedelta(days=_VALIDITY_DAYS)).sign(
            ca_key, hashes.SHA256()
        )
        return certificate.public_bytes(serialization.Encoding.PEM).decode()


def _check_ogrn(subject: x509.Name, ogrn: str, field: str) -> None:
    values = [str(attribute.value) for attribute in subject.get_attributes_for_oid(OGRN_OID)]
    if values != [ogrn]:
        raise _invalid_field(field, "ОГРН в нём не совпадает с ОГРН организации")


def _invalid_field(field: str, text: str) -> RequestRejected:
    return RequestRejected(RejectionReason.INVALID_FIELD, f"Поле «{field}»: {text}", field)


async def _openssl(directory: Path, command: str, *arguments: str) -> bool:
    process = await asyncio.create_subprocess_exec(
        *("openssl", command, "-engine", "gost", *arguments),
        cwd=directory,
        stdout=asyncio.subprocess.DEVNULL,
        stderr=asyncio.subprocess.DEVNULL,
    )
    try:
        return await asyncio.wait_for(process.wait(), _OPENSSL_TIMEOUT_SECONDS) == 0
    except TimeoutError:
        process.kill()
        await process.wait()
        return False
