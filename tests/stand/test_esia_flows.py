"""Tests for citizen login with both versions of the ESIA protocol, signed with the openssl command."""

import base64
import hashlib
import os
from collections.abc import AsyncIterator
from functools import cache
from typing import Any, Literal

import aiohttp
import pytest

from medmost_stand.auth.credentials import ecdsa_pair, gost_pair
from stand.esia_client import REDIRECT_URI, SCOPE, System, back, cms, now, raw, rsa_pair, unread, url_safe
from stand.harness import running_simulator

ANNA_OID = 1000300000
Kind = Literal["gost", "ecdsa"]


@cache
def gost() -> tuple[str, str]:
    pair = gost_pair()
    if pair is None:
        if os.environ.get("MEDMOST_REQUIRE_SERVICES") == "1":
            pytest.fail("OpenSSL's GOST engine is required here and absent")
        pytest.skip("OpenSSL has no GOST engine on this machine")
    return pair


async def systems(version: Literal[1, 2], kind: Kind) -> AsyncIterator[System]:
    pair = gost() if kind == "gost" else ecdsa_pair()
    async with (
        running_simulator(only="gosuslugi") as simulator,
        aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as browser,
    ):
        system = System(simulator["gosuslugi"], browser, pair, kind == "gost", version)
        await system.register()
        yield system


@pytest.fixture(
    params=[(1, "gost"), (2, "gost"), (1, "ecdsa"), (2, "ecdsa")], ids=lambda p: f"v{p[0]}-{p[1]}"
)
async def system(request: pytest.FixtureRequest) -> AsyncIterator[System]:
    version, kind = request.param
    async for client in systems(version, kind):
        yield client


@pytest.fixture
async def first() -> AsyncIterator[System]:
    async for client in systems(1, "gost"):
        yield client


@pytest.fixture
async def second() -> AsyncIterator[System]:
    async for client in systems(2, "gost"):
        yield client


@pytest.mark.gost
async def test_login_issues_tokens(system: System) -> None:
    params = system.authorization_parameters()
    callback = await system.log_in(params)
    assert callback["state"] == params["state"]
    form = system.exchange(callback["code"])
    response = await system.token(form)
    assert response.status == 200
    tokens = response.json
    assert (tokens["state"], tokens["token_type"], tokens["expires_in"]) == (form["state"], "Bearer", 3600)
    access = unread(tokens["access_token"])
    identity = unread(tokens["id_token"])
    assert access["scope"] == f"openid fullname?oid={ANNA_OID}"
    assert (access["urn:esia:sbj_id"], access["client_id"]) == (ANNA_OID, "CLINIC")
    assert access["exp"] - access["nbf"] == 3600
    assert (identity["aud"], identity["urn:esia:sbj"]["urn:esia:sbj:oid"]) == ("CLINIC", ANNA_OID)
    assert identity["urn:esia:sbj"]["urn:esia:sbj:is_tru"] is True
    person = (await system.read(f"/rs/prns/{ANNA_OID}", tokens["access_token"])).json
    assert (person["lastName"], person["trusted"], len(person["eTag"])) == ("Мостова", True, 40)
    reused = await system.token(system.exchange(callback["code"]))
    assert (reused.status, reused.json["error"]) == (400, "invalid_grant")
    assert reused.json["error_description"].startswith("ESIA-007011")


@pytest.mark.gost
async def test_refresh_token_is_valid_only_once(system: System) -> None:
    tokens = await system.tokens()
    form = {"grant_type": "refresh_token", "refresh_token": tokens["refresh_token"]}
    refresh = system.exchange("", **form)
    response = await system.token(refresh)
    assert response.status == 200
    assert response.json["refresh_token"] != tokens["refresh_token"]
    assert unread(response.json["access_token"])["urn:esia:sbj_id"] == ANNA_OID
    reused = await system.token(system.exchange("", **form))
    assert reused.json["error_description"].startswith("ESIA-007011")


@pytest.mark.gost
async def test_alternative_signing_string_for_refresh_is_accepted(second: System) -> None:
    tokens = await second.tokens()
    values = {
        "client_id": second.mnemonic,
        "scope": SCOPE,
        "timestamp": now(),
        "state": "11111111-1111-4111-8111-111111111111",
        "refresh_token": tokens["refresh_token"],
        "grant_type": "refresh_token",
        "token_type": "Bearer",
    }
    form = second.signed(values, "client_id", "scope", "timestamp", "state", "refresh_token")
    rejected = await second.token({**form, "client_certificate_hash": "0" * 64})
    assert rejected.json["error_description"].startswith("ESIA-007053")
    del form["client_certificate_hash"]  # clients that sign this way omit the hash
    assert (await second.token(form)).status == 200


