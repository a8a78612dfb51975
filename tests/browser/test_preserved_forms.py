"""Form input is preserved if the session expires or a value is invalid."""

from collections.abc import AsyncIterator
from dataclasses import dataclass

import pytest
import pytest_asyncio
from playwright.async_api import Page, expect

from browser.chromium import MARKS, MonitoredBrowser, axe_violations
from medmost.auth.sessions import IDLE_TIMEOUT_SECONDS
from support.console.server import ConsoleEnv, console_env, policy
from support.console.users import PASSWORD

pytestmark = MARKS


@dataclass
class Console:
    env: ConsoleEnv
    browser: MonitoredBrowser

    async def open_as(self, role: str, path: str) -> Page:
        page = await self.browser.page(viewport={"width": 1280, "height": 900})
        token = await self.env.console.state.auth.sign_in(role, PASSWORD)
        await page.context.add_cookies([{"name": "medmost", "value": token, "url": self.env.url}])
        await page.goto(self.env.url + path)
        return page

    async def expire_sessions(self) -> None:
        """Make all sessions exceed the idle timeout."""
        await self.env.backend.database.write(
            lambda tx: tx.execute(
                "UPDATE console_session SET seen_at = seen_at - ?", (IDLE_TIMEOUT_SECONDS + 1,)
            )
        )


async def _create_date_and_type_conflicts(server: ConsoleEnv) -> None:
    env = server.backend
    number = policy(77)["policyNumber"]
    ref = env.emias.put("policy", policy(77))
    await env.synchronize()
    gosuslugi_ref = next(
        ref
        for ref in env.gosuslugi.refs("policy")
        if env.gosuslugi.doc("policy", ref).get("Номер полиса") == number
    )
    env.emias.edit("policy", ref, birthDate="1979-11-09", policyType="1")
    env.gosuslugi.edit(
        "policy", gosuslugi_ref, **{"Дата рождения": "10.11.1979", "Вид полиса": "Временное свидетельство"}
    )
    await env.synchronize()


async def sign_in_with_dialog(page: Page) -> None:
    dialog = page.get_by_role("dialog")
    await expect(dialog.get_by_label("Пароль")).to_be_focused()  # the event stream reconnects first
    await dialog.get_by_label("Пароль").fill("wrong")
    await dialog.get_by_role("button", name="Войти").click()
    await expect(dialog.get_by_role("alert")).to_have_text(
        "Неверное имя пользователя, пароль или код из приложения. Каждый код действует один раз."
    )
    await dialog.get_by_label("Пароль").fill(PASSWORD)
    await dialog.get_by_role("button", name="Войти").click()
    await expect(dialog).to_have_count(0)


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def console(
    tmp_path_factory: pytest.TempPathFactory, browser: MonitoredBrowser
) -> AsyncIterator[Console]:
    async with console_env(tmp_path_factory.mktemp("env")) as server:
        await server.create_conflicts(2)
        await _create_date_and_type_conflicts(server)
        yield Console(server, browser)


async def test_form_is_submitted_after_the_session_expires(console: Console) -> None:
    page = await console.open_as("operator", "/conflicts/1")
    await page.locator("[name=value]").fill("Стрижова")
    await page.get_by_label("Основание").fill("по паспорту")
    await console.expire_sessions()
    await page.get_by_role("button", name="Применить", exact=True).click()
    assert await axe_violations(page) == []
    await sign_in_with_dialog(page)
    await expect(page.get_by_role("status")).to_have_text("Конфликт разрешён.")
    _, conflict = await console.env.operate("conflicts.show", id=1, values=True)
    assert (conflict["state"], conflict["how"], conflict["reason"]) == ("resolved", "value", "по паспорту")


async def test_list_action_is_submitted_after_the_session_expires(console: Console) -> None:
    page = await console.open_as("operator", "/own")
    # Disable live updates, which would open the sign-in dialog before the click.
    await console.browser.add_script(page, "window.EventSource = class extends EventTarget { close() {} }")
    await page.goto(f"{console.env.url}/tasks?cause=conflict")
    await console.expire_sessions()
    row = page.locator("[data-conflict='2']")
    await row.get_by_role("button", name="Выбрать: ЕМИАС").click()
    await sign_in_with_dialog(page)
    await expect(row.get_by_role("status")).to_have_text("выбрано значение ЕМИАС")
    assert "MM-WEB" not in await page.content()


async def test_live_list_prompts_for_sign_in_automatically(console: Console) -> None:
    page = await console.open_as("operator", "/tasks?cause=conflict")
    await page.get_by_placeholder("Основание").fill("сверено")
    await console.expire_sessions()
    await sign_in_with_dialog(page)
    await expect(page.get_by_placeholder("Основание")).to_have_value("сверено")
    await expect(page.locator("#stale")).to_be_hidden()


async def test_sign_out_works_after_the_session_expires(console: Console) -> None:
    page = await console.open_as("viewer", "/own")
    await console.expire_sessions()
    await page.locator(".account-menu").get_by_role("button").click()
    await page.wait_for_url("**/sign-in")


