"""Tests that a third-party client, esia-connector 0.16 from PyPI, can complete its login flow.

The client runs in its own virtual environment.
"""

import asyncio
import io
import os
import shutil
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path
from typing import Any

import orjson
import pytest

from medmost_stand.auth.credentials import gost_pair
from medmost_stand.auth.signature import public_key_pem
from stand.esia_client import REDIRECT_URI, rsa_pair
from stand.harness import running_simulator

SCRIPT = Path(__file__).with_name("connector_script.py")
# The package declares no dependencies, and its `decode(verify=False)` call fails with PyJWT 2.
PACKAGES = ("esia-connector==0.16", "requests", "pytz", "PyJWT<2", "cryptography")


def skip_or_fail(reason: str) -> None:
    if os.environ.get("MEDMOST_REQUIRE_SERVICES") == "1":
        pytest.fail(f"required here: {reason}")
    pytest.skip(reason)


@pytest.fixture(scope="module")
def python() -> Path:
    """Return the interpreter of the client's environment, which is cached in the temporary directory."""
    directory = Path(tempfile.gettempdir()) / f"medmost-clients-{os.getuid()}" / "esia-connector-0.16"
    if not directory.exists():
        staging = directory.with_name(f"{directory.name}.{os.getpid()}")
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", staging], check=True)
        pip = [
            sys.executable,
            "-m",
            "pip",
            "--python",
            str(staging / "bin" / "python"),
            "install",
            "-q",
            *PACKAGES,
        ]
        result = subprocess.run(pip, check=False, capture_output=True, text=True, timeout=280)
        if result.returncode != 0:
            shutil.rmtree(staging)
            skip_or_fail("the package index does not give esia-connector: " + result.stderr.strip()[-200:])
        try:
            staging.rename(directory)
        except OSError:  # a concurrent run created it first
            shutil.rmtree(staging)
    return directory / "bin" / "python"


async def run_connector(
    python: Path, directory: Path, pair: tuple[str, str], signer: str, *, legacy_rsa: bool
) -> Any:
    """Run the client, and return the data it fetched about Anna, or its stderr if it failed."""
    (directory / "key.pem").write_text(pair[0])
    (directory / "cert.pem").write_text(pair[1])
    async with running_simulator(only="gosuslugi", legacy_rsa=legacy_rsa) as simulator:
        client = simulator["gosuslugi"]
        body = {"certificate": pair[1], "redirect_uris": [REDIRECT_URI]}
        assert (await client.call("PUT", "/stand/esia/systems/CONNECTOR", body)).status == 201
        archive = (await client.call("GET", "/public/esia.zip")).raw
        certificate = zipfile.ZipFile(io.BytesIO(archive)).read("RSA_STAND.cer").decode()
        (directory / "esia.pem").write_bytes(public_key_pem(certificate))
        environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
        process = await asyncio.create_subprocess_exec(
            *(python, SCRIPT, client.address, directory, signer, directory / "esia.pem"),
            env=environment,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
        )
        out, err = await asyncio.wait_for(process.communicate(), 60)
        return orjson.loads(out) if process.returncode == 0 else err.decode()


def assert_annas_data(user_data: Any) -> None:
    assert isinstance(user_data, dict), user_data
    assert user_data["oid"] == 1000300000
    assert (user_data["main"]["lastName"], user_data["main"]["birthDate"]) == ("Мостова", "29.02.1980")
    assert user_data["main"]["snils"] == "112-233-445 95"
    types = {document["type"] for document in user_data["documents"]["elements"]}
    assert {"RF_PASSPORT", "MDCL_PLCY"} <= types
    assert user_data["documents"]["size"] == len(user_data["documents"]["elements"])
    assert all(
        address["vrfStu"] if "vrfStu" in address else address["type"]
        for address in user_data["addresses"]["elements"]
    )


@pytest.mark.gost
@pytest.mark.slow
async def test_connector_with_gost_fetches_user_data(python: Path, tmp_path: Path) -> None:
    pair = gost_pair()
    if pair is None:
        skip_or_fail("OpenSSL's GOST engine")
        return
    assert_annas_data(await run_connector(python, tmp_path, pair, "gost", legacy_rsa=False))


@pytest.mark.slow
async def test_unmodified_connector_works_with_legacy_rsa(python: Path, tmp_path: Path) -> None:
    assert_annas_data(await run_connector(python, tmp_path, rsa_pair(), "rsa", legacy_rsa=True))


@pytest.mark.slow
async def test_unmodified_connector_fails_without_legacy_rsa(python: Path, tmp_path: Path) -> None:
    error = await run_connector(python, tmp_path, rsa_pair(), "rsa", legacy_rsa=False)
    assert isinstance(error, str)
    assert "KeyError: 'code'" in error or "IndexError" in error
