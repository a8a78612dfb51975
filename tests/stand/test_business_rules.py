"""Tests for each system's business rules: which writes it rejects, with which error, and without effect."""

from collections.abc import AsyncIterator
from typing import Any

import pytest

from stand.harness import Client, running_simulator
from stand.tiny import ANNA, BORIS, CLINIC, DAY, emias_policy, emias_visit, gosuslugi_policy, gosuslugi_visit

POLICY = {"emias": emias_policy, "gosuslugi": gosuslugi_policy}
VISIT = {"emias": emias_visit, "gosuslugi": gosuslugi_visit}
STATUS = {
    "emias": ("status", "BOOKED", "ARRIVED", "FULFILLED", "CANCELLED"),
    "gosuslugi": ("Статус записи", "Записан", "Прибыл", "Завершён", "Отменена"),
}
CODES = {
    "emias": {
        "slot": (409, "SIM_SLOT_TAKEN"),
        "backward": (409, "SIM_STATUS_BACKWARD"),
        "duplicate": (409, "SIM_DUPLICATE"),
        "reference": (422, "SIM_UNKNOWN_REFERENCE"),
        "field": (422, "SIM_INVALID_FIELD"),
    },
    "gosuslugi": {
        "slot": (409, "slot_taken"),
        "backward": (409, "status_backward"),
        "duplicate": (409, "duplicate"),
        "reference": (400, "unknown_reference"),
        "field": (400, "invalid_field"),
    },
}


@pytest.fixture(params=["emias", "gosuslugi"])
async def client(request: pytest.FixtureRequest) -> AsyncIterator[Client]:
    async with running_simulator(only=request.param) as simulator:
        yield simulator[request.param]


@pytest.fixture
async def emias() -> AsyncIterator[Client]:
    async with running_simulator(only="emias") as simulator:
        yield simulator["emias"]


def visit(client: Client, number: str, start: str, **changed: Any) -> dict[str, Any]:
    return VISIT[client.name](number, start, **changed)


def assert_rejected(client: Client, response: Any, rule: str) -> str:
    """Assert that a response is the rejection for `rule`, and return its Russian message."""
    status, code = CODES[client.name][rule]
    error = response.json["error"] if client.name == "emias" else response.json
    assert (response.status, error["code"]) == (status, code)
    return str(error["description"] if client.name == "emias" else error["message"])


async def slots(client: Client) -> dict[str, str]:
    rows = (await client.call("GET", "/stand/export/slots")).lines
    return {row["startTime"][11:16]: row["status"] for row in rows}


async def test_slot_is_booked_once(client: Client) -> None:
    assert (await client.create("visits", visit(client, ANNA, "10:00"))).status == 201
    text = assert_rejected(client, await client.create("visits", visit(client, BORIS, "10:00")), "slot")
    assert text == "Это время уже занято другим пациентом"
    assert len(await client.effects()) == 1


async def test_cancelled_visit_frees_its_slot(client: Client) -> None:
    status, *_, cancelled = STATUS[client.name]
    record = (await client.create("visits", visit(client, ANNA, "10:00"))).json
    await client.put("visits", record["id"], visit(client, ANNA, "10:00", **{status: cancelled}), 1)
    assert (await client.create("visits", visit(client, BORIS, "10:00"))).status == 201


async def test_visit_without_a_slot_is_accepted_within_the_schedule_period(client: Client) -> None:
    assert (await client.create("visits", visit(client, ANNA, "19:05"))).status == 201


async def test_status_only_moves_forward(client: Client) -> None:
    status, booked, arrived, fulfilled, cancelled = STATUS[client.name]
    record = (await client.create("visits", visit(client, ANNA, "10:00"))).json
    version = 1
    for value in (arrived, fulfilled):
        response = await client.put(
            "visits", record["id"], visit(client, ANNA, "10:00", **{status: value}), version
        )
        version = response.json[client.names.version]
    for value in (booked, arrived, cancelled):
        response = await client.put(
            "visits", record["id"], visit(client, ANNA, "10:00", **{status: value}), version
        )
        assert value in assert_rejected(client, response, "backward")
    assert (await client.get("visits", record["id"])).json[status] == fulfilled


async def test_policy_number_is_unique_among_undeleted_records(client: Client) -> None:
    make = POLICY[client.name]
    assert_rejected(client, await client.create("policies", make(ANNA)), "duplicate")
    other = (await client.create("policies", make("7700000000000077"))).json
    assert_rejected(client, await client.put("policies", other["id"], make(ANNA), 1), "duplicate")
    await client.delete("policies", other["id"])
    assert (await client.create("policies", make("7700000000000077"))).status == 201


