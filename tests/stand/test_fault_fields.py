"""Tests for schema drift faults: renamed, missing and extra fields, and unknown codes.

A system that returns a changed schema also expects it in writes.
"""

from collections.abc import AsyncIterator
from typing import Any

import pytest

from stand.harness import Body, Client, running_simulator
from stand.tiny import ANNA, BORIS, emias_policy, gosuslugi_policy
from support.simulator.webhooks import WebhookReceiver, receiver, subscribe  # noqa: F401  # pytest finds the fixture by this name

POLICY = {"emias": emias_policy, "gosuslugi": gosuslugi_policy}
NUMBER = {"emias": "policyNumber", "gosuslugi": "Номер полиса"}
RENAMED = {"emias": "omsNumber", "gosuslugi": "Номер полиса ОМС"}
PHONE = {"emias": "phone", "gosuslugi": "Телефон"}
STATUS = {"emias": "status", "gosuslugi": "Статус"}
NEW = "7700000000000077"


@pytest.fixture(params=["emias", "gosuslugi"])
async def client(request: pytest.FixtureRequest) -> AsyncIterator[Client]:
    async with running_simulator(only=request.param) as simulator:
        yield simulator[request.param]


def rule(effect: str, **parameters: Any) -> Body:
    return {"effect": effect, "collection": "policies", **parameters}


def rename_rule(client: Client) -> Body:
    return rule("field-renamed", field=NUMBER[client.name], to=RENAMED[client.name])


def first_policy_id(client: Client) -> str:
    return f"{client.name[0]}-policies-0"


async def fired_count(client: Client) -> int:
    return sum(entry["fired"] for entry in (await client.call("GET", "/stand/faults")).json["rules"])


async def rows(client: Client, collection: str = "policies") -> dict[str, Body]:
    response = await client.list(collection)
    return {row["id"]: row for row in response.json[client.names.rows]}


async def export_records(client: Client) -> dict[str, Body]:
    return {row["id"]: row for row in (await client.call("GET", "/stand/export/policies")).lines}


async def test_renamed_field_appears_in_reads_and_webhooks(client: Client, receiver: WebhookReceiver) -> None:  # noqa: F811  # a fixture
    await subscribe(client, receiver.url)
    await client.faults(rename_rule(client))
    old = NUMBER[client.name]
    new = RENAMED[client.name]
    fetched = (await client.get("policies", first_policy_id(client))).json
    assert (fetched[new], old in fetched) == (ANNA, False)
    assert {row[new] for row in (await rows(client)).values()} == {ANNA, BORIS}
    await client.as_user("PUT", f"policies/{first_policy_id(client)}", POLICY[client.name](ANNA))
    (webhook,) = await receiver.wait(1)
    assert (webhook.payload["record"][new], old in webhook.payload["record"]) == (ANNA, False)
    assert await fired_count(client) == 3
    assert (await export_records(client))[first_policy_id(client)][old] == ANNA


async def test_renamed_field_is_expected_in_writes(client: Client) -> None:
    await client.faults(rename_rule(client))
    rejected = await client.create("policies", POLICY[client.name](NEW))
    assert rejected.status in (400, 422)
    assert f"«{RENAMED[client.name]}»" in rejected.raw.decode()
    body = POLICY[client.name](NEW)
    body[RENAMED[client.name]] = body.pop(NUMBER[client.name])
    created = (await client.create("policies", body)).json
    assert created[RENAMED[client.name]] == NEW
    search_response = await client.call(
        "POST", f"{client.names.base}/policies{client.names.search}", {RENAMED[client.name]: NEW}
    )
    assert [row["id"] for row in search_response.json[client.names.rows]] == [created["id"]]
    await client.faults()
    assert (await client.get("policies", created["id"])).json[NUMBER[client.name]] == NEW


async def test_previous_name_of_a_renamed_field_is_ignored(client: Client) -> None:
    """Check that writing a record back in the old schema clears the field."""
    phone = PHONE[client.name]
    before = (await client.get("policies", first_policy_id(client))).json
    assert before[phone]
    await client.faults(rule("field-renamed", field=phone, to="tel"))
    response = await client.put("policies", first_policy_id(client), before, 1)
    assert (response.status, phone in response.json, "tel" in response.json) == (200, False, False)
    await client.faults()
    assert not (await client.get("policies", first_policy_id(client))).json.get(phone)


async def test_renamed_field_is_expected_in_batches(client: Client) -> None:
    await client.faults(rename_rule(client))
    body = POLICY[client.name](NEW)
    body[RENAMED[client.name]] = body.pop(NUMBER[client.name])
    operations = [{"method": "POST", "record": body}, {"method": "POST", "record": POLICY[client.name](NEW)}]
    name = "items" if client.name == "emias" else "operations"
    response = await client.call(
        "POST", f"{client.names.base}/policies{client.names.batch}", {name: operations}
    )
    results = response.json["items" if client.name == "emias" else "results"]
    assert [result["status"] for result in results] == [201, 422 if client.name == "emias" else 400]
    assert results[0]["record"][RENAMED[client.name]] == NEW


