"""The simulator's doctor, who signs every document: the `doctor_command` of its configuration.

It reads the file from stdin, takes the doctor's СНИЛС from the last argument or else from the file, and
writes a detached signature (CMS, DER) to stdout. It uses GOST if OpenSSL has the engine, and ECDSA otherwise.
The program starts once per document, so it imports libraries only when it needs them.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import zipfile
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePrivateKey
    from cryptography.x509 import Certificate

SNILS_OID = "1.2.643.100.3"  # приказ ФСБ от 27.12.2011 № 795
VALID_BEFORE = timedelta(days=200)
VALID_AFTER = timedelta(days=250)
"""A personal certificate typically lasts 15 months."""
_CA_CONFIG = """[ca]
default_ca = own
[own]
database = index
serial = serial
new_certs_dir = .
default_md = md_gost12_256
policy = any
[any]
commonName = supplied
SNILS = supplied
"""


def sign_gost(file: bytes, snils: str) -> bytes | None:
    """Sign with a temporary GOST key. Return None if OpenSSL or its GOST engine is missing."""
    now = datetime.now(UTC)
    period = f"-startdate {now - VALID_BEFORE:%Y%m%d%H%M%S}Z -enddate {now + VALID_AFTER:%Y%m%d%H%M%S}Z"
    subject = f"/CN=Doctor/SNILS={snils}"
    commands = (
        f"req -new -newkey gost2012_256 -pkeyopt paramset:A -nodes -keyout key -out request -subj {subject}",
        f"ca -batch -config ca.cnf -selfsign -rand_serial -keyfile key -in request -out certificate {period}",
        "cms -sign -binary -md md_gost12_256 -signer certificate -inkey key -outform DER",
    )
    with tempfile.TemporaryDirectory(prefix="medmost-doctor-") as folder:
        Path(folder, "ca.cnf").write_text(_CA_CONFIG)
        Path(folder, "index").touch()
        try:
            for name, *options in map(str.split, commands):
                command = ["openssl", name, "-engine", "gost", *options]
                output = subprocess.run(
                    command, cwd=folder, input=file, capture_output=True, check=True
                ).stdout
        except OSError, subprocess.CalledProcessError:
            return None
    return output


def new_token(snils: str) -> tuple[EllipticCurvePrivateKey, Certificate]:
    """Return a new ECDSA key, and its self-signed certificate for a doctor."""
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes
    from cryptography.hazmat.primitives.asymmetric import ec

    key = ec.generate_private_key(ec.SECP256R1())
    attributes = [
        x509.NameAttribute(x509.NameOID.COMMON_NAME, "Врач стенда медмост"),
        x509.NameAttribute(x509.ObjectIdentifier(SNILS_OID), snils),
    ]
    name = x509.Name(attributes)
    now = datetime.now(UTC)
    not_before = now - VALID_BEFORE
    not_after = now + VALID_AFTER
    builder = x509.CertificateBuilder(
        name, name, key.public_key(), x509.random_serial_number(), not_before, not_after
    )
    return key, builder.sign(key, hashes.SHA256())


def sign(file: bytes, snils: str) -> bytes:
    """Sign with a temporary ECDSA key."""
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.serialization import pkcs7

    key, certificate = new_token(snils)
    signed = pkcs7.PKCS7SignatureBuilder().set_data(file).add_signer(certificate, key, hashes.SHA256())
    options = [pkcs7.PKCS7Options.DetachedSignature, pkcs7.PKCS7Options.Binary]
    return signed.sign(serialization.Encoding.DER, options)


def doctor_of(document: bytes) -> str:
    """Return the СНИЛС of the doctor who must sign a document."""
    from lxml import etree

    root = etree.fromstring(document, etree.XMLParser(resolve_entities=False, no_network=True))
    doctor = root.find(f"{{*}}legalAuthenticator/{{*}}assignedEntity/{{*}}id[@root='{SNILS_OID}']")
    return "".join(filter(str.isdecimal, doctor.get("extension")))


def sign_archive(archive: Path) -> None:
    """Sign each document in an archive from the console as its doctor, next to the archive."""
    with zipfile.ZipFile(archive) as files:
        for name in files.namelist():
            document = files.read(name)
            snils = doctor_of(document)
            target = archive.with_name(f"{Path(name).name}.sig")
            target.write_bytes(sign_gost(document, snils) or sign(document, snils))
            sys.stdout.write(f"{target}\n")


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m medmost_stand.doctor", description=__doc__)
    parser.add_argument("snils", nargs="?", default="")
    parser.add_argument(
        "--except", dest="skipped", metavar="SNILS", help="leave this doctor's documents unsigned"
    )
    parser.add_argument("--archive", type=Path, help="sign the files of an archive from the console")
    options = parser.parse_args()
    if options.archive is not None:
        try:
            sign_archive(options.archive)
        except (OSError, zipfile.BadZipFile) as error:
            parser.error(f"cannot sign {options.archive}: {error}")
        return 0
    document = sys.stdin.buffer.read()
    snils = options.snils or doctor_of(document)
    if snils == options.skipped:
        return os.EX_TEMPFAIL
    sys.stdout.buffer.write(sign_gost(document, snils) or sign(document, snils))
    return 0


if __name__ == "__main__":
    sys.exit(main())
