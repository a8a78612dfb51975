"""Tests that the organization's signature is a detached CMS over exactly the input bytes."""

import asyncio
import base64
import os
import subprocess
import sys
import warnings
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from medmost.domain.errors import Fatal
from medmost.systems.gosuslugi.token_check import GOST, _verify
from medmost.systems.signing import signer as signing
from medmost.systems.signing.certificates import read_certificate
from medmost.systems.signing.signer import make_signer
from support.signing_keys import ecdsa_files

MESSAGE = b"11111111-1111-4111-8111-111111111111"


def _openssl(*arguments: str, data: bytes | None = None) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(["openssl", *arguments], input=data, capture_output=True, check=False, timeout=60)


def _gost_works() -> bool:
    return _openssl("dgst", "-engine", "gost", "-md_gost12_256", data=b"x").returncode == 0


@pytest.fixture
def gost(tmp_path: Path) -> tuple[Path, Path]:
    if not _gost_works():
        if os.environ.get("MEDMOST_REQUIRE_SERVICES") == "1":
            pytest.fail("the GOST engine is required here")
        pytest.skip("no GOST engine: make system installs it")
    key = tmp_path / "key.pem"
    certificate = tmp_path / "cert.pem"
    key_options = (
        "-engine",
        "gost",
        "-algorithm",
        "gost2012_256",
        "-pkeyopt",
        "paramset:A",
        "-out",
        str(key),
    )
    assert _openssl("genpkey", *key_options).returncode == 0
    subject = "/C=RU/CN=TEST/O=Test/1.2.643.100.1=1027700132195"
    request = ("-engine", "gost", "-new", "-x509", "-md_gost12_256", "-key", str(key), "-days", "30")
    assert _openssl("req", *request, "-subj", subject, "-out", str(certificate)).returncode == 0
    return key, certificate


@pytest.fixture
def ecdsa(tmp_path: Path) -> tuple[Path, Path]:
    return ecdsa_files(tmp_path)


def _is_valid(tmp_path: Path, cms: bytes, message: bytes, certificate: Path, engine: tuple[str, ...]) -> bool:
    (tmp_path / "sig.der").write_bytes(cms)
    (tmp_path / "msg").write_bytes(message)
    check = ("-verify", "-binary", "-inform", "DER", "-in", str(tmp_path / "sig.der"), "-purpose", "any")
    files = ("-content", str(tmp_path / "msg"), "-CAfile", str(certificate), "-out", "/dev/null")
    return _openssl("cms", *engine, *check, *files).returncode == 0


@pytest.mark.gost
@pytest.mark.parametrize("as_text", [False, True])
async def test_gost_cms_verifies_over_the_same_bytes(gost, tmp_path, as_text) -> None:
    signer_files = [path.read_text() if as_text else str(path) for path in gost]
    cms = await make_signer("openssl-gost", *signer_files).sign_cms(MESSAGE)
    assert _is_valid(tmp_path, cms, MESSAGE, gost[1], ("-engine", "gost"))
    assert not _is_valid(tmp_path, cms, MESSAGE + b"x", gost[1], ("-engine", "gost"))


async def test_ecdsa_cms_verifies_and_warns(ecdsa, tmp_path) -> None:
    signer = make_signer("ecdsa", *map(str, ecdsa))
    cms = await signer.sign_cms(MESSAGE)
    assert _is_valid(tmp_path, cms, MESSAGE, ecdsa[1], ())
    assert not _is_valid(tmp_path, cms, MESSAGE + b"x", ecdsa[1], ())
    assert "ГОСТ" in (signer.warning or "")
    assert "GOST" in (signer.warning_en or "")
    assert signer.certificate_days() == 30


async def test_external_command_gets_data_on_stdin(ecdsa) -> None:
    command = [sys.executable, "-c", "import sys; sys.stdout.buffer.write(b'CMS:' + sys.stdin.buffer.read())"]
    signer = make_signer("command", "", str(ecdsa[1]), command)
    assert await signer.sign_cms(MESSAGE) == b"CMS:" + MESSAGE
    assert signer.warning is None


@pytest.mark.parametrize(
    "command",
    [["/nonexistent/csp"], [sys.executable, "-c", "import sys; sys.exit('no token inserted')"]],
)
async def test_failing_command_raises_error(ecdsa, command) -> None:
    with pytest.raises(Fatal, match="MM-SYS-SIGNER"):
        await make_signer("command", "", str(ecdsa[1]), command).sign_cms(MESSAGE)


