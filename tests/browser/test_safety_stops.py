"""Somebody finds out what a safety stop holds and lets a part go; deletions wait for a second person."""

from __future__ import annotations

from pathlib import Path

import pytest
from playwright.async_api import Page, expect

from browser.watched import MARKS, Watched, chromium, fits, shuts_out
from medmost.store.controls import brakes
from support.console.server import Office, office, policy
from support.console.users import PASSWORD

pytestmark = [pytest.mark.asyncio, *MARKS]
HOLDS = "[data-held]"


async def sits(here: Office, watched: Watched, role: str) -> Page:
    page = await watched.page(viewport={"width": 1280, "height": 900})
    token = await here.console.state.gate.sign_in(role, PASSWORD)
    await page.context.add_cookies([{"name": "medmost", "value": token, "url": here.url}])
    return page


async def test_a_stop_is_looked_through_and_lifted(tmp_path: Path) -> None:
    expect.set_options(timeout=30_000)
    async with office(tmp_path) as here, chromium() as watched:
        both = here.town
        refs = [both.emias.put("policy", policy(number)) for number in range(3)]
        await both.settles()
        now = both.context.clock.now()
        await both.database.write(lambda tx: brakes.hold(tx, "MM-BRAKE-CHANGES", kind="policy", at=now))
        for ref in refs[:2]:
            both.emias.edit("policy", ref, phone="+79161112233")
        both.emias.remove("policy", refs[2])
        await both.settles()

        page = await sits(here, watched, "operator")
        await page.goto(f"{here.url}/brakes")
        await page.get_by_role("link", name="Что остановлено").click()
        await expect(page.locator(f"tr{HOLDS}")).to_have_count(3)
        await expect(page.locator(f"tr{HOLDS}").first).to_contain_text("Рыбова А.")
        await expect(page.locator(f"tr{HOLDS}").first).to_contain_text("Телефон: – → +79161112233")
        assert await shuts_out(page) == []
        await page.set_viewport_size({"width": 390, "height": 800})
        assert await fits(page)
        await page.set_viewport_size({"width": 1280, "height": 900})

        await page.locator(f"tr{HOLDS} input").first.check()
        await page.get_by_label("Почему можно продолжить").fill("клиника подтвердила")
        await page.get_by_role("button", name="Пропустить отмеченные").click()
        await expect(page.get_by_role("status")).to_contain_text("Выбранное отправляется")
        await both.settles()
        await page.reload()
        await expect(page.locator(f"tr{HOLDS}")).to_have_count(2)

        await page.get_by_label("Почему можно продолжить").fill("клиника подтвердила")
        await page.get_by_role("button", name="Разрешить продолжить").click()
        await expect(page.get_by_role("status")).to_contain_text("разрешить должен другой человек")
        await both.settles()
        assert len(both.gosuslugi.refs("policy")) == 3

        senior = await sits(here, watched, "senior")
        await senior.goto(page.url)
        await senior.get_by_role("button", name="Утвердить").click()
        await expect(senior.get_by_role("status")).to_have_text("Массовое действие выполнено.")
        await both.settles()
        assert len(both.gosuslugi.refs("policy")) == 2
        assert watched.complaints == []
