"""Tests for ID token validation: the signature, issuer, audience, lifetime and nonce.

Each test changes one aspect of a fake provider's responses.
"""

import json
import re
from base64 import urlsafe_b64encode
from collections.abc import AsyncIterator
from contextlib import nullcontext
from typing import Any

import pytest
from aiohttp import web
from joserfc import jwt
from joserfc.jwk import KeySet, OctKey, RSAKey
from structlog.testing import capture_logs
from tools.ports import free_port
from yarl import URL

from medmost.auth.oidc import LoginAttempt, Provider
from medmost.config.settings import CitizenOpenIdSettings, OpenIdSettings
from medmost.crypto.cipher import Cipher
from medmost.domain.errors import MedmostError
from medmost.features.citizens.citizen.gateway_login import GatewayLogin
from medmost.features.citizens.citizen.sessions import CitizenSessions

pytestmark = pytest.mark.slow

NOW = 1_800_000_000
PROVIDER_KEY, UNKNOWN_KEY = (RSAKey.generate_key(2048, {"use": "sig", "kid": "one"}) for _ in range(2))
HMAC_KEY = OctKey.import_key(json.dumps(PROVIDER_KEY.as_dict(private=False)).encode())
ATTEMPT = LoginAttempt(state="s", nonce="n", verifier="v", at=NOW, back="/")


class FakeProvider:
    """An OpenID provider whose responses a test can modify.

    `claims`, `header` and `key` determine the next token. `name` is the issuer in the discovery document.
    """

    def __init__(self, issuer: str) -> None:
        self.issuer = self.name = issuer
        self.claims: dict[str, Any] = {
            "iss": issuer,
            "aud": "medmost",
            "sub": "17",
            "exp": NOW + 60,
            "nonce": "n",
        }
        self.header = {"alg": "RS256", "kid": "one"}
        self.key = PROVIDER_KEY
        self.published_keys = [PROVIDER_KEY]
        self.extra_metadata = dict[str, Any]()
        self.rejection: tuple[int, str] | None = None

    async def discovery(self, _: web.Request) -> web.Response:
        endpoints = {
            name: f"{self.issuer}/{name}" for name in ("authorization_endpoint", "token_endpoint", "jwks_uri")
        }
        return web.json_response({"issuer": self.name, **endpoints, **self.extra_metadata})

    async def keys(self, _: web.Request) -> web.Response:
        return web.json_response(KeySet(self.published_keys).as_dict(private=False))

    async def token(self, _: web.Request) -> web.Response:
        if self.rejection:
            return web.Response(status=self.rejection[0], text=self.rejection[1])
        if self.header["alg"] == "none":
            parts = (
                urlsafe_b64encode(json.dumps(part).encode()).rstrip(b"=")
                for part in (self.header, self.claims)
            )
            return web.json_response({"id_token": b".".join([*parts, b""]).decode()})
        algorithms = [self.header["alg"]]
        return web.json_response(
            {"id_token": jwt.encode(self.header, self.claims, self.key, algorithms=algorithms)}
        )


@pytest.fixture
async def fake_provider() -> AsyncIterator[FakeProvider]:
    port = free_port()
    fake = FakeProvider(f"http://127.0.0.1:{port}")
    app = web.Application()
    app.router.add_get("/.well-known/openid-configuration", fake.discovery)
    app.router.add_get("/jwks_uri", fake.keys)
    app.router.add_post("/token_endpoint", fake.token)
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", port).start()
    yield fake
    await runner.cleanup()


def make_provider(fake: FakeProvider, **options: Any) -> Provider:
    settings = OpenIdSettings(
        issuer=fake.issuer, client_id="medmost", client_secret="", **({"roles": {}} | options)
    )
    return Provider(settings, Cipher(bytes(32)), lambda: NOW, "http://127.0.0.1:1")


async def test_valid_token_is_accepted(fake_provider: FakeProvider) -> None:
    assert (
        await make_provider(fake_provider).fetch_user(ATTEMPT, "code")
    ).subject == f"{fake_provider.issuer} 17"


@pytest.mark.parametrize("rejection", [(401, "Unauthorized"), (400, '{"error": "invalid_client"}')])
async def test_wrong_client_secret_is_named_and_logged_once(fake_provider: FakeProvider, rejection) -> None:
    fake_provider.rejection, provider = rejection, make_provider(fake_provider)
    with capture_logs() as logs:
        for _ in range(3):
            with pytest.raises(MedmostError, match=r"openid\.client_secret"):
                await provider.fetch_user(ATTEMPT, "code")
    assert len(logs) == 1


