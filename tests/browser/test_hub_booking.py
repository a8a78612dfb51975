"""Booking as on the real Gosuslugi: the portal calls medmost through КУ ФЭР and gets the clinic's changes."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest
import pytest_asyncio
from playwright.async_api import Page, expect

from browser.test_stand_screens import PHONE, WITHIN, Town, enter_esia, enter_staff
from browser.watched import MARKS, chromium, fits
from support.e2e.acting import webhooks_arrive
from support.e2e.processes import command, medmost, stand, until

pytestmark = [pytest.mark.asyncio(loop_scope="module"), *MARKS]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def town(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Town]:
    """Start the systems without linking any policy, because the citizen requests the booking directly."""
    async with stand(tmp_path_factory.mktemp("hub"), people=40, seed=11, arguments=["--hub"]) as systems:
        citizens = [
            citizen
            for citizen in await systems.people()
            if citizen["trusted"] and citizen["age"] >= 18 and not citizen["planted"]
        ]
        async with medmost(systems, poll=(1, 2)) as running, chromium() as watched:

            async def read_once() -> bool:
                kinds = (await running.status())["kinds"].values()
                return all(kind["freshness_seconds"] is not None for kind in kinds)

            await until(read_once, "everything read", 60)
            await webhooks_arrive(systems)
            yield Town(systems, watched, citizens)


async def book(town: Town, page: Page) -> tuple[str, str]:
    """Book the first doctor's last free slot. Return the visit's IDs in the portal and in EMIAS."""
    before = {system: set(await town.systems.export(system, "visits")) for system in ("gosuslugi", "emias")}
    await page.get_by_role("link", name="Записаться к врачу").click()
    await page.locator("ul.list a").first.click()
    await page.locator("ul.list a").first.click()
    await page.locator("ul.choice button").last.click()
    await expect(page.get_by_role("status")).to_contain_text("Вы записаны")
    new_ids = [set(await town.systems.export(system, "visits")) - known for system, known in before.items()]
    (booking,), (visit,) = new_ids
    return booking, visit


async def test_citizen_books_sees_the_visit_and_cancels(town: Town) -> None:
    page = await town.watched.page(**PHONE)
    await enter_esia(page, f"{town.portal}/cabinet/health", town.linked[0])
    booking, visit = await book(town, page)
    assert await fits(page)
    assert (await town.systems.export("emias", "visits"))[visit]["status"] == "BOOKED"
    card = page.locator(f"[data-visit='{booking}']")
    await card.get_by_text("Отменить запись").click()
    await card.get_by_role("button", name="Отменить приём").click()
    await expect(page.get_by_role("status")).to_contain_text("Запись отменена")
    assert (await town.systems.export("emias", "visits"))[visit]["status"] == "CANCELLED"
    assert town.watched.complaints == []


@pytest.mark.parametrize("act", ["cancels", "moves"])
async def test_citizen_sees_a_visit_that_the_clerk_cancels_or_moves(town: Town, act: str) -> None:
    citizen = town.linked[1 if act == "cancels" else 2]
    page = await town.watched.page(**PHONE)
    await enter_esia(page, f"{town.portal}/cabinet/health", citizen)
    booking, visit = await book(town, page)
    clerk = await town.watched.page(viewport={"width": 1100, "height": 800})
    await enter_staff(clerk, f"{town.emias}/registry", "registrar")
    await clerk.get_by_label("Номер полиса или начало фамилии").fill(str(citizen["policy_number"]))
    await clerk.get_by_role("button", name="Найти").click()
    await clerk.locator("ul.list a").first.click()
    card = clerk.locator(f"[data-visit='{visit}']")
    await card.get_by_text("Перенести или отменить").click()
    if act == "cancels":
        await card.get_by_role("button", name="Отменить запись").click()
    else:
        await card.get_by_role("link", name="Перенести на другое время").click()
        await clerk.locator("ul.choice button").first.click()
        await expect(clerk.get_by_role("status")).to_contain_text("Перенесено на")

    async def is_updated() -> bool:
        await page.goto(f"{town.portal}/cabinet/health")
        text = await page.locator(f"[data-visit='{booking}']").inner_text()
        return "Отменена" in text and ("Приём перенесён на" in text) == (act == "moves")

    await until(is_updated, "the citizen sees it", WITHIN)


async def test_citizen_is_notified_if_synchronization_is_paused(town: Town) -> None:
    page = await town.watched.page(**PHONE)
    await enter_esia(page, f"{town.portal}/cabinet/health", town.linked[3])
    await page.get_by_role("link", name="Записаться к врачу").click()
    await page.locator("ul.list a").first.click()
    await page.locator("ul.list a").first.click()
    await command(town.systems, "pause", "emias")
    await page.locator("ul.choice button").last.click()
    await expect(page.get_by_text("попробуйте позже")).to_be_visible()
    await command(town.systems, "resume", "emias")
