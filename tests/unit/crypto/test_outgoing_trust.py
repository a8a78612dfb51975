"""Every outgoing TLS client trusts the same authorities, and still verifies certificates and host names."""

import asyncio
import ssl
from contextlib import suppress

import aiohttp
import pytest
import requests
from tools import certificates

from medmost.crypto import tls
from medmost.crypto.vault import VaultAddress, VaultKey
from medmost.domain.errors import MedmostError
from medmost.features.administration.journal.rfc3161 import request_timestamp
from medmost.features.daily_work.notifications.self_checks import send_heartbeat_request
from medmost.features.daily_work.notifications.sender import apprise_send
from medmost.features.setup.registration.registration import _RegistrationClient


async def register(address):
    async with aiohttp.ClientSession() as session:
        await _RegistrationClient("emias", f"https://{address}", session).call("GET", "/")


def ask_vault(address, ca=""):
    VaultKey(VaultAddress(f"https://{address}", "transit", "key", ca=ca), str).request_transit(
        "keys", None, ""
    )


CLIENTS = {
    "chat": lambda address: apprise_send(f"jsons://{address}/", "title", "text"),
    "irc": lambda address: apprise_send(f"ircs://medmost@{address}/#duty", "title", "text"),
    "heartbeat": lambda address: send_heartbeat_request(f"https://{address}/"),
    "timestamp": lambda address: asyncio.to_thread(request_timestamp, f"https://{address}/", b"journal"),
    "vault": lambda address: asyncio.to_thread(ask_vault, address),
    "registration": register,
}


def new_authority(folder):
    """Return the files of an authority without a key usage extension."""
    folder.mkdir()
    return certificates.make(folder)


@pytest.fixture
def trusted(tmp_path, monkeypatch):
    files = new_authority(tmp_path / "trusted")
    monkeypatch.setenv("SSL_CERT_FILE", str(files["ca"]))
    tls.default_https_context.cache_clear()
    yield files
    tls.default_https_context.cache_clear()


async def reaches(client, files, certificate="certificate", host="127.0.0.1"):
    """Return whether a client sends anything to a server with this certificate."""
    received = []

    async def respond(reader, writer):
        with suppress(OSError):
            received.append(await reader.read(65536))
            writer.write(b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
        writer.close()

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files[certificate], files["key"])
    async with await asyncio.start_server(respond, host, 0, ssl=context) as server:
        with suppress(MedmostError, requests.RequestException):
            await client(f"{host}:{server.sockets[0].getsockname()[1]}")
        server.abort_clients()
    return any(received)


@pytest.mark.parametrize("name", CLIENTS)
async def test_client_reaches_only_a_valid_server_of_a_trusted_authority(name, trusted, tmp_path):
    client = CLIENTS[name]
    assert await reaches(client, trusted)
    assert not await reaches(client, new_authority(tmp_path / "other"))
    assert not await reaches(client, trusted, "expired")


@pytest.mark.parametrize("name", CLIENTS)
async def test_host_name_is_verified(name, trusted):
    assert not await reaches(CLIENTS[name], trusted, host="127.0.0.2")


async def test_notification_url_can_still_turn_off_verification(tmp_path):
    with pytest.warns(Warning, match="Unverified"):
        assert await reaches(
            lambda address: apprise_send(f"jsons://{address}/?verify=no", "title", "text"),
            new_authority(tmp_path / "other"),
        )


async def test_vault_with_its_own_authority_trusts_no_other(trusted, tmp_path):
    own = new_authority(tmp_path / "own")

    def client(address):
        return asyncio.to_thread(ask_vault, address, str(own["ca"]))

    assert (await reaches(client, own), await reaches(client, trusted)) == (True, False)


async def test_notification_changes_no_other_context(trusted):
    assert await reaches(CLIENTS["chat"], trusted)
    assert ssl.create_default_context().verify_flags & ssl.VERIFY_X509_STRICT


def test_variable_adds_to_the_bundle_of_the_machine(trusted, tmp_path, monkeypatch):
    machine = new_authority(tmp_path / "machine")
    paths = ssl.get_default_verify_paths()._replace(openssl_cafile=str(machine["ca"]))
    monkeypatch.setattr(ssl, "get_default_verify_paths", lambda: paths)
    loaded = set(tls.client_context().get_ca_certs(binary_form=True))
    assert loaded == {ssl.PEM_cert_to_DER_cert(files["ca"].read_text()) for files in (trusted, machine)}
