"""Which answers of an OpenID provider are believed: its own, for us, for now.

The provider here lies in one thing.
"""

from __future__ import annotations

import json
from base64 import urlsafe_b64encode
from collections.abc import AsyncIterator
from typing import Any

import pytest
from aiohttp import web
from joserfc import jwt
from joserfc.jwk import KeySet, OctKey, RSAKey

from medmost.auth.oidc import LoginAttempt, Provider
from medmost.config.settings import OpenId
from medmost.crypto.cipher import Cipher
from medmost.domain.errors import MedmostError
from support.ports import free_port

NOW = 1_800_000_000
OWN, STRANGE = (RSAKey.generate_key(2048, {"use": "sig", "kid": "one"}) for _ in range(2))
SHARED = OctKey.import_key(json.dumps(OWN.as_dict(private=False)).encode())
ATTEMPT = LoginAttempt(state="s", nonce="n", verifier="v", at=NOW, back="/")


class Liar:
    """`claims`, `header` and `key` of its next token; `name`: as whom it describes itself."""

    def __init__(self, issuer: str) -> None:
        self.issuer = self.name = issuer
        self.claims: dict[str, Any] = {
            "iss": issuer,
            "aud": "medmost",
            "sub": "17",
            "exp": NOW + 60,
            "nonce": "n",
        }
        self.header, self.key = {"alg": "RS256", "kid": "one"}, OWN
        self.published, self.more = [OWN], dict[str, Any]()

    async def described(self, _: web.Request) -> web.Response:
        places = {
            name: f"{self.issuer}/{name}" for name in ("authorization_endpoint", "token_endpoint", "jwks_uri")
        }
        return web.json_response({"issuer": self.name, **places, **self.more})

    async def keys(self, _: web.Request) -> web.Response:
        return web.json_response(KeySet(self.published).as_dict(private=False))

    async def token(self, _: web.Request) -> web.Response:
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
async def liar() -> AsyncIterator[Liar]:
    port = free_port()
    made, app = Liar(f"http://127.0.0.1:{port}"), web.Application()
    app.router.add_get("/.well-known/openid-configuration", made.described)
    app.router.add_get("/jwks_uri", made.keys)
    app.router.add_post("/token_endpoint", made.token)
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", port).start()
    yield made
    await runner.cleanup()


def provider(liar: Liar) -> Provider:
    ours = OpenId(issuer=liar.issuer, client_id="medmost", client_secret="", roles={})
    return Provider(ours, Cipher(bytes(32)), lambda: NOW, "http://127.0.0.1:1")


async def test_right_token_is_believed(liar: Liar) -> None:
    assert (await provider(liar).person(ATTEMPT, "code")).subject == f"{liar.issuer} 17"


async def test_token_need_not_name_its_key(liar: Liar) -> None:
    """Two keys may also have one name while the provider changes them."""
    del liar.header["kid"]
    liar.published = [STRANGE, OWN]
    assert (await provider(liar).person(ATTEMPT, "code")).subject == f"{liar.issuer} 17"


async def test_issuer_may_be_typed_with_or_without_a_slash(liar: Liar) -> None:
    liar.name = liar.claims["iss"] = f"{liar.issuer}/"
    assert (await provider(liar).person(ATTEMPT, "code")).subject == f"{liar.issuer} 17"


@pytest.mark.parametrize("name", ["authorization_endpoint", "token_endpoint", "jwks_uri"])
async def test_provider_that_does_not_describe_itself_is_told(liar: Liar, name: str) -> None:
    liar.more[name] = None
    with pytest.raises(MedmostError, match="MM-OPENID-DOWN"):
        await provider(liar).begin("/")


@pytest.mark.parametrize(
    ("claims", "header", "key"),
    [
        ({"aud": "another"}, {}, OWN),
        ({"aud": ["medmost", "another"], "azp": "another"}, {}, OWN),
        ({"iss": "https://e.example"}, {}, OWN),
        ({"exp": NOW - 3600}, {}, OWN),
        ({"nbf": NOW + 3600}, {}, OWN),
        ({"nonce": "another"}, {}, OWN),
        ({"nonce": None}, {}, OWN),  # as an access token, which has none
        ({}, {}, STRANGE),
        ({}, {"jwk": STRANGE.as_dict(private=False)}, STRANGE),  # it brings its own key along
        ({}, {"alg": "HS256"}, SHARED),  # the public key taken for a shared secret
        ({}, {"alg": "none"}, OWN),
    ],
)
async def test_token_that_is_not_ours_is_refused(liar: Liar, claims: Any, header: Any, key: Any) -> None:
    liar.claims |= claims
    liar.header |= header
    liar.key = key
    with pytest.raises(MedmostError, match="MM-OPENID-TOKEN"):
        await provider(liar).person(ATTEMPT, "code")


async def test_provider_under_another_name_is_refused(liar: Liar) -> None:
    liar.name = "https://e.example"
    with pytest.raises(MedmostError, match="MM-OPENID-DOWN"):
        await provider(liar).begin("/")


@pytest.mark.parametrize(
    ("claims", "asked"),
    [
        ({}, False),
        ({"amr": ["pwd"]}, False),
        ({"amr": ["pwd", "mfa"]}, True),
        ({"amr": "mfa"}, True),
        ({"acr": "mfa"}, True),
    ],
)
async def test_second_factor_is_what_the_token_says(liar: Liar, claims: Any, asked: bool) -> None:
    liar.claims |= claims
    assert (await provider(liar).person(ATTEMPT, "code")).has_code == asked


@pytest.mark.parametrize(
    ("claims", "at"),
    [({}, None), ({"auth_time": 1_700_000_000}, 1_700_000_000.0), ({"auth_time": "now"}, None)],
)
async def test_time_of_the_last_proof_is_what_the_token_says(
    liar: Liar, claims: Any, at: float | None
) -> None:
    liar.claims |= claims
    assert (await provider(liar).person(ATTEMPT, "code")).proved_at == at