@pytest.mark.parametrize(
    ("path", "claims", "role"),
    [
        ("realm_access.roles", {"realm_access": {"roles": ["staff"]}}, "operator"),
        ("resource_access.med.most.roles", {"resource_access": {"med.most": {"roles": "staff"}}}, "operator"),
        ("https://example.org/roles", {"https://example.org/roles": ["staff"]}, "operator"),
        ("realm_access.roles", {"realm_access": ["staff"], "roles": ["staff"]}, None),
    ],
)
async def test_role_claim_can_be_a_path(fake_provider: FakeProvider, path, claims, role) -> None:
    fake_provider.claims |= claims
    provider = make_provider(fake_provider, role_claim=path, roles={"staff": "operator"})
    assert (await provider.fetch_user(ATTEMPT, "code")).role == role


async def test_token_without_key_id_is_accepted(fake_provider: FakeProvider) -> None:
    """Two keys can also have the same ID while the provider rotates them."""
    del fake_provider.header["kid"]
    fake_provider.published_keys = [UNKNOWN_KEY, PROVIDER_KEY]
    assert (
        await make_provider(fake_provider).fetch_user(ATTEMPT, "code")
    ).subject == f"{fake_provider.issuer} 17"


async def test_issuer_trailing_slash_is_optional(fake_provider: FakeProvider) -> None:
    fake_provider.name = fake_provider.claims["iss"] = f"{fake_provider.issuer}/"
    assert (
        await make_provider(fake_provider).fetch_user(ATTEMPT, "code")
    ).subject == f"{fake_provider.issuer} 17"


@pytest.mark.parametrize("name", ["authorization_endpoint", "token_endpoint", "jwks_uri"])
async def test_incomplete_discovery_document_is_rejected(fake_provider: FakeProvider, name: str) -> None:
    fake_provider.extra_metadata[name] = None
    with pytest.raises(MedmostError, match="MM-OPENID-DOWN"):
        await make_provider(fake_provider).start_login("/")


@pytest.mark.parametrize(
    ("claims", "header", "key"),
    [
        ({"aud": "another"}, {}, PROVIDER_KEY),
        ({"aud": ["medmost", "another"], "azp": "another"}, {}, PROVIDER_KEY),
        ({"iss": "https://e.example"}, {}, PROVIDER_KEY),
        ({"exp": NOW - 3600}, {}, PROVIDER_KEY),
        ({"nbf": NOW + 3600}, {}, PROVIDER_KEY),
        ({"nonce": "another"}, {}, PROVIDER_KEY),
        ({"nonce": None}, {}, PROVIDER_KEY),  # like an access token, which has no nonce
        ({}, {}, UNKNOWN_KEY),
        # The token embeds its own key.
        ({}, {"jwk": UNKNOWN_KEY.as_dict(private=False)}, UNKNOWN_KEY),
        ({}, {"alg": "HS256"}, HMAC_KEY),  # the public key is used as an HMAC secret
        ({}, {"alg": "none"}, PROVIDER_KEY),
    ],
)
async def test_invalid_token_is_rejected(
    fake_provider: FakeProvider, claims: Any, header: Any, key: Any
) -> None:
    fake_provider.claims |= claims
    fake_provider.header |= header
    fake_provider.key = key
    with pytest.raises(MedmostError, match="MM-OPENID-TOKEN"):
        await make_provider(fake_provider).fetch_user(ATTEMPT, "code")


@pytest.mark.parametrize(
    ("rejection", "cause"),
    [
        ((502, "<h1>Bad Gateway</h1>"), "HTTP 502"),
        ((400, '{"error": "invalid_grant"}'), "invalid_grant"),
        ((400, '{"error": "Иванова"}'), "HTTP 400"),
    ],
)
async def test_failed_exchange_names_the_status_or_code(
    fake_provider: FakeProvider, rejection, cause
) -> None:
    fake_provider.rejection = rejection
    with pytest.raises(MedmostError) as caught:
        await make_provider(fake_provider).fetch_user(ATTEMPT, "code")
    assert cause in getattr(caught.value, "reason", caught.value.en)


