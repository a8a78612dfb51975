"""One decision resolves all equivalent conflicts, and can be undone within a grace period."""

from contextlib import aclosing
from pathlib import Path

from playwright.async_api import expect

from browser.chromium import MARKS, MonitoredBrowser, axe_violations
from support.console.server import console_env, policy
from support.console.users import PASSWORD

pytestmark = MARKS


async def test_counts_update_after_each_decision_and_bulk_undo_reverts_all(
    tmp_path: Path, browser: MonitoredBrowser
) -> None:
    async with console_env(tmp_path, undo_seconds=60) as server, aclosing(browser):
        await server.create_conflicts(4)
        page = await browser.page(viewport={"width": 1280, "height": 900})
        token = await server.console.state.auth.sign_in("operator", PASSWORD)
        await page.context.add_cookies([{"name": "medmost", "value": token, "url": server.url}])
        await page.goto(f"{server.url}/tasks?next=")
        counts = page.locator("[data-similar-count]")
        await expect(counts).to_have_text(["4"] * 8)

        first = page.locator("tr[data-conflict]").first
        await page.keyboard.press("2")
        await expect(first).to_contain_text("Ещё не отправлено")
        await expect(counts).to_have_text(["3"] * 6)
        assert await axe_violations(page) == []
        await first.get_by_role("button", name="Отменить").click()
        await expect(counts).to_have_text(["4"] * 8)

        await first.get_by_role("button", name="Во всех похожих").last.click()
        await expect(page.locator("[data-effect]")).to_have_text(
            "Перезаписывает данные в системе «Госуслуги» (Полисы: 4)."
        )
        assert await axe_violations(page) == []
        await page.get_by_role("button", name="Подтвердить").click()
        await expect(page.get_by_role("status")).to_contain_text(
            "Решение применено ко всем похожим конфликтам."
        )
        await expect(page.locator("h1")).to_have_text("Задача закрыта")
        await server.backend.synchronize()
        emias = server.backend.emias
        gosuslugi = server.backend.gosuslugi
        assert {gosuslugi.doc("policy", ref)["Фамилия"] for ref in gosuslugi.refs("policy")} == {"Чижова"}
        await page.get_by_role("button", name="Отменить").click()
        await expect(page.get_by_role("status")).to_have_text("Отменено во всех записях.")
        _, conflicts = await server.operate("conflicts.page")
        assert conflicts["count"] == 4
        assert {emias.doc("policy", ref)["lastName"] for ref in emias.refs("policy")} == {"Ежова"}
        assert browser.errors == []


async def test_shortcut_opens_the_warning_of_a_deletion(tmp_path: Path, browser: MonitoredBrowser) -> None:
    async with console_env(tmp_path) as server, aclosing(browser):
        backend = server.backend
        ref = backend.emias.put("policy", policy(1))
        await backend.synchronize()
        backend.emias.edit("policy", ref, phone="+79161112233")
        backend.gosuslugi.remove("policy", *backend.gosuslugi.refs("policy"))
        await backend.synchronize()
        page = await browser.page(viewport={"width": 1280, "height": 900})
        token = await server.console.state.auth.sign_in("operator", PASSWORD)
        await page.context.add_cookies([{"name": "medmost", "value": token, "url": server.url}])
        await page.goto(f"{server.url}/tasks?next=")

        await page.keyboard.press("1")
        dialog = page.get_by_role("dialog")
        await expect(dialog).to_contain_text("Удаляет записи в системе «ЕМИАС»")
        await page.evaluate("document.addEventListener('submit', () => { window.submitted = true; })")
        await page.keyboard.press("1")
        await page.keyboard.press("Control+Enter")
        assert not await page.evaluate("window.submitted"), "a repeated shortcut has confirmed the deletion"
        assert (await server.operate("conflicts.page"))[1]["count"] == 1
        await dialog.get_by_role("button", name="Выбрать: Госуслуги").click()
        await expect(page.locator("tr[data-conflict]").get_by_role("status")).to_be_visible()
        assert (backend.emias.refs("policy"), browser.errors) == ([], [])


async def test_enter_does_not_run_another_action_than_the_open_dialog(
    tmp_path: Path, browser: MonitoredBrowser
) -> None:
    async with console_env(tmp_path) as server, aclosing(browser):
        await server.create_conflicts(1)
        await server.operate("conflicts.resolve", id=1, field="last_name", value="Стрижова")
        page = await browser.page(viewport={"width": 1280, "height": 900})
        token = await server.console.state.auth.sign_in("operator", PASSWORD)
        await page.context.add_cookies([{"name": "medmost", "value": token, "url": server.url}])
        await page.goto(f"{server.url}/conflicts/1")

        await page.get_by_role("button", name="ЕМИАС: Ежова").click()
        await page.get_by_label("Основание").press("Enter")
        await expect(page.get_by_role("dialog").get_by_role("button", name="ЕМИАС: Ежова")).to_be_focused()
        async with page.expect_navigation():
            await page.keyboard.press("Enter")
        emias = server.backend.emias
        assert [emias.doc("policy", ref)["lastName"] for ref in emias.refs("policy")] == ["Ежова"]
