"""The settings for client certificates and gateways, and the diagnosis of TLS alerts."""

import asyncio
import socket
import ssl
from contextlib import suppress
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer, TestServer
from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from tools import certificates
from tools.ports import free_port

from contract.system_harness import MemoryVault
from medmost.config import Config, describe, load_config
from medmost.domain.errors import Fatal
from medmost.features.setup.checks.access import check_client_certificates
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.clock import MachineClock
from medmost.systems.connect import connect_emias, create_transport
from medmost.systems.http.aiohttp_transport import connection_options
from medmost.systems.http.network_errors import diagnose_connection
from medmost.systems.http.transport import HttpRequest, NoResponse
from support.config_files import ENVIRON, SYSTEMS, load_with, write_config

KEY = 'client_key = "file:key.pem"\n'
CERTIFICATE = 'client_certificate = "file:certificate.pem"\n'
EXPIRED = 'client_certificate = "file:expired.pem"\n'
FOREIGN = 'client_certificate = "file:other/both.pem"\nclient_key = "file:other/both.pem"\n'


def configure(folder: Path, lines: str) -> Config:
    """Load a configuration with `lines` added to `[emias]`."""
    write_config(folder)
    (folder / "other").mkdir()
    certificates.make(folder)
    certificates.make(folder / "other")
    (folder / "systems.toml").write_text(f'{SYSTEMS}ca = "file:ca.pem"\n{lines}')
    return load_config(folder, ENVIRON)


@pytest.mark.parametrize(
    ("lines", "message"),
    [
        (KEY, "set both"),
        (CERTIFICATE, "set both"),
        (KEY + 'client_certificate = "file:key.pem"', "contains no certificate"),
        (CERTIFICATE + 'client_key = "file:other/key.pem"', "does not match .*KEY_VALUES_MISMATCH"),
        (CERTIFICATE + 'client_key = "file:medmost.key"', "RSA or ECDSA key"),
        (CERTIFICATE + 'client_key = "file:client.pfx"', "openssl pkcs12 .*-legacy"),
        (CERTIFICATE + 'client_key = "inline"', "must not be written"),
        ('gateways = {"https://a.invalid" = "http://b.invalid"}', "must be local"),
        ('gateways = {"a.invalid" = "http://127.0.0.1:1"}', "must be local"),
    ],
)
def test_invalid_setting_is_explained(tmp_path: Path, lines: str, message: str) -> None:
    (tmp_path / "client.pfx").touch(mode=0o600)
    (tmp_path / "client.pfx").write_bytes(bytes.fromhex("308209a1020103"))
    with pytest.raises(Fatal, match=message):
        configure(tmp_path, lines)


def test_chain_may_start_with_the_authority(tmp_path: Path) -> None:
    configure(tmp_path, CERTIFICATE + KEY)
    authority = (tmp_path / "ca.pem").read_text()
    leaf = (tmp_path / "certificate.pem").read_text()
    (tmp_path / "certificate.pem").write_text(authority + leaf)
    assert load_config(tmp_path, ENVIRON).systems.emias.client_certificate == leaf + authority


def test_converted_pfx_may_have_a_name_that_is_not_utf8(tmp_path: Path) -> None:
    before = configure(tmp_path, FOREIGN).systems.emias
    file = tmp_path / "other/both.pem"
    attributes = b"Bag Attributes\n    friendlyName: \xab\x13\x1f\xbb\n-----BEGIN"
    file.write_bytes(file.read_bytes().replace(b"-----BEGIN", attributes))
    assert load_config(tmp_path, ENVIRON).systems.emias == before


def test_key_with_another_algorithm_does_not_match(tmp_path: Path) -> None:
    configure(tmp_path, CERTIFICATE + KEY)
    key = ed25519.Ed25519PrivateKey.generate()
    (tmp_path / "key.pem").write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    with pytest.raises(Fatal, match="does not match"):
        load_config(tmp_path, ENVIRON)


