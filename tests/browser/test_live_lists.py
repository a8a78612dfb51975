"""Lists and records that somebody looks at follow what others do, and nothing moves under a hand."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass

import pytest
import pytest_asyncio
from playwright.async_api import Page, expect

from browser.watched import MARKS, Watched, chromium
from support.console.server import Office, office
from support.console.users import PASSWORD

pytestmark = [pytest.mark.asyncio(loop_scope="module"), *MARKS]
PATIENCE = 30_000  # milliseconds on a busy machine


@dataclass
class Room:
    here: Office
    watched: Watched

    async def opens(self, path: str) -> Page:
        """An operator looks at this page."""
        token = await self.here.console.state.gate.sign_in("operator", PASSWORD)
        page = await self.watched.page(viewport={"width": 1280, "height": 900})
        page.set_default_timeout(PATIENCE)
        await page.context.add_cookies([{"name": "medmost", "value": token, "url": self.here.url}])
        await page.goto(self.here.url + path)
        return page

    async def asked(self) -> list[int]:
        return [row["id"] for row in (await self.here.does("conflicts.page"))[1]["rows"]]


async def until(done: Callable[[], object]) -> None:
    async with asyncio.timeout(PATIENCE / 1000):
        while not done():
            await asyncio.sleep(0.05)


@pytest_asyncio.fixture(loop_scope="module", scope="module")
async def room(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Room]:
    expect.set_options(timeout=PATIENCE)
    async with office(tmp_path_factory.mktemp("room")) as here, chromium() as watched:
        await here.disagree(3)
        yield Room(here, watched)


async def test_a_list_shows_what_others_decide(room: Room) -> None:
    first, second, third = await room.asked()
    page = await room.opens("/conflicts")
    await page.locator(f"#conflict-{second} [name=id]").check()
    await room.here.does("conflicts.resolve", id=first, take="emias", actor="boris")
    await expect(page.locator(f"#conflict-{first}")).to_contain_text("взято значение ЕМИАС")
    await expect(page.locator("h1")).to_contain_text("2")
    await expect(page.locator(f"#conflict-{second} [name=id]")).to_be_checked()
    await room.here.disagree(4)  # one more person
    fresh = next(one for one in await room.asked() if one not in (first, second, third))
    await expect(page.locator("tbody tr").last).to_have_id(f"conflict-{fresh}")
    await page.locator(f"#conflict-{fresh}").get_by_role("button", name="Верно это: ЕМИАС").click()
    await expect(page.locator(f"#conflict-{fresh}").get_by_role("status")).to_have_text(
        "взято значение ЕМИАС"
    )
    assert room.watched.complaints == []
    await page.close()


async def test_an_open_record_tells_on(room: Room) -> None:
    (id_, *_) = await room.asked()
    _, asked = await room.here.does("conflicts.show", id=id_)
    page = await room.opens(f"/pairs/{asked['pair']}")
    await expect(page.locator("h1 .pill")).to_have_text("противоречие")
    await room.here.does("conflicts.resolve", id=id_, take="emias", actor="boris")
    await room.here.town.settles()
    await expect(page.locator("h1 .pill")).to_have_text("совпадает")
    await expect(page.locator(".story")).to_contain_text("boris")
    assert room.watched.complaints == []
    await page.close()


async def test_a_tab_in_the_back_keeps_no_connection(room: Room) -> None:
    page = await room.opens("/conflicts")
    asked: list[str] = []
    page.on("request", lambda request: asked.append(request.url) if "/events/" in request.url else None)
    hide = """Object.defineProperty(document, "hidden", {value: %s, configurable: true});
        document.dispatchEvent(new Event("visibilitychange"))"""
    await page.evaluate(hide % json.dumps(True))
    asked.clear()
    await page.evaluate(hide % json.dumps(False))
    await until(lambda: asked)
    assert len(asked) == 1
    await page.close()
