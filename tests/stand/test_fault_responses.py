"""Tests for response faults: delays, resets, wrong versions or patients, partial batches and bad lists."""

import asyncio
import socket
import time
from collections.abc import AsyncIterator
from typing import Any
from urllib.parse import urlsplit

import aiohttp
import pytest

from stand.harness import Body, Client, Reply, running_simulator
from stand.tiny import ANNA, BORIS, emias_policy, gosuslugi_policy
from support.simulator.webhooks import WebhookReceiver, receiver, subscribe  # noqa: F401  # pytest finds the fixture by this name

POLICY = {"emias": emias_policy, "gosuslugi": gosuslugi_policy}
NUMBER = {"emias": "policyNumber", "gosuslugi": "Номер полиса"}
STALE = {"emias": 412, "gosuslugi": 409}


@pytest.fixture(params=["emias", "gosuslugi"])
async def client(request: pytest.FixtureRequest) -> AsyncIterator[Client]:
    async with running_simulator(only=request.param) as simulator:
        yield simulator[request.param]


def first_policy_id(client: Client) -> str:
    return f"{client.name[0]}-policies-0"


def ids(client: Client, response: Reply) -> list[str]:
    return [row["id"] for row in response.json[client.names.rows]]


async def fired_count(client: Client) -> int:
    return sum(rule["fired"] for rule in (await client.call("GET", "/stand/faults")).json["rules"])


async def add_policies(client: Client, count: int) -> list[str]:
    """Add `count` policies, and return the IDs of all policies in list order."""
    for number in range(count):
        await client.as_user("POST", "policies", POLICY[client.name](f"79000000000000{number:02d}"))
    return ids(client, await client.list("policies"))


async def pages(client: Client, size: int) -> list[list[str]]:
    """Fetch all pages as a client would, by token or by page number until the total is reached."""
    listed: list[list[str]] = []
    token: str | None = None
    while True:
        if client.name == "emias":
            response = await client.list("policies", pageSize=size, **({"pageToken": token} if token else {}))
            token = response.json["nextPageToken"]
        else:
            response = await client.list("policies", page=len(listed), size=size)
            token = "more" if (len(listed) + 1) * size < response.json["total"] else None
        listed.append(ids(client, response))
        if token is None:
            return listed


async def test_slow_drip_sends_the_body_in_small_chunks(client: Client) -> None:
    await client.faults({"effect": "slow-drip", "bytes": 200, "ms": 40, "method": "GET"})
    started = time.monotonic()
    response = await client.list("policies")
    assert len(ids(client, response)) == 2
    assert time.monotonic() - started >= 0.04 * (len(response.raw) // 200)
    assert await fired_count(client) == 1
    await client.faults({"effect": "slow-drip", "bytes": 10, "ms": 100, "method": "GET"})
    async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=1)) as session:
        short_timeout = Client(client.name, client.simulator, session, client.headers)
        with pytest.raises(TimeoutError):
            await short_timeout.list("policies")
    assert await fired_count(client) == 1


async def test_reset_happens_in_the_middle_of_a_response(client: Client) -> None:
    await client.faults({"effect": "reset", "method": "POST", "count": 1})
    url = urlsplit(client.address)
    body = b"{}"
    head = f"POST {client.names.base}/policies{client.names.search} HTTP/1.1\r\nHost: x\r\n"
    head += "".join(f"{name}: {value}\r\n" for name, value in client.headers.items())
    head += f"Content-Length: {len(body)}\r\n\r\n"
    received = await _send_raw(str(url.hostname), int(url.port or 0), head.encode() + body)
    assert received[0].startswith(b"HTTP/1.1 4")
    assert received[1] == "reset"
    await client.faults({"effect": "reset", "count": 1})
    with pytest.raises(aiohttp.ClientError):
        await client.create("policies", POLICY[client.name]("7700000000000077"), "key-1")
    assert len(await client.effects()) == 1


async def _send_raw(host: str, port: int, request: bytes) -> tuple[bytes, str]:
    """Send a request over a raw socket, and return the received bytes and how the connection ended."""

    def exchange() -> tuple[bytes, str]:
        data = b""
        with socket.create_connection((host, port), timeout=5) as sock:
            sock.sendall(request)
            try:
                while chunk := sock.recv(4096):
                    data += chunk
            except ConnectionResetError:
                return data, "reset"
        return data, "closed"

    return await asyncio.to_thread(exchange)


