"""Tests for the EMIAS staff pages: patients, visits, schedules, results and vaccinations."""

from collections.abc import AsyncIterator
from typing import Any

import pytest

from medmost_stand.world.laboratory import PANELS
from stand.harness import Client, running_simulator
from stand.http_browser import ParsedPage, Visitor, new_session
from stand.tiny import ANNA, DAY, emias_visit

PATIENT = "/registry/policies/e-policies-0"
BLOOD = next(panel for panel in PANELS if panel.category == "laboratory")


@pytest.fixture
async def client() -> AsyncIterator[Client]:
    async with running_simulator(only="emias") as simulator:
        yield simulator["emias"]


@pytest.fixture
async def visitor(client: Client) -> AsyncIterator[Visitor]:
    async with new_session() as session:
        yield Visitor(client.address, session)


async def enter(visitor: Visitor, login: str = "registrar", wanted: str = "/registry") -> ParsedPage:
    page = await visitor.open(wanted)
    return await visitor.send(page, "/staff/login", login=login, password="Demo-1")


async def export_records(client: Client, collection: str) -> list[dict[str, Any]]:
    return (await client.call("GET", f"/stand/export/{collection}")).lines


async def slot(client: Client, at: str) -> dict[str, Any]:
    return next(
        record
        for record in await export_records(client, "slots")
        if record["startTime"].startswith(f"{DAY.isoformat()}T{at}")
    )


async def test_patient_is_found_by_number_or_name(visitor: Visitor) -> None:
    page = await enter(visitor)
    for query in (ANNA, f"{ANNA[:4]} {ANNA[4:]}"):
        search_page = await visitor.send(page, "/registry", wanted=query)
        assert ("Мостова Анна" in search_page.text, "Мостова Борис" in search_page.text) == (True, False)
        assert PATIENT in search_page.links
    search_page = await visitor.send(page, "/registry", wanted="мост")
    assert ("Мостова Анна" in search_page.text, "Мостова Борис" in search_page.text) == (True, True)
    assert "Никого не нашлось" in (await visitor.send(page, "/registry", wanted="7700000000000099")).text
    assert not [link for link in search_page.links if ANNA in link]


async def test_clerk_books_reschedules_and_completes_a_visit(client: Client, visitor: Visitor) -> None:
    await enter(visitor)
    page = await visitor.open(f"{PATIENT}/booking/e-schedules-0")
    result_page = await visitor.send(page, "/booking/", slot=(await slot(client, "10:00"))["id"])
    assert (result_page.path, f"Записан на {DAY:%d.%m.%Y} 10:00" in result_page.text) == (PATIENT, True)
    visit = (await export_records(client, "visits"))[-1]
    assert (visit["status"], visit["source"], visit["doctorFio"]) == ("BOOKED", "REGISTRY", "Лекарева В.")
    assert (await slot(client, "10:00"))["status"] == "BUSY"
    page = await visitor.open(f"/registry/visits/{visit['id']}/move")
    result_page = await visitor.send(page, "/move", slot=(await slot(client, "10:15"))["id"])
    assert f"Перенесено на {DAY:%d.%m.%Y} 10:15" in result_page.text
    new = next(
        record for record in await export_records(client, "visits") if record.get("movedFrom") == visit["id"]
    )
    for status, label in (("ARRIVED", "пришёл"), ("FULFILLED", "принят")):
        result_page = await visitor.send(
            await visitor.open(PATIENT), f"/visits/{new['id']}/status", status=status
        )
        assert label in result_page.text
    assert [effect["client"] for effect in await client.effects()] == ["person"] * 4
    csrf_token = result_page.form("/contacts")["mark"]
    reverted = await visitor.post(
        f"/registry/visits/{new['id']}/status", {"mark": csrf_token, "status": "BOOKED"}
    )
    assert (reverted.path, "не возвращается" in reverted.text) == (PATIENT, True)


async def test_clerk_cancels_with_a_reason(client: Client, visitor: Visitor) -> None:
    await enter(visitor)
    page = await visitor.open(PATIENT)
    csrf_token = page.form("/status")["mark"]
    fields = {"mark": csrf_token, "status": "CANCELLED", "reason": "Врач заболел"}
    result_page = await visitor.post("/registry/visits/e-visits-0/status", fields)
    assert "Врач заболел" in result_page.text
    assert (await export_records(client, "visits"))[-1]["cancelReason"] == "Врач заболел"


