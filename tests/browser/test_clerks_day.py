"""A clerk's day of double entry, using only what the console shows."""

from contextlib import aclosing
from datetime import datetime
from pathlib import Path

from playwright.async_api import Locator, Page, expect

from browser.chromium import MARKS, MonitoredBrowser, accessibility_problems, english_accessibility_problems
from browser.environment import PASSWORD, WITHIN, BrowserEnv, browser_env
from medmost_stand.emias.cards import format_day
from support.browser_screens import ScreensEnv, enter_esia, enter_staff
from support.e2e.processes import run_operation, try_operation, until

pytestmark = MARKS


async def reload_until(locator: Locator, count: int) -> None:
    async def has_count() -> bool:
        await locator.page.reload()
        return await locator.count() == count

    await until(has_count, f"{count} of {locator}", WITHIN)


async def check_accessibility(page: Page) -> None:
    url = page.url.partition("?")[0]
    await page.goto(url)
    assert await accessibility_problems(page) == []
    assert await english_accessibility_problems(page) == []
    await page.goto(f"{url}?lang=ru")


async def clerk_of(env: BrowserEnv, name: str, clinic: str) -> Page:
    await run_operation(
        env.systems, "user.add", name=name, role="clerk", password=PASSWORD, organization=clinic, actor="test"
    )
    return await env.sign_in(name, "/entries")


async def book_at_portal(screens: ScreensEnv) -> None:
    page = await screens.browser.page()
    await enter_esia(page, f"{screens.portal}/cabinet/booking", screens.linked[0])
    await page.locator("ul.list a").first.click()
    await page.locator("ul.list a").first.click()
    await page.get_by_label("Сообщение врачу").fill("Нужна справка")
    await page.locator("ul.choice button").last.click()
    await expect(page.get_by_role("status")).to_contain_text("Вы записаны")


async def enter_in_emias(screens: ScreensEnv, shown: dict[str, str]) -> str:
    """Book the visit at the front desk, whose form has no comment, and return its ID."""
    start = datetime.strptime(f"{shown['Начало приёма']} +0300", "%d.%m.%Y %H:%M %z")
    page = await screens.browser.page()
    await enter_staff(page, f"{screens.emias}/registry", "registrar")
    await page.get_by_label("Номер полиса или начало фамилии").fill(shown["Номер полиса"])
    await page.get_by_role("button", name="Найти").click()
    await page.locator("ul.list a").first.click()
    await page.get_by_role("link", name="Записать на приём").click()
    await page.get_by_role("link", name=shown["Врач"]).click()
    await page.get_by_role("button", name=f"{format_day(start)} {start:%H:%M}", exact=True).click()
    return str(
        await page.locator("[data-visit]", has_text=shown["Начало приёма"]).get_attribute("data-visit")
    )


async def move_at_front_desk(env: BrowserEnv, visit: str, booking: str) -> None:
    """Move a visit in EMIAS, and after a synchronization at the portal, which rejects a taken slot."""
    systems = env.systems
    schedule = (await systems.record("emias", "visits", visit))["scheduleId"]
    slots = (await systems.export("emias", "slots")).values()
    free = [slot for slot in slots if (slot["scheduleId"], slot["status"]) == (schedule, "FREE")]
    slot = max(free, key=lambda slot: slot["startTime"])
    await systems.change("emias", "visits", visit, startTime=slot["startTime"], endTime=slot["endTime"])
    await try_operation(systems, "sync")
    assert (await try_operation(systems, "status"))[1]["kinds"]["slot"]["behind"]
    times = {"Начало приёма": slot["startTime"], "Окончание приёма": slot["endTime"]}
    moved = {name: f"{datetime.fromisoformat(time):%d.%m.%Y %H:%M}" for name, time in times.items()}
    await systems.change("gosuslugi", "visits", booking, **moved)


async def test_clerk_enters_a_booking_and_fixes_a_difference(
    tmp_path: Path, browser: MonitoredBrowser
) -> None:
    async with browser_env(tmp_path, browser, seed=11) as env, aclosing(browser):
        screens = ScreensEnv(env.systems, browser, env.linked)
        await run_operation(env.systems, "stage.set", kind="visit", stage="double-entry", actor="vera")
        await book_at_portal(screens)
        booking = await screens.wait_for_record("gosuslugi", "visits", Комментарий="Нужна справка")
        name = (await env.policy("emias", booking["Номер полиса"]))["lastName"]
        page = await clerk_of(env, "nina", booking["OID организации"])
        other = await clerk_of(env, "olga", "1.2.643.5.1.13.13.12.2.77.99001")

        async def check_only_own_clerk_sees(item: Locator) -> None:
            await expect(item).to_contain_text(name)
            await expect(item).to_contain_text(booking["Начало приёма"])
            await other.goto(page.url)
            await expect(other.locator(".empty-state")).to_be_visible()
            assert name not in await other.content()

        pending = page.locator("[data-pending]")
        await reload_until(pending, 1)
        await check_only_own_clerk_sees(pending)
        await check_accessibility(page)
        titles = await pending.locator("dt").all_inner_texts()
        shown = dict(zip(titles, await pending.locator("dd").all_inner_texts(), strict=True))
        visit = await enter_in_emias(screens, shown)
        await reload_until(pending, 0)

        difference = page.locator("[data-entry]", has_text="Комментарий")
        await reload_until(difference, 1)
        await check_only_own_clerk_sees(difference)
        await difference.get_by_role("button", name="неверно введено в ЕМИАС").click()
        await expect(difference.get_by_role("status")).to_be_visible()
        await expect(difference).to_contain_text(name)

        await page.get_by_role("link", name="К исправлению").click()
        correction = page.locator("[data-correction]")
        await check_only_own_clerk_sees(correction)
        await check_accessibility(page)
        await correction.get_by_role("link", name="Комментарий").click()
        await expect(difference).to_contain_text(shown["Комментарий"])
        await env.systems.change("emias", "visits", visit, comment=shown["Комментарий"])
        await page.get_by_role("link", name="К исправлению").click()
        await reload_until(correction, 0)

        await move_at_front_desk(env, visit, booking["id"])
        await try_operation(env.systems, "sync", kind="visit")
        await try_operation(env.systems, "audit", kind="visit")
        _, (gate,) = await try_operation(env.systems, "gate.show", kind="visit")
        assert {row["name"] for row in gate["conditions"] if not row["holds"]} == {"never", "fidelity"}
        assert env.pop_errors() == []
