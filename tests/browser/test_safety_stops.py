"""An operator reviews a safety stop and releases some of its changes. Deletes require a second user."""

from __future__ import annotations

from pathlib import Path

import pytest
from playwright.async_api import Page, expect

from browser.watched import MARKS, Watched, chromium, fits, shuts_out
from medmost.store.controls import brakes
from support.console.server import Office, office, policy
from support.console.users import PASSWORD

pytestmark = [pytest.mark.asyncio, *MARKS]
HELD = "[data-held]"


async def open_as(server: Office, watched: Watched, role: str) -> Page:
    page = await watched.page(viewport={"width": 1280, "height": 900})
    token = await server.console.state.gate.sign_in(role, PASSWORD)
    await page.context.add_cookies([{"name": "medmost", "value": token, "url": server.url}])
    return page


async def test_safety_stop_is_reviewed_and_released(tmp_path: Path) -> None:
    expect.set_options(timeout=30_000)
    async with office(tmp_path) as server, chromium() as watched:
        town = server.town
        refs = [town.emias.put("policy", policy(number)) for number in range(3)]
        await town.settles()
        now = town.context.clock.now()
        await town.database.write(lambda tx: brakes.hold(tx, "MM-BRAKE-CHANGES", kind="policy", at=now))
        for ref in refs[:2]:
            town.emias.edit("policy", ref, phone="+79161112233")
        town.emias.remove("policy", refs[2])
        await town.settles()

        page = await open_as(server, watched, "operator")
        await page.goto(f"{server.url}/brakes")
        await page.get_by_role("link", name="Остановленные изменения").click()
        await expect(page.locator(f"tr{HELD}")).to_have_count(3)
        await expect(page.locator(f"tr{HELD}").first).to_contain_text("Рыбова А.")
        await expect(page.locator(f"tr{HELD}").first).to_contain_text("Телефон: – → +79161112233")
        assert await shuts_out(page) == []
        await page.set_viewport_size({"width": 390, "height": 800})
        assert await fits(page)
        await page.set_viewport_size({"width": 1280, "height": 900})

        await page.locator(f"tr{HELD} input").first.check()
        await page.get_by_label("Причина возобновления").fill("клиника подтвердила")
        await page.get_by_role("button", name="Разрешить выбранные").click()
        await expect(page.get_by_role("status")).to_contain_text("Выбранные изменения отправляются")
        await town.settles()
        await page.reload()
        await expect(page.locator(f"tr{HELD}")).to_have_count(2)

        await page.get_by_label("Причина возобновления").fill("клиника подтвердила")
        await page.get_by_role("button", name="Возобновить синхронизацию").click()
        await expect(page.get_by_role("status")).to_contain_text("должен утвердить другой сотрудник")
        await town.settles()
        assert len(town.gosuslugi.refs("policy")) == 3

        senior = await open_as(server, watched, "senior")
        await senior.goto(page.url)
        await senior.get_by_role("button", name="Утвердить").click()
        await expect(senior.get_by_role("status")).to_have_text("Массовое действие выполнено.")
        await town.settles()
        assert len(town.gosuslugi.refs("policy")) == 2
        assert watched.complaints == []