async def test_shifted_pages_skip_or_repeat_rows(client: Client) -> None:
    all_ids = await add_policies(client, 7)
    await client.faults({"effect": "page-shift", "count": 1})
    listed = [ref for page in await pages(client, 3) for ref in page]
    assert set(all_ids) - set(listed) == {all_ids[3]}
    await client.faults({"effect": "page-shift", "rows": -1})
    listed = [ref for page in await pages(client, 3) for ref in page]
    assert (set(listed), listed.count(all_ids[2])) == (set(all_ids), 2)
    assert await fired_count(client) >= 2


async def test_too_high_total_leads_to_an_empty_page(client: Client) -> None:
    all_ids = await add_policies(client, 4)
    await client.faults({"effect": "wrong-total", "rows": 3})
    fetched_pages = await pages(client, 3)
    assert [len(page) for page in fetched_pages] == [3, 3, 0]
    assert [ref for page in fetched_pages for ref in page] == all_ids


async def test_too_low_total_ends_the_list_early(client: Client) -> None:
    await add_policies(client, 4)
    await client.faults({"effect": "wrong-total", "rows": -3})
    assert [len(page) for page in await pages(client, 3)] == [3]


async def test_empty_list_fault_hides_all_records_of_a_collection(client: Client) -> None:
    await client.faults({"effect": "empty-list", "collection": "policies"})
    response = await client.list("policies")
    assert (ids(client, response), response.status) == ([], 200)
    assert not response.json.get("nextPageToken")
    assert not response.json.get("total")
    assert ids(client, await client.list("visits"))
    assert (await client.get("policies", first_policy_id(client))).json[NUMBER[client.name]] == ANNA


async def test_write_with_a_stale_etag_is_rejected(client: Client) -> None:
    await client.as_user("PUT", f"policies/{first_policy_id(client)}", POLICY[client.name](ANNA))
    await client.faults({"effect": "etag-stale", "method": "GET"})
    fetched = await client.get("policies", first_policy_id(client))
    assert (fetched.headers["ETag"], fetched.json[client.names.version]) == ('"1"', 1)
    assert (await client.put("policies", first_policy_id(client), fetched.json, 1)).status == STALE[
        client.name
    ]
    await client.faults()
    assert (await client.get("policies", first_policy_id(client))).headers["ETag"] == '"2"'
    assert (await client.put("policies", first_policy_id(client), fetched.json, 2)).status == 200


async def test_lowered_versions_apply_to_reads_writes_and_webhooks(
    client: Client,
    receiver: WebhookReceiver,  # noqa: F811  # a fixture
) -> None:
    for _ in range(3):
        await client.as_user("PUT", f"policies/{first_policy_id(client)}", POLICY[client.name](ANNA))
    await subscribe(client, receiver.url)
    await client.faults({"effect": "versions-back", "by": 2})
    fetched = await client.get("policies", first_policy_id(client))
    assert (fetched.headers["ETag"], fetched.json[client.names.version]) == ('"2"', 2)
    updated = await client.put("policies", first_policy_id(client), fetched.json, 2)
    assert (updated.status, updated.json[client.names.version]) == (200, 3)
    (webhook,) = await receiver.wait(1)
    assert (webhook.payload["version"], webhook.payload["record"][client.names.version]) == (3, 3)
    await client.faults()
    assert (await client.get("policies", first_policy_id(client))).json[client.names.version] == 5


async def test_lowered_versions_apply_to_batches(client: Client) -> None:
    for _ in range(3):
        await client.as_user("PUT", f"policies/{first_policy_id(client)}", POLICY[client.name](ANNA))
    await client.faults({"effect": "versions-back", "by": 2})
    body = {
        "method": "PUT",
        "id": first_policy_id(client),
        client.names.version: 2,
        "record": POLICY[client.name](ANNA),
    }
    results = await batch(client, [body])
    assert (results[0]["status"], results[0]["record"][client.names.version]) == (200, 3)


