"""Tests for trusted certificates, proxies and the diagnosis of connection failures."""

import asyncio
import base64
import ssl
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from ipaddress import IPv4Address
from pathlib import Path
from urllib.parse import parse_qsl

import aiohttp.web
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from medmost.auth.oidc import Provider
from medmost.config.settings import OpenIdSettings
from medmost.crypto.cipher import Cipher
from medmost.domain.errors import Fatal, MedmostError
from medmost.domain.record import Side
from medmost.systems.clock import MachineClock
from medmost.systems.gosuslugi.login import EsiaLogin, parse_esia_error
from medmost.systems.http.aiohttp_transport import AiohttpTransport, connection_options
from medmost.systems.http.client import HttpClient
from medmost.systems.http.limits import CallLimits
from medmost.systems.http.transport import HttpRequest, HttpResponse, NoResponse
from medmost.systems.settings import GosuslugiSettings
from medmost.systems.signing.signer import make_signer
from medmost_stand.auth.credentials import ecdsa_pair

NOW = datetime.now(UTC)
PEM = serialization.Encoding.PEM
PLAIN = serialization.NoEncryption()


def x509_name(name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])


class Authority:
    """A certificate authority that is not in the system trust store, like the ministry's."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.key = ec.generate_private_key(ec.SECP256R1())
        builder = self._builder(x509_name("Centre"), self.key.public_key(), NOW + timedelta(days=30))
        self.certificate = builder.add_extension(x509.BasicConstraints(True, None), True).sign(
            self.key, hashes.SHA256()
        )
        self.file = folder / "centre.cer"
        self.file.write_bytes(self.certificate.public_bytes(serialization.Encoding.DER))

    def _builder(
        self, name: x509.Name, key: ec.EllipticCurvePublicKey, ends: datetime
    ) -> x509.CertificateBuilder:
        valid_from = ends - timedelta(days=60)
        return x509.CertificateBuilder(
            x509_name("Centre"), name, key, x509.random_serial_number(), valid_from, ends
        )

    def serving(self, address: str = "127.0.0.1", ends: datetime = NOW + timedelta(days=3)) -> ssl.SSLContext:
        key = ec.generate_private_key(ec.SECP256R1())
        names = x509.SubjectAlternativeName([x509.IPAddress(IPv4Address(address))])
        builder = self._builder(x509_name("server"), key.public_key(), ends).add_extension(names, False)
        certificate = builder.sign(self.key, hashes.SHA256())
        file = self.folder / "server.pem"
        private = key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, PLAIN)
        file.write_bytes(private + certificate.public_bytes(PEM))
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        context.load_cert_chain(file)
        return context


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)


@asynccontextmanager
async def server(context: ssl.SSLContext | None) -> AsyncIterator[int]:
    async def serve(_: aiohttp.web.BaseRequest) -> aiohttp.web.Response:
        return aiohttp.web.Response(text="{}")

    runner = aiohttp.web.ServerRunner(aiohttp.web.Server(serve))
    await runner.setup()
    site = aiohttp.web.TCPSite(runner, "127.0.0.1", 0, ssl_context=context)
    await site.start()
    yield runner.addresses[0][1]
    await runner.cleanup()


async def fetch_status(port: int, *, proxy: str = "", password: str = "", ca: str = "") -> int:
    transport = AiohttpTransport(connections=1, connect=3, options=connection_options(proxy, password, ca))
    request = HttpRequest(method="GET", url=f"https://127.0.0.1:{port}/", headers={}, body=None, timeout=5)
    try:
        return (await transport(request)).status
    finally:
        await transport.close()


async def test_unknown_issuer_is_reported_and_can_be_trusted(authority: Authority) -> None:
    async with server(authority.serving()) as port:
        with pytest.raises(NoResponse) as exc_info:
            await fetch_status(port)
        assert await fetch_status(port, ca=str(authority.file)) == 200
    assert exc_info.value.obstacle is not None
    error = exc_info.value.obstacle.error(Side.GOSUSLUGI)
    assert (error.code, error.arrived) == ("MM-SYS-CERTIFICATE", False)
    assert "does not trust the issuer" in error.en


@pytest.mark.parametrize(
    ("make_context", "message"),
    [
        (lambda authority: authority.serving("127.0.0.9"), "different hostname"),
        (lambda authority: authority.serving(ends=NOW - timedelta(days=1)), "expired"),
        (lambda _: None, "does not support https"),
    ],
)
async def test_tls_problem_is_explained(
    authority: Authority, make_context: Callable[[Authority], ssl.SSLContext | None], message: str
) -> None:
    async with server(make_context(authority)) as port:
        with pytest.raises(NoResponse) as exc_info:
            await fetch_status(port, ca=str(authority.file))
    assert not exc_info.value.arrived
    assert exc_info.value.obstacle is not None
    assert message in exc_info.value.obstacle.en


def test_invalid_ca_file_is_reported(tmp_path: Path) -> None:
    (tmp_path / "empty.pem").write_text("nothing")
    for file in ("empty.pem", "gone.pem"):
        with pytest.raises(Fatal, match=f"MM-SYS-CA.*{file}"):
            connection_options("", "", str(tmp_path / file))


# Proxies.
@asynccontextmanager
async def proxy(credentials: str, requests: list[str]) -> AsyncIterator[int]:
    """Run a CONNECT proxy that requires `credentials` and records each target in `requests`."""

    async def pipe(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while data := await reader.read(65536):
            writer.write(data)
        writer.close()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        request_head = (await reader.readuntil(b"\r\n\r\n")).decode()
        requests.append(request_head.split()[1])
        if base64.b64encode(credentials.encode()).decode() not in request_head:
            writer.write(b"HTTP/1.1 407 Proxy Authentication Required\r\nContent-Length: 0\r\n\r\n")
            writer.close()
            return
        host, _, port = requests[-1].rpartition(":")
        upstream, out = await asyncio.open_connection(host, int(port))
        writer.write(b"HTTP/1.1 200 Connection established\r\n\r\n")
        await asyncio.gather(pipe(reader, out), pipe(upstream, writer), return_exceptions=True)

    listening = await asyncio.start_server(serve, "127.0.0.1", 0)
    yield listening.sockets[0].getsockname()[1]
    listening.close()


async def test_a_system_is_reached_through_a_proxy(authority: Authority) -> None:
    received: list[str] = []
    async with server(authority.serving()) as port, proxy("clinic:p@ss/слово", received) as proxy_port:
        address = f"http://clinic@127.0.0.1:{proxy_port}"
        assert await fetch_status(port, proxy=address, password="p@ss/слово", ca=str(authority.file)) == 200
        with pytest.raises(NoResponse) as exc_info:
            await fetch_status(port, proxy=address, password="wrong", ca=str(authority.file))
    assert received == [f"127.0.0.1:{port}"] * 2
    assert not exc_info.value.arrived
    assert exc_info.value.obstacle is not None
    assert exc_info.value.obstacle.code == "MM-SYS-PROXY"
    assert "password" in exc_info.value.obstacle.en


async def test_unreachable_proxy_is_distinguished_from_unreachable_system() -> None:
    with pytest.raises(NoResponse) as exc_info:
        await fetch_status(1, proxy="http://127.0.0.1:1")
    assert exc_info.value.obstacle is not None
    assert "proxy is not responding" in exc_info.value.obstacle.en


# Login providers.
@pytest.mark.parametrize("pkce", [True, False])
async def test_login_uses_pkce_if_enabled(pkce: bool) -> None:
    bodies: list[dict[str, str]] = []

    class RejectingTransport:
        async def __call__(self, request: HttpRequest) -> HttpResponse:
            assert request.headers["User-Agent"] == "clinic/1"
            bodies.append(dict(parse_qsl((request.body or b"").decode())))
            return HttpResponse(400, {"Content-Type": "application/json"}, b'{"error": "ESIA-007014"}')

        async def close(self) -> None: ...

    key, certificate = ecdsa_pair()
    clock = MachineClock()
    gate = CallLimits(Side.GOSUSLUGI, clock, per_minute=10, in_flight=1)
    http = HttpClient(
        Side.GOSUSLUGI,
        "https://esia.example.org",
        RejectingTransport(),
        limits=gate,
        clock=clock,
        parse_error=parse_esia_error,
        headers={"User-Agent": "clinic/1"},
    )
    settings = GosuslugiSettings(
        base_url="https://esia.example.org", webhook_secret="", api_key="", certificate=certificate, pkce=pkce
    )
    login = EsiaLogin(http, settings, make_signer("ecdsa", key, certificate))
    assert ("code_challenge" in await login.address("state", "verifier", "https://back")) == pkce
    with pytest.raises(MedmostError):
        await login.account("code", "verifier", "https://back")
    assert ("code_verifier" in bodies[0]) == pkce


async def test_openid_unknown_issuer_is_reported_and_can_be_trusted(authority: Authority) -> None:
    async with server(authority.serving()) as port:
        for ca, message in (("", "does not trust the issuer"), (str(authority.file), "is unavailable")):
            settings = OpenIdSettings(issuer=f"https://127.0.0.1:{port}", client_id="medmost", ca=ca)
            with pytest.raises(MedmostError, match=message):  # with the CA, it connects but returns {}
                await Provider(settings, Cipher(bytes(32)), lambda: 1.0, "http://127.0.0.1:1").start_login(
                    "/"
                )


async def test_the_openid_provider_is_reached_through_a_proxy(authority: Authority) -> None:
    received: list[str] = []
    async with server(authority.serving()) as port, proxy("clinic:secret", received) as proxy_port:
        settings = OpenIdSettings(
            issuer=f"https://127.0.0.1:{port}",
            client_id="medmost",
            ca=str(authority.file),
            proxy=f"http://clinic@127.0.0.1:{proxy_port}",
            proxy_password="secret",
        )
        with pytest.raises(MedmostError, match="is unavailable"):  # it connects but returns {}
            await Provider(settings, Cipher(bytes(32)), lambda: 1.0, "http://127.0.0.1:1").start_login("/")
    assert f"127.0.0.1:{port}" in received
