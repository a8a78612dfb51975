"""Tests that each ESIA error code is triggered by the corresponding client or user mistake."""

import hashlib
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from datetime import timedelta
from typing import Any

import aiohttp
import pytest

from medmost_stand.auth.credentials import ecdsa_pair
from medmost_stand.gosuslugi.esia.errors import ERRORS
from medmost_stand.gosuslugi.esia.permissions import encode_permissions
from stand.esia_client import REDIRECT_URI, System, back, now, raw, unread, url_safe
from stand.harness import Reply, running_simulator
from support.simulator.orders import CONSENT

ANNA_OID = 1000300000
# The error codes in the ESIA documentation.
DOCUMENTED_CODES = (
    *(
        f"ESIA-0070{number:02d}"
        for number in (2, 3, 4, 5, 6, 7, 8, 9, 11, 12, 13, 14, 15, 19, 23, 38, 39, 40)
    ),
    *(f"ESIA-007{number:03d}" for number in (46, 53, 55, 60, 61, 62, 194)),
    "ESIA-008010",
    *(f"ESIA-0367{number:02d}" for number in (0, 1, 2, 3, 4, 5, 6, 7, 16, 26, 27)),
)
SERVER_ONLY_CODES = {
    "ESIA-007007": "an unexpected error is the server's own",
    "ESIA-007008": "overload and maintenance are the server's own",
    "ESIA-007046": "the simulator has no one-time passwords",
}
Trigger = Callable[[System], Awaitable[str]]
TRIGGERS: dict[str, list[Trigger]] = {}


def triggers(code: str) -> Callable[[Trigger], Trigger]:
    def register(trigger: Trigger) -> Trigger:
        TRIGGERS.setdefault(code, []).append(trigger)
        return trigger

    return register


def error_code(response: Reply) -> str:
    """Return the error code from a redirect, an HTML page, or a token or REST response."""
    if response.status == 302:
        return back(response).get("error_description", "no error").partition(":")[0]
    if response.headers["Content-Type"].startswith("text/html"):
        page = response.raw.decode()
        return "ESIA-" + page.partition("Код ошибки: ESIA-")[2][:6]
    body = response.json
    return str(body.get("code") or body["error_description"].partition(":")[0])


@pytest.fixture
async def system() -> AsyncIterator[System]:
    async with (
        running_simulator(only="gosuslugi") as simulator,
        aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as browser,
    ):
        system = System(simulator["gosuslugi"], browser, ecdsa_pair(), False, 2)
        await system.register()
        yield system


async def authorization_error(system: System, **changed: str) -> str:
    return error_code(await system.authorize(system.authorization_parameters(**changed)))


async def consent_error(system: System, **changed: Any) -> str:
    consent = {name: value for name, value in (CONSENT | changed).items() if value is not None}
    return await authorization_error(system, permissions=encode_permissions([consent]))


async def token_error(system: System, **changed: str) -> str:
    await system.client.call("PUT", "/stand/esia", {"auto_login": "anna"})
    callback = back(await system.authorize(system.authorization_parameters()))
    return error_code(await system.token(system.exchange(callback["code"], **changed)))


@triggers("ESIA-007002")
async def unknown_system(system: System) -> str:
    return await authorization_error(system, client_id="NOBODY")


@triggers("ESIA-007002")
async def system_without_certificate(system: System) -> str:
    await system.register(certificate="")
    return await authorization_error(system)


@triggers("ESIA-007003")
async def wrong_access_type(system: System) -> str:
    return await authorization_error(system, access_type="sometimes")


@triggers("ESIA-007003")
async def repeated_parameter(system: System) -> str:
    pairs = [*system.authorization_parameters().items(), ("scope", "openid")]
    async with system.browser.get(
        system.client.address + "/aas/oauth2/v2/ac", params=pairs, allow_redirects=False
    ) as response:
        return error_code(Reply(response.status, response.headers, await response.read()))


@triggers("ESIA-007003")
async def unreadable_permissions(system: System) -> str:
    return await authorization_error(system, permissions="bm8")


@triggers("ESIA-007003")
async def wrong_token_type(system: System) -> str:
    return await token_error(system, token_type="MAC")


@triggers("ESIA-007004")
async def denied_consent(system: System) -> str:
    callback = await system.log_in(system.authorization_parameters(), answer="refuse")
    return callback["error_description"].partition(":")[0]


@triggers("ESIA-007005")
async def method_not_granted(system: System) -> str:
    await system.register(grants=["client_credentials"])
    return await authorization_error(system)


@triggers("ESIA-007005")
async def refresh_not_granted(system: System) -> str:
    await system.register(grants=["authorization_code"])
    return error_code(await system.token(system.exchange("", grant_type="refresh_token", refresh_token="x")))


