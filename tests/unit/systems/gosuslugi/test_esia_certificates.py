"""The choice and storage of the certificates that validate ЕСИА tokens."""

import io
import zipfile
from datetime import UTC, datetime

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding

from contract.system_harness import MemoryVault
from medmost.domain.errors import Transient
from medmost.systems.clock import MachineClock
from medmost.systems.gosuslugi.esia_certificates import EsiaCertificates


def certificate() -> bytes:
    key = Ed25519PrivateKey.generate()
    name = x509.Name([])
    day = datetime(2026, 1, 1, tzinfo=UTC)
    return (
        x509.CertificateBuilder(name, name, key.public_key(), 1, day, day)
        .sign(key, None)
        .public_bytes(Encoding.PEM)
    )


FILES = {name: certificate() for name in ("RSA_PROD.cer", "ГОСТ ПРОД.cer", "RSA_TESIA.cer", "unknown.cer")}


async def archive() -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as files:
        for name, pem in FILES.items():
            files.writestr(name, pem)
    return buffer.getvalue()


async def blocked() -> bytes:
    return b"<html>Are you a robot?</html>"


async def test_production_trusts_only_production_certificates() -> None:
    source = EsiaCertificates(archive, MachineClock(), production=True, configured=[FILES["RSA_TESIA.cer"]])
    assert await source.trusted(refresh=False) == list(FILES.values())[:2]


async def test_last_good_archive_survives_restarts_and_blocked_downloads() -> None:
    vault = MemoryVault()
    for fetch in (archive, blocked, blocked):
        source = EsiaCertificates(fetch, MachineClock(), vault=vault)
        assert await source.trusted(refresh=True) == list(FILES.values())


async def test_configured_certificates_work_without_any_download() -> None:
    own = certificate()
    assert await EsiaCertificates(blocked, MachineClock(), configured=[own]).trusted(refresh=False) == [own]
    with pytest.raises(Transient):
        await EsiaCertificates(blocked, MachineClock()).trusted(refresh=False)
