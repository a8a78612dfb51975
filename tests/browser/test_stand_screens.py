"""The simulator's web pages.

A citizen and a clerk make changes that medmost synchronizes, and a new organization registers for API access.
"""

from collections.abc import AsyncIterator
from contextlib import aclosing
from pathlib import Path

import pytest
import pytest_asyncio
from playwright.async_api import Page, expect

from browser.chromium import MARKS, MonitoredBrowser, has_no_overflow, save_screenshot
from support.browser_screens import PHONE, ScreensEnv, enter_esia, enter_staff
from support.e2e.empty_simulator import ORGANIZATION, empty_simulator, representative
from support.e2e.processes import Body, Systems, command, link_all_citizens, medmost, simulator_process
from support.e2e.user_actions import wait_for_initial_sync, wait_for_webhooks

pytestmark = MARKS


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def env(
    tmp_path_factory: pytest.TempPathFactory, browser: MonitoredBrowser
) -> AsyncIterator[ScreensEnv]:
    async with simulator_process(tmp_path_factory.mktemp("env"), people=40, seed=11) as systems:
        linked = [citizen for citizen in await link_all_citizens(systems) if not citizen["planted"]]
        async with medmost(systems, poll=(3600, 3600)) as service:
            await wait_for_initial_sync(service)
            await wait_for_webhooks(systems)
            yield ScreensEnv(systems, browser, linked)


async def test_citizen_booking_and_cancellation_reach_emias(env: ScreensEnv) -> None:
    citizen = env.linked[0]
    page = await env.browser.page(**PHONE)
    await enter_esia(page, f"{env.portal}/cabinet/health", citizen)
    await expect(page.get_by_role("heading", name="Моё здоровье")).to_be_visible()
    assert await has_no_overflow(page)
    await page.get_by_role("link", name="Записаться к врачу").click()
    await page.locator("ul.list a").first.click()
    await page.locator("ul.list a").first.click()
    await page.get_by_label("Сообщение врачу").fill("Прошу позвонить накануне")
    assert await has_no_overflow(page)
    await page.locator("ul.choice button").last.click()
    await expect(page.get_by_role("status")).to_contain_text("Вы записаны")
    visit_fields = {"Номер полиса": citizen["policy_number"], "Комментарий": "Прошу позвонить накануне"}
    visit = await env.wait_for_record("gosuslugi", "visits", **visit_fields)
    emias_visit = await env.wait_for_record(
        "emias",
        "visits",
        policyNumber=citizen["policy_number"],
        comment="Прошу позвонить накануне",
        status="BOOKED",
    )
    assert emias_visit["scheduleId"] == visit["Расписание"]
    card = page.locator(f"[data-visit='{visit['id']}']")
    await card.get_by_text("Отменить запись").click()
    await card.get_by_label("Причина").select_option("Изменились планы")
    await card.get_by_role("button", name="Отменить приём").click()
    await expect(page.get_by_role("status")).to_contain_text("Запись отменена")
    canceled = await env.wait_for_record("emias", "visits", id=emias_visit["id"], status="CANCELLED")
    assert canceled["cancelReason"] == "Изменились планы"
    assert env.browser.errors == []