@triggers("ESIA-007006")
async def unknown_scope(system: System) -> str:
    return await authorization_error(system, scope="openid everything")


@triggers("ESIA-007006")
async def scope_not_allowed(system: System) -> str:
    await system.register(scopes=["openid", "fullname"])
    return await authorization_error(system, scope="openid snils")


@triggers("ESIA-007006")
async def unknown_organization_scope(system: System) -> str:
    return await authorization_error(system, scope_org="http://esia.gosuslugi.ru/org_all")


@triggers("ESIA-007009")
async def other_response_type(system: System) -> str:
    return await authorization_error(system, response_type="token")


@triggers("ESIA-007011")
async def unknown_code(system: System) -> str:
    return error_code(await system.token(system.exchange("made-up")))


@triggers("ESIA-007011")
async def expired_code(system: System) -> str:
    await system.client.call("PUT", "/stand/esia", {"auto_login": "anna"})
    callback = back(await system.authorize(system.authorization_parameters()))
    await system.client.call("POST", "/stand/clock", {"shift_seconds": 200})
    return error_code(await system.token(system.exchange(callback["code"])))


@triggers("ESIA-007011")
async def code_for_another_redirect_uri(system: System) -> str:
    await system.register(redirect_uris=[REDIRECT_URI, REDIRECT_URI + "/other"])
    return await token_error(system, redirect_uri=REDIRECT_URI + "/other")


@triggers("ESIA-007011")
async def code_of_another_system(system: System) -> str:
    await system.client.call("PUT", "/stand/esia", {"auto_login": "anna"})
    callback = back(await system.authorize(system.authorization_parameters()))
    system.mnemonic = "THIEF"
    await system.register()
    return error_code(await system.token(system.exchange(callback["code"])))


@triggers("ESIA-007012")
async def other_grant_type(system: System) -> str:
    return await token_error(system, grant_type="password")


@triggers("ESIA-007013")
async def no_scope(system: System) -> str:
    return await authorization_error(system, scope="")


@triggers("ESIA-007013")
async def no_scope_for_a_token(system: System) -> str:
    return await token_error(system, scope="")


@triggers("ESIA-007014")
async def no_state(system: System) -> str:
    return await authorization_error(system, state="")


@triggers("ESIA-007014")
async def no_certificate_hash(system: System) -> str:
    params = system.authorization_parameters()
    del params["client_certificate_hash"]
    return error_code(await system.authorize(params))


@triggers("ESIA-007014")
async def no_code(system: System) -> str:
    return error_code(await system.token(system.exchange("")))


@triggers("ESIA-007014")
async def no_client(system: System) -> str:
    return await authorization_error(system, client_id="")


@triggers("ESIA-007015")
async def old_request(system: System) -> str:
    return await authorization_error(system, timestamp=now(-301))


@triggers("ESIA-007015")
async def invalid_timestamp_format(system: System) -> str:
    return await authorization_error(system, timestamp="2026-11-23T10:00:00+03:00")


@triggers("ESIA-007019")
async def consent_never_given(system: System) -> str:
    form = system.exchange("", grant_type="client_credentials", scope=f"prm_chg?oid={ANNA_OID}")
    return error_code(await system.token(form))


@triggers("ESIA-007023")
async def unregistered_redirect_uri(system: System) -> str:
    response = await system.authorize(system.authorization_parameters(redirect_uri="http://evil.example/"))
    assert (response.status, "Location" in response.headers) == (400, False)
    return error_code(response)


@triggers("ESIA-007038")
async def non_form_body(system: System) -> str:
    response = await system.client.call(
        "POST", "/aas/oauth2/v3/te", {"a": 1}, {"Content-Type": "application/json"}
    )
    return error_code(response)


@triggers("ESIA-007039")
async def missing_challenge(system: System) -> str:
    await system.register(pkce=True)
    return await authorization_error(system)


@triggers("ESIA-007039")
async def verifier_without_challenge(system: System) -> str:
    return await token_error(system, code_verifier="v" * 43)


@triggers("ESIA-007040")
async def wrong_verifier(system: System) -> str:
    await system.client.call("PUT", "/stand/esia", {"auto_login": "anna"})
    challenge = url_safe(hashlib.sha256(b"v" * 43).digest())
    callback = back(await system.authorize(system.authorization_parameters(code_challenge=challenge)))
    return error_code(await system.token(system.exchange(callback["code"], code_verifier="w" * 43)))


@triggers("ESIA-007053")
async def signature_of_another_key(system: System) -> str:
    system.pair = ecdsa_pair()
    return await authorization_error(system)


