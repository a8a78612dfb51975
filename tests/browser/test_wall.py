"""The wall display shows the synchronization status without a sign-in and without personal data."""

from contextlib import aclosing
from pathlib import Path

from playwright.async_api import expect

from browser.chromium import MARKS, MonitoredBrowser, axe_violations
from support.console.server import console_env

pytestmark = MARKS


async def test_wall_display_needs_no_session(tmp_path: Path, browser: MonitoredBrowser) -> None:
    async with console_env(tmp_path) as server, aclosing(browser):
        await server.create_conflicts(1)
        page = await browser.page(viewport={"width": 1280, "height": 900})
        await page.goto(f"{server.url}/wall")
        await expect(page.locator("[data-health]")).to_contain_text("есть задачи")
        await server.operate("pause", paused=True, reason="работы на линии", actor="anna")
        await expect(page.locator("[data-health]")).to_have_text("Синхронизация приостановлена")
        text = await page.locator("main").inner_text()
        assert "Полисы" in text
        assert [
            fragment
            for fragment in ("Ежова", "Чижова", "77******", "anna", "работы на линии")
            if fragment in text
        ] == []
        assert await axe_violations(page) == []
        assert browser.errors == []