async def test_read_returns_another_patients_record(client: Client) -> None:
    await client.faults({"effect": "other-person", "method": "GET", "path": "*/policies/*"})
    fetched = await client.get("policies", first_policy_id(client))
    assert (fetched.json["id"], fetched.json[NUMBER[client.name]]) == (f"{client.name[0]}-policies-1", BORIS)
    assert (await client.list("policies")).json[client.names.rows][0]["id"] == first_policy_id(client)
    await client.faults({"effect": "other-person", "keep_id": True})
    fetched = await client.get("policies", first_policy_id(client))
    assert (fetched.json["id"], fetched.json[NUMBER[client.name]]) == (first_policy_id(client), BORIS)


async def test_webhook_contains_another_patients_record(client: Client, receiver: WebhookReceiver) -> None:  # noqa: F811  # a fixture
    await subscribe(client, receiver.url)
    await client.faults({"effect": "other-person", "collection": "policies", "keep_id": True})
    await client.as_user("PUT", f"policies/{first_policy_id(client)}", POLICY[client.name](ANNA))
    (webhook,) = await receiver.wait(1)
    assert (webhook.payload["id"], webhook.payload["record"][NUMBER[client.name]]) == (
        first_policy_id(client),
        BORIS,
    )


async def batch(client: Client, operations: list[Body]) -> list[Any]:
    request_key, response_key = ("items", "items") if client.name == "emias" else ("operations", "results")
    response = await client.call(
        "POST", f"{client.names.base}/policies{client.names.batch}", {request_key: operations}
    )
    return list(response.json[response_key])


async def test_batch_is_only_partly_applied(client: Client) -> None:
    await client.faults({"effect": "bulk-partial", "done": 0.5, "count": 1, "seed": 4})
    numbers = [f"79000000000000{number:02d}" for number in range(10)]
    operations = [{"method": "POST", "record": POLICY[client.name](number)} for number in numbers]
    results = await batch(client, operations)
    statuses = [result["status"] for result in results]
    assert (statuses.count(201), statuses.count(503)) == (5, 5)
    created = {result["record"][NUMBER[client.name]] for result in results if result["status"] == 201}
    assert created == {number for number, status in zip(numbers, statuses, strict=True) if status == 201}
    assert len(await client.effects()) == 5
    assert all(result["error"]["code"] for result in results if result["status"] == 503)
    retried = await batch(
        client, [operation for operation, status in zip(operations, statuses, strict=True) if status == 503]
    )
    assert {result["status"] for result in retried} == {201}


async def test_fault_applies_to_the_token_endpoint_only_with_an_explicit_path() -> None:
    async with running_simulator(only="emias") as simulator:
        client = simulator["emias"]
        credentials = {"grant_type": "client_credentials", "client_id": "medmost"}
        credentials["client_secret"] = client.simulator.credentials.emias_client_secret
        await client.faults({"effect": "status", "code": 502})
        # The status is 400 because the JSON body has no content type.
        assert (await client.call("POST", "/oauth/token", credentials, {})).status == 400
        await client.faults({"effect": "status", "code": 502, "path": "/oauth/*"})
        assert (await client.call("POST", "/oauth/token", credentials, {})).status == 502
        assert (await client.list("policies")).status == 200


@pytest.mark.parametrize(
    ("rule", "parameter"),
    [
        ({"effect": "field-renamed", "field": "phone"}, "to"),
        ({"effect": "field-missing"}, "field"),
        ({"effect": "field-missing", "field": "a..b"}, "field"),
        ({"effect": "bulk-partial", "done": 2}, "done"),
        ({"effect": "slow-drip", "bytes": 0}, "bytes"),
        ({"effect": "page-shift", "ms": 5}, "rows"),
        ({"effect": "status", "code": True}, "code"),
        ({"effect": "latency", "share": "half"}, "share"),
        ({"effect": "latency", "collection": 5}, "collection"),
        ({"effect": "latency", "seed": "x"}, "seed"),
        ({"effect": None}, "versions-back"),
    ],
)
async def test_error_names_the_invalid_parameter(rule: Body, parameter: str) -> None:
    async with running_simulator(only="emias") as simulator:
        response = await simulator["emias"].call("PUT", "/stand/faults", {"rules": [rule]})
        assert response.status == 400
        assert parameter in response.raw.decode()