async def test_booking_a_taken_slot_displays_an_error(client: Client, visitor: Visitor) -> None:
    await enter(visitor)
    page = await visitor.open(f"{PATIENT}/booking/e-schedules-0")
    booked_slot = (await slot(client, "10:00"))["id"]
    await client.as_user("POST", "visits", emias_visit("7700000000000002", "10:00"))
    result_page = await visitor.send(page, "/booking/", slot=booked_slot)
    assert "Это время уже занято" in result_page.text
    assert booked_slot not in result_page.html


async def test_clerk_enters_a_result_with_values(client: Client, visitor: Visitor) -> None:
    await enter(visitor)
    page = await visitor.open(f"{PATIENT}/results/new?panel={BLOOD.code}")
    first, second = BLOOD.tests[:2]
    rejected = await visitor.send(
        page, "/results/new", **{f"value-{first.code}": "много", "conclusion": "Норма"}
    )
    assert (rejected.status, "нужно число" in rejected.text) == (422, True)
    assert rejected.form("/results/new")["conclusion"] == "Норма"
    high = str(float(first.high) + 1).replace(".", ",")
    values = {f"value-{first.code}": high, f"value-{second.code}": second.low, "taken": "2026-11-01T09:30"}
    result_page = await visitor.send(rejected, "/results/new", **values)
    assert (result_page.path, f"Внесено: {BLOOD.title}" in result_page.text, "выше" in result_page.text) == (
        PATIENT,
        True,
        True,
    )
    result = (await export_records(client, "results"))[-1]
    assert (result["policyNumber"], result["type"], result["status"]) == (ANNA, "LAB", "FINAL")
    assert result["collectedAt"] == "2026-11-01T09:30:00+03:00"
    assert [row["interpretation"] for row in result["observations"]] == ["H", "N"]
    assert result["observations"][0]["value"] == pytest.approx(float(first.high) + 1)
    assert (result["specimen"], result["doctor"]["post"]) == (BLOOD.specimen, BLOOD.post)
    assert result["doctor"]["snils"] == page.form("/results/new")["doctor"]


async def test_clerk_corrects_and_cancels_a_result(client: Client, visitor: Visitor) -> None:
    await enter(visitor)
    first, second = (f"value-{test.code}" for test in BLOOD.tests[:2])
    page = await visitor.open(f"{PATIENT}/results/new?panel={BLOOD.code}")
    await visitor.send(page, "/results/new", **{first: "137,5", second: "следы"})
    entered = (await export_records(client, "results"))[-1]

    form = await visitor.open(f"/registry/results/{entered['id']}/correction")
    rejected = await visitor.send(form, "/correction", **{first: "много"})
    assert (rejected.status, rejected.form("/correction")[first]) == (422, "много")
    card = await visitor.send(rejected, "/correction", **{first: "141"})
    corrected = (await export_records(client, "results"))[-1]
    assert [row["value"] for row in corrected["observations"]] == [141, "следы"]
    assert (corrected["documentId"], corrected["doctor"]) == (entered["documentId"], entered["doctor"])

    card = await visitor.send(card, f"/results/{entered['id']}/cancel")
    assert (await export_records(client, "results"))[-1]["status"] == "CANCELLED"
    assert f"/results/{entered['id']}/" not in card.html


async def test_clerk_enters_a_vaccination(client: Client, visitor: Visitor) -> None:
    await enter(visitor)
    page = await visitor.open(f"{PATIENT}/vaccinations/new")
    rejected = await visitor.send(page, "/vaccinations/new", infection="", date="2026-11-20")
    assert (rejected.status, "infectionName" in rejected.text) == (422, True)
    result_page = await visitor.send(
        rejected, "/vaccinations/new", infection="Грипп", date="2026-11-20", vaccine="Флю-М"
    )
    assert "Внесена прививка: Грипп" in result_page.text
    vaccination = (await export_records(client, "vaccinations"))[-1]
    assert (vaccination["dateVaccination"], vaccination["doseNumber"], vaccination["vaccineName"]) == (
        "2026-11-20",
        1,
        "Флю-М",
    )


