"""The simulator's screens in a browser."""

from dataclasses import dataclass
from typing import Any

from playwright.async_api import Page, expect

from browser.chromium import MonitoredBrowser
from support.e2e.processes import Body, Systems, until
from support.e2e.user_actions import find_record

PHONE = {"viewport": {"width": 360, "height": 740}}
WITHIN = 20.0  # seconds, allowing for a busy machine; the target is 2


@dataclass
class ScreensEnv:
    systems: Systems
    browser: MonitoredBrowser
    linked: list[Body]

    @property
    def portal(self) -> str:
        return self.systems.urls["gosuslugi"]

    @property
    def emias(self) -> str:
        return self.systems.urls["emias"]

    async def wait_for_record(self, system: str, collection: str, **fields: Any) -> Body:
        """Wait until `system` has a record with these field values, and return it."""
        return await until(
            lambda: find_record(self.systems, system, collection, **fields),
            f"{collection} at {system}",
            WITHIN,
        )


async def enter_esia(page: Page, url: str, citizen: Body) -> None:
    """Open a URL, sign in to ЕСИА with a login and password, and grant consent."""
    await page.goto(url)
    await expect(page.get_by_role("heading", name="Вход на Госуслуги")).to_be_visible()
    await page.get_by_label("логин", exact=False).first.fill(str(citizen["login"]))
    await page.get_by_label("Пароль").fill(str(citizen["password"]))
    await page.get_by_role("button", name="Войти", exact=True).click()
    await page.get_by_role("button", name="Предоставить").click()


async def enter_staff(page: Page, url: str, login: str) -> None:
    await page.goto(url)
    await page.get_by_label("Логин").fill(login)
    await page.get_by_label("Пароль").fill("Demo-1")
    await page.get_by_role("button", name="Войти").click()
