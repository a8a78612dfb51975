"""A test client for ESIA login. It signs requests with the openssl command and submits the login forms."""

import base64
import hashlib
import re
import ssl
import subprocess
import tempfile
import uuid
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import cache
from pathlib import Path
from typing import Any, Literal
from urllib.parse import parse_qsl, urlsplit

import aiohttp
import orjson
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature
from cryptography.x509.oid import NameOID

from stand.harness import Client, Reply

REDIRECT_URI = "http://system.example/back"
SCOPE = "openid fullname"
Values = dict[str, str]


@cache
def rsa_pair() -> tuple[str, str]:
    """Return a PEM RSA key and a self-signed certificate, as clients used before GOST was required."""
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "RSA")])
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder().subject_name(name).issuer_name(name).public_key(key.public_key())
    builder = (
        builder.serial_number(7)
        .not_valid_before(now - timedelta(days=1))
        .not_valid_after(now + timedelta(days=9))
    )
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    certificate = builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
    return private.decode(), certificate.decode()


def openssl(*command: str, **files: bytes) -> bytes:
    with tempfile.TemporaryDirectory() as directory:
        for name, data in files.items():
            (Path(directory) / name).write_bytes(data)
        return subprocess.run(("openssl", *command), cwd=directory, check=True, capture_output=True).stdout


@cache
def certificate_hash(certificate: str, *, gost: bool) -> str:
    der = ssl.PEM_cert_to_DER_cert(certificate)
    if gost:
        return openssl("dgst", "-engine", "gost", "-md_gost12_256", "-r", "der", der=der).split()[0].decode()
    return hashlib.sha256(der).hexdigest()


def cms(pair: tuple[str, str], text: str, *options: str, gost: bool) -> bytes:
    """Return a CMS signature, which is detached unless `options` includes `-nodetach`."""
    digest_args = ["-engine", "gost", "-md", "md_gost12_256"] if gost else ["-md", "sha256"]
    command = [
        "cms",
        "-sign",
        "-binary",
        *digest_args,
        "-signer",
        "cert",
        "-inkey",
        "key",
        "-in",
        "text",
        "-outform",
        "DER",
    ]
    return openssl(*command, *options, cert=pair[1].encode(), key=pair[0].encode(), text=text.encode())


def raw(pair: tuple[str, str], text: str, *, gost: bool) -> bytes:
    """Return a raw 64-byte signature."""
    if gost:
        command = ("dgst", "-engine", "gost", "-md_gost12_256", "-sign", "key", "text")
        return openssl(*command, key=pair[0].encode(), text=text.encode())
    key = serialization.load_pem_private_key(pair[0].encode(), None)
    assert isinstance(key, ec.EllipticCurvePrivateKey)
    r, s = decode_dss_signature(key.sign(text.encode(), ec.ECDSA(hashes.SHA256())))
    return r.to_bytes(32) + s.to_bytes(32)


def url_safe(signature: bytes) -> str:
    return base64.urlsafe_b64encode(signature).rstrip(b"=").decode()


def now(shift: float = 0) -> str:
    return (datetime.now(UTC) + timedelta(seconds=shift)).strftime("%Y.%m.%d %H:%M:%S %z")


def unread(token: str) -> dict[str, Any]:
    """Return the claims of a JWT without verifying it."""
    part = token.split(".")[1]
    claims: dict[str, Any] = orjson.loads(base64.urlsafe_b64decode(part + "=" * (-len(part) % 4)))
    return claims