@pytest.mark.gost
async def test_online_access_has_no_refresh_token(second: System) -> None:
    assert "refresh_token" not in await second.tokens(access_type="online")


@pytest.mark.gost
async def test_second_login_prompts_only_for_new_scopes(second: System) -> None:
    await second.tokens()
    assert "code" in back(await second.authorize(second.authorization_parameters()))
    wider = await second.authorize(second.authorization_parameters(scope="openid fullname email"))
    assert "/idp/consent" in wider.headers["Location"]


@pytest.mark.gost
async def test_denied_consent_returns_no_code(second: System) -> None:
    callback = await second.log_in(second.authorization_parameters(), answer="refuse")
    assert callback["error"] == "access_denied"
    assert callback["error_description"].startswith("ESIA-007004")


@pytest.mark.gost
async def test_wrong_password_stays_on_the_login_page(second: System) -> None:
    response = await second.authorize(second.authorization_parameters())
    name = response.headers["Location"].partition("request=")[2]
    rejected = await second.post("/idp/login", {"request": name, "login": "anna", "password": "no"})
    assert (rejected.status, "Неверный логин или пароль" in rejected.raw.decode()) == (401, True)


@pytest.mark.gost
async def test_another_browser_cannot_complete_the_login(second: System) -> None:
    response = await second.authorize(second.authorization_parameters())
    name = response.headers["Location"].partition("request=")[2]
    form = {"request": name, "login": "anna", "password": "Demo-1"}
    async with second.client.session.post(second.client.address + "/idp/login", data=form) as other:
        assert (other.status, "устарел" in await other.text()) == (400, True)


@pytest.mark.gost
async def test_pkce_binds_the_code(second: System) -> None:
    verifier = "v" * 50
    digest = hashlib.sha256(verifier.encode()).digest()
    challenge = {"code_challenge": url_safe(digest), "code_challenge_method": "S256"}
    callback = await second.log_in(second.authorization_parameters(**challenge))
    assert (await second.token(second.exchange(callback["code"], code_verifier=verifier))).status == 200
    callback = await second.log_in(second.authorization_parameters(**challenge))
    rejected = await second.token(second.exchange(callback["code"], code_verifier="w" * 50))
    assert rejected.json["error_description"].startswith("ESIA-007040")


@pytest.mark.gost
async def test_logout_redirects_only_to_a_registered_uri(second: System) -> None:
    await second.tokens()
    response = await second.get(
        "/idp/ext/Logout", {"client_id": second.mnemonic, "redirect_url": REDIRECT_URI}
    )
    assert (response.status, response.headers["Location"]) == (302, REDIRECT_URI)
    assert "/idp/login" in (await second.authorize(second.authorization_parameters())).headers["Location"]
    unregistered = await second.get(
        "/idp/ext/Logout", {"client_id": "CLINIC", "redirect_url": "http://evil.example/"}
    )
    assert (unregistered.status, "Location" in unregistered.headers) == (200, False)


@pytest.mark.gost
async def test_prm_chg_token_has_the_consented_scopes(second: System) -> None:
    await second.tokens(scope="openid fullname email")
    form = second.exchange("", grant_type="client_credentials", scope=f"prm_chg?oid={ANNA_OID}")
    token = (await second.token(form)).json["access_token"]
    assert unread(token)["scope"] == f"openid fullname?oid={ANNA_OID} email?oid={ANNA_OID}"


@pytest.mark.gost
async def test_withdrawn_consent_revokes_its_tokens(second: System) -> None:
    tokens = await second.tokens()
    page = (await second.get("/settings/third-party/agreements/acting")).raw.decode()
    assert "Клиника" in page
    csrf_token = page.partition('name="mark" value="')[2].partition('"')[0]
    await second.post("/settings/third-party/agreements/acting", {"mark": "x", "client": "CLINIC"})
    assert "Клиника" in (await second.get("/settings/third-party/agreements/acting")).raw.decode()
    await second.post("/settings/third-party/agreements/acting", {"mark": csrf_token, "client": "CLINIC"})
    form = second.exchange("", grant_type="client_credentials", scope=f"prm_chg?oid={ANNA_OID}")
    assert (await second.token(form)).json["error_description"].startswith("ESIA-007019")
    refresh = second.exchange("", grant_type="refresh_token", refresh_token=tokens["refresh_token"])
    assert (await second.token(refresh)).json["error_description"].startswith("ESIA-007011")


