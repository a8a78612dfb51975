"""Users release a safety stop and connect a clinic. Deletes and connections require a second user."""

from contextlib import aclosing
from pathlib import Path

from playwright.async_api import Page, expect

from browser.chromium import MARKS, MonitoredBrowser, axe_violations, has_no_overflow
from medmost.domain.record import Side
from medmost.store.controls import safety_stops
from support.console.server import ConsoleEnv, console_env, policy
from support.console.users import PASSWORD
from support.memory.connections import PILOT
from support.memory.patients import PATIENTS, register_patients, result, results

pytestmark = MARKS
HELD = "[data-held]"


async def open_as(server: ConsoleEnv, browser: MonitoredBrowser, role: str) -> Page:
    page = await browser.page(viewport={"width": 1280, "height": 900})
    token = await server.console.state.auth.sign_in(role, PASSWORD)
    await page.context.add_cookies([{"name": "medmost", "value": token, "url": server.url}])
    return page


async def test_safety_stop_is_reviewed_and_released(tmp_path: Path, browser: MonitoredBrowser) -> None:
    async with console_env(tmp_path) as server, aclosing(browser):
        env = server.backend
        refs = [env.emias.put("policy", policy(number)) for number in range(3)]
        await env.synchronize()
        now = env.context.clock.now()
        await env.database.write(lambda tx: safety_stops.hold(tx, "MM-BRAKE-CHANGES", kind="policy", at=now))
        for ref in refs[:2]:
            env.emias.edit("policy", ref, phone="+79161112233")
        env.emias.remove("policy", refs[2])
        await env.synchronize()

        page = await open_as(server, browser, "operator")
        await page.goto(f"{server.url}/brakes")
        await page.get_by_role("link", name="Остановленные изменения").click()
        await expect(page.locator(f"tr{HELD}")).to_have_count(3)
        await expect(page.locator(f"tr{HELD}").first).to_contain_text("Рыбова А.")
        await expect(page.locator(f"tr{HELD}").first).to_contain_text("Телефон: – → +79161112233")
        assert await axe_violations(page) == []
        await page.set_viewport_size({"width": 390, "height": 800})
        assert await has_no_overflow(page)
        await page.set_viewport_size({"width": 1280, "height": 900})

        await page.locator(f"tr{HELD} input").first.check()
        await page.get_by_label("Причина возобновления").fill("клиника подтвердила")
        await page.get_by_role("button", name="Разрешить выбранные").click()
        await expect(page.get_by_role("status")).to_contain_text("Эти изменения отправляются")
        await env.synchronize()
        await page.reload()
        await expect(page.locator(f"tr{HELD}")).to_have_count(2)

        await page.get_by_label("Причина возобновления").fill("клиника подтвердила")
        await page.get_by_role("button", name="Возобновить синхронизацию").click()
        await expect(page.get_by_role("status")).to_contain_text("должен утвердить старший смены")
        await env.synchronize()
        assert len(env.gosuslugi.refs("policy")) == 3

        senior = await open_as(server, browser, "senior")
        await senior.goto(page.url)
        await senior.get_by_role("button", name="Утвердить").click()
        await expect(senior.get_by_role("dialog")).to_contain_text("Удаляет записи в системе «Госуслуги»")
        assert await axe_violations(senior) == []
        await senior.get_by_role("dialog").get_by_role("button", name="Утвердить").click()
        await expect(senior.get_by_role("status")).to_contain_text("Массовое действие выполнено.")
        await env.synchronize()
        assert len(env.gosuslugi.refs("policy")) == 2
        assert browser.errors == []


async def test_clinic_is_disconnected_and_connected(tmp_path: Path, browser: MonitoredBrowser) -> None:
    async with console_env(tmp_path) as server, aclosing(browser):
        env = server.backend

        async def published_after(*names: str) -> list[str]:
            for name in names:
                env.emias.put("result", result(PATIENTS[0], name, organization_oid=PILOT))
            await env.synchronize()
            return [name for name, _ in results(env, Side.GOSUSLUGI)]

        await register_patients(env)
        assert await published_after("before") == ["before"]
        senior = await open_as(server, browser, "senior")
        await senior.goto(server.url)
        await senior.locator("#menu").get_by_role("link", name="Клиники").click()
        row = senior.locator(f'[data-clinic="{PILOT}"]')
        await row.get_by_role("checkbox").check()
        await senior.locator("#connection").get_by_label("Тип данных").select_option("result")
        await senior.get_by_role("button", name="Отключить выбранные").click()
        await expect(row.locator("[data-state]")).to_contain_text("не подключена Результаты исследований")
        assert await published_after("during") == ["before"]

        await row.get_by_role("checkbox").check()
        await senior.get_by_role("button", name="Подключить выбранные").click()
        await expect(senior.get_by_role("status")).to_contain_text("должен утвердить другой")
        await expect(senior.get_by_role("button", name="Утвердить")).to_have_count(0)
        assert await published_after() == ["before"]

        admin = await open_as(server, browser, "admin")
        await admin.goto(server.url)
        await expect(admin.locator('[data-count="/clinics"]')).to_have_text("1")
        notice = admin.locator("[data-disconnected]")
        await expect(notice).to_have_text("Не подключено клиник: 1. Записей ждёт подключения: 1.")
        assert await axe_violations(admin) == []
        await notice.get_by_role("link").click()
        await expect(admin.locator(f'[data-clinic="{PILOT}"] [data-waiting]')).to_have_text("1")
        await expect(admin.locator("[data-proposal]")).to_contain_text("Результаты исследований: 1")
        await admin.get_by_role("button", name="Отклонить").click()
        await expect(admin.get_by_role("status")).to_contain_text("Предложение отклонено")
        await expect(admin.locator("[data-proposal]")).to_have_count(0)
        assert await published_after() == ["before"]

        await server.operate("clinics.connect", clinics=[PILOT], actor="senior")
        await admin.goto(server.url)
        await admin.locator("[data-attention=approval]").get_by_role("link", name="Клиники").click()
        assert await axe_violations(admin) == []
        await admin.set_viewport_size({"width": 390, "height": 800})
        assert await has_no_overflow(admin)
        await admin.get_by_role("button", name="Утвердить").click()
        await admin.get_by_role("dialog").get_by_role("button", name="Утвердить").click()
        await expect(admin.get_by_role("status")).to_contain_text("Подключено")
        assert await published_after() == ["before", "during"]
        await expect(notice).to_have_count(0)
        assert browser.errors == []
