"""Libgcrypt and the fallback compute the same digests and accept OpenSSL's signatures."""

import os
import subprocess
from pathlib import Path

import pytest

from medmost.features.federal.documents.signatures import validate_signature
from medmost.systems.signing import gcrypt, gost
from medmost_stand.doctor import sign_gost

MESSAGE = b"012345678901234567890123456789012345678901234567890123456789012"
"""The first example of RFC 6986, whose digests are written there in reverse byte order."""


@pytest.fixture(params=["native", "fallback"])
def backend(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> str:
    if request.param == "fallback":
        monkeypatch.setattr(gcrypt, "load", lambda: None)
    elif not gost.is_native():
        _missing("Libgcrypt")
    return request.param


def _missing(name: str) -> None:
    (pytest.fail if os.environ.get("MEDMOST_REQUIRE_SERVICES") else pytest.skip)(f"{name} is not installed")


def test_digests_match_the_standard(backend: str) -> None:
    assert gost.digest(MESSAGE)[::-1].hex().startswith("00557be5e584fd52a449b16b0251d05d")
    assert gost.digest(MESSAGE, 512)[::-1].hex().startswith("486f64c1917879417fef082b3381a4e2")


@pytest.mark.gost
@pytest.mark.parametrize(
    ("backend", "curve"),
    [("fallback", "A"), *(("native", curve) for curve in ("A", "B", "C", "XA", "XB", "TCA"))],
    indirect=["backend"],
)
def test_signature_of_openssl_is_verified(backend: str, curve: str, tmp_path: Path) -> None:
    def openssl(command: str) -> bytes:
        name, *options = command.split()
        arguments = ["openssl", name, "-engine", "gost", *options]
        result = subprocess.run(arguments, cwd=tmp_path, input=MESSAGE, capture_output=True, check=False)
        if result.returncode:
            _missing("The GOST engine")
        return result.stdout

    new_key = f"-newkey gost2012_256 -pkeyopt paramset:{curve} -nodes -keyout key"
    certificate = openssl(f"req -x509 {new_key} -subj /CN=Test -outform DER")
    signature = openssl("dgst -md_gost12_256 -sign key")
    assert gost.is_signed(certificate, MESSAGE, signature)
    assert not gost.is_signed(certificate, MESSAGE + b"x", signature)
    assert not gost.is_signed(certificate, MESSAGE, signature[:-1])


@pytest.mark.gost
def test_simulated_doctor_signs_with_gost() -> None:
    signature = sign_gost(MESSAGE, "11223344595")
    if signature is None:
        _missing("The GOST engine")
    assert validate_signature(signature, MESSAGE, "11223344595", gost_only=True).der == signature