@dataclass(slots=True)
class System:
    """A registered ESIA client and its user's browser.

    `version` is 1 for CMS signatures, or 2 for raw signatures with `/v2/ac` and `/v3/te`.
    """

    client: Client
    browser: aiohttp.ClientSession
    pair: tuple[str, str]
    gost: bool
    version: Literal[1, 2]
    mnemonic: str = "CLINIC"
    hash: str = ""
    given: Values = field(default_factory=dict)

    async def register(self, **overrides: Any) -> None:
        body = {"name": "Клиника", "certificate": self.pair[1], "redirect_uris": [REDIRECT_URI]} | overrides
        response = await self.client.call("PUT", f"/stand/esia/systems/{self.mnemonic}", body)
        assert response.status in (200, 201), response.raw.decode()
        self.hash = certificate_hash(self.pair[1], gost=self.gost)

    def signed(self, values: Mapping[str, str], *order: str) -> Values:
        text = "".join(values.get(name, "") for name in order)
        if self.version == 1:
            return {**values, "client_secret": url_safe(cms(self.pair, text, gost=self.gost))}
        secret = url_safe(raw(self.pair, text, gost=self.gost))
        return {**values, "client_secret": secret, "client_certificate_hash": self.hash}

    def authorization_parameters(self, **overrides: str) -> Values:
        """Return signed parameters for `/ac`. An override that is an empty string omits the parameter."""
        values = {
            "client_id": self.mnemonic,
            "scope": SCOPE,
            "timestamp": now(),
            "state": str(uuid.uuid4()),
            "redirect_uri": REDIRECT_URI,
            "response_type": "code",
            "access_type": "offline",
        } | overrides
        values = {name: value for name, value in values.items() if value}
        return self.signed(values, *self._order())

    def exchange(self, code: str, **overrides: str) -> Values:
        """Return the signed `/te` form that exchanges `code` for tokens."""
        values = {
            "client_id": self.mnemonic,
            "code": code,
            "grant_type": "authorization_code",
            "redirect_uri": REDIRECT_URI,
            "scope": SCOPE,
            "timestamp": now(),
            "state": str(uuid.uuid4()),
            "token_type": "Bearer",
        } | overrides
        values = {name: value for name, value in values.items() if value}
        return self.signed(values, *self._order(), *(() if self.version == 1 else ("code",)))

    async def authorize(self, values: Values) -> Reply:
        path = "/aas/oauth2/ac" if self.version == 1 else "/aas/oauth2/v2/ac"
        return await self.get(path, values)

    async def token(self, values: Values) -> Reply:
        path = "/aas/oauth2/te" if self.version == 1 else "/aas/oauth2/v3/te"
        return await self.post(path, values)

    async def get(self, path: str, values: Values | None = None) -> Reply:
        async with self.browser.get(
            self.client.address + path, params=values, allow_redirects=False
        ) as response:
            return Reply(response.status, response.headers, await response.read())

    async def post(self, path: str, form: Values) -> Reply:
        async with self.browser.post(
            self.client.address + path, data=form, allow_redirects=False
        ) as response:
            return Reply(response.status, response.headers, await response.read())

    async def log_in(self, values: Values, login: str = "anna", answer: str = "allow") -> Values:
        """Submit the login and consent pages as a user, and return the parameters of the final redirect."""
        response = await self.authorize(values)
        while not response.headers.get("Location", "").startswith(REDIRECT_URI):
            assert response.status == 302, response.raw.decode()
            page = await self.get(response.headers["Location"])
            (name,) = set(re.findall(r'name="request" value="([^"]+)"', page.raw.decode()))
            if "/idp/login" in response.headers["Location"]:
                response = await self.post(
                    "/idp/login", {"request": name, "login": login, "password": "Demo-1"}
                )
            else:
                response = await self.post("/idp/consent", {"request": name, "answer": answer})
        return back(response)

    async def tokens(self, scope: str = SCOPE, login: str = "anna", **overrides: str) -> dict[str, Any]:
        """Perform a complete login and return the token response."""
        callback = await self.log_in(self.authorization_parameters(scope=scope, **overrides), login)
        response = await self.token(self.exchange(callback["code"], scope=scope))
        assert response.status == 200, response.raw.decode()
        tokens: dict[str, Any] = response.json
        return tokens

    async def read(self, path: str, token: str) -> Reply:
        return await self.client.call("GET", path, headers={"Authorization": f"Bearer {token}"})

    def _order(self) -> tuple[str, ...]:
        if self.version == 1:
            return ("scope", "timestamp", "client_id", "state")
        return ("client_id", "scope", "scope_org", "timestamp", "state", "redirect_uri")


def back(response: Reply) -> Values:
    """Return the query parameters of a redirect to the client's redirect URI."""
    assert response.status == 302, response.raw.decode()
    location = urlsplit(response.headers["Location"])
    assert location._replace(query="").geturl() == REDIRECT_URI
    return dict(parse_qsl(location.query))
