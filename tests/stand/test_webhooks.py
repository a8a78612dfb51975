"""Tests that both systems send signed, complete webhooks and retry them until they are accepted."""

import asyncio
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from medmost_stand.simulator import SystemName
from stand.harness import Client, running_simulator
from stand.tiny import ANNA, emias_policy, gosuslugi_policy
from support.simulator.webhooks import SECRET, WebhookReceiver, receiver, subscribe

__all__ = ["receiver"]  # fixtures

POLICY = {"emias": emias_policy, "gosuslugi": gosuslugi_policy}


@pytest.fixture(params=["emias", "gosuslugi"])
async def client(request: pytest.FixtureRequest) -> AsyncIterator[Client]:
    name: SystemName = request.param
    async with running_simulator(only=name) as simulator:
        yield simulator[name]


async def change_policy(client: Client, number: str = ANNA) -> dict[str, Any]:
    """Change the first policy as a user."""
    record_id = f"{client.name[0]}-policies-0"
    return (
        await client.as_user("PUT", f"policies/{record_id}", POLICY[client.name](number, n=time.time()))
    ).json


async def outbox_size(client: Client) -> int:
    return int(
        client.simulator.servers[client.name].state.system.storage.read("SELECT count(*) FROM outbox")[0][0]
    )


async def wait_for_empty_outbox(client: Client) -> None:
    async with asyncio.timeout(60):
        while await outbox_size(client):
            await asyncio.sleep(0.01)


async def test_change_sends_a_signed_webhook_with_the_record(
    client: Client, receiver: WebhookReceiver
) -> None:
    await subscribe(client, receiver.url)
    record = await change_policy(client)
    (webhook,) = await receiver.wait(1)
    assert webhook.has_valid_signature
    assert webhook.headers["webhook-id"].startswith("msg_")
    assert webhook.payload == {
        "collection": "policies",
        "id": record["id"],
        "version": 2,
        "event": "changed",
        "record": record,
    }
    await wait_for_empty_outbox(client)


async def test_webhook_is_sent_promptly(client: Client, receiver: WebhookReceiver) -> None:
    await subscribe(client, receiver.url)
    started = time.monotonic()
    await change_policy(client)
    (webhook,) = await receiver.wait(1)
    assert webhook.at - started < 0.5  # five times the 0.1 s target, for a loaded machine


async def test_delete_webhook_has_no_record(client: Client, receiver: WebhookReceiver) -> None:
    await subscribe(client, receiver.url)
    await client.as_user("DELETE", f"policies/{client.name[0]}-policies-1")
    (webhook,) = await receiver.wait(1)
    assert (webhook.payload["event"], webhook.payload["version"], "record" in webhook.payload) == (
        "deleted",
        2,
        False,
    )


async def test_large_record_is_omitted_from_the_webhook(client: Client, receiver: WebhookReceiver) -> None:
    await subscribe(client, receiver.url)
    body = POLICY[client.name](ANNA, long="я" * 9000)
    await client.as_user("PUT", f"policies/{client.name[0]}-policies-0", body)
    (webhook,) = await receiver.wait(1)
    assert "record" not in webhook.payload


async def test_only_subscribed_collections_send_webhooks(client: Client, receiver: WebhookReceiver) -> None:
    await subscribe(client, receiver.url, ["visits"])
    await change_policy(client)
    assert await outbox_size(client) == 0
    assert receiver.received == []


async def test_clients_own_write_also_sends_a_webhook(client: Client, receiver: WebhookReceiver) -> None:
    await subscribe(client, receiver.url)
    await client.create("policies", POLICY[client.name]("7700000000000077"))
    (webhook,) = await receiver.wait(1)
    assert webhook.payload["version"] == 1


async def test_webhook_is_retried_until_accepted(client: Client, receiver: WebhookReceiver) -> None:
    statuses = iter([500, 401, 302, 200])
    receiver.next_status = lambda: next(statuses)
    await subscribe(client, receiver.url)
    await change_policy(client)
    webhooks = await receiver.wait(4, 20)
    await wait_for_empty_outbox(client)
    assert len({webhook.headers["webhook-id"] for webhook in webhooks}) == 1
    assert all(webhook.has_valid_signature for webhook in webhooks)