@triggers("ESIA-007053")
async def signature_of_another_text(system: System) -> str:
    return error_code(
        await system.authorize(system.authorization_parameters() | {"state": str(uuid.uuid4())})
    )


@triggers("ESIA-007053")
async def signature_not_in_base64(system: System) -> str:
    return error_code(await system.authorize(system.authorization_parameters() | {"client_secret": "!"}))


@triggers("ESIA-007053")
async def hash_of_the_pem(system: System) -> str:
    system.hash = hashlib.sha256(system.pair[1].encode()).hexdigest()
    return await authorization_error(system)


@triggers("ESIA-007053")
async def expired_certificate(system: System) -> str:
    await system.client.call("POST", "/stand/clock", {"shift_seconds": timedelta(days=366).total_seconds()})
    return await authorization_error(system, timestamp=now(timedelta(days=366).total_seconds()))


@triggers("ESIA-007053")
async def signature_over_the_v1_string(system: System) -> str:
    params = system.authorization_parameters()
    text = "".join(params[name] for name in ("scope", "timestamp", "client_id", "state"))
    return error_code(
        await system.authorize(params | {"client_secret": url_safe(raw(system.pair, text, gost=False))})
    )


@triggers("ESIA-007055")
async def unconfirmed_account(system: System) -> str:
    await system.register(trusted_only=True)
    callback = await system.log_in(system.authorization_parameters(), login="boris")
    return callback["error_description"].partition(":")[0]


@triggers("ESIA-007060")
async def wrong_roles(system: System) -> str:
    return await authorization_error(system, roles="{}")


@triggers("ESIA-007061")
async def wrong_object_type(system: System) -> str:
    return await authorization_error(system, obj_type="X")


@triggers("ESIA-007062")
async def role_the_user_does_not_have(system: System) -> str:
    callback = await system.log_in(system.authorization_parameters(obj_type="L", roles="CHIEF"))
    return callback["error_description"].partition(":")[0]


@triggers("ESIA-007194")
async def another_organization(system: System) -> str:
    scope = "http://esia.gosuslugi.ru/org_ogrn?org_oid=1000"
    callback = await system.log_in(system.authorization_parameters(scope_org=scope))
    return callback["error_description"].partition(":")[0]


@triggers("ESIA-008010")
async def unknown_api_key(system: System) -> str:
    path = f"/esia-rs/api/public/v1/orgs/ext-app/{uuid.uuid4()}/tkn"
    return error_code(await system.get(path, {"signature": "AAAA"}))


@triggers("ESIA-036700")
async def consent_without_a_type(system: System) -> str:
    return await consent_error(system, sysname=None)


@triggers("ESIA-036701")
async def consent_of_an_unknown_type(system: System) -> str:
    return await consent_error(system, sysname="OTHER")


@triggers("ESIA-036702")
async def consent_without_its_scope(system: System) -> str:
    return await consent_error(system, scopes=[{"sysname": "snils"}])


@triggers("ESIA-036703")
async def consent_to_an_unknown_scope(system: System) -> str:
    return await consent_error(system, scopes=[*CONSENT["scopes"], {"sysname": "everything"}])


@triggers("ESIA-036704")
async def consent_to_a_forbidden_scope(system: System) -> str:
    return await consent_error(system, scopes=[*CONSENT["scopes"], {"sysname": "health_ext"}])


@triggers("ESIA-036705")
async def consent_without_an_action(system: System) -> str:
    return await consent_error(system, actions=[])


@triggers("ESIA-036706")
async def consent_to_an_unknown_action(system: System) -> str:
    return await consent_error(system, actions=[{"sysname": "DANCE"}])


@triggers("ESIA-036707")
async def consent_without_a_purpose(system: System) -> str:
    return await consent_error(system, purposes=[])


@triggers("ESIA-036716")
async def consent_for_two_years(system: System) -> str:
    return await consent_error(system, expire=2 * 525600)


@triggers("ESIA-036726")
async def consent_for_an_unknown_purpose(system: System) -> str:
    return await consent_error(system, purposes=[{"sysname": "FUN"}])


@triggers("ESIA-036727")
async def consent_for_two_purposes(system: System) -> str:
    return await consent_error(system, purposes=[{"sysname": "APIPGU"}, {"sysname": "FUN"}])


async def rest_error(system: System, token: str, path: str = f"/rs/prns/{ANNA_OID}") -> str:
    return error_code(await system.read(path, token))


@triggers("ESIA-005011")
async def invalid_token(system: System) -> str:
    return await rest_error(system, "a.b.c")


@triggers("ESIA-005013")
async def expired_token(system: System) -> str:
    tokens = await system.tokens()
    await system.client.call("POST", "/stand/clock", {"shift_seconds": 3601})
    return await rest_error(system, tokens["access_token"])


