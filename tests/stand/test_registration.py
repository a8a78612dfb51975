"""Tests for client registration. Empty systems reject every client, and registrations are persistent."""

import os
from collections.abc import AsyncIterator
from html import unescape
from pathlib import Path
from typing import Any

import pytest

from medmost_stand.auth.openssl import has_gost
from medmost_stand.main import settings_of
from stand.harness import Client, Reply, running_simulator
from stand.http_browser import Visitor, new_session
from stand.registration import INN, OGRN, ORGANIZATION, Applicant, basic

GOSUSLUGI_API = "/api/partners/v1"
EMIAS_API = "/api/integration/v1/points"
ANNA = basic("anna", "Demo-1")
BORIS = basic("boris", "Demo-1")
ADMIN = basic("integrator", "Demo-1")
CLERK = basic("registrar", "Demo-1")
POINT = {"name": "Обмен", "organization": ORGANIZATION}
HOOK = {"url": "http://127.0.0.1:9/hooks/emias", "secret": "whsec_" + "QUJD" * 8}


@pytest.fixture
async def gosuslugi() -> AsyncIterator[Client]:
    async with running_simulator(only="gosuslugi", empty=True) as simulator:
        yield simulator["gosuslugi"]


@pytest.fixture
async def emias() -> AsyncIterator[Client]:
    async with running_simulator(only="emias", empty=True) as simulator:
        yield simulator["emias"]


@pytest.fixture(params=["gost", "ecdsa"])
def applicant(request: pytest.FixtureRequest, tmp_path: Path) -> Applicant:
    if request.param == "gost" and not has_gost():
        if os.environ.get("MEDMOST_REQUIRE_SERVICES") == "1":
            pytest.fail("OpenSSL's GOST engine is required here and absent")
        pytest.skip("OpenSSL has no GOST engine on this machine")
    return Applicant(tmp_path, gost=request.param == "gost")


async def register_system(client: Client, applicant: Applicant) -> tuple[str, str]:
    """Register an organization and its system, and return the certificate and the API key."""
    assert (await client.call("PUT", f"{GOSUSLUGI_API}/organization", ORGANIZATION, ANNA)).status == 200
    issued = await client.call(
        "POST", f"{GOSUSLUGI_API}/certificates", {"request": applicant.request()}, ANNA
    )
    assert issued.status == 201, issued.raw.decode()
    system = {"name": "Обмен", "certificate": issued.json["certificate"], "scopes": ["openid"]}
    assert (await client.call("PUT", f"{GOSUSLUGI_API}/systems/OUR_MIS", system, ANNA)).status == 201
    created = await client.call("POST", f"{GOSUSLUGI_API}/systems/OUR_MIS/api-keys", {}, ANNA)
    return str(issued.json["certificate"]), str(created.json["api_key"])


async def token(client: Client, applicant: Applicant, certificate: str, key: str) -> Reply:
    path = f"/esia-rs/api/public/v1/orgs/ext-app/{key}/tkn"
    return await client.call("GET", path, headers={}, signature=applicant.sign(key, certificate))


@pytest.mark.gost
async def test_registered_system_gets_its_token(gosuslugi: Client, applicant: Applicant) -> None:
    certificate, key = await register_system(gosuslugi, applicant)
    granted = await token(gosuslugi, applicant, certificate, key)
    assert granted.status == 200, granted.raw.decode()
    headers = {"Authorization": "Bearer " + granted.json["accessTkn"]}
    assert (await gosuslugi.call("GET", "/api/exchange/v1/policies", headers=headers)).status == 200
    registration = (await gosuslugi.call("GET", f"{GOSUSLUGI_API}/registration", headers=ANNA)).json
    assert registration["organization"] == ORGANIZATION
    assert [system["missing"] for system in registration["systems"]] == [[]]
    assert key not in str(registration)
    key_id = registration["systems"][0]["api_keys"][0]["id"]
    assert (
        await gosuslugi.call("DELETE", f"{GOSUSLUGI_API}/systems/OUR_MIS/api-keys/{key_id}", headers=ANNA)
    ).status == 200
    assert (await token(gosuslugi, applicant, certificate, key)).status == 401


async def test_empty_system_rejects_every_client(gosuslugi: Client) -> None:
    assert (await gosuslugi.list("policies")).status == 403
    assert (await gosuslugi.call("GET", f"{GOSUSLUGI_API}/registration", headers=ANNA)).json["systems"] == []