async def test_reauthentication_preserves_form_input(console: Console) -> None:
    page = await console.open_as("admin", "/users")
    await console.env.backend.database.write(
        lambda tx: tx.execute("UPDATE console_session SET proved_at = 0")
    )
    form = page.locator("form", has=page.get_by_role("button", name="Добавить"))
    await form.get_by_label("Имя").fill("olga")
    await form.get_by_label("Пароль").fill("Long-enough-1")
    await form.get_by_role("button", name="Добавить").click()
    dialog = page.get_by_role("dialog")
    await dialog.get_by_label("Пароль").fill(PASSWORD)
    await dialog.get_by_role("button", name="Подтвердить").click()
    await expect(page.locator("[data-user=olga]")).to_be_visible()


async def test_reauthentication_preserves_the_erasure_form(console: Console) -> None:
    page = await console.open_as("link-officer", "/links/erase")
    await console.env.backend.database.write(
        lambda tx: tx.execute("UPDATE console_session SET proved_at = 0")
    )
    await page.locator("[name=policy_number]").fill("123")
    await page.locator("[name=reason]").fill("заявление 17")
    await page.locator("main form button").click()
    dialog = page.get_by_role("dialog")
    await expect(dialog).to_be_visible()
    await dialog.get_by_label("Пароль").fill(PASSWORD)
    await dialog.get_by_role("button", name="Подтвердить").click()
    # The number is invalid, so the server returns the form with the submitted values.
    await expect(page.locator("[aria-invalid=true]")).to_have_value("123")
    await expect(page.locator("[name=reason]")).to_have_value("заявление 17")


async def test_overview_continues_without_a_session(console: Console) -> None:
    page = await console.open_as("viewer", "/")
    await console.expire_sessions()
    await expect(page.locator(".overview-header").get_by_role("link", name="Войти")).to_be_visible()
    await expect(page.locator("#stale")).to_be_hidden()
    assert (await page.request.get(f"{console.env.url}/api/v1/traffic")).status == 200


async def test_invalid_value_stays_in_its_field(console: Console) -> None:
    page = await console.open_as("operator", "/tasks?cause=conflict")
    async with page.expect_navigation():
        await page.locator("[data-conflict]", has_text="Дата рождения").get_by_role("link").first.click()
    await page.locator("[name=value]").fill("31.02.1979")
    await page.get_by_label("Основание").fill("по паспорту")
    await page.get_by_role("button", name="Применить", exact=True).click()
    await expect(page.locator("[aria-invalid=true]")).to_have_value("31.02.1979")
    await expect(page.get_by_role("alert")).to_have_text(
        "«Дата рождения»: такой даты или времени не существует"
    )
    await expect(page.get_by_label("Основание")).to_have_value("по паспорту")
    await expect(page.get_by_label("Ввести другое значение")).to_be_checked()
    assert await axe_violations(page) == []


async def test_back_from_the_confirmation_preserves_input(console: Console) -> None:
    number = policy(77)["policyNumber"]
    page = await console.open_as("link-officer", "/links/erase")
    await page.locator("[name=policy_number]").fill(number)
    await page.locator("[name=reason]").fill("заявление 17")
    await page.locator("main form button").click()
    await page.get_by_role("button", name="Назад").click()
    await expect(page.locator("[name=policy_number]:visible")).to_have_value(number)
    await expect(page.locator("[name=reason]")).to_have_value("заявление 17")
    await expect(page.locator("main [role=alert]")).to_have_count(0)


async def test_missing_custom_value_preserves_other_input(console: Console) -> None:
    page = await console.open_as("operator", "/tasks?cause=conflict")
    async with page.expect_navigation():
        await page.locator("[data-conflict]", has_text="Дата рождения").get_by_role("link").first.click()
    await page.get_by_label("Ввести другое значение").check()
    await page.get_by_label("Основание").fill("по паспорту")
    await page.get_by_role("button", name="Применить", exact=True).click()
    await expect(page.get_by_role("alert")).to_contain_text("Введите значение")
    await expect(page.get_by_label("Основание")).to_have_value("по паспорту")


async def test_shortcuts_work_in_any_keyboard_layout(console: Console) -> None:
    page = await console.open_as("operator", "/tasks?cause=conflict")
    first = page.locator("main tbody th a").first

    async def press(key: str, code: str) -> None:
        await page.evaluate(
            "([key, code]) => document.body"
            ".dispatchEvent(new KeyboardEvent('keydown', {key, code, bubbles: true}))",
            [key, code],
        )

    await press("о", "KeyJ")
    await expect(first).to_be_focused()
    await press("п", "KeyG")
    await press("Щ", "KeyO")
    await page.wait_for_url(console.env.url + "/")
    await press(".", "Slash")
    await expect(page.get_by_role("searchbox")).to_be_focused()


async def test_dictionary_field_is_a_dropdown(console: Console) -> None:
    page = await console.open_as("operator", "/tasks?cause=conflict")
    async with page.expect_navigation():
        await page.locator("[data-conflict]", has_text="Вид полиса").get_by_role("link").first.click()
    await page.locator("select[name=value]").select_option("Полис ОМС единого образца")
    await page.get_by_role("button", name="Применить", exact=True).click()
    await expect(page.get_by_role("status")).to_have_text("Конфликт разрешён.")
