"""Tests that a third-party client, esia-connector 0.16 from PyPI, can complete its login flow.

The client runs in its own virtual environment.
"""

import asyncio
import io
import os
import sys
import zipfile
from pathlib import Path
from typing import Any

import orjson
import pytest

from medmost_stand.auth.credentials import gost_pair
from medmost_stand.auth.signature import public_key_pem
from stand.esia_client import REDIRECT_URI, rsa_pair
from stand.harness import running_simulator
from support.installs import UV, run

SCRIPT = Path(__file__).with_name("connector_script.py")
# The package declares no dependencies, and its `decode(verify=False)` call fails with PyJWT 2.
PACKAGES = ("esia-connector==0.16", "requests", "pytz", "PyJWT<2", "cryptography")


def skip_or_fail(reason: str) -> None:
    if os.environ.get("MEDMOST_REQUIRE_SERVICES") == "1":
        pytest.fail(f"required here: {reason}")
    pytest.skip(reason)


@pytest.fixture(scope="module")
def python(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Install the client in its own environment, and return the interpreter."""
    directory = tmp_path_factory.mktemp("connector") / "venv"
    run(UV, "venv", "--quiet", "--python", sys.executable, directory, cwd=directory.parent)
    interpreter = directory / "bin" / "python"
    try:
        run(UV, "pip", "install", "--quiet", "--python", interpreter, *PACKAGES, cwd=directory)
    except AssertionError as error:
        skip_or_fail(f"esia-connector cannot be installed: {error}")
    return interpreter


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
