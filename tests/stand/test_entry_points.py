"""Authentication tests for every route of both systems, generated from their OpenAPI descriptions."""

import base64
import re
from collections.abc import AsyncIterator
from typing import Any

import pytest

from medmost_stand.simulator import SystemName
from stand.harness import Client, RunningSimulator, running_simulator

SYSTEMS: list[SystemName] = ["emias", "gosuslugi"]


@pytest.fixture(params=SYSTEMS)
async def client(request: pytest.FixtureRequest) -> AsyncIterator[Client]:
    name: SystemName = request.param
    async with running_simulator(only=name) as simulator:
        yield simulator[name]


async def protected_routes(client: Client, scheme: str = "token") -> list[tuple[str, str, dict[str, Any]]]:
    """Return the method, path and responses of every route that uses the given security scheme."""
    paths = (await client.call("GET", "/openapi.json")).json["paths"]
    return [
        (method.upper(), re.sub(r"\{\w+\}", "x", path), operation["responses"])
        for path, operations in paths.items()
        for method, operation in operations.items()
        if any(scheme in requirement for requirement in operation["security"])
    ]


async def token(client: Client, kind: str) -> str:
    return str((await client.call("POST", "/stand/tokens", {"kind": kind})).json["access_token"])


async def assert_rejected_everywhere(client: Client, headers: dict[str, str], status: int, code: str) -> None:
    """Assert that every token-protected route returns this error, and that its status is documented."""
    calls = [
        call for call in await protected_routes(client) if not call[1].startswith(("/rs/", "/digital/"))
    ]  # these routes take a user's token, not a system's
    assert len(calls) > 40
    for method, path, responses in calls:
        response = await client.call(method, path, {"any": "body"}, headers)
        error = response.json["error"] if client.name == "emias" else response.json
        assert (response.status, error["code"]) == (status, code), (method, path)
        assert str(status) in responses, (method, path)
    assert await client.effects() == []


async def test_missing_token_is_rejected_everywhere(client: Client) -> None:
    code = {"emias": "SIM_TOKEN_MISSING", "gosuslugi": "ESIA-005011"}[client.name]
    keys = {name: value for name, value in client.headers.items() if name != "Authorization"}
    await assert_rejected_everywhere(client, keys, 401, code)
    await assert_rejected_everywhere(client, keys | {"Authorization": "Basic YTpi"}, 401, code)


async def test_expired_token_is_rejected_everywhere(client: Client) -> None:
    code = {"emias": "SIM_TOKEN_EXPIRED", "gosuslugi": "ESIA-005013"}[client.name]
    headers = client.headers | {"Authorization": "Bearer " + await token(client, "expired")}
    await assert_rejected_everywhere(client, headers, 401, code)


async def test_foreign_client_is_rejected_everywhere(client: Client) -> None:
    code = {"emias": "SIM_API_KEY_FOREIGN", "gosuslugi": "access_denied_system"}[client.name]
    headers = client.headers | {"Authorization": "Bearer " + await token(client, "foreign")}
    await assert_rejected_everywhere(client, headers, 403, code)


async def test_tampered_token_is_rejected_everywhere(client: Client) -> None:
    code = {"emias": "SIM_TOKEN_INVALID", "gosuslugi": "ESIA-005011"}[client.name]
    head, dot, signature = client.headers["Authorization"].rpartition(".")
    tampered = head + dot + ("B" if signature[0] == "A" else "A") + signature[1:]
    await assert_rejected_everywhere(client, client.headers | {"Authorization": tampered}, 401, code)


async def test_emias_requires_its_api_key_everywhere() -> None:
    async with running_simulator(only="emias") as simulator:
        client = simulator["emias"]
        without_key = {"Authorization": client.headers["Authorization"]}
        await assert_rejected_everywhere(client, without_key, 401, "SIM_API_KEY_MISSING")
        await assert_rejected_everywhere(
            client, without_key | {"X-API-Key": "nobody's"}, 401, "SIM_API_KEY_UNKNOWN"
        )


async def test_token_of_one_system_is_rejected_by_the_other() -> None:
    async with running_simulator() as simulator:
        swapped = {
            "emias": simulator["gosuslugi"].headers["Authorization"],
            "gosuslugi": simulator["emias"].headers["Authorization"],
        }
        for name, authorization in swapped.items():
            client = simulator.clients[name]
            response = await client.list("policies")
            assert response.status == 200
            response = await client.call(
                "GET",
                client.names.base + "/policies",
                headers=client.headers | {"Authorization": authorization},
            )
            assert response.status == 401


