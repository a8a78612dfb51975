"""Users fix unreadable records in the console, by adding a code or accepting a renamed field."""

from contextlib import aclosing
from pathlib import Path

from playwright.async_api import Page, expect

from browser.chromium import MARKS, MonitoredBrowser, axe_violations, has_no_overflow
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from support.console.server import ConsoleEnv, console_env, policy
from support.console.users import PASSWORD

pytestmark = MARKS


async def open_as(server: ConsoleEnv, browser: MonitoredBrowser, role: str) -> Page:
    page = await browser.page(viewport={"width": 1280, "height": 900})
    token = await server.console.state.auth.sign_in(role, PASSWORD)
    await page.context.add_cookies([{"name": "medmost", "value": token, "url": server.url}])
    return page


async def test_unknown_code_is_proposed_and_approved_by_two_users(
    tmp_path: Path, browser: MonitoredBrowser
) -> None:
    async with console_env(tmp_path) as server, aclosing(browser):
        await check_mapping_versions(server.backend.context, server.backend.database)
        for number in range(3):
            server.backend.emias.put("policy", policy(number) | {"status": "PAUSED"})
        server.backend.emias.put("policy", policy(3) | {"birthDate": "31.02.1980"})
        await server.backend.synchronize()
        page = await open_as(server, browser, "senior")
        await page.goto(f"{server.url}/tasks")
        await page.get_by_role("link", name="Дата рождения").click()
        await expect(page.locator("[data-pair]")).to_contain_text("31.02.1980")
        await page.get_by_role("button", name="Составить письмо").click()
        assert "Дата рождения: неверный формат" in await page.locator("#letter").input_value()
        await page.get_by_role("link", name="Следующая задача").click()
        code = page.locator("[data-cause]")
        await expect(code.locator("h2")).to_contain_text("PAUSED")
        await expect(code.locator("h2")).to_contain_text("3")
        assert await axe_violations(page) == []
        await page.set_viewport_size({"width": 390, "height": 800})
        assert await has_no_overflow(page)
        await code.get_by_role("button", name="Предложить").click()
        await expect(page.get_by_role("alert")).to_contain_text("Выберите соответствующий код")
        await code.get_by_label("или новое значение в этой системе").fill("Приостановлен")
        await code.get_by_role("button", name="Предложить").click()
        await expect(page.get_by_role("status")).to_contain_text("должен утвердить другой")
        await expect(code).to_contain_text("«PAUSED» = Госуслуги: «Приостановлен»")

        admin_page = await open_as(server, browser, "admin")
        await admin_page.goto(f"{server.url}/mappings")
        await expect(admin_page.locator("[data-waiting=policy]")).to_contain_text(
            "Статус: новый код: Госуслуги «Приостановлен» = ЕМИАС «PAUSED»"
        )
        await admin_page.get_by_role("button", name="Утвердить").click()
        await expect(admin_page.get_by_role("status")).to_be_visible()
        await server.backend.synchronize()
        await page.reload()
        await expect(page.locator("h1")).to_have_text("Задача закрыта")
        gosuslugi = server.backend.gosuslugi
        assert [gosuslugi.doc("policy", ref)["Статус"] for ref in gosuslugi.refs("policy")] == [
            "Приостановлен"
        ] * 3
        assert browser.errors == []


async def test_field_rename_is_accepted_and_approved_by_two_users(
    tmp_path: Path, browser: MonitoredBrowser
) -> None:
    """The held field is synchronized again without a restart."""
    async with console_env(tmp_path) as server, aclosing(browser):
        emias = server.backend.emias
        refs = [emias.put("policy", policy(number) | {"phone": "+79160000000"}) for number in range(8)]
        await server.backend.synchronize()
        await check_mapping_versions(server.backend.context, server.backend.database)
        for ref in refs:
            emias.edit("policy", ref, phone=None, phoneNumber="+79160000000")
        await server.backend.synchronize()
        page = await open_as(server, browser, "senior")
        admin_page = await open_as(server, browser, "admin")
        await page.goto(f"{server.url}/drift")
        await page.get_by_role("button", name="Принять исправление: Телефон").click()
        await expect(page.get_by_role("status")).to_contain_text("должен утвердить другой")
        assert await axe_violations(page) == []
        await admin_page.goto(f"{server.url}/mappings")
        await admin_page.get_by_role("button", name="Утвердить").click()
        await expect(admin_page.get_by_role("status")).to_be_visible()
        emias.edit("policy", refs[0], phoneNumber="+79161112233")
        await server.backend.synchronize()
        gosuslugi = server.backend.gosuslugi
        phones = sorted(gosuslugi.doc("policy", ref)["Телефон"] for ref in gosuslugi.refs("policy"))
        assert phones == ["+7(916)0000000"] * 7 + ["+7(916)1112233"]
        assert browser.errors == []
