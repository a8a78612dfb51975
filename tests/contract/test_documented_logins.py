"""Every login in the manual works if it is written in the configuration files as the manual shows.

ЕСИА is covered by every end-to-end test, and OpenID by `e2e/security/test_openid.py`.
"""

import json
import re
import ssl
from functools import cache
from pathlib import Path
from typing import get_args, get_type_hints

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from aiosmtpd.smtp import AuthResult
from joserfc import jwt
from joserfc.jwk import ECKey, RSAKey
from tools import certificates

from contract.system_harness import MemoryVault
from medmost.config.secret_reload import with_reloaded_secrets
from medmost.config.system_files import systems_of
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.systems.adapter.definition.language import Login
from medmost.systems.clock import MachineClock
from medmost.systems.connect import connect_emias
from support.config_files import load_with
from support.console.server import console_env
from support.e2e.smtp_server import MailHandler, mail_server
from support.paths import ROOT

pytestmark = pytest.mark.slow

SMART = "{by: smart, key_id: KID, form: {scope: system/*.cruds}}"
BASIC = "Basic bWVkbW9zdDpzM2NyZXQ="
SESSION = "{by: session, at: /token, "
# The login, what the token request must contain, and the header of the next request.
LOGINS = [
    ("{by: none}", {}, ("Authorization", None)),
    ("{by: basic}", {}, ("Authorization", BASIC)),
    ("{by: fixed token}", {}, ("Authorization", "Bearer s3cret")),
    ("{by: fixed token, scheme: Token}", {}, ("Authorization", "Token s3cret")),
    ("{by: fixed token, header: X-Key}", {}, ("X-Key", "s3cret")),
    (
        "{by: client credentials, at: /token}",
        {"client_id": "medmost", "client_secret": "s3cret"},
        ("Authorization", "Bearer granted"),
    ),
    (
        SESSION + 'body: {password: "{client_secret}"}, token: access_token, header: X-Session}',
        {"password": "s3cret"},
        ("X-Session", "granted"),
    ),
    (
        SESSION + 'form: {password: "{client_secret}"}, cookie: sid}',
        {"password": "s3cret"},
        ("Cookie", "sid=granted"),
    ),
    (
        SESSION + 'headers: {Authorization: "Basic {basic}"}, token: header X-Session, header: X-Session}',
        {"Authorization": BASIC},
        ("X-Session", "granted"),
    ),
]
MAIL_URLS = sorted(
    {
        url
        for page in (ROOT / "docs").glob("??/*.md")
        for url in re.findall(r"`(mailtos://[^`]+\{to\})`", page.read_text(encoding="utf-8"))
    }
)


async def log_in(folder: Path, login: str, secret: str) -> tuple[dict, dict]:
    """Return the fields of the token request and the headers of the next one, both sent with mutual TLS."""
    token_request = {}
    headers = {}

    async def serve(request: web.BaseRequest) -> web.Response:
        if request.path != "/token":
            headers.update(request.headers)
            return web.json_response({"resourceType": "Bundle", "type": "searchset"})
        body = await (request.json() if request.content_type == "application/json" else request.post())
        token_request.update({**request.headers, **body, "url": str(request.url)})
        granted = {"Set-Cookie": "sid=granted", "X-Session": "granted"}
        return web.json_response({"access_token": "granted"}, headers=granted)

    files = certificates.make(folder)
    context = certificates.trusting(files["ca"], ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(files["both"])
    context.verify_mode = ssl.CERT_REQUIRED
    (folder / "systems").mkdir()
    (folder / "systems" / "fhir-r4.yaml").write_text(f"extends: fhir-r4\nlogin: {login}\n")
    server = RawTestServer(serve)
    await server.start_server(ssl=context)
    async with server:
        table = f"""
            system = "fhir-r4"
            base_url = "https://127.0.0.1:{server.port}/fhir"
            token_url = "https://localhost:{server.port}/token"
            collections = {{policy = "Patient"}}
            client_id = "medmost"
            client_secret = "file:secrets/clinic"
            ca = "file:ca.pem"
            client_certificate = "file:certificate.pem"
            client_key = "file:key.pem"
        """
        config = load_with(folder, emias=table, clinic=secret)
        assert with_reloaded_secrets(config, {}) == (config, {})
        file = systems_of(config)[Side.EMIAS]
        system = connect_emias(config.systems.emias, MemoryVault(), MachineClock(), system=file)
        health = await system.probe()
        await system.close()
    assert health.trouble is None
    return token_request, headers


@cache
def private_key(algorithm: str) -> RSAKey | ECKey:
    return RSAKey.generate_key(2048) if algorithm == "RS384" else ECKey.generate_key("P-384")


def test_every_login_is_covered() -> None:
    covered = {re.findall(r"by: ([a-z ]+)", login)[0] for login, *_ in LOGINS}
    assert covered | {"smart", "esia"} == set(get_args(get_type_hints(Login)["by"]))
    assert {"mode=ssl" in url for url in MAIL_URLS} == {True, False}


@pytest.mark.parametrize(("login", "credentials", "header"), LOGINS)
async def test_system_login(tmp_path: Path, login: str, credentials: dict, header: tuple) -> None:
    token_request, headers = await log_in(tmp_path, login, "s3cret")
    assert credentials.items() <= token_request.items()
    assert headers.get(header[0]) == header[1]


@pytest.mark.parametrize("algorithm", ["RS384", "ES384"])
@pytest.mark.parametrize("form", ["PEM", "JWK"])
async def test_smart_key_can_have_several_lines(tmp_path: Path, algorithm: str, form: str) -> None:
    key = private_key(algorithm)
    texts = {"PEM": key.as_pem(private=True).decode(), "JWK": json.dumps(key.as_dict(private=True), indent=2)}
    token_request, headers = await log_in(tmp_path, SMART, texts[form])
    assertion = jwt.decode(token_request["client_assertion"], key, algorithms=[algorithm])
    assert (assertion.claims["aud"], headers["Authorization"]) == (token_request["url"], "Bearer granted")


async def test_other_logins_do_not_send_a_private_key(tmp_path: Path) -> None:
    with pytest.raises(Fatal, match="only the `smart` login"):
        await log_in(tmp_path, "{by: basic}", private_key("ES384").as_pem(private=True).decode())


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
@pytest.mark.parametrize("url", MAIL_URLS)
async def test_mail_is_sent_from_the_login(tmp_path: Path, url: str) -> None:
    logins = []

    def authenticate(_server, _session, _envelope, _mechanism, data):
        logins.append(tuple(data))
        return AuthResult(success=True)

    inbox = MailHandler()
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(certificates.make(tmp_path)["both"])
    tls = {"ssl_context" if "mode=ssl" in url else "tls_context": context}
    settings = """
        [notices]
        mail = "file:secrets/mail"
        ca = "file:ca.pem"
        [[contacts.people]]
        name = "duty"
        mail = "duty@example.ru"
    """
    with mail_server(inbox, authenticator=authenticate, auth_require_tls=False, **tls) as port:
        local_url = re.sub(r"@[^@?]+\?", f"@127.0.0.1:{port}?", url)
        config = load_with(tmp_path, main=settings, mail=local_url)
        async with console_env(tmp_path, contacts=config.contacts, notices=config.notices) as env:
            await env.operate("notices.test")
    assert logins == [(b"bot@example.ru", b"password")]
    assert [message["From"].addresses[0].addr_spec for message in inbox.messages] == ["bot@example.ru"]