async def test_clerk_enters_a_result_and_the_citizen_reads_it(env: ScreensEnv) -> None:
    citizen = env.linked[1]
    clerk = await env.browser.page(viewport={"width": 1100, "height": 800})
    await enter_staff(clerk, f"{env.emias}/registry", "registrar")
    await clerk.get_by_label("Номер полиса или начало фамилии").fill(str(citizen["policy_number"]))
    await clerk.get_by_role("button", name="Найти").click()
    await clerk.locator("ul.list a").first.click()
    await clerk.get_by_role("link", name="Внести анализ").click()
    await clerk.get_by_label("Анализ или исследование").select_option(index=0)
    await clerk.get_by_role("button", name="Дальше").click()
    values = clerk.locator("input[name^=value-]")  # a value can also be text
    await values.nth(0).fill("999,5")
    await values.nth(1).fill("1")
    await clerk.get_by_label("Заключение").fill("Внесено с экрана регистратуры")
    await clerk.get_by_role("button", name="Внести").click()
    await expect(clerk.get_by_role("status")).to_contain_text("Внесено:")
    created = await env.wait_for_record("emias", "results", conclusion="Внесено с экрана регистратуры")
    synchronized = await env.wait_for_record(
        "gosuslugi", "results", **{"Номер документа": created["documentId"]}
    )
    assert synchronized["Показатели"][0]["Значение"] == "999,5"
    assert synchronized["Показатели"][0]["Отклонение"] == "Выше"
    page = await env.browser.page(**PHONE)
    await enter_esia(page, f"{env.portal}/cabinet/health", citizen)
    card = page.locator("article", has_text="Внесено с экрана регистратуры")
    await expect(card.get_by_text("999,5")).to_be_visible()
    await expect(card.get_by_text("Выше")).to_be_visible()
    await expect(card.get_by_role("heading", name=created["title"])).to_be_visible()
    assert env.browser.errors == []


async def test_clerk_moves_a_visit_and_gives_a_vaccination(env: ScreensEnv) -> None:
    citizen = env.linked[2]
    number = citizen["policy_number"]
    clerk = await env.browser.page(**PHONE)
    await enter_staff(clerk, f"{env.emias}/registry", "registrar")
    await clerk.get_by_label("Номер полиса или начало фамилии").fill(str(number))
    await clerk.get_by_role("button", name="Найти").click()
    await clerk.locator("ul.list a").first.click()
    patient = clerk.url
    assert str(number) not in patient
    await clerk.get_by_role("link", name="Записать на приём").click()
    assert await has_no_overflow(clerk)
    await clerk.locator("ul.list a").first.click()
    await clerk.locator("ul.choice button").first.click()
    await expect(clerk.get_by_role("status")).to_contain_text("Записан на")
    booked = await env.wait_for_record(
        "emias", "visits", policyNumber=number, source="REGISTRY", status="BOOKED"
    )
    await env.wait_for_record(
        "gosuslugi",
        "visits",
        **{"Номер полиса": number, "Статус записи": "Записан", "Кем записан": "Регистратура"},
    )
    card = clerk.locator(f"[data-visit='{booked['id']}']")
    await card.get_by_text("Перенести или отменить").click()
    await card.get_by_role("link", name="Перенести на другое время").click()
    await clerk.locator("ul.choice button").nth(1).click()
    await expect(clerk.get_by_role("status")).to_contain_text("Перенесено на")
    moved = await env.wait_for_record("emias", "visits", movedFrom=booked["id"])
    starts = moved["startTime"]
    when = f"{starts[8:10]}.{starts[5:7]}.{starts[:4]} {starts[11:16]}"
    await env.wait_for_record(
        "gosuslugi", "visits", **{"Номер полиса": number, "Начало приёма": when, "Статус записи": "Записан"}
    )
    await clerk.goto(f"{patient}/vaccinations/new")
    await clerk.get_by_label("Инфекция").fill("Столбняк")
    await clerk.get_by_label("Вакцина").fill("АДС-М")
    await clerk.get_by_role("button", name="Внести").click()
    await expect(clerk.get_by_role("status")).to_contain_text("Внесена прививка")
    await env.wait_for_record(
        "gosuslugi", "vaccinations", **{"Номер полиса": number, "Инфекция": "Столбняк", "Вакцина": "АДС-М"}
    )
    assert await has_no_overflow(clerk)
    assert env.browser.errors == []


async def test_pages_support_keyboard_navigation(env: ScreensEnv) -> None:
    page = await env.browser.page(**PHONE)
    await enter_esia(page, f"{env.portal}/cabinet", env.linked[3])
    await expect(page.get_by_role("heading", name="Мои полисы")).to_be_visible()
    await page.keyboard.press("Tab")
    await expect(page.get_by_role("link", name="К содержанию")).to_be_focused()
    await page.get_by_role("link", name="Моё здоровье").focus()
    await page.keyboard.press("Enter")
    await expect(page.get_by_role("heading", name="Моё здоровье")).to_be_visible()
    unlabeled = (
        "[...document.querySelectorAll('input:not([type=hidden]), select, "
        "textarea')].filter(f => !f.labels.length)"
    )
    for path in ("/cabinet", "/cabinet/health", "/cabinet/orders", "/cabinet/booking"):
        await page.goto(env.portal + path)
        assert await page.evaluate(f"{unlabeled}.length") == 0
        assert await has_no_overflow(page)


