"""Tests that an organization's signature is valid only for its own API key and certificate."""

import base64
import os
import subprocess
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from medmost_stand.auth.credentials import ecdsa_pair, gost_pair
from medmost_stand.auth.signature import signed_by
from stand.harness import Client, Reply, running_simulator

CONTENT = b"3c7e2a5e-0000-4000-8000-000000000001"


def gost() -> tuple[str, str]:
    pair = gost_pair()
    if pair is None:
        if os.environ.get("MEDMOST_REQUIRE_SERVICES") == "1":
            pytest.fail("OpenSSL's GOST engine is required here and absent")
        pytest.skip("OpenSSL has no GOST engine on this machine")
    return pair


def cms(directory: Path, pair: tuple[str, str], content: bytes, *options: str, engine: bool) -> bytes:
    """Return a CMS signature created with the openssl command."""
    for name, data in {"key": pair[0].encode(), "cert": pair[1].encode(), "content": content}.items():
        (directory / name).write_bytes(data)
    digest_args = ["-engine", "gost", "-md", "md_gost12_256"] if engine else ["-md", "sha256"]
    command = [
        "openssl",
        "cms",
        "-sign",
        "-binary",
        *digest_args,
        "-signer",
        "cert",
        "-inkey",
        "key",
        "-in",
        "content",
    ]
    command += ["-outform", "DER", "-out", "signature", *options]
    subprocess.run(command, cwd=directory, check=True, capture_output=True)
    return (directory / "signature").read_bytes()


@pytest.fixture(params=["gost", "ecdsa"])
def kind(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def pair(kind: str) -> tuple[str, str]:
    return gost() if kind == "gost" else ecdsa_pair()


@pytest.mark.gost
@pytest.mark.parametrize("options", [(), ("-cades",), ("-nodetach",), ("-stream",)])
async def test_signature_over_the_key_is_accepted(
    tmp_path: Path, kind: str, pair: tuple[str, str], options: tuple[str, ...]
) -> None:
    signature = cms(tmp_path, pair, CONTENT, *options, engine=kind == "gost")
    assert await signed_by(signature, CONTENT, pair[1])


@pytest.mark.gost
async def test_signature_over_another_key_is_rejected(
    tmp_path: Path, kind: str, pair: tuple[str, str]
) -> None:
    for options in ((), ("-nodetach",)):
        signature = cms(tmp_path, pair, CONTENT[:-1] + b"2", *options, engine=kind == "gost")
        assert not await signed_by(signature, CONTENT, pair[1])


@pytest.mark.gost
async def test_signature_by_another_certificate_is_rejected(
    tmp_path: Path, kind: str, pair: tuple[str, str]
) -> None:
    other = gost() if kind == "gost" else ecdsa_pair()
    signature = cms(tmp_path, other, CONTENT, engine=kind == "gost")
    assert not await signed_by(signature, CONTENT, pair[1])
    assert not await signed_by(cms(tmp_path, ecdsa_pair(), CONTENT, engine=False), CONTENT, pair[1])


@pytest.mark.gost
async def test_corrupted_signature_is_rejected(tmp_path: Path, kind: str, pair: tuple[str, str]) -> None:
    signature = cms(tmp_path, pair, CONTENT, engine=kind == "gost")
    for damaged in (
        signature[:-1] + bytes([signature[-1] ^ 1]),
        signature[:100],
        b"",
        b"\x30\x03\x02\x01\x01",
    ):
        assert not await signed_by(damaged, CONTENT, pair[1])


async def request_token(client: Client, key: str, signature: str) -> Reply:
    return await client.call(
        "GET", f"/esia-rs/api/public/v1/orgs/ext-app/{key}/tkn", headers={}, signature=signature
    )


@pytest.fixture
async def client() -> AsyncIterator[Client]:
    async with running_simulator(only="gosuslugi") as simulator:
        yield simulator["gosuslugi"]


def base64_variants(signature: bytes) -> list[str]:
    plain = base64.b64encode(signature).decode()
    url = base64.urlsafe_b64encode(signature).decode()
    lines = "\n".join(plain[offset : offset + 64] for offset in range(0, len(plain), 64))
    return [plain, url, plain.rstrip("="), url.rstrip("="), lines]


async def test_token_is_issued_for_every_base64_variant(client: Client, tmp_path: Path) -> None:
    keys = client.simulator.credentials
    pair = (keys.gosuslugi_key, keys.gosuslugi_certificate)
    signed = cms(tmp_path, pair, keys.gosuslugi_api_key.encode(), engine=keys.signer == "openssl-gost")
    for variant in base64_variants(signed):
        response = await request_token(client, keys.gosuslugi_api_key, variant)
        assert (response.status, response.json["expiresIn"]) == (200, 3600)
        headers = {"Authorization": "Bearer " + response.json["accessTkn"]}
        assert (await client.call("GET", "/api/exchange/v1/policies", headers=headers)).status == 200


@pytest.mark.parametrize("signature", ["", "!!!", "AAAA", "ё"])
async def test_invalid_signature_gets_no_token(client: Client, signature: str) -> None:
    response = await request_token(client, client.simulator.credentials.gosuslugi_api_key, signature)
    assert (response.status, response.json["code"]) == (401, "ESIA-008010")


async def test_unknown_api_key_gets_no_token(client: Client, tmp_path: Path) -> None:
    keys: Any = client.simulator.credentials
    pair = (keys.gosuslugi_key, keys.gosuslugi_certificate)
    signed = cms(tmp_path, pair, CONTENT, engine=keys.signer == "openssl-gost")
    assert (await request_token(client, CONTENT.decode(), base64_variants(signed)[1])).status == 401
