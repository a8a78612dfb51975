"""Booking as on the real Gosuslugi: the portal calls medmost through КУ ФЭР and gets the clinic's changes."""

from collections.abc import AsyncIterator

import pytest
import pytest_asyncio
from playwright.async_api import Page, expect

from browser.chromium import MARKS, MonitoredBrowser, has_no_overflow
from support.browser_screens import PHONE, WITHIN, ScreensEnv, enter_esia, enter_staff
from support.e2e.processes import command, medmost, simulator_process, until
from support.e2e.user_actions import wait_for_webhooks

pytestmark = MARKS


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def env(
    tmp_path_factory: pytest.TempPathFactory, browser: MonitoredBrowser
) -> AsyncIterator[ScreensEnv]:
    """Start the systems without linking any policy, because the citizen requests the booking directly."""
    async with simulator_process(
        tmp_path_factory.mktemp("hub"), people=40, seed=11, arguments=["--hub"]
    ) as systems:
        citizens = [
            citizen
            for citizen in await systems.citizens()
            if citizen["trusted"] and citizen["age"] >= 18 and not citizen["planted"]
        ]
        async with medmost(systems, poll=(1, 2)) as service:

            async def read_once() -> bool:
                kinds = (await service.status())["kinds"].values()
                return all(kind["freshness_seconds"] is not None for kind in kinds)

            await until(read_once, "everything read", 60)
            await wait_for_webhooks(systems)
            yield ScreensEnv(systems, browser, citizens)


async def book(env: ScreensEnv, page: Page) -> tuple[str, str]:
    """Book the first doctor's last free slot. Return the visit's IDs in the portal and in EMIAS."""
    before = {system: set(await env.systems.export(system, "visits")) for system in ("gosuslugi", "emias")}
    await page.get_by_role("link", name="Записаться к врачу").click()
    await page.locator("ul.list a").first.click()
    await page.locator("ul.list a").first.click()
    await page.locator("ul.choice button").last.click()
    await expect(page.get_by_role("status")).to_contain_text("Вы записаны")
    new_ids = [set(await env.systems.export(system, "visits")) - known for system, known in before.items()]
    (booking,), (visit,) = new_ids
    return booking, visit


async def test_citizen_books_sees_the_visit_and_cancels(env: ScreensEnv) -> None:
    page = await env.browser.page(**PHONE)
    await enter_esia(page, f"{env.portal}/cabinet/health", env.linked[0])
    booking, visit = await book(env, page)
    assert await has_no_overflow(page)
    assert (await env.systems.export("emias", "visits"))[visit]["status"] == "BOOKED"
    card = page.locator(f"[data-visit='{booking}']")
    await card.get_by_text("Отменить запись").click()
    await card.get_by_role("button", name="Отменить приём").click()
    await expect(page.get_by_role("status")).to_contain_text("Запись отменена")
    assert (await env.systems.export("emias", "visits"))[visit]["status"] == "CANCELLED"
    assert env.browser.errors == []


@pytest.mark.parametrize("action", ["cancels", "moves"])
async def test_citizen_sees_a_visit_that_the_clerk_cancels_or_moves(env: ScreensEnv, action: str) -> None:
    citizen = env.linked[1 if action == "cancels" else 2]
    page = await env.browser.page(**PHONE)
    await enter_esia(page, f"{env.portal}/cabinet/health", citizen)
    booking, visit = await book(env, page)
    clerk = await env.browser.page(viewport={"width": 1100, "height": 800})
    await enter_staff(clerk, f"{env.emias}/registry", "registrar")
    await clerk.get_by_label("Номер полиса или начало фамилии").fill(str(citizen["policy_number"]))
    await clerk.get_by_role("button", name="Найти").click()
    await clerk.locator("ul.list a").first.click()
    card = clerk.locator(f"[data-visit='{visit}']")
    await card.get_by_text("Перенести или отменить").click()
    if action == "cancels":
        await card.get_by_role("button", name="Отменить запись").click()
    else:
        await card.get_by_role("link", name="Перенести на другое время").click()
        await clerk.locator("ul.choice button").first.click()
        await expect(clerk.get_by_role("status")).to_contain_text("Перенесено на")

    async def is_updated() -> bool:
        await page.goto(f"{env.portal}/cabinet/health")
        text = await page.locator(f"[data-visit='{booking}']").inner_text()
        return "Отменена" in text  # the hub's update cannot name the new time

    await until(is_updated, "the citizen sees it", WITHIN)


async def test_citizen_is_notified_if_synchronization_is_paused(env: ScreensEnv) -> None:
    page = await env.browser.page(**PHONE)
    await enter_esia(page, f"{env.portal}/cabinet/health", env.linked[3])
    await page.get_by_role("link", name="Записаться к врачу").click()
    await page.locator("ul.list a").first.click()
    await page.locator("ul.list a").first.click()
    await command(env.systems, "pause", "emias")
    await page.locator("ul.choice button").last.click()
    await expect(page.get_by_text("попробуйте позже")).to_be_visible()
    await command(env.systems, "resume", "emias")