async def test_registration_requires_an_account(client: Client) -> None:
    calls = await protected_routes(client, "account")
    assert len(calls) > 5
    for method, path, responses in calls:
        for headers in ({}, client.headers, {"Authorization": "Basic Ym9yaXM6eA=="}):
            response = await client.call(method, path, {"any": "body"}, headers)
            assert (response.status, "401" in responses) == (401, True), (method, path)


async def test_user_pages_redirect_to_login(client: Client) -> None:
    pages = await protected_routes(client, "session")
    assert len(pages) > 5
    for method, path, responses in pages:
        response = await client.call(method, path)
        assert (response.status, "303" in responses) == (303, True), (method, path)
        assert "/login" in response.headers["Location"]


async def test_openapi_lists_every_registered_route(client: Client) -> None:
    paths = (await client.call("GET", "/openapi.json")).json["paths"]
    described = {(method.upper(), path) for path, calls in paths.items() for method in calls}
    app = client.simulator.servers[client.name].app
    registered = {
        (route.method, route.resource.canonical)
        for route in app.router.routes()
        if route.resource is not None and route.method not in ("HEAD", "*")
    }
    assert described == registered


async def test_admin_api_needs_no_token(client: Client) -> None:
    for path in ("/stand/effects", "/stand/people", "/stand/planted", "/stand/export/visits", "/health"):
        assert (await client.call("GET", path, headers={})).status == 200


async def log_in(client: Client, form: dict[str, str], **options: Any) -> tuple[int, Any]:
    async with client.session.post(client.address + "/oauth/token", data=form, **options) as response:
        return response.status, await response.json()


async def test_emias_issues_a_token_for_client_credentials(simulator: RunningSimulator) -> None:
    client = simulator["emias"]
    secret = simulator.simulator.credentials.emias_client_secret
    form = {"grant_type": "client_credentials", "client_id": "medmost", "client_secret": secret}
    status, body = await log_in(client, form)
    assert (status, body["token_type"], body["expires_in"]) == (200, "Bearer", 3600)
    headers = client.headers | {"Authorization": "Bearer " + body["access_token"]}
    assert (await client.call("GET", "/api/v1/policies", headers=headers)).status == 200
    basic = {"Authorization": "Basic " + base64.b64encode(f"medmost:{secret}".encode()).decode()}
    assert (await log_in(client, {"grant_type": "client_credentials"}, headers=basic))[0] == 200
    as_json = await client.call("POST", "/oauth/token", form, {"Content-Type": "application/json"})
    assert as_json.status == 200


@pytest.mark.parametrize(
    ("form", "status", "code"),
    [
        ({"grant_type": "password"}, 400, "unsupported_grant_type"),
        ({"grant_type": "client_credentials", "client_id": "medmost"}, 401, "invalid_client"),
        ({"grant_type": "client_credentials", "client_id": "x", "client_secret": "y"}, 401, "invalid_client"),
    ],
)
async def test_invalid_credentials_get_no_token(
    simulator: RunningSimulator, form: dict[str, str], status: int, code: str
) -> None:
    actual_status, body = await log_in(simulator["emias"], form)
    assert (actual_status, body["error"]) == (status, code)
    assert (await simulator["emias"].call("GET", "/stand/tokens")).json["issued"][1:] == []


@pytest.fixture
async def simulator() -> AsyncIterator[RunningSimulator]:
    async with running_simulator() as simulator:
        yield simulator


async def test_token_expires_after_its_lifetime(simulator: RunningSimulator) -> None:
    for client in simulator.clients.values():
        await client.call("PUT", "/stand/tokens", {"life_seconds": 5})
        await client.log_in()
        assert (await client.list("policies")).status == 200
        await client.call("POST", "/stand/clock", {"shift_seconds": 6})
        assert (await client.list("policies")).status == 401


async def test_requests_over_the_rate_limit_get_retry_after() -> None:
    async with running_simulator(only="gosuslugi", limit=3) as simulator:
        client = simulator["gosuslugi"]
        statuses = [(await client.list("policies")).status for _ in range(7)]
        assert statuses.count(200) in (3, 6)  # six if a new minute started during the loop
        limited = next(
            response
            for response in [await client.list("policies") for _ in range(4)]
            if response.status == 429
        )
        assert limited.json["code"] == "limitation_exception"
        assert 1 <= int(limited.headers["Retry-After"]) <= 60
        assert (await client.call("GET", "/stand/effects")).status == 200