async def test_webhooks_stay_queued_until_an_unreachable_subscription_is_deleted(
    client: Client, receiver: WebhookReceiver
) -> None:
    await subscribe(client, "http://127.0.0.1:1/hooks")
    for _ in range(3):
        await change_policy(client)
    assert await outbox_size(client) == 3
    (subscription,) = client.simulator.servers[client.name].state.subscriptions.interested("policies")
    await client.call("DELETE", f"{client.names.base}/subscriptions/{subscription.id}")
    assert await outbox_size(client) == 0


async def test_each_url_has_one_subscription(client: Client, receiver: WebhookReceiver) -> None:
    first = await subscribe(client, receiver.url, ["visits"])
    second = await subscribe(client, receiver.url, ["policies"])
    assert first["id"] == second["id"]
    listed = (await client.call("GET", f"{client.names.base}/subscriptions")).json[client.names.rows]
    assert listed == [{"id": first["id"], "url": receiver.url, "collections": ["policies"], "active": True}]
    assert SECRET not in str(listed)


@pytest.mark.parametrize(
    "invalid",
    [
        {"url": "ftp://x"},
        {"url": None},
        {"secret": "abc"},
        {"secret": "whsec_AA"},
        {"collections": ["nothing"]},
    ],
)
async def test_invalid_subscription_is_rejected(client: Client, invalid: dict[str, Any]) -> None:
    body = {"url": "http://127.0.0.1:1/hooks", "secret": SECRET} | invalid
    response = await client.call("POST", f"{client.names.base}/subscriptions", body)
    assert response.status == {"emias": 422, "gosuslugi": 400}[client.name]


async def test_duplicated_webhooks_have_the_same_id(client: Client, receiver: WebhookReceiver) -> None:
    await subscribe(client, receiver.url)
    await client.faults({"effect": "webhook-duplicate", "times": 5})
    await change_policy(client)
    webhooks = await receiver.wait(6)
    assert len({(webhook.headers["webhook-id"], webhook.body) for webhook in webhooks}) == 1


async def test_forged_webhook_has_an_invalid_signature(client: Client, receiver: WebhookReceiver) -> None:
    await subscribe(client, receiver.url)
    await client.faults({"effect": "webhook-forged"})
    await change_policy(client)
    webhooks = await receiver.wait(2)
    assert sorted(webhook.has_valid_signature for webhook in webhooks) == [False, True]


async def test_lost_webhook_is_never_sent(client: Client, receiver: WebhookReceiver) -> None:
    await subscribe(client, receiver.url)
    await client.faults({"effect": "webhook-lost", "count": 2})
    for _ in range(3):
        await change_policy(client)
    (webhook,) = await receiver.wait(1)
    assert webhook.payload["version"] == 4
    assert await outbox_size(client) <= 1


async def test_shuffled_webhooks_arrive_out_of_order(client: Client, receiver: WebhookReceiver) -> None:
    await subscribe(client, receiver.url)
    await client.faults({"effect": "webhook-shuffle"})
    for _ in range(12):
        await change_policy(client)
    versions = [webhook.payload["version"] for webhook in await receiver.wait(12)]
    assert sorted(versions) == list(range(2, 14))
    assert versions != sorted(versions)


async def test_unsent_webhooks_survive_a_restart(tmp_path: Path, receiver: WebhookReceiver) -> None:
    for name in ("emias", "gosuslugi"):
        directory = tmp_path / name
        directory.mkdir()
        receiver.received.clear()
        receiver.next_status = lambda: 503
        async with running_simulator(only=name, state=directory) as simulator:
            client = simulator.clients[name]
            await subscribe(client, receiver.url)
            await change_policy(client)
            await receiver.wait(1)
        receiver.next_status = lambda: 200
        count = len(receiver.received)
        async with running_simulator(only=name, state=directory) as simulator:
            await receiver.wait(count + 1)
            await wait_for_empty_outbox(simulator.clients[name])
        assert len({webhook.headers["webhook-id"] for webhook in receiver.received}) == 1