@pytest.mark.gost
@pytest.mark.parametrize("options", [(), ("-nodetach",), ("-cades",), ("-stream",), ("-noattr",)])
async def test_every_cms_form_is_accepted(first: System, options: tuple[str, ...]) -> None:
    params = first.authorization_parameters()
    text = "".join(params[name] for name in ("scope", "timestamp", "client_id", "state"))
    params["client_secret"] = url_safe(cms(first.pair, text, *options, gost=True))
    assert "/idp/login" in (await first.authorize(params)).headers["Location"]
    params["client_secret"] = url_safe(cms(first.pair, text + "x", *options, gost=True))
    assert back(await first.authorize(params))["error_description"].startswith("ESIA-007053")


@pytest.mark.gost
async def test_every_base64_variant_is_accepted(second: System) -> None:
    params = second.authorization_parameters()
    text = "".join(
        params.get(name, "") for name in ("client_id", "scope", "timestamp", "state", "redirect_uri")
    )
    signature = raw(second.pair, text, gost=True)
    plain = base64.b64encode(signature).decode()
    safe = base64.urlsafe_b64encode(signature).decode()
    for variant in (plain, safe, safe.rstrip("="), safe.removesuffix("="), plain.replace("+", " ")):
        response = await second.authorize(params | {"client_secret": variant})
        assert "/idp/login" in response.headers["Location"]
    for hashed in (params["client_certificate_hash"].upper(), params["client_certificate_hash"].lower()):
        response = await second.authorize(params | {"client_certificate_hash": hashed})
        assert "/idp/login" in response.headers["Location"]
    reversed_bytes = await second.authorize(params | {"client_secret": url_safe(signature[::-1])})
    assert back(reversed_bytes)["error_description"].startswith("ESIA-007053")


@pytest.mark.gost
async def test_gost_tokens_have_a_gost_signature(second: System) -> None:
    await second.register(algorithm="GOST3410_2012_256")
    tokens = await second.tokens()
    for name in ("access_token", "id_token"):
        head, _, signature = tokens[name].split(".")
        assert b'"alg":"GOST3410_2012_256"' in base64.urlsafe_b64decode(head + "=" * (-len(head) % 4))
        assert len(base64.urlsafe_b64decode(signature + "==")) == 64
    assert (await second.read(f"/rs/prns/{ANNA_OID}", tokens["access_token"])).status == 200
    tampered = tokens["access_token"].rpartition(".")[0] + "." + tokens["id_token"].rpartition(".")[2]
    assert (await second.read(f"/rs/prns/{ANNA_OID}", tampered)).json["code"] == "ESIA-005011"


async def test_rsa_requires_the_legacy_setting() -> None:
    async with (
        running_simulator(only="gosuslugi") as simulator,
        aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as browser,
    ):
        system = System(simulator["gosuslugi"], browser, rsa_pair(), False, 1)
        await system.register()
        assert back(await system.authorize(system.authorization_parameters()))[
            "error_description"
        ].startswith("ESIA-007053")
        await system.client.call("PUT", "/stand/esia", {"legacy_rsa": True})
        assert "id_token" in await system.tokens()


async def test_automatic_login_skips_the_pages() -> None:
    async for system in systems(2, "ecdsa"):
        await system.client.call("PUT", "/stand/esia", {"auto_login": "boris"})
        callback = back(await system.authorize(system.authorization_parameters()))
        tokens: Any = (await system.token(system.exchange(callback["code"]))).json
        subject = unread(tokens["id_token"])["urn:esia:sbj"]
        assert (subject["urn:esia:sbj:oid"], "urn:esia:sbj:is_tru" in subject) == (ANNA_OID + 1, False)


async def test_tokens_survive_a_restart(tmp_path: Any) -> None:
    for run in range(2):
        async with (
            running_simulator(only="gosuslugi", state=tmp_path) as simulator,
            aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as browser,
        ):
            if run == 0:
                system = System(simulator["gosuslugi"], browser, ecdsa_pair(), False, 2)
                await system.register()
                tokens = await system.tokens()
                continue
            system.client = simulator["gosuslugi"]
            system.browser = browser
            assert (await system.read(f"/rs/prns/{ANNA_OID}", tokens["access_token"])).status == 200
            form = {"grant_type": "refresh_token", "refresh_token": tokens["refresh_token"]}
            assert (await system.token(system.exchange("", **form))).status == 200