async def test_registered_integration_point_gets_its_token(emias: Client) -> None:
    created = (await emias.call("PUT", f"{EMIAS_API}/our-mis", POINT, ADMIN)).json
    key = (await emias.call("POST", f"{EMIAS_API}/our-mis/api-keys", {}, ADMIN)).json["api_key"]
    form = {
        "grant_type": "client_credentials",
        "client_id": "our-mis",
        "client_secret": created["client_secret"],
    }
    granted = await emias.call("POST", "/oauth/token", form, {"Content-Type": "application/json"})
    headers = {"Authorization": "Bearer " + granted.json["access_token"], "X-API-Key": key}
    assert (await emias.call("GET", "/api/v1/policies", headers=headers)).status == 200
    hook = await emias.call("POST", f"{EMIAS_API}/our-mis/webhooks", HOOK, ADMIN)
    assert hook.status == 201
    repeated = await emias.call("PUT", f"{EMIAS_API}/our-mis", POINT, ADMIN)
    assert (repeated.status, repeated.json["client_secret"]["end"]) == (
        200,
        "…" + created["client_secret"][-4:],
    )
    listed = (await emias.call("GET", EMIAS_API, headers=ADMIN)).json["points"]
    assert [point["webhooks"][0]["url"] for point in listed] == [HOOK["url"]]
    assert created["client_secret"] not in str(listed)
    new = (await emias.call("POST", f"{EMIAS_API}/our-mis/secret", {}, ADMIN)).json["client_secret"]
    old = await emias.call("POST", "/oauth/token", form, {"Content-Type": "application/json"})
    assert old.status == 401
    renewed = await emias.call(
        "POST", "/oauth/token", form | {"client_secret": new}, {"Content-Type": "application/json"}
    )
    assert renewed.status == 200


@pytest.mark.parametrize(
    ("path", "body", "headers", "status", "message"),
    [
        ("organization", ORGANIZATION, {}, 401, "логином и паролем"),
        ("organization", ORGANIZATION, basic("anna", "wrong"), 401, "неверный логин или пароль"),
        ("organization", ORGANIZATION, BORIS, 403, "не разрешена"),
        ("organization", ORGANIZATION | {"ogrn": OGRN[:-1] + "4"}, ANNA, 400, "контрольной цифрой"),
        ("organization", ORGANIZATION | {"inn": INN[:-1] + "2"}, ANNA, 400, "контрольной цифрой"),
        ("organization", ORGANIZATION | {"name": ""}, ANNA, 400, "наименование"),
        ("systems/OUR", {}, ANNA, 404, "Сначала зарегистрируйте организацию"),
    ],
)
async def test_invalid_registration_is_rejected_with_a_reason(
    gosuslugi: Client, path: str, body: Any, headers: dict[str, str], status: int, message: str
) -> None:
    response = await gosuslugi.call("PUT", f"{GOSUSLUGI_API}/{path}", body, headers)
    assert (response.status, message in response.json["message"]) == (status, True), response.raw.decode()


async def test_foreign_or_invalid_mnemonic_is_rejected() -> None:
    async with running_simulator(only="gosuslugi") as simulator:
        client = simulator["gosuslugi"]
        await client.call("PUT", f"{GOSUSLUGI_API}/organization", ORGANIZATION, ANNA)
        conflict = await client.call(
            "PUT", f"{GOSUSLUGI_API}/systems/MEDMOST", {}, ANNA
        )  # the simulator's preregistered client
        assert (conflict.status, "другой организации" in conflict.json["message"]) == (409, True)
        invalid = await client.call("PUT", f"{GOSUSLUGI_API}/systems/our", {}, ANNA)
        assert (invalid.status, "Мнемоника" in invalid.json["message"]) == (400, True)


async def test_invalid_or_foreign_certificate_request_is_rejected(gosuslugi: Client, tmp_path: Path) -> None:
    applicant = Applicant(tmp_path, gost=False)
    await gosuslugi.call("PUT", f"{GOSUSLUGI_API}/organization", ORGANIZATION, ANNA)
    for request, expected in ((applicant.request("1037739877295"), "ОГРН"), ("не запрос", "PEM")):
        response = await gosuslugi.call("POST", f"{GOSUSLUGI_API}/certificates", {"request": request}, ANNA)
        assert (response.status, expected in response.json["message"]) == (400, True)
    response = await gosuslugi.call(
        "PUT", f"{GOSUSLUGI_API}/systems/OUR_MIS", {"certificate": "не сертификат"}, ANNA
    )
    assert (response.status, "PEM" in response.json["message"]) == (400, True)


