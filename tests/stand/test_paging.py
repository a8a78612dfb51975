"""Tests for each system's pagination, including concurrent writes by users."""

from collections.abc import AsyncIterator
from typing import Any

import pytest

from stand.harness import Client, running_simulator
from stand.tiny import ANNA, BORIS, emias_policy, gosuslugi_policy


@pytest.fixture
async def emias() -> AsyncIterator[Client]:
    async with running_simulator(only="emias") as simulator:
        yield simulator["emias"]


@pytest.fixture
async def gosuslugi() -> AsyncIterator[Client]:
    async with running_simulator(only="gosuslugi") as simulator:
        yield simulator["gosuslugi"]


def item_ids(response: Any) -> list[str]:
    return [row["id"] for row in response.json["items"]]


async def test_inserts_between_pages_lose_nothing(emias: Client) -> None:
    for index in range(20):
        await emias.create("policies", emias_policy(f"79000000000000{index:02d}"))
    listed: list[str] = []
    token: str | None = None
    for page in range(100):
        response = await emias.list("policies", pageSize=3, **({"pageToken": token} if token else {}))
        listed += item_ids(response)
        if page < 5:
            await emias.as_user("POST", "policies", emias_policy(f"78000000000000{page:02d}"))
            await emias.as_user("PUT", "policies/e-policies-0", emias_policy(ANNA, comment=page))
        token = response.json["nextPageToken"]
        if token is None:
            break
    all_ids = set(item_ids(await emias.list("policies")))
    assert set(listed) == all_ids
    assert len(all_ids) == 27


async def test_page_token_survives_deleting_the_last_listed_record(emias: Client) -> None:
    first = await emias.list("policies", pageSize=1)
    await emias.as_user("DELETE", f"policies/{first.json['items'][0]['id']}")
    second = await emias.list("policies", pageToken=first.json["nextPageToken"])
    assert item_ids(second) == ["e-policies-1", "e-policies-0"]


@pytest.mark.parametrize("token", ["x", "AAAA", "a" * 200, "%%%", "ёж"])
async def test_unknown_page_token_is_rejected(emias: Client, token: str) -> None:
    response = await emias.list("policies", pageToken=token)
    assert (response.status, response.json["error"]["code"]) == (400, "SIM_BAD_PAGE_TOKEN")


async def test_page_token_belongs_to_its_collection(emias: Client) -> None:
    token = (await emias.list("policies", pageSize=1)).json["nextPageToken"]
    assert (await emias.list("slots", pageToken=token)).status == 400


@pytest.mark.parametrize("size", ["0", "1001", "-1", "ten", "1.5"])
async def test_invalid_page_size_is_rejected(emias: Client, size: str) -> None:
    response = await emias.list("policies", pageSize=size)
    assert (response.status, response.json["error"]["field"]) == (422, "pageSize")


@pytest.mark.parametrize("since", ["yesterday", "2026-11-23", "2026-11-23T10:00:00"])
async def test_since_without_a_time_zone_is_rejected(emias: Client, since: str) -> None:
    response = await emias.list("policies", updatedSince=since)
    assert (response.status, response.json["error"]["field"]) == (422, "updatedSince")


async def test_server_time_is_not_before_any_listed_change(emias: Client) -> None:
    await emias.as_user("PUT", "policies/e-policies-0", emias_policy(ANNA))
    response = (await emias.list("policies")).json
    assert all(row["updatedAt"] <= response["serverTime"] for row in response["items"])


async def test_equal_timestamps_can_span_a_page_boundary(gosuslugi: Client) -> None:
    rows: list[dict[str, Any]] = []
    for page in range(2):
        response = (await gosuslugi.list("policies", page=page, size=1)).json
        assert (response["page"], response["size"], response["total"]) == (page, 1, 2)
        rows += response["content"]
    assert rows[0]["изменено"] == rows[1]["изменено"]
    assert [row["id"] for row in rows] == sorted(row["id"] for row in rows)


async def test_change_between_pages_shifts_the_next_page(gosuslugi: Client) -> None:
    first = (await gosuslugi.list("policies", page=0, size=1)).json["content"][0]
    await gosuslugi.as_user("PUT", f"policies/{first['id']}", gosuslugi_policy(ANNA))
    second = (await gosuslugi.list("policies", page=1, size=1)).json["content"][0]
    # g-policies-1 moved to page 0 and is skipped, a known weakness of offset pagination.
    assert second["id"] == first["id"]


async def test_page_past_the_end_is_empty(gosuslugi: Client) -> None:
    response = (await gosuslugi.list("policies", page=9, size=500)).json
    assert (response["content"], response["total"]) == ([], 2)


@pytest.mark.parametrize(
    "query", [{"page": "-1"}, {"size": "0"}, {"size": "501"}, {"changedAfter": "2026-11-23"}, {"page": "x"}]
)
async def test_invalid_list_query_is_rejected(gosuslugi: Client, query: dict[str, str]) -> None:
    assert (await gosuslugi.list("policies", **query)).status == 400


async def test_total_counts_only_changes_since_the_requested_time(gosuslugi: Client) -> None:
    await gosuslugi.as_user("PUT", "policies/g-policies-1", gosuslugi_policy(BORIS))
    changed = (await gosuslugi.get("policies", "g-policies-1")).json["изменено"]
    response = (await gosuslugi.list("policies", changedAfter=changed)).json
    assert (response["total"], [row["id"] for row in response["content"]]) == (1, ["g-policies-1"])