@triggers("ESIA-005029")
async def section_without_its_scope(system: System) -> str:
    return await rest_error(system, (await system.tokens())["access_token"], f"/rs/prns/{ANNA_OID}/docs")


@triggers("ESIA-005029")
async def data_of_another_user(system: System) -> str:
    return await rest_error(system, (await system.tokens())["access_token"], f"/rs/prns/{ANNA_OID + 1}")


@triggers("ESIA-005029")
async def token_of_a_system(system: System) -> str:
    token = (await system.client.call("POST", "/stand/tokens", {"kind": "valid"})).json["access_token"]
    return await rest_error(system, token)


REST_CODES = {"ESIA-005011", "ESIA-005013", "ESIA-005029"}
CASES = [(code, trigger) for code, functions in TRIGGERS.items() for trigger in functions]


@pytest.mark.parametrize(
    ("code", "provoke"), CASES, ids=[f"{code}-{trigger.__name__}" for code, trigger in CASES]
)
async def test_invalid_request_returns_its_error_code(system: System, code: str, provoke: Trigger) -> None:
    assert await provoke(system) == code


def test_every_documented_code_is_covered() -> None:
    assert set(DOCUMENTED_CODES) == set(ERRORS)
    assert set(TRIGGERS) | set(SERVER_ONLY_CODES) == set(DOCUMENTED_CODES) | REST_CODES
    assert not set(TRIGGERS) & set(SERVER_ONLY_CODES)


@pytest.mark.parametrize("code", SERVER_ONLY_CODES)
async def test_server_errors_can_be_injected(system: System, code: str) -> None:
    await system.client.call("PUT", "/stand/esia", {"trouble": code, "auto_login": "anna"})
    assert await authorization_error(system) == code
    callback = back(await system.authorize(system.authorization_parameters()))
    await system.client.call("PUT", "/stand/esia", {"trouble": code})
    assert error_code(await system.token(system.exchange(callback["code"]))) == code
    assert (await system.token(system.exchange(callback["code"]))).status == 200


async def test_checks_run_in_the_documented_order(system: System) -> None:
    """Start with every parameter invalid, and fix them one at a time to reveal the next error."""
    invalid = {
        "client_id": "NOBODY",
        "state": "",
        "scope": "everything",
        "timestamp": now(-9999),
        "redirect_uri": "http://evil.example/",
    }
    valid = {
        "client_id": "CLINIC",
        "state": "s",
        "scope": "openid",
        "timestamp": now(),
        "redirect_uri": REDIRECT_URI,
    }
    expected = ("ESIA-007002", "ESIA-007014", "ESIA-007006", "ESIA-007015", "ESIA-007023", "ESIA-007053")
    for count, code in enumerate(expected):
        fixed = dict(list(valid.items())[:count])
        params = system.authorization_parameters(**(invalid | fixed)) | {"client_secret": "AAAA"}
        assert error_code(await system.authorize(params)) == code


async def test_error_response_includes_the_state(system: System) -> None:
    params = system.authorization_parameters(scope="everything")
    callback = back(await system.authorize(params))
    assert (callback["error"], callback["state"]) == ("invalid_scope", params["state"])
    form = system.exchange("made-up")
    body = (await system.token(form)).json
    assert (body["error"], body["state"]) == ("invalid_grant", form["state"])


async def test_user_data_is_limited_to_the_granted_scopes(system: System) -> None:
    scope = "openid fullname snils id_doc medical_doc email mobile addresses kid_fullname kid_medical_doc"
    token = (await system.tokens(scope))["access_token"]
    base = f"/rs/prns/{ANNA_OID}"
    person = (await system.read(base + "?embed=(documents.elements-1,contacts.elements)", token)).json
    assert (person["snils"], "birthDate" in person, "inn" in person) == ("112-233-445 95", False, False)
    assert {document["type"] for document in person["documents"]["elements"]} == {"RF_PASSPORT", "MDCL_PLCY"}
    assert person["contacts"]["elements"] == []
    links = (await system.read(base + "/docs", token)).json
    assert links["stateFacts"] == ["hasSize"]
    policy = next(document for document in person["documents"]["elements"] if document["type"] == "MDCL_PLCY")
    assert f"{system.client.address}{base}/docs/{policy['id']}" in links["elements"]
    assert (await system.read(f"{base}/docs/{policy['id']}", token)).json == policy
    assert policy["series"] + policy["number"] == "7700000000000001"
    assert (await system.read(base + "//addrs?embed=(elements)", token)).json["size"] >= 1
    assert (await system.read(base + "/docs/1", token)).status == 404
    assert (await system.read(base + "/kids", token)).json["size"] == 0
    assert unread(token)["scope"].startswith("openid fullname?oid=")
