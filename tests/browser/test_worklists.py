"""Shared tasks: users see each other's ownership, and a URL preserves the filters."""

from collections.abc import AsyncIterator
from dataclasses import dataclass

import pytest
import pytest_asyncio
from playwright.async_api import Page, expect
from tools.ports import free_port

from browser.chromium import (
    MARKS,
    MonitoredBrowser,
    accessibility_problems,
    axe_violations,
    english_accessibility_problems,
    has_no_overflow,
)
from medmost.config.settings import NotificationSettings
from support.console.server import ConsoleEnv, console_env
from support.console.users import PASSWORD
from support.documents.unsigned import CLINICS, three_documents

pytestmark = [
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning"),  # Apprise imports it
    *MARKS,
]


@dataclass
class Console:
    env: ConsoleEnv
    browser: MonitoredBrowser

    async def open_as(self, username: str, path: str, **context: object) -> Page:
        token = await self.env.console.state.auth.sign_in(username, PASSWORD)
        page = await self.browser.page(**({"viewport": {"width": 1280, "height": 900}} | context))
        await page.context.add_cookies([{"name": "medmost", "value": token, "url": self.env.url}])
        await page.goto(self.env.url + path)
        return page


@pytest_asyncio.fixture(loop_scope="session", scope="module")
async def console(
    tmp_path_factory: pytest.TempPathFactory, browser: MonitoredBrowser
) -> AsyncIterator[Console]:
    notification_settings = NotificationSettings(mail=f"json://127.0.0.1:{free_port()}/{{to}}")
    async with (
        console_env(tmp_path_factory.mktemp("room"), notices=notification_settings) as server,
    ):
        await server.create_conflicts(3)
        yield Console(server, browser)


async def test_owner_of_a_task_has_its_records(console: Console) -> None:
    page = await console.open_as("operator", "/tasks")
    await page.locator("[data-task=conflict] a").click()
    await page.get_by_text("Заметки и ответственный").click()
    await expect(page.get_by_role("button", name="Взять в работу")).to_have_count(1)
    await page.get_by_role("button", name="Взять в работу").click()
    await expect(page.locator("[data-part=facts]")).to_contain_text("operator")
    await page.goto(f"{console.env.url}/tasks?cause=conflict")
    await page.get_by_label("В работе").select_option("mine")
    await expect(page).to_have_url(f"{console.env.url}/tasks?cause=conflict&whose=mine")
    await expect(page.locator("[data-conflict]")).to_have_count(3)
    colleague = await console.open_as("senior", "/tasks?cause=conflict&whose=mine")
    await expect(colleague.locator("[data-conflict], [data-task]")).to_have_count(0)
    assert console.browser.errors == []


async def test_filtered_list_prints_in_portrait_and_landscape(console: Console) -> None:
    page = await console.open_as("senior", "/tasks?cause=conflict&field=last_name")
    await page.get_by_role("link", name="Напечатать весь список").click()
    await expect(page.locator("tbody tr")).to_have_count(3)
    await expect(page.locator("main")).to_contain_text("Фамилия")
    await expect(page.locator("tbody tr").first).to_contain_text("Чижова А. · Полисы")
    await page.emulate_media(media="print")
    for width in (718, 1047):  # the printable width of A4 in portrait and landscape, at 96 dpi
        await page.set_viewport_size({"width": width, "height": 1000})
        assert await has_no_overflow(page), width
        assert (
            await page.locator("thead").evaluate("head => getComputedStyle(head).display")
            == "table-header-group"
        )
    await expect(page.get_by_role("button", name="Напечатать")).to_be_hidden()


@pytest.mark.parametrize("scheme", ["light", "dark"])
async def test_long_lists_fit_a_phone_and_are_accessible(console: Console, scheme: str) -> None:
    page = await console.open_as(
        "senior", "/tasks", viewport={"width": 390, "height": 800}, color_scheme=scheme
    )
    for path in ("/tasks?cause=conflict&field=last_name&lang=en", "/tasks?cause=held&lang=ru"):
        await page.goto(console.env.url + path)
        assert await has_no_overflow(page), path
        assert await axe_violations(page) == [], path


async def test_documents_can_be_filtered_by_clinic_and_doctor(console: Console) -> None:
    await three_documents(console.env)
    page = await console.open_as("senior", "/documents")
    rows = page.locator("[data-document]")
    await expect(rows).to_have_count(3)
    await page.get_by_label("Клиника").select_option(CLINICS[0])
    await page.get_by_label("Врач").select_option(label="Зверев Артём")
    await page.get_by_role("button", name="Показать").click()
    await expect(rows).to_have_count(1)
    colleague = await console.open_as("viewer", page.url.removeprefix(console.env.url))
    await expect(colleague.locator("[data-document]")).to_have_count(1)
    assert await accessibility_problems(page) == []
    assert await english_accessibility_problems(page) == []
    assert console.browser.errors == []


async def test_invalid_email_is_explained_next_to_its_field(console: Console) -> None:
    page = await console.open_as("senior", "/notices")
    await page.get_by_text("Добавить получателя").click()
    await page.get_by_label("Имя").fill("Анна")
    mail = page.get_by_label("Почта")
    await mail.fill("anna.example.ru")
    await expect(page.get_by_label("Телефон")).to_be_disabled()
    await page.get_by_role("button", name="Добавить", exact=True).click()
    await expect(page.get_by_role("alert")).to_contain_text("нет знака @")
    await expect(mail).to_be_focused()
    assert await accessibility_problems(page) == []
    await mail.fill("anna@example.ru")
    await page.get_by_role("button", name="Добавить", exact=True).click()
    await expect(page.locator('[data-contact="Анна"]')).to_contain_text("Почта")
    console.browser.errors.clear()  # the rejected form caused a 400 response