async def test_new_organization_registers_through_the_web_pages(
    tmp_path: Path, browser: MonitoredBrowser
) -> None:
    async with empty_simulator(tmp_path, people=20) as systems, aclosing(browser):
        port = systems.console.rpartition(":")[2]
        initial_settings = {f"organization.{name}": value for name, value in ORGANIZATION.items()}
        initial_settings |= {
            "gosuslugi.base_url": systems.urls["gosuslugi"],
            "emias.base_url": systems.urls["emias"],
        }
        await access(systems, **initial_settings, **{"gosuslugi.client": "OUR_MIS", "console.port": port})
        page = await browser.page(viewport={"width": 1000, "height": 900})
        certificate, api_key = await register_at_gosuslugi(page, systems)
        client_secret, emias_key = await register_at_emias(page, systems)
        (tmp_path / "cert.pem").write_text(certificate)
        (tmp_path / "secret").write_text(client_secret)
        status = await access(
            systems,
            **{
                "gosuslugi.certificate": f"file:{tmp_path}/cert.pem",
                "gosuslugi.api_key": api_key,
                "emias.client_id": "our-mis",
                "emias.client_secret": f"file:{tmp_path}/secret",
                "emias.api_key": emias_key,
            },
        )
        assert status["ready"]
        check_result = await command(systems, "check")
        assert check_result.code == 0, str(check_result)
        assert browser.errors == []


async def access(systems: Systems, **settings: str) -> Body:
    arguments = [argument for key, value in settings.items() for argument in ("--set", f"{key}={value}")]
    result = await command(systems, "access", "--json", *arguments)
    assert result.code in (0, 1), str(result)
    return dict(result.json())


async def register_at_gosuslugi(page: Page, systems: Systems) -> tuple[str, str]:
    """Register in the developer portal, and return the certificate and the API key."""
    await enter_esia(page, f"{systems.urls['gosuslugi']}/developer", await representative(systems))
    await page.get_by_label("Название").first.fill(ORGANIZATION["name"])
    await page.get_by_label("ОГРН").fill(ORGANIZATION["ogrn"])
    await page.get_by_label("ИНН").fill(ORGANIZATION["inn"])
    await page.get_by_role("button", name="Сохранить организацию").click()
    request = (systems.folder / "access" / "gosuslugi.request.pem").read_text()
    await page.get_by_label("Запрос на сертификат").fill(request)
    await page.get_by_role("button", name="Выпустить").click()
    certificate = await page.locator("[data-certificate]").inner_text()
    await page.get_by_label("Мнемоника").fill("OUR_MIS")
    await page.get_by_role("button", name="Зарегистрировать систему").click()
    await page.get_by_label("Сертификат подписи").fill(certificate)
    await page.get_by_role("button", name="Сохранить сертификат").click()
    await page.get_by_role("button", name="Новый ключ API").click()
    await save_screenshot(page, "stand-developer")
    return certificate, await page.locator("[data-api-key]").inner_text()


async def register_at_emias(page: Page, systems: Systems) -> tuple[str, str]:
    """Register on the integration page, and return the client secret and the API key."""
    await enter_staff(page, f"{systems.urls['emias']}/integration", "integrator")
    await page.get_by_label("client_id").fill("our-mis")
    await page.get_by_label("Организация").fill(ORGANIZATION["name"])
    await page.get_by_label("ОГРН").fill(ORGANIZATION["ogrn"])
    await page.get_by_label("ИНН").fill(ORGANIZATION["inn"])
    await page.get_by_role("button", name="Зарегистрировать").click()
    secret = await page.locator("[data-client-secret]").inner_text()
    return secret, await page.locator("[data-api-key]").inner_text()