async def test_ca_may_be_the_root_or_the_issuer_but_not_a_sibling(tmp_path: Path) -> None:
    issuers = {"root": "root", "issuer": "root", "sibling": "root", "server": "issuer"}
    keys = {name: ec.generate_private_key(ec.SECP256R1()) for name in issuers}
    for name, issuer in issuers.items():
        issued = certificates._issue_certificate(
            name, keys[name], issuer, keys[issuer], authority=name != "server"
        )
        (tmp_path / name).write_bytes(issued.public_bytes(Encoding.PEM))
    key = keys["server"].private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    (tmp_path / "chain").write_bytes(
        key + (tmp_path / "server").read_bytes() + (tmp_path / "issuer").read_bytes()
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "chain")
    server = TestServer(web.Application())
    await server.start_server(ssl=context)
    async with server, aiohttp.ClientSession() as session:
        url = server.make_url("/")

        async def status(ca: str) -> int:
            options = connection_options("", "", str(tmp_path / ca))
            async with session.get(url, ssl=options.tls_for(url)) as response:
                return response.status

        assert [await status("root"), await status("issuer")] == [404, 404]
        with pytest.raises(aiohttp.ClientConnectorCertificateError) as caught:
            await status("sibling")
    assert "unable to get local issuer certificate" in diagnose_connection(caught.value).en


def test_expiry_is_a_warning_and_the_key_is_not_displayed(tmp_path: Path) -> None:
    config = configure(tmp_path, "[ferzl]\n" + EXPIRED + KEY)
    (finding,) = check_client_certificates(config)
    assert (finding.severity, finding.en) == ("warning", "ferzl.client_certificate has expired")
    assert "BEGIN" not in str(describe(config))


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
@pytest.mark.parametrize(
    ("lines", "message"),
    [("", "a client certificate"), (EXPIRED + KEY, "has expired"), (FOREIGN, "rejected the client")],
)
async def test_alert_is_diagnosed(tmp_path: Path, version: ssl.TLSVersion, lines: str, message: str) -> None:
    transport = create_transport(configure(tmp_path, lines).systems.emias)
    context = certificates.trusting(tmp_path / "ca.pem", ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(tmp_path / "both.pem")
    context.verify_mode = ssl.CERT_REQUIRED
    context.maximum_version = version

    def reject() -> None:
        with listener.accept()[0] as connection, suppress(ConnectionError):
            with pytest.raises(ssl.SSLError):
                context.wrap_socket(connection.dup(), server_side=True)
            while connection.recv(4096):  # closing with unread data would discard the alert
                pass

    with socket.create_server(("127.0.0.1", 0)) as listener:
        server = asyncio.create_task(asyncio.to_thread(reject))
        url = f"https://127.0.0.1:{listener.getsockname()[1]}/"
        with pytest.raises(NoResponse) as raised:
            await transport(HttpRequest(method="POST", url=url, headers={}, body=b"{}", timeout=30))
        await transport.close()
        await server
    assert message in raised.value.obstacle.en
    assert not raised.value.arrived


async def test_paging_link_to_the_real_host_uses_the_gateway(tmp_path: Path) -> None:
    host = f"localhost:{free_port()}"
    requests = []

    async def serve(request: web.BaseRequest) -> web.Response:
        requests.append((request.host, request.query.get("page")))
        bundle = {"resourceType": "Bundle", "type": "searchset"}
        if request.path.endswith("/Patient/_search"):
            bundle["link"] = [{"relation": "next", "url": f"https://{host}/fhir/Patient?page=a%26b"}]
        return web.json_response(bundle)

    async with RawTestServer(serve) as gateway:
        table = f"""
            system = "fhir-r4"
            base_url = "https://{host}/fhir"
            proxy = "http://{host}"
            gateways = {{"https://{host}" = "http://127.0.0.1:{gateway.port}"}}
            collections = {{policy = "Patient"}}
        """
        settings = load_with(tmp_path, emias=table).systems.emias
        system = connect_emias(settings, MemoryVault(), MachineClock(), system=shipped("fhir-r4"))
        await system.find("policy", origin="unused")
        await system.close()
    assert (host, "a&b") in requests