async def test_clerk_changes_contacts_and_slots(client: Client, visitor: Visitor) -> None:
    await enter(visitor)
    page = await visitor.open(PATIENT)
    assert "нужно телефон вида" in (await visitor.send(page, "/contacts", phone="8 910")).text
    result_page = await visitor.send(page, "/contacts", phone="+79991112233", email="anna@post.example")
    assert "Контакты сохранены" in result_page.text
    policy = next(
        record for record in await export_records(client, "policies") if record["policyNumber"] == ANNA
    )
    assert (policy["phone"], policy["ehrId"]) == ("+79991112233", "own-1")
    slot_id = (await slot(client, "10:30"))["id"]
    page = await visitor.open("/registry/schedules/e-schedules-0")
    result_page = await visitor.send(page, f"/slots/{slot_id}", status="CLOSED")
    assert ((await slot(client, "10:30"))["status"], "закрыто" in result_page.text) == ("CLOSED", True)
    result_page = await visitor.send(result_page, f"/slots/{slot_id}", status="BUSY")
    assert "Закрыть можно только свободное" in result_page.text


async def test_every_role_has_its_own_pages(visitor: Visitor) -> None:
    page = await visitor.open("/registry")
    assert (await visitor.send(page, "/staff/login", login="registrar", password="x")).status == 401
    result_page = await enter(visitor, "integrator", "/integration")
    assert result_page.path == "/integration"
    assert (await visitor.open(PATIENT)).path == "/staff/login"
    assert (await visitor.send(result_page, "/logout")).path == "/staff/login"
    assert (await visitor.open("/integration")).path == "/staff/login"


async def test_unknown_record_displays_a_not_found_page(visitor: Visitor) -> None:
    await enter(visitor)
    result_page = await visitor.open("/registry/policies/nobody")
    assert (
        result_page.status,
        "Такой записи нет" in result_page.text,
        "Не получилось" in result_page.text,
    ) == (
        404,
        True,
        True,
    )


async def test_control_characters_in_a_url_are_rejected(visitor: Visitor) -> None:
    csrf_token = (await enter(visitor)).form("/registry")["mark"]
    for form in (f"{PATIENT}%1F/contacts", "/registry/visits/%0D%0ALocation:x/move", "/registry/slots/%00"):
        for fields in ({}, {"mark": csrf_token}):
            result_page = await visitor.post(form, fields)
            assert result_page.status in (400, 404)
            assert "Такой записи нет" in result_page.text or "Форма устарела" in result_page.text


async def test_integration_point_is_created_on_its_page(client: Client, visitor: Visitor) -> None:
    page = await enter(visitor, "integrator", "/integration")
    fields = {"client_id": "our-mis", "name": "ГП № 5", "ogrn": "1027700132195", "inn": "7707083890"}
    rejected = await visitor.send(page, "/integration/points", **fields)
    assert (rejected.status, "ИНН" in rejected.text) == (422, True)
    assert rejected.form("/integration/points")["client_id"] == "our-mis"
    created = await visitor.send(rejected, "/integration/points", inn="7707083893")
    secret, key = (_between(created.html, f"data-{name}>", "<") for name in ("client-secret", "api-key"))
    form = {"grant_type": "client_credentials", "client_id": "our-mis", "client_secret": secret}
    granted = await client.call("POST", "/oauth/token", form, {"Content-Type": "application/json"})
    headers = {"Authorization": f"Bearer {granted.json['access_token']}", "X-API-Key": key}
    assert (await client.call("GET", "/api/v1/policies", headers=headers)).status == 200
    result_page = await visitor.open("/integration")
    assert secret not in result_page.html
    assert key not in result_page.html
    invalid_hook = await visitor.send(result_page, "/our-mis/webhooks", url="ftp://x", secret="whsec_x")
    assert "нужен адрес http://" in invalid_hook.text
    hook = {"url": "http://127.0.0.1:9/hooks/emias", "secret": "whsec_" + "QUJD" * 8}
    result_page = await visitor.send(invalid_hook, "/our-mis/webhooks", **hook)
    assert hook["url"] in result_page.text
    key_id = _between(result_page.html, 'name="key" value="', '"')
    await visitor.send(result_page, "/keys/drop", key=key_id)
    assert (await client.call("GET", "/api/v1/policies", headers=headers)).status == 401


def _between(text: str, before: str, after: str) -> str:
    return text.partition(before)[2].partition(after)[0]