async def test_visit_needs_an_existing_policy(client: Client) -> None:
    response = await client.create("visits", visit(client, "7700000000000099", "10:00"))
    assert client.names.number in assert_rejected(client, response, "reference")


async def test_visit_needs_an_existing_organization(client: Client) -> None:
    name = "lpuOid" if client.name == "emias" else "OID организации"
    response = await client.create("visits", visit(client, ANNA, "10:00", **{name: "1.2.3"}))
    assert name in assert_rejected(client, response, "reference")


INVALID: dict[str, list[tuple[str, dict[str, Any], str]]] = {
    "emias": [
        ("policies", emias_policy("123"), "policyNumber"),
        ("policies", emias_policy("7700000000000077", birthDate="1980-02-30"), "birthDate"),
        ("policies", emias_policy("7700000000000077", sex="X"), "sex"),
        ("policies", emias_policy("7700000000000077", lastName=" "), "lastName"),
        ("policies", emias_policy("7700000000000077", phone="9102206415"), "phone"),
        ("visits", emias_visit(ANNA, "10:00", startTime=f"{DAY}T10:00:00"), "startTime"),
        ("visits", emias_visit(ANNA, "10:00", doctor={"snils": "112-233-445 95"}), "doctor.snils"),
        ("visits", emias_visit(ANNA, "10:00", doctor=None), "doctor.snils"),
        ("visits", emias_visit(ANNA, "10:00", status="MAYBE"), "status"),
        ("slots", {"scheduleId": "1400001", "startTime": f"{DAY}T12:00:00+03:00", "status": 1}, "status"),
        ("organizations", {"oid": "7.7", "nameFull": "Клиника", "latitude": "55,7"}, "latitude"),
        ("results", {"documentId": "d", "policyNumber": ANNA, "type": "LAB", "title": "Кровь"}, "status"),
    ],
    "gosuslugi": [
        ("policies", gosuslugi_policy("123"), "Номер полиса"),
        (
            "policies",
            gosuslugi_policy("7700000000000077", **{"Дата рождения": "31.02.1980"}),
            "Дата рождения",
        ),
        ("policies", gosuslugi_policy("7700000000000077", Пол="F"), "Пол"),
        ("policies", gosuslugi_policy("7700000000000077", СНИЛС="11223344595"), "СНИЛС"),
        ("policies", gosuslugi_policy("7700000000000077", Телефон="+79102206415"), "Телефон"),
        ("policies", gosuslugi_policy("7700000000000077", Фамилия=""), "Фамилия"),
        ("visits", gosuslugi_visit(ANNA, "10:00", **{"Начало приёма": f"{DAY}T10:00"}), "Начало приёма"),
        ("visits", gosuslugi_visit(ANNA, "10:00", **{"Статус записи": "BOOKED"}), "Статус записи"),
        ("organizations", {"OID": "7.7", "Полное наименование": "Клиника", "Широта": "55.7"}, "Широта"),
    ],
}


@pytest.mark.parametrize(
    ("name", "collection", "body", "field"), [(name, *row) for name, rows in INVALID.items() for row in rows]
)
async def test_error_names_the_invalid_field(
    name: Any, collection: str, body: dict[str, Any], field: str
) -> None:
    async with running_simulator(only=name) as simulator:
        client = simulator[name]
        response = await client.create(collection, body)
        assert field in assert_rejected(client, response, "field")
        if name == "emias":
            assert response.json["error"]["field"] == field
        assert await client.effects() == []


async def test_booking_takes_and_frees_the_slot_of_emias(emias: Client) -> None:
    record = (await emias.create("visits", emias_visit(ANNA, "10:00"))).json
    assert (await slots(emias))["10:00"] == "BUSY"
    await emias.put("visits", record["id"], emias_visit(ANNA, "10:00", status="CANCELLED"), 1)
    assert (await slots(emias))["10:00"] == "FREE"
    effects = await emias.effects()
    assert [(effect["collection"], effect["method"]) for effect in effects] == [
        ("visits", "POST"),
        ("visits", "PUT"),
    ]
    assert [row["version"] for effect in effects for row in effect["also"]] == [2, 3]


async def test_closed_slot_is_not_booked(emias: Client) -> None:
    slot = (await emias.call("GET", "/stand/export/slots")).lines[0]
    await emias.as_user("PUT", f"slots/{slot['id']}", slot | {"status": "CLOSED"})
    assert_rejected(emias, await emias.create("visits", emias_visit(ANNA, slot["startTime"][11:16])), "slot")


async def test_past_visit_needs_no_slot(emias: Client) -> None:
    await emias.create("visits", emias_visit(ANNA, "10:00"))
    body = emias_visit(BORIS, "10:00", status="FULFILLED")
    assert (await emias.create("visits", body)).status == 201


