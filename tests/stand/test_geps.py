"""Tests for the Gospochta mailbox API: start a search, poll it, then open messages and attachments."""

from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from stand.harness import Client, Reply, running_simulator

BASE = "/api/gusmev/proxy/geps-api-ext/api/messages/v1"


@pytest.fixture
async def client() -> AsyncIterator[Client]:
    async with running_simulator(only="gosuslugi") as simulator:
        yield simulator["gosuslugi"]


async def search(client: Client, back: float = 1.0, days: float = 1.0, **overrides: str) -> Reply:
    first = datetime.now(UTC) - timedelta(days=back)
    period = {"startDateTime": first, "endDateTime": first + timedelta(days=days)}
    body = {name: at.isoformat(timespec="milliseconds") for name, at in period.items()}
    return await client.call("POST", f"{BASE}/search", body | overrides)


async def search_results(client: Client, **overrides: Any) -> Any:
    name = (await search(client, 3.0, **overrides)).json["searchTaskUuid"]
    return (await client.call("GET", f"{BASE}/search/{name}")).json


async def test_opening_a_message_marks_it_as_read(client: Client) -> None:
    results = await search_results(client)
    assert (results["searchTaskStatus"], results["total"]) == ("COMPLETED", len(results["messageList"]))
    assert results["total"] >= 1
    assert {summary["isRead"] for summary in results["messageList"]} == {False}
    for summary in results["messageList"]:
        message = await client.call("GET", f"{BASE}/message/{summary['threadUuid']}/{summary['messageUuid']}")
        assert message.json["params"]["feed_subtitle"] == summary["feedSubtitle"]
        for file in message.json["attachmentList"]:
            path = f"{BASE}/attachment/{summary['messageUuid']}/{file['attachmentUuid']}"
            download = await client.call("GET", f"{path}/file")
            assert (download.status, len(download.raw)) == (200, file["fileSize"])
            assert (await client.call("GET", f"{path}/sig")).status == 404
    assert (await search_results(client, statusFilter="UNREAD"))["total"] == 0
    assert (await search_results(client, statusFilter="READ"))["total"] == results["total"]


async def test_search_completes_asynchronously(client: Client) -> None:
    await client.call("PUT", "/stand/orders", {"delay": 1000})
    name = (await search(client)).json["searchTaskUuid"]
    statuses = []
    for _ in range(3):
        statuses.append((await client.call("GET", f"{BASE}/search/{name}")).json["searchTaskStatus"])
        shift = 1000.0 * len(statuses)
        await client.call("POST", "/stand/clock", {"shift_seconds": shift})
    assert statuses == ["SEARCH", "PROCESSING", "COMPLETED"]


async def test_documented_limits_are_enforced(client: Client) -> None:
    for invalid in ({"days": 1.5, "back": 2}, {"back": 31}, {"back": 0.5}, {"statusFilter": "ALL"}):
        response = await search(client, **invalid)  # type: ignore[arg-type]  # a period or a filter
        assert (response.status, response.json["code"]) == (400, "bad_request")
    assert [(await search(client)).status for _ in range(6)] == [200] * 5 + [429]