@pytest.mark.parametrize(
    ("path", "body", "headers", "status"),
    [
        ("/our-mis", POINT, {}, 401),
        ("/our-mis", POINT, CLERK, 403),
        ("/Our", POINT, ADMIN, 422),
        ("/our-mis", {}, ADMIN, 422),
        ("/medmost", POINT, ADMIN, 409),
    ],
)
async def test_invalid_integration_point_is_rejected_with_a_reason(
    path: str, body: Any, headers: dict[str, str], status: int
) -> None:
    async with running_simulator(only="emias") as simulator:
        response = await simulator["emias"].call("PUT", EMIAS_API + path, body, headers)
        assert (response.status, bool(response.json["error"]["description"])) == (status, True)


async def test_registration_survives_a_restart(tmp_path: Path) -> None:
    applicant = Applicant(tmp_path, gost=False)
    state = tmp_path / "stand.db"
    async with running_simulator(empty=True, state=state) as simulator:
        certificate, key = await register_system(simulator["gosuslugi"], applicant)
        created = (await simulator["emias"].call("PUT", f"{EMIAS_API}/our-mis", POINT, ADMIN)).json
    async with running_simulator(empty=True, state=state) as simulator:
        assert (await token(simulator["gosuslugi"], applicant, certificate, key)).status == 200
        form = {
            "grant_type": "client_credentials",
            "client_id": "our-mis",
            "client_secret": created["client_secret"],
        }
        granted = await simulator["emias"].call(
            "POST", "/oauth/token", form, {"Content-Type": "application/json"}
        )
        assert granted.status == 200


def test_empty_simulator_cannot_write_a_configuration(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as caught:
        settings_of(["--empty", "--write-config", str(tmp_path)])
    assert (caught.value.code, "исключают друг друга" in capsys.readouterr().err) == (2, True)


# ---------------------------------------------------------------- developer portal
@pytest.mark.gost
async def test_developer_portal_supports_the_full_registration(
    gosuslugi: Client, applicant: Applicant
) -> None:
    async with new_session() as session:
        visitor = Visitor(gosuslugi.address, session)
        page = await visitor.enter("anna", "/developer")
        rejected = await visitor.send(page, "/organization", **ORGANIZATION | {"inn": INN[:-1] + "2"})
        assert (rejected.status, "ИНН" in rejected.text, rejected.form("/organization")["ogrn"]) == (
            422,
            True,
            OGRN,
        )
        page = await visitor.send(rejected, "/organization", inn=INN)
        page = await visitor.send(page, "/certificates", request=applicant.request())
        certificate = unescape(page.html.partition("data-certificate>")[2].partition("<")[0])
        page = await visitor.send(page, "/developer/systems", mnemonic="OUR_MIS", redirect_uris="ftp://x")
        assert (page.status, "redirect_uris" in page.text) == (422, True)
        page = await visitor.send(
            page, "/developer/systems", redirect_uris="http://127.0.0.1:9/back", scopes="openid"
        )
        assert "без него токены не выдаются" in page.text
        page = await visitor.send(page, "/OUR_MIS/certificate", certificate=certificate)
        page = await visitor.send(page, "/OUR_MIS/keys")
        key = page.html.partition("data-api-key>")[2].partition("<")[0]
        assert (await token(gosuslugi, applicant, certificate, key)).status == 200
        assert key not in (await visitor.open("/developer")).html
        key_id = page.html.partition('name="key" value="')[2].partition('"')[0]
        await visitor.send(page, "/keys/drop", key=key_id)
        assert (await token(gosuslugi, applicant, certificate, key)).status == 401


async def test_unconfirmed_account_cannot_represent_an_organization(gosuslugi: Client) -> None:
    async with new_session() as session:
        page = await Visitor(gosuslugi.address, session).enter("boris", "/developer")
        assert (page.status, "только подтверждённая" in page.text) == (403, True)
