"""Open lists and records update live with other users' changes, without disturbing the user's work."""

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass

import pytest
import pytest_asyncio
from playwright.async_api import Page, expect

from browser.chromium import MARKS, MonitoredBrowser
from support.console.server import ConsoleEnv, console_env
from support.console.users import PASSWORD

pytestmark = MARKS
TIMEOUT_MS = 30_000  # allows for a busy machine


@dataclass
class Console:
    env: ConsoleEnv
    browser: MonitoredBrowser

    async def open(self, path: str) -> Page:
        """Open a page as an operator."""
        token = await self.env.console.state.auth.sign_in("operator", PASSWORD)
        page = await self.browser.page(viewport={"width": 1280, "height": 900})
        await page.context.add_cookies([{"name": "medmost", "value": token, "url": self.env.url}])
        await page.goto(self.env.url + path)
        return page

    async def conflict_ids(self) -> list[int]:
        return [row["id"] for row in (await self.env.operate("conflicts.page"))[1]["rows"]]


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(TIMEOUT_MS / 1000):
        while not condition():
            await asyncio.sleep(0.05)


@pytest_asyncio.fixture(loop_scope="session", scope="module")
async def console(
    tmp_path_factory: pytest.TempPathFactory, browser: MonitoredBrowser
) -> AsyncIterator[Console]:
    async with console_env(tmp_path_factory.mktemp("room")) as server:
        await server.create_conflicts(3)
        yield Console(server, browser)


async def test_task_shows_decisions_of_other_users(console: Console) -> None:
    first, second, third = await console.conflict_ids()
    page = await console.open(f"/tasks/{(await console.env.operate('tasks.list'))[1][0]['id']}")
    await page.locator(f"#conflict-{second} [name=id]").check()
    await console.env.operate("conflicts.resolve", id=first, take="emias", actor="boris")
    await expect(page.locator(f"#conflict-{first}")).to_contain_text("выбрано значение ЕМИАС")
    await expect(page.locator("[data-total]")).to_have_text("2")
    await expect(page.locator(f"#conflict-{second} [name=id]")).to_be_checked()
    await console.env.create_conflicts(4)  # adds one conflict
    new_id = next(id_ for id_ in await console.conflict_ids() if id_ not in (first, second, third))
    await expect(page.locator("tbody tr").last).to_have_id(f"conflict-{new_id}")
    await page.locator(f"#conflict-{new_id}").get_by_role("button", name="Выбрать: ЕМИАС").click()
    await expect(page.locator(f"#conflict-{new_id}").get_by_role("status")).to_have_text(
        "выбрано значение ЕМИАС"
    )
    assert console.browser.errors == []


async def test_open_record_updates_live(console: Console) -> None:
    (id_, *_) = await console.conflict_ids()
    _, conflict = await console.env.operate("conflicts.show", id=id_)
    page = await console.open(f"/pairs/{conflict['pair']}")
    await expect(page.locator("h1 .pill")).to_have_text("конфликт")
    await console.env.operate("conflicts.resolve", id=id_, take="emias", actor="boris")
    await console.env.backend.synchronize()
    await expect(page.locator("h1 .pill")).to_have_text("совпадает")
    await expect(page.locator(".timeline")).to_contain_text("boris")
    assert console.browser.errors == []


async def test_background_tab_holds_no_connection(console: Console) -> None:
    page = await console.open("/tasks?cause=conflict")
    event_requests: list[str] = []
    page.on(
        "request", lambda request: event_requests.append(request.url) if "/events/" in request.url else None
    )
    hide = """Object.defineProperty(document, "hidden", {value: %s, configurable: true});
        document.dispatchEvent(new Event("visibilitychange"))"""
    await page.evaluate(hide % json.dumps(True))
    event_requests.clear()
    await page.evaluate(hide % json.dumps(False))
    await until(lambda: event_requests)
    assert len(event_requests) == 1