async def test_existing_field_with_the_new_name_is_preserved(client: Client) -> None:
    body = POLICY[client.name](ANNA, **{RENAMED[client.name]: "своё"})
    await client.as_user("PUT", f"policies/{first_policy_id(client)}", body)
    await client.faults(rename_rule(client))
    fetched = (await client.get("policies", first_policy_id(client))).json
    assert (await client.put("policies", first_policy_id(client), fetched, 2)).status == 200
    await client.faults()
    after = (await client.get("policies", first_policy_id(client))).json
    assert (after[NUMBER[client.name]], after[RENAMED[client.name]]) == (ANNA, "своё")


async def test_nested_field_can_be_renamed_and_written_back() -> None:
    async with running_simulator(only="emias") as simulator:
        client = simulator["emias"]
        await client.faults({"effect": "field-renamed", "field": "doctor.snils", "to": "doctorSnils"})
        fetched = (await client.get("schedules", "e-schedules-0")).json
        assert fetched["doctorSnils"]
        assert "snils" not in fetched["doctor"]
        assert (await client.put("schedules", "e-schedules-0", fetched, 1)).status == 200
        await client.faults()
        assert (await client.get("schedules", "e-schedules-0")).json["doctor"]["snils"] == fetched[
            "doctorSnils"
        ]


async def test_missing_field_is_still_stored(client: Client) -> None:
    phone = PHONE[client.name]
    before = (await client.get("policies", first_policy_id(client))).json[phone]
    await client.faults(rule("field-missing", field=phone))
    fetched = (await client.get("policies", first_policy_id(client))).json
    assert phone not in fetched
    assert not any(phone in row for row in (await rows(client)).values())
    assert (await client.put("policies", first_policy_id(client), fetched, 1)).status == 200
    await client.faults()
    assert (await client.get("policies", first_policy_id(client))).json[phone] == before


async def test_extra_field_is_not_stored(client: Client) -> None:
    await client.faults(rule("field-extra", field="новое", value={"а": 1}))
    fetched = (await client.get("policies", first_policy_id(client))).json
    assert fetched["новое"] == {"а": 1}
    assert (await client.put("policies", first_policy_id(client), fetched, 1)).status == 200
    assert "новое" not in (await export_records(client))[first_policy_id(client)]


async def test_unknown_code_written_back_changes_nothing(client: Client) -> None:
    status = STATUS[client.name]
    before = (await client.get("policies", first_policy_id(client))).json[status]
    await client.faults(rule("enum-unknown", field=status, value="ПРИОСТАНОВЛЕН"))
    fetched = (await client.get("policies", first_policy_id(client))).json
    assert fetched[status] == "ПРИОСТАНОВЛЕН"
    assert (await client.put("policies", first_policy_id(client), fetched, 1)).status == 200
    assert (await export_records(client))[first_policy_id(client)][status] == before


async def test_fault_affects_the_same_records_on_every_read(client: Client) -> None:
    for number in range(90):  # their IDs are random, so a smaller sample can miss the bounds below
        await client.as_user("POST", "policies", POLICY[client.name](f"79000000000000{number:02d}"))
    assert len(await rows(client)) >= 90
    await client.faults(rule("field-missing", field=PHONE[client.name], records=0.3, seed=5))
    affected = [
        {ref for ref, row in (await rows(client)).items() if PHONE[client.name] not in row} for _ in range(3)
    ]
    assert affected[0] == affected[1] == affected[2]
    assert 3 < len(affected[0]) < 60


async def test_responses_without_the_field_do_not_count(client: Client) -> None:
    await client.faults(rule("field-missing", field=PHONE[client.name], count=1))
    assert (await client.get("policies", "nobody")).status in (204, 404)
    assert await fired_count(client) == 0
    assert PHONE[client.name] not in (await client.get("policies", first_policy_id(client))).json
    assert PHONE[client.name] in (await client.get("policies", first_policy_id(client))).json


async def test_field_can_be_removed_from_order_details() -> None:
    async with running_simulator(only="gosuslugi") as simulator:
        client = simulator["gosuslugi"]
        await client.faults(
            {"effect": "field-missing", "collection": "requests", "field": "order.serviceName"}
        )
        (order_id,) = await rows(client, "requests")
        details = (await client.call("POST", f"/api/gusmev/order/{order_id}")).json["order"]
        assert isinstance(details, str)
        assert "serviceName" not in details
        assert "eserviceId" in details