async def test_day_outside_the_schedule_is_rejected(emias: Client) -> None:
    body = emias_visit(ANNA, "10:00", startTime=f"{DAY.year}-04-10T10:00:00+03:00")
    assert "расписание" in assert_rejected(emias, await emias.create("visits", body), "reference")
    assert (await emias.create("visits", body | {"scheduleId": None})).status == 201


async def test_schedule_and_slot_need_valid_references_and_unique_keys(emias: Client) -> None:
    schedule = (await emias.call("GET", "/stand/export/schedules")).lines[0]
    assert_rejected(
        emias, await emias.create("schedules", schedule | {"scheduleId": "2", "lpuOid": "9.9"}), "reference"
    )
    slot = {"scheduleId": "77", "startTime": f"{DAY}T12:00:00+03:00", "status": "FREE"}
    assert_rejected(emias, await emias.create("slots", slot), "reference")
    assert_rejected(emias, await emias.create("schedules", schedule), "duplicate")
    assert_rejected(
        emias,
        await emias.create("slots", slot | {"scheduleId": "1400001", "startTime": at_ten()}),
        "duplicate",
    )


def at_ten() -> str:
    return f"{DAY}T10:00:00+03:00"


async def test_moved_visit_is_a_new_record(emias: Client) -> None:
    old = (await emias.create("visits", emias_visit(ANNA, "10:00"))).json
    response = await emias.call(
        "POST", f"/api/v1/visits/{old['id']}:move", {"startTime": f"{DAY}T10:15:00+03:00"}
    )
    new = response.json
    original = (await emias.get("visits", old["id"])).json
    assert (response.status, new["movedFrom"], new["status"], new["startTime"][11:16]) == (
        201,
        old["id"],
        "BOOKED",
        "10:15",
    )
    assert (original["status"], original["movedTo"], original["version"]) == ("CANCELLED", new["id"], 2)
    grid = await slots(emias)
    assert (grid["10:00"], grid["10:15"]) == ("FREE", "BUSY")
    moved = (await emias.effects())[-1]
    assert (moved["method"], moved["id"]) == ("MOVE", new["id"])
    body = emias_visit(ANNA, "10:15")
    assert (await emias.put("visits", new["id"], body, 1)).json["movedFrom"] == old["id"]


async def test_visit_moves_only_to_a_free_slot(emias: Client) -> None:
    old = (await emias.create("visits", emias_visit(ANNA, "10:00"))).json
    await emias.create("visits", emias_visit(BORIS, "10:15"))
    path = f"/api/v1/visits/{old['id']}:move"
    assert_rejected(emias, await emias.call("POST", path, {"startTime": f"{DAY}T10:15:00+03:00"}), "slot")
    assert (await emias.get("visits", old["id"])).json["version"] == 1
    await emias.as_user("DELETE", f"visits/{old['id']}")
    assert (await emias.call("POST", path, {"startTime": f"{DAY}T10:30:00+03:00"})).status == 410


async def test_portal_enforces_slot_status_only_for_users() -> None:
    async with running_simulator(only="gosuslugi") as simulator:
        client = simulator["gosuslugi"]
        slot = (await client.call("GET", "/stand/export/slots")).lines[0]
        await client.put("slots", slot["id"], slot | {"Состояние": "Занято"}, 1)
        start = slot["Начало"][11:]
        assert_rejected(client, await client.as_user("POST", "visits", gosuslugi_visit(ANNA, start)), "slot")
        assert (await client.create("visits", gosuslugi_visit(ANNA, start))).status == 201
        assert (await client.get("slots", slot["id"])).json["редакция"] == 2


async def test_user_actions_follow_the_same_rules(client: Client) -> None:
    assert_rejected(
        client,
        await client.as_user("POST", "visits", visit(client, "7700000000000099", "10:00")),
        "reference",
    )
    assert (await client.as_user("POST", "visits", visit(client, ANNA, "10:00"))).status == 201
    assert_rejected(client, await client.as_user("POST", "visits", visit(client, BORIS, "10:00")), "slot")
    assert [effect["client"] for effect in await client.effects()] == ["person"]


async def test_portal_result_needs_valid_references_and_a_unique_number() -> None:
    async with running_simulator(only="gosuslugi") as simulator:
        client = simulator["gosuslugi"]
        result = {"Номер документа": "d-2", "Номер полиса": ANNA, "Категория": "Лабораторное"}
        result |= {"Наименование": "Кровь", "Статус": "Готов", "OID организации": CLINIC}
        assert (await client.create("results", result)).status == 201
        unknown_clinic = result | {"Номер документа": "d-3", "OID организации": "9.9"}
        assert_rejected(client, await client.create("results", unknown_clinic), "reference")
        assert_rejected(client, await client.create("results", result), "duplicate")
