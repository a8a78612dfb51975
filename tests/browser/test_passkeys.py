"""Passkeys in the console, using Chromium's virtual authenticator."""

from collections.abc import AsyncIterator
from typing import Any

import pytest
import pytest_asyncio
from playwright.async_api import Page, expect

from browser.chromium import MARKS, MonitoredBrowser
from support.e2e.processes import medmost, run_operation, simulator_process

PASSWORD = "Stand-pult-1"
pytestmark = MARKS


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def address(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[str]:
    """Yield the console's URL on `localhost`. Passkeys do not work with IP addresses."""
    async with simulator_process(tmp_path_factory.mktemp("passkeys"), people=10, kinds=["policy"]) as systems:
        url = systems.console.replace("127.0.0.1", "localhost")
        async with medmost(systems, MEDMOST_CONSOLE__PUBLIC_URL=url):
            for name in ("vera", "gleb"):
                await run_operation(
                    systems, "user.add", name=name, role="senior", password=PASSWORD, actor="test"
                )
            yield url


async def add_authenticator(browser: MonitoredBrowser, page: Page) -> tuple[Any, str]:
    """Attach a virtual security key. Return the DevTools session and the authenticator's ID."""
    browser.cleanup.push_async_callback(page.close)
    devtools = await page.context.new_cdp_session(page)
    await devtools.send("WebAuthn.enable")
    options = {
        "protocol": "ctap2",
        "transport": "internal",
        "hasResidentKey": True,
        "hasUserVerification": True,
        "isUserVerified": True,
        "automaticPresenceSimulation": True,
    }
    result = await devtools.send("WebAuthn.addVirtualAuthenticator", {"options": options})
    return devtools, str(result["authenticatorId"])


async def sign_in(
    page: Page, address: str, username: str, button: str = "Войти", code: str = "", path: str = "/own"
) -> None:
    await page.goto(f"{address}/sign-in?next={path}")
    await page.get_by_label("Имя").fill(username)
    await page.get_by_label("Пароль").fill(PASSWORD)
    await page.get_by_label("Код из приложения").fill(code)
    await page.get_by_role("button", name=button, exact=True).click()


async def test_passkey_signs_in_and_recovery_code_replaces_a_lost_one(
    browser: MonitoredBrowser,
    address: str,
) -> None:
    page = await browser.page()
    devtools, authenticator = await add_authenticator(browser, page)
    await sign_in(page, address, "vera", path="/")
    await page.locator(".current-user a").click()
    await page.get_by_label("Название ключа").fill("Ключ на связке")
    await page.wait_for_load_state()
    await page.get_by_role("button", name="Добавить ключ доступа").click()
    await expect(page.locator("main li code")).to_have_count(8)
    recovery_codes = await page.locator("main li code").all_inner_texts()

    await page.get_by_role("button", name="Выйти").click()
    await expect(page.get_by_label("Имя")).to_be_visible()
    assert browser.errors == []
    await sign_in(page, address, "vera")
    await expect(page.get_by_role("alert")).to_be_visible()  # a password is no longer enough
    browser.errors.clear()
    await sign_in(page, address, "vera", "Ключ доступа")
    await expect(page.locator(".current-user")).to_contain_text("vera")

    await page.goto(f"{address}/sign-in/again")
    await page.get_by_label("Пароль").fill(PASSWORD)
    await page.get_by_role("button", name="Ключ доступа", exact=True).click()
    await expect(page).to_have_url(f"{address}/")

    # After losing the key, sign in with a recovery code and remove the key.
    await devtools.send("WebAuthn.removeVirtualAuthenticator", {"authenticatorId": authenticator})
    await page.get_by_role("button", name="Выйти").click()
    await expect(page.get_by_label("Имя")).to_be_visible()
    await sign_in(page, address, "vera", code=recovery_codes[0])
    await page.get_by_role("button", name="Удалить: Ключ на связке").click()
    await expect(page.get_by_role("dialog")).to_contain_text("резервные коды тоже будут удалены")
    await page.get_by_role("dialog").get_by_role("button", name="Удалить").click()
    await expect(page.get_by_role("status")).to_have_text("Ключ доступа удалён.")
    await page.get_by_role("button", name="Выйти").click()
    await expect(page.get_by_label("Имя")).to_be_visible()
    await sign_in(page, address, "vera")
    await expect(page.locator(".current-user")).to_contain_text("vera")
    assert browser.errors == []


async def test_passkey_of_another_user_is_rejected(browser: MonitoredBrowser, address: str) -> None:
    page = await browser.page()
    await add_authenticator(browser, page)
    await sign_in(page, address, "gleb")
    await page.get_by_label("Название ключа").fill("Ключ")
    await page.wait_for_load_state()
    await page.get_by_role("button", name="Добавить ключ доступа").click()
    await expect(page.locator("main li code")).to_have_count(8)
    other_page = await browser.page()
    await add_authenticator(browser, other_page)
    await sign_in(other_page, address, "vera")
    await other_page.get_by_label("Название ключа").fill("Ключ")
    await other_page.get_by_role("button", name="Добавить ключ доступа").click()
    await expect(other_page.locator("main li code")).to_have_count(8)
    await other_page.get_by_role("button", name="Выйти").click()
    await expect(other_page.get_by_label("Имя")).to_be_visible()
    await sign_in(other_page, address, "gleb", "Ключ доступа")
    await expect(other_page.get_by_role("alert")).to_be_visible()
    await expect(other_page.locator(".current-user")).to_have_count(0)