async def test_hanging_command_times_out(ecdsa, monkeypatch) -> None:
    monkeypatch.setattr(signing, "TIMEOUT_SECONDS", 0.2)
    command = [sys.executable, "-c", "import time; time.sleep(60)"]
    with pytest.raises(Exception, match="timed out"):
        await make_signer("command", "", str(ecdsa[1]), command).sign_cms(MESSAGE)


@pytest.mark.skipif(sys.platform != "linux", reason="descendants are found in /proc")
async def test_canceled_signing_stops_the_programs_of_a_wrapper_script(ecdsa, tmp_path) -> None:
    os.mkfifo(pipe := tmp_path / "pipe")
    command = ["sh", "-c", 'cat > /dev/null; (exec sleep 60 > "$0"); true', str(pipe)]
    task = asyncio.create_task(make_signer("command", "", str(ecdsa[1]), command).sign_cms(MESSAGE))
    with await asyncio.to_thread(pipe.open, "rb") as output:
        task.cancel()
        assert await asyncio.wait_for(asyncio.to_thread(output.read), 30) == b""  # the writer has exited
    with pytest.raises(asyncio.CancelledError):
        await task


@pytest.mark.gost
async def test_key_is_never_on_the_command_line(gost, monkeypatch) -> None:
    received: list[tuple[str, ...]] = []
    run = signing._run

    async def recording_run(command, data, files):
        received.append(tuple(command))
        return await run(command, data, files)

    monkeypatch.setattr(signing, "_run", recording_run)
    await make_signer("openssl-gost", *map(str, gost)).sign_cms(MESSAGE)
    line = " ".join(received[0])
    assert "BEGIN" not in line
    assert str(gost[0]) not in line
    assert MESSAGE.decode() not in line


@pytest.mark.parametrize(
    ("kind", "key", "certificate"),
    [
        ("openssl-gost", "/nonexistent/key", "/nonexistent/cert"),
        ("ecdsa", "-----BEGIN nonsense", "-----BEGIN nonsense"),
        ("smoke-signals", "", ""),
    ],
)
def test_unusable_signer_is_rejected_at_startup(kind, key, certificate) -> None:
    with pytest.raises(Fatal, match="MM-SYS-SIGNER"):
        make_signer(kind, key, certificate)


# Common file formats.
def _forms(directory: Path, key: Path, certificate: Path) -> dict[str, Path]:
    """Write the certificate and the key in the formats that CAs and editors produce."""
    files = {
        name: directory / name for name in ("cer", "p7b", "p7b-text", "base64", "mark", "key", "key-base64")
    }
    assert (
        _openssl("x509", "-in", str(certificate), "-outform", "DER", "-out", str(files["cer"])).returncode
        == 0
    )
    bundle = ("crl2pkcs7", "-nocrl", "-certfile", str(certificate))
    assert _openssl(*bundle, "-outform", "DER", "-out", str(files["p7b"])).returncode == 0
    assert _openssl(*bundle, "-out", str(files["p7b-text"])).returncode == 0
    files["base64"].write_bytes(base64.encodebytes(files["cer"].read_bytes()))
    files["mark"].write_text(certificate.read_text(), encoding="utf-8-sig")
    engine = ("-engine", "gost") if _gost_works() else ()
    assert (
        _openssl("pkey", *engine, "-in", str(key), "-outform", "DER", "-out", str(files["key"])).returncode
        == 0
    )
    files["key-base64"].write_bytes(base64.encodebytes(files["key"].read_bytes()))
    return files


async def test_every_common_file_format_can_sign(ecdsa, tmp_path) -> None:
    forms = _forms(tmp_path, *ecdsa)
    expected = await make_signer("ecdsa", *map(str, ecdsa)).certificate_hash()
    for certificate in ("cer", "p7b", "p7b-text", "base64", "mark"):
        for key in ("key", "key-base64"):
            signer = make_signer("ecdsa", str(forms[key]), str(forms[certificate]))
            assert await signer.certificate_hash() == expected
            assert _is_valid(tmp_path, await signer.sign_cms(MESSAGE), MESSAGE, ecdsa[1], ())


