"""Tests that each injected fault has its documented effect, for the configured number of requests."""

import time
from collections.abc import AsyncIterator
from typing import Any

import aiohttp
import pytest

from stand.harness import Client, running_simulator
from stand.tiny import ANNA, emias_policy, gosuslugi_policy

POLICY = {"emias": emias_policy, "gosuslugi": gosuslugi_policy}
NEW = "7700000000000077"


@pytest.fixture(params=["emias", "gosuslugi"])
async def client(request: pytest.FixtureRequest) -> AsyncIterator[Client]:
    async with running_simulator(only=request.param) as simulator:
        yield simulator[request.param]


async def test_lost_request_has_no_effect(client: Client) -> None:
    await client.faults({"method": "POST", "collection": "policies", "effect": "request-lost", "count": 1})
    with pytest.raises(aiohttp.ClientError):
        await client.create("policies", POLICY[client.name](NEW))
    assert await client.effects() == []
    assert (await client.create("policies", POLICY[client.name](NEW))).status == 201


async def test_write_with_a_lost_response_is_applied(client: Client) -> None:
    await client.faults({"method": "POST", "collection": "policies", "effect": "answer-lost", "count": 1})
    with pytest.raises(aiohttp.ClientError):
        await client.create("policies", POLICY[client.name](NEW), "key-1")
    assert len(await client.effects()) == 1
    assert (await client.create("policies", POLICY[client.name](NEW), "key-1")).status == 201
    assert len(await client.effects()) == 1


async def test_latency_delays_the_response(client: Client) -> None:
    await client.faults({"method": "PUT", "effect": "latency", "ms": 300})
    started = time.monotonic()
    response = await client.put("policies", f"{client.name[0]}-policies-0", POLICY[client.name](ANNA), 1)
    assert response.status == 200
    assert time.monotonic() - started >= 0.3
    assert (await client.list("policies")).status == 200


async def test_status_fault_replaces_the_response(client: Client) -> None:
    await client.faults({"effect": "status", "code": 429, "retry_after": 7, "count": 2})
    for _ in range(2):
        response = await client.create("policies", POLICY[client.name](NEW))
        assert (response.status, response.headers["Retry-After"]) == (429, "7")
    assert await client.effects() == []
    assert (await client.list("policies")).status == 200


async def test_html_fault_returns_html_instead_of_json(client: Client) -> None:
    await client.faults({"method": "GET", "path": f"{client.names.base}/pol*", "effect": "html-200"})
    response = await client.list("policies")
    assert (response.status, response.headers["Content-Type"].partition(";")[0]) == (200, "text/html")
    assert (await client.list("visits")).json


async def test_truncated_response_ends_early(client: Client) -> None:
    await client.faults({"effect": "truncated", "count": 1})
    with pytest.raises(aiohttp.ClientError):
        await client.list("policies")
    assert (await client.list("policies")).status == 200


async def test_expired_token_must_be_replaced(client: Client) -> None:
    await client.faults({"effect": "token-expired", "count": 1})
    statuses = [(await client.list("policies")).status for _ in range(3)]
    assert statuses == [401, 401, 401]
    await client.log_in()
    assert (await client.list("policies")).status == 200


async def test_same_seed_affects_the_same_requests(client: Client) -> None:
    async def pattern() -> list[int]:
        await client.faults({"effect": "status", "code": 503, "share": 0.3, "seed": 5})
        return [(await client.list("policies")).status for _ in range(60)]

    first = await pattern()
    assert await pattern() == first
    assert 5 < first.count(503) < 35


async def test_rules_are_listed_with_their_hit_counts(client: Client) -> None:
    await client.faults({"effect": "status", "code": 500, "collection": "visits"})
    await client.list("visits")
    await client.list("policies")
    (rule,) = (await client.call("GET", "/stand/faults")).json["rules"]
    assert (rule["effect"], rule["code"], rule["fired"]) == ("status", 500, 1)
    await client.call("DELETE", "/stand/faults")
    assert (await client.call("GET", "/stand/faults")).json == {"rules": []}
    assert (await client.list("visits")).status == 200


@pytest.mark.parametrize(
    "body",
    [
        {"rules": [{"effect": "explode"}]},
        {"rules": [{"effect": "status", "colour": "red"}]},
        {"rules": [{"effect": "latency", "ms": -5}]},
        {"rules": [{"effect": "latency", "ms": "fast"}]},
        {"rules": {}},
        {},
    ],
)
async def test_invalid_rule_error_lists_the_allowed_values(client: Client, body: dict[str, Any]) -> None:
    response = await client.call("PUT", "/stand/faults", body)
    assert response.status == 400
    if "explode" in str(body):
        assert "answer-lost" in response.raw.decode()
    assert (await client.call("GET", "/stand/faults")).json == {"rules": []}


async def test_faults_do_not_affect_the_admin_api(client: Client) -> None:
    await client.faults({"effect": "status", "code": 500}, {"effect": "request-lost"})
    for path in ("/stand/effects", "/health", "/openapi.json"):
        assert (await client.call("GET", path)).status == 200