@pytest.mark.parametrize(
    ("endpoint", "parameters"),
    [("", ["prompt=login", "max_age=90"]), ("https://sso.example/out", ["max_age=90"])],
)
async def test_sign_in_after_a_logout_rejects_the_old_session(
    fake_provider: FakeProvider, endpoint, parameters
):
    fake_provider.extra_metadata["end_session_endpoint"] = endpoint
    provider = make_provider(fake_provider)
    assert await provider.logout() == (endpoint and f"{endpoint}?client_id=medmost", NOW)
    for logged_out_at, expected in ((None, []), (NOW - 90, parameters)):
        _, url = await provider.start_login("/", logged_out_at=logged_out_at)
        assert re.findall(r"(?:prompt|max_age)=\w+", url) == expected


@pytest.mark.parametrize(
    ("claims", "is_accepted"),
    [
        ({"auth_time": NOW - 161}, False),
        ({"auth_time": NOW - 161, "iat": NOW}, False),
        ({"auth_time": NOW - 160}, True),
        ({"auth_time": NOW - 200, "iat": NOW - 200}, True),  # the provider's clock is slow
        ({}, True),
    ],
)
async def test_sign_in_must_follow_the_logout(fake_provider: FakeProvider, claims, is_accepted) -> None:
    provider = make_provider(fake_provider)
    cookie, url = await provider.start_login("/", logged_out_at=NOW - 100)
    attempt = provider.read_attempt(cookie, URL(url).query["state"])
    fake_provider.claims |= claims | {"nonce": attempt.nonce}
    with nullcontext() if is_accepted else pytest.raises(MedmostError, match="MM-OPENID-LOGOUT"):
        await provider.fetch_user(attempt, "code")


async def test_citizens_sign_in_must_follow_the_logout(fake_provider: FakeProvider) -> None:
    fake_provider.extra_metadata["userinfo_endpoint"] = f"{fake_provider.issuer}/userinfo"
    settings = CitizenOpenIdSettings(issuer=fake_provider.issuer, client_id="medmost", esia_only=True)
    gateway = GatewayLogin(settings, lambda: NOW)
    _, session = CitizenSessions().start(None, "en", NOW)
    session.logged_out_at = NOW
    query = URL(await gateway.address(session, "http://127.0.0.1:1", has_returned=True)).query
    assert query["max_age"] == "60"
    fake_provider.claims |= {"nonce": query["nonce"], "auth_time": NOW - 61}
    with pytest.raises(MedmostError, match=r"MM-OPENID-LOGOUT"):
        await gateway.account(session, "code", "http://127.0.0.1:1")


@pytest.mark.parametrize(
    ("name", "value", "names_clock"),
    [
        ("iat", NOW + 300, True),
        ("nbf", NOW + 300, True),
        ("exp", NOW - 300, True),
        ("aud", "another", False),
        ("azp", "another", False),
        ("nonce", None, False),
    ],
)
async def test_invalid_claim_is_named(fake_provider: FakeProvider, name, value, names_clock) -> None:
    fake_provider.claims[name] = value
    with capture_logs() as logs, pytest.raises(MedmostError) as caught:
        await make_provider(fake_provider).fetch_user(ATTEMPT, "code")
    reason = caught.value.reason
    assert (f"claim {name}" in reason, "clock" in reason, "another" in reason) == (True, names_clock, False)
    assert [entry["why"] for entry in logs] == [reason]


async def test_discovery_issuer_mismatch_is_rejected(fake_provider: FakeProvider) -> None:
    fake_provider.name = "https://e.example"
    with pytest.raises(MedmostError, match="MM-OPENID-DOWN"):
        await make_provider(fake_provider).start_login("/")


@pytest.mark.parametrize(
    ("claims", "expected"),
    [
        ({}, False),
        ({"amr": ["pwd"]}, False),
        ({"amr": ["pwd", "mfa"]}, True),
        ({"amr": "mfa"}, True),
        ({"acr": "mfa"}, True),
    ],
)
async def test_second_factor_is_read_from_claims(
    fake_provider: FakeProvider, claims: Any, expected: bool
) -> None:
    fake_provider.claims |= claims
    assert (await make_provider(fake_provider).fetch_user(ATTEMPT, "code")).has_code == expected


@pytest.mark.parametrize(
    ("claims", "at"),
    [({}, None), ({"auth_time": 1_700_000_000}, 1_700_000_000.0), ({"auth_time": "now"}, None)],
)
async def test_authentication_time_is_read_from_claims(
    fake_provider: FakeProvider, claims: Any, at: float | None
) -> None:
    fake_provider.claims |= claims
    assert (await make_provider(fake_provider).fetch_user(ATTEMPT, "code")).proved_at == at
