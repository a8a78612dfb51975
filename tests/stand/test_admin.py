"""Tests for the admin API: test citizens, simulated activity, the clock and resets."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest

from stand.harness import Client, running_simulator
from stand.tiny import ANNA, DAY, emias_policy, emias_visit, gosuslugi_policy

POLICY = {"emias": emias_policy, "gosuslugi": gosuslugi_policy}


@pytest.fixture(params=["emias", "gosuslugi"])
async def client(request: pytest.FixtureRequest) -> AsyncIterator[Client]:
    async with running_simulator(only=request.param) as simulator:
        yield simulator[request.param]


async def test_export_matches_the_list_endpoint(client: Client) -> None:
    await client.as_user("DELETE", f"policies/{client.name[0]}-policies-1")
    listed = (await client.list("policies")).json[client.names.rows]
    assert (await client.call("GET", "/stand/export/policies")).lines == listed


async def test_citizens_are_listed_with_their_logins(client: Client) -> None:
    rows = (await client.call("GET", "/stand/people")).lines
    assert [(row["oid"], row["policy_number"], row["login"], row["trusted"]) for row in rows] == [
        (1000300000, ANNA, "anna", True),
        (1000300001, "7700000000000002", "boris", False),
    ]


async def test_user_actions_need_no_version(client: Client) -> None:
    record_id = f"{client.name[0]}-policies-0"
    for expected in (2, 3):
        response = await client.as_user("PUT", f"policies/{record_id}", POLICY[client.name](ANNA))
        assert (response.status, response.json[client.names.version]) == (200, expected)
    assert (await client.as_user("DELETE", f"policies/{record_id}")).json[client.names.version] == 4
    assert [effect["method"] for effect in await client.effects()] == ["PUT", "PUT", "DELETE"]


async def test_only_emias_can_reschedule_a_visit(client: Client) -> None:
    response = await client.as_user(
        "POST", f"visits/{client.name[0]}-visits-0:move", {"startTime": f"{DAY}T10:30:00+03:00"}
    )
    assert response.status == (201 if client.name == "emias" else 405)


async def test_clock_shift_affects_timestamps(client: Client) -> None:
    await client.call("POST", "/stand/clock", {"shift_seconds": 40 * 86400})
    await client.log_in()
    record = (await client.create("policies", POLICY[client.name]("7700000000000077"))).json
    await client.call("POST", "/stand/clock", {"shift_seconds": 0})
    older = (await client.create("policies", POLICY[client.name]("7700000000000078"))).json
    listed = [row["id"] for row in (await client.list("policies")).json[client.names.rows]]
    assert listed.index(older["id"]) < listed.index(record["id"])


@pytest.mark.parametrize(
    ("method", "path", "body"),
    [
        ("PUT", "/stand/life", {"rate": -1}),
        ("PUT", "/stand/life", {"rate": "fast"}),
        ("POST", "/stand/clock", {"shift_seconds": None}),
        ("POST", "/stand/reset", {"people": 3}),
        ("POST", "/stand/tokens", {"kind": "golden"}),
        ("PUT", "/stand/tokens", {"life_seconds": 0}),
    ],
)
async def test_invalid_admin_request_is_rejected(
    client: Client, method: str, path: str, body: dict[str, Any]
) -> None:
    assert (await client.call(method, path, body)).status == 400


async def test_calls_are_counted_by_route_and_status(client: Client) -> None:
    await client.list("policies")
    await client.get("policies", "no-such")
    rows = (await client.call("GET", "/stand/calls")).json["calls"]
    counts = {(row["method"], row["path"], row["status"]): row["count"] for row in rows}
    base = f"{client.names.base}/policies"
    assert counts["GET", base, 200] == 1
    assert counts["GET", base + "/{id}", 404 if client.name == "emias" else 204] == 1


async def test_reset_generates_the_requested_data_set(client: Client) -> None:
    await client.create("policies", POLICY[client.name]("7700000000000077"), "key-1")
    assert (await client.call("POST", "/stand/reset", {"people": 20, "seed": 3})).status == 200
    citizens = (await client.call("GET", "/stand/people")).lines
    assert len(citizens) == 20
    assert await client.effects() == []
    first = (await client.call("GET", "/stand/export/visits")).raw
    await client.call("POST", "/stand/reset", {"people": 20, "seed": 3})
    assert (await client.call("GET", "/stand/export/visits")).raw == first
    planted = (await client.call("GET", "/stand/planted")).json
    assert set(planted["policies"]) >= {"conflict", "invalid", "foreign", "one_sided", "differing"}


async def test_simulated_activity_starts_and_stops() -> None:
    async with running_simulator(None, people=60, seed=4) as simulator:
        for client in simulator.clients.values():
            await client.call("PUT", "/stand/life", {"rate": 100})
        for client in simulator.clients.values():
            async with asyncio.timeout(30):
                while len(await client.effects()) < 25:
                    await asyncio.sleep(0.05)
            stopped = (await client.call("PUT", "/stand/life", {"rate": 0})).json
            assert stopped["failed"] == 0
            effects = await client.effects()
            assert {effect["client"] for effect in effects} == {"person"}
            await asyncio.sleep(0.1)  # long enough for ten actions at the previous rate
            assert len(await client.effects()) == len(effects)


async def test_simulated_activity_does_not_change_planted_records() -> None:
    async with running_simulator(None, only="emias", people=40, seed=9) as simulator:
        client = simulator["emias"]
        planted = (await client.call("GET", "/stand/planted")).json
        await client.call("PUT", "/stand/life", {"rate": 500})
        async with asyncio.timeout(30):
            while len(await client.effects()) < 100:
                await asyncio.sleep(0.05)
        await client.call("PUT", "/stand/life", {"rate": 0})
        touched = {(effect["collection"], effect["id"]) for effect in await client.effects()}
        for collection, kinds in planted.items():
            for kind in ("conflict", "invalid"):
                assert not {(collection, record_id) for record_id in kinds[kind]} & touched


async def test_visit_effect_lists_the_changed_slots() -> None:
    async with running_simulator(only="emias") as simulator:
        client = simulator["emias"]
        await client.as_user("POST", "visits", emias_visit(ANNA, "10:00"))
        (effect,) = await client.effects()
        assert [row["collection"] for row in effect["also"]] == ["slots"]
