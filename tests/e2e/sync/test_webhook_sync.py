"""Tests that webhooks alone synchronize changes within seconds, with polling set to one hour."""

import asyncio
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from typing import Any

import pytest
import pytest_asyncio

from support.e2e.processes import (
    SYSTEMS,
    Body,
    MedmostService,
    Systems,
    link_all_citizens,
    medmost,
    simulator_process,
    until,
)
from support.e2e.user_actions import (
    FreeSlot,
    analysis,
    cabinet_page,
    find_record,
    free_slots,
    policies_at_both,
    vaccination,
    wait_for_initial_sync,
    wait_for_webhooks,
)

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.slow]
HOUR = (3600, 3600)
TIMEOUT_SECONDS = 60.0  # seconds, for a busy machine; the target is 2 s, and the measured time is printed
BURST = 25


@dataclass
class WebhookEnv:
    systems: Systems
    running: MedmostService
    linked: list[Body]
    hours: list[FreeSlot]

    def hour(self) -> FreeSlot:
        return self.hours.pop()


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def env(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[WebhookEnv]:
    async with simulator_process(tmp_path_factory.mktemp("live"), people=60, seed=5) as systems:
        linked = [citizen for citizen in await link_all_citizens(systems) if not citizen["planted"]]
        async with medmost(systems, poll=HOUR) as service:
            await wait_for_initial_sync(service)
            await wait_for_webhooks(systems)
            yield WebhookEnv(systems, service, linked, await free_slots(systems, 8))


async def measure(description: str, check: Callable[[], Awaitable[Any]]) -> Any:
    started_at = time.monotonic()
    result = await until(check, description, TIMEOUT_SECONDS)
    print(f"{description}: {time.monotonic() - started_at:.2f} s")  # noqa: T201  # the measured latency is a result
    return result


@pytest.mark.smoke
async def test_visit_booked_at_gosuslugi_appears_at_emias(env: WebhookEnv) -> None:
    hour = env.hour()
    number = env.linked[0]["policy_number"]
    await env.systems.as_user("gosuslugi", "POST", "visits", hour.at_gosuslugi(number))
    expected = {
        "policyNumber": number,
        "startTime": hour.slot["startTime"],
        "status": "BOOKED",
        "source": "PORTAL",
    }
    await measure(
        "booked at Gosuslugi, at EMIAS", lambda: find_record(env.systems, "emias", "visits", **expected)
    )
    slot = await env.systems.record("emias", "slots", hour.slot["id"])
    assert slot is not None
    assert slot["status"] == "BUSY"


@pytest.mark.smoke
async def test_cancellation_in_emias_reaches_gosuslugi(env: WebhookEnv) -> None:
    systems = env.systems
    hour = env.hour()
    number = env.linked[1]["policy_number"]
    booked = await systems.as_user("gosuslugi", "POST", "visits", hour.at_gosuslugi(number))
    key = {"policyNumber": number, "startTime": hour.slot["startTime"]}
    emias_visit = await until(lambda: find_record(systems, "emias", "visits", **key), "the booking at EMIAS")
    await systems.change(
        "emias", "visits", emias_visit["id"], status="CANCELLED", cancelReason="Врач заболел"
    )

    async def cancelled() -> bool:
        portal_visit = await systems.record("gosuslugi", "visits", str(booked["id"])) or {}
        return (portal_visit.get("Статус записи"), portal_visit.get("Причина отмены")) == (
            "Отменена",
            "Врач заболел",
        )

    await measure("cancelled at EMIAS, at Gosuslugi", cancelled)


@pytest.mark.smoke
async def test_lab_result_reaches_citizen_page(env: WebhookEnv) -> None:
    citizen = env.linked[2]
    oid = env.hours[0].schedule["lpuOid"]
    await env.systems.as_user("emias", "POST", "results", analysis(citizen["policy_number"], oid))

    async def on_page() -> bool:
        text = await cabinet_page(env.systems, citizen["login"])
        return "Определение витамина D в крови" in text and "25-гидроксивитамин D 31,75 нг/мл 30–100" in text

    await measure("analysis entered at EMIAS, on the citizen's page", on_page)
    other = await cabinet_page(env.systems, env.linked[3]["login"])
    assert "25-гидроксивитамин D" not in other


@pytest.mark.smoke
async def test_vaccination_reaches_the_citizens_page(env: WebhookEnv) -> None:
    citizen = env.linked[4]
    oid = env.hours[0].schedule["lpuOid"]
    body = vaccination(citizen["policy_number"], oid, "Флю-М тетра")
    await env.systems.as_user("emias", "POST", "vaccinations", body)
    day = ".".join(reversed(body["dateVaccination"].split("-")))

    async def on_page() -> bool:
        return f"{day} Грипп 1 Флю-М тетра" in await cabinet_page(env.systems, citizen["login"])

    await measure("vaccination entered at EMIAS, on the citizen's page", on_page)


async def test_booking_of_taken_slot_is_rejected(env: WebhookEnv) -> None:
    systems = env.systems
    hour = env.hour()
    first = env.linked[5]
    second = env.linked[6]
    # Drop the webhook so that the portal still shows the slot as free.
    await systems.faults("emias", {"effect": "webhook-lost"})
    await systems.as_user("emias", "POST", "visits", hour.at_emias(first["policy_number"]))
    await systems.faults("emias")
    await env.running.wait_until_idle()
    before = await systems.last_effect("gosuslugi")
    booked = await systems.as_user("gosuslugi", "POST", "visits", hour.at_gosuslugi(second["policy_number"]))

    async def rejected() -> Body | None:
        portal_visit = await systems.record("gosuslugi", "visits", str(booked["id"])) or {}
        return portal_visit if portal_visit.get("Статус записи") == "Отклонена" else None

    portal_visit = await measure("a slot taken meanwhile, rejected at Gosuslugi", rejected)
    assert "занят" in portal_visit["Причина отмены"].lower()
    assert "SIM_" not in portal_visit["Причина отмены"]
    page = await cabinet_page(systems, second["login"])
    assert "Отклонена" in page
    assert portal_visit["Причина отмены"] in page
    visits = (await systems.export("emias", "visits")).values()
    assert [
        visit["policyNumber"]
        for visit in visits
        if visit.get("startTime") == hour.slot["startTime"]
        and visit.get("scheduleId") == hour.schedule["scheduleId"]
    ] == [first["policy_number"]]

    async def is_slot_updated() -> bool:
        writes = await systems.effects("gosuslugi", after=before, client="medmost")
        return any(write["collection"] == "slots" for write in writes)

    await measure("the slot read again, and updated at Gosuslugi", is_slot_updated)
    status = await env.running.wait_until_idle()
    assert status["kinds"]["visit"]["refused"] == status["kinds"]["visit"]["behind"] == 0


async def test_duplicate_reordered_and_forged_webhooks_cause_no_extra_writes(env: WebhookEnv) -> None:
    systems = env.systems
    service = env.running
    await service.wait_until_idle()
    before = {system: await systems.last_effect(system) for system in SYSTEMS}
    metrics = await service.metrics()
    for seed, system in enumerate(SYSTEMS):
        faults = (
            {"effect": "webhook-duplicate", "times": 5},
            {"effect": "webhook-shuffle"},
            {"effect": "webhook-forged", "share": 0.1, "seed": seed},
        )
        await systems.faults(system, *faults)
    policies = await policies_at_both(systems, 2 * BURST)
    phones = {number: f"+7(999){index:07d}" for index, (number, _, _) in enumerate(policies[:BURST])}
    clinics = {
        number: f"1.2.643.5.1.13.13.12.2.77.{9000 + index}"
        for index, (number, _, _) in enumerate(policies[BURST:])
    }
    await asyncio.gather(
        *(
            systems.change("gosuslugi", "policies", gosuslugi_ref, Телефон=phones[number])
            for number, gosuslugi_ref, _ in policies[:BURST]
        ),
        *(
            systems.change("emias", "policies", emias_ref, attachment={"lpuOid": clinics[number]})
            for number, _, emias_ref in policies[BURST:]
        ),
    )

    async def fetch_webhook_counts() -> dict[str, float] | None:
        """Return the webhook counts if all webhooks have arrived, otherwise None.

        Each change and each echo of medmost's writes is sent six times, in addition to forged webhooks.
        """
        now = await service.metrics()
        webhook_counts = {
            name: value - metrics.get(name, 0)
            for name, value in now.items()
            if name.startswith("medmost_webhooks_total")
        }
        return webhook_counts if sum(webhook_counts.values()) >= 2 * 6 * 2 * BURST else None

    webhook_counts = await until(fetch_webhook_counts, "all webhooks", 60)
    await service.wait_until_idle()
    for system in SYSTEMS:
        await systems.faults(system)
        effects = await systems.effects(system, before[system])
        assert Counter(effect["client"] == "person" for effect in effects) == {True: BURST, False: BURST}
        assert max(Counter((effect["client"], str(effect["id"])) for effect in effects).values()) == 1
        assert webhook_counts[f'medmost_webhooks_total{{outcome="bad_signature",system="{system}"}}'] > 0
        assert webhook_counts[f'medmost_webhooks_total{{outcome="duplicate",system="{system}"}}'] >= 5 * BURST
    emias_policies = {
        record["policyNumber"]: record for record in (await systems.export("emias", "policies")).values()
    }
    portal_policies = {
        record["Номер полиса"]: record for record in (await systems.export("gosuslugi", "policies")).values()
    }
    for number, phone in phones.items():
        assert emias_policies[number]["phone"] == phone.replace("(", "").replace(")", "")
    for number, oid in clinics.items():
        assert portal_policies[number]["Поликлиника прикрепления"] == oid


async def test_polling_recovers_lost_webhooks(env: WebhookEnv) -> None:
    """Restart medmost with a shorter polling interval. This test must be last in the module."""
    systems = env.systems
    assert await env.running.process.stop() == 0
    for system in SYSTEMS:
        await systems.faults(system, {"effect": "webhook-lost", "share": 1})
    async with medmost(systems, poll=(5, 5), name="medmost-polling") as service:
        await wait_for_initial_sync(service)
        hour = env.hour()
        citizen = env.linked[7]
        oid = env.hours[0].schedule["lpuOid"]
        number = citizen["policy_number"]
        booked = await systems.as_user("gosuslugi", "POST", "visits", hour.at_gosuslugi(number))
        await systems.as_user("emias", "POST", "results", analysis(number, oid))
        await systems.as_user("emias", "POST", "vaccinations", vaccination(number, oid, "Совигрипп-М"))
        key = {"policyNumber": number, "startTime": hour.slot["startTime"]}
        emias_visit = await until(
            lambda: find_record(systems, "emias", "visits", **key),
            "the next poll of Gosuslugi",
            TIMEOUT_SECONDS,
        )

        async def on_page() -> bool:
            text = await cabinet_page(systems, citizen["login"])
            return "25-гидроксивитамин D" in text and "Совигрипп-М" in text

        await until(on_page, "the next poll of EMIAS", TIMEOUT_SECONDS)
        await systems.change(
            "emias", "visits", emias_visit["id"], status="CANCELLED", cancelReason="Врач заболел"
        )
        expected = {"id": booked["id"], "Статус записи": "Отменена"}
        await until(
            lambda: find_record(systems, "gosuslugi", "visits", **expected),
            "the cancellation by polling",
            TIMEOUT_SECONDS,
        )
        webhook_counts = {
            name: value for name, value in (await service.metrics()).items() if "webhooks_total{" in name
        }
        non_duplicates = [
            value for name, value in webhook_counts.items() if 'outcome="duplicate"' not in name
        ]
        assert sum(non_duplicates) == 0, (
            webhook_counts
        )  # a webhook whose response was lost in the restart is resent