@pytest.mark.gost
async def test_gost_signs_without_memfd_create(gost, tmp_path, monkeypatch) -> None:
    monkeypatch.delattr("os.memfd_create", raising=False)
    cms = await make_signer("openssl-gost", *map(str, gost)).sign_cms(MESSAGE)
    assert _is_valid(tmp_path, cms, MESSAGE, gost[1], ("-engine", "gost"))


@pytest.mark.gost
async def test_gost_signs_with_binary_files(gost, tmp_path) -> None:
    forms = _forms(tmp_path, *gost)
    cms = await make_signer("openssl-gost", str(forms["key"]), str(forms["p7b"])).sign_cms(MESSAGE)
    assert _is_valid(tmp_path, cms, MESSAGE, gost[1], ("-engine", "gost"))


@pytest.mark.parametrize(
    "clinic", ["Clinic", "ГБУЗ «Городская поликлиника № 5 Департамента здравоохранения Москвы»"]
)
def test_leaf_certificate_is_found_in_chain(tmp_path, clinic) -> None:
    """The CA's certificate may come first in the file. A long name must not cause a warning."""
    ca_key, owner = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
    now = datetime.now(UTC)
    chain = b""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", UserWarning)  # caused by creating the long name
        names = [
            x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name, _validate=False)])
            for name in ("Centre", clinic)
        ]
    for name, key in zip(names, (ca_key, owner), strict=True):
        common_args = (key.public_key(), x509.random_serial_number(), now, now + timedelta(days=30))
        issued = x509.CertificateBuilder(names[0], name, *common_args).sign(ca_key, hashes.SHA256())
        chain += issued.public_bytes(serialization.Encoding.PEM)
    (tmp_path / "chain.pem").write_bytes(chain)
    assert read_certificate(str(tmp_path / "chain.pem")).public_key() == owner.public_key()


def test_invalid_files_are_reported_with_remedy(ecdsa, tmp_path) -> None:
    key, certificate = map(str, ecdsa)
    locked = tmp_path / "locked.pem"
    assert _openssl("pkcs8", "-topk8", "-in", key, "-out", str(locked), "-passout", "pass:x").returncode == 0
    header_only = tmp_path / "header.key"
    header_only.write_bytes(b"0\x0anothing")
    for signer_files, faulty_file, remedy in (
        ((certificate, key), key, "swapped"),
        ((certificate, certificate), certificate, "swapped"),
        ((str(locked), certificate), str(locked), "openssl pkey"),
        ((str(header_only), certificate), str(header_only), 'signer = "command"'),
        ((key, str(header_only)), str(header_only), "PEM"),
        ((key, str(tmp_path / "gone.cer")), "gone.cer", "cannot be read"),
    ):
        with pytest.raises(Fatal) as exc_info:
            make_signer("ecdsa", *signer_files)
        assert faulty_file in exc_info.value.en
        assert remedy in exc_info.value.en


# GOST without the OpenSSL engine.
@pytest.mark.gost
@pytest.mark.parametrize("curve", ["A", "B", "C", "TCA", "TCB", "TCC", "TCD"])
async def test_gost_is_verified_without_engine(tmp_path, monkeypatch, curve) -> None:
    """Create a certificate hash and a signature with OpenSSL, then verify both without its engine."""
    key = tmp_path / "key.pem"
    certificate = tmp_path / "cert.pem"
    key_options = (
        "-engine",
        "gost",
        "-algorithm",
        "gost2012_256",
        "-pkeyopt",
        f"paramset:{curve}",
        "-out",
        str(key),
    )
    assert _openssl("genpkey", *key_options).returncode == 0
    request = ("-engine", "gost", "-new", "-x509", "-md_gost12_256", "-key", str(key), "-subj", "/CN=T")
    assert _openssl("req", *request, "-out", str(certificate)).returncode == 0
    signature = _openssl(*signing.GOST_DIGEST[1:], "-sign", str(key), data=MESSAGE).stdout
    der = _openssl("x509", "-in", str(certificate), "-outform", "DER").stdout
    expected = _openssl(*signing.GOST_DIGEST[1:], "-r", data=der).stdout.split()[0].decode().upper()

    monkeypatch.setenv("OPENSSL_ENGINES", str(tmp_path))
    signer = make_signer("command", "", str(certificate), ("cat",))
    assert await signer.certificate_hash() == expected
    assert await _verify(GOST, certificate.read_bytes(), MESSAGE, signature)
    assert not await _verify(GOST, certificate.read_bytes(), MESSAGE + b"x", signature)
