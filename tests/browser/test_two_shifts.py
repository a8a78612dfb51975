"""Two shifts share the tasks: a clinic replies, its problem returns, and it causes a safety stop."""

import re
from contextlib import aclosing
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from playwright.async_api import Page, expect

from browser.chromium import (
    MARKS,
    MonitoredBrowser,
    accessibility_problems,
    english_accessibility_problems,
)
from medmost.domain.record import Side
from medmost.domain.safety_stops import Limit
from medmost.domain.values.moscow_time import MOSCOW
from support.console.server import ConsoleEnv, console_env
from support.console.users import PASSWORD
from support.memory.patients import ANNA, BORIS, VERA, document, register_patients, result

pytestmark = MARKS
OID = "1.2.643.5.1.13.13.12.2.77.7"
CLINIC = "Поликлиника № 7"
NOTE = "Лаборатория обещала исправить дату"


class Shifts:
    """A console, the clinic that enters results, and the users' pages."""

    def __init__(self, server: ConsoleEnv, browser: MonitoredBrowser) -> None:
        self.server = server
        self.browser = browser
        self.env = server.backend

    async def sync(self) -> None:
        for _ in range(3):
            await self.env.engine.poll_once(["organization", "policy", "result"])
            await self.env.engine.run_until_idle(0.0)

    def enter(self, patient: str, number: str, title: str, **changes: Any) -> None:
        doc = result(patient, number, title=title, organization_oid=OID)
        self.env.emias.put("result", doc | changes, number)

    async def sign_in(self, role: str) -> Page:
        await self.browser.aclose()
        page = await self.browser.page(viewport={"width": 1280, "height": 900})
        token = await self.server.console.state.auth.sign_in(role, PASSWORD)
        await page.context.add_cookies([{"name": "medmost", "value": token, "url": self.server.url}])
        return page

    async def next_task(self, page: Page) -> None:
        await page.goto(f"{self.server.url}/tasks?next=")


async def check_accessibility(page: Page) -> None:
    """Check both languages at both widths, and return to the Russian page."""
    address = page.url
    assert await accessibility_problems(page) == []
    assert await english_accessibility_problems(page) == []
    await page.context.add_cookies([{"name": "lang", "value": "ru", "url": address.partition("/tasks")[0]}])
    await page.set_viewport_size({"width": 1280, "height": 900})
    await page.goto(address)


def in_days(days: int) -> str:
    return (datetime.now(MOSCOW) + timedelta(days=days)).date().isoformat()


async def first_shift(shifts: Shifts) -> None:
    shifts.enter(ANNA, "LAB-1", "Ферритин", collectedAt="утром")
    await shifts.sync()
    page = await shifts.sign_in("operator")
    await shifts.next_task(page)
    await page.get_by_text("Заметки и ответственный").click()
    await page.get_by_label("Новая заметка").fill(NOTE)
    await page.get_by_role("button", name="Взять в работу").click()
    await expect(page.locator(".timeline")).to_contain_text(NOTE)
    await expect(page.get_by_label("Срок ответа")).to_have_value(in_days(7))
    await page.get_by_role("button", name="Составить письмо").click()
    await expect(page.locator(".timeline")).to_contain_text(f"Адресат: {CLINIC}. Ответ до")
    letter = await page.locator("#letter").input_value()
    for text in ("Ферритин", "документ № LAB-1", '"утром"', "персональные данные", "Просим ответить до"):
        assert text in letter
    await shifts.next_task(page)
    await expect(page.get_by_text("У вас нет открытых задач")).to_be_visible()


async def second_shift(shifts: Shifts) -> None:
    """The clinic corrects the first result. It then makes the same mistake for other patients."""
    shifts.enter(ANNA, "LAB-1", "Ферритин")
    shifts.enter(BORIS, "LAB-3", "Калий")
    await shifts.sync()
    shifts.enter(VERA, "LAB-2", "Глюкоза", collectedAt="утром")
    await shifts.sync()
    page = await shifts.sign_in("senior")
    await shifts.next_task(page)
    await expect(page.locator("[data-pair]")).to_contain_text("Лесина")
    await expect(page.locator("main")).not_to_contain_text(NOTE)
    await expect(page.locator("[data-part=facts]")).not_to_contain_text("operator")
    await page.get_by_text("Заметки и ответственный").click()
    await page.get_by_role("button", name="Взять в работу").click()
    await expect(page.locator("[data-part=facts]")).to_contain_text("senior")

    shifts.enter(BORIS, "LAB-3", "Калий", conclusion="Исправлено", collectedAt="вечером")
    await shifts.sync()
    page = await shifts.sign_in("operator")
    await shifts.next_task(page)  # the task has an owner, who has not seen the urgent record
    await expect(page.locator("[data-pair]").first).to_contain_text("Чайкин")
    await expect(page.get_by_label("Срок ответа по срочным записям")).to_have_value(in_days(1))
    await check_accessibility(page)
    await page.set_viewport_size({"width": 390, "height": 800})
    await page.get_by_text("Выбрать все").click()
    await expect(page.locator("[data-pair] input:checked")).to_have_count(2)
    await page.get_by_role("button", name="Составить письмо").click()
    letter = await page.locator("#letter").input_value()
    assert letter.index("Чайкин") < letter.index("Лесина")
    await check_accessibility(page)
    await page.get_by_role("button", name="Перепроверить всю задачу").click()
    await page.wait_for_url("**/bulk/*")
    await expect(page.locator("[data-pair]")).to_have_count(2)


async def safety_stop(shifts: Shifts) -> None:
    numbers = [f"BATCH-{number}" for number in range(8)]
    for number in numbers:
        shifts.enter(ANNA, number, f"Проба {number}")
    shifts.enter(ANNA, "LAB-4", "Кальций", status="ODD")  # a task for the shift lead
    await shifts.sync()
    shifts.env.context.limits.deletes = Limit(percent=0, least=5)
    for number in numbers:
        shifts.env.emias.remove("result", number)
    await shifts.sync()
    page = await shifts.sign_in("operator")
    await page.goto(f"{shifts.server.url}/")
    await expect(page.locator("[data-figure=outdated] .bad")).to_have_text("8")
    await expect(page.locator("[data-figure=review] .bad")).to_have_text("2")
    await expect(page.locator("[data-figure=review] .note")).to_contain_text(re.compile("(role|роли): 1"))
    await page.goto(f"{shifts.server.url}/tasks")
    await expect(page.locator("[data-open-tasks]")).to_have_text("1")
    await check_accessibility(page)
    await shifts.next_task(page)
    await expect(page.locator("h1")).to_contain_text(CLINIC)
    await expect(page.locator("[data-total]")).to_have_text("8")
    await expect(page.locator("main")).not_to_contain_text("Проба")
    await check_accessibility(page)
    await page.locator("main").get_by_role("link", name="Остановленные изменения").click()
    await expect(page.locator("tr[data-held]")).to_have_count(8)
    await expect(page.locator("main")).to_contain_text(CLINIC)
    assert await accessibility_problems(page) == []


async def test_second_shift_sees_only_its_own_work(tmp_path: Path, browser: MonitoredBrowser) -> None:
    async with console_env(tmp_path) as server, aclosing(browser):
        shifts = Shifts(server, browser)
        clinic = document("organization", Side.EMIAS, oid=OID, short_name=CLINIC, parent_oid=None)
        server.backend.emias.put("organization", clinic)
        await register_patients(server.backend)
        await first_shift(shifts)
        await second_shift(shifts)
        await safety_stop(shifts)
        assert browser.errors == []
