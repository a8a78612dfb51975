"""A screen on the wall shows the state of the exchange: nobody signs in there, and nobody is named."""

from __future__ import annotations

from pathlib import Path

import pytest
from playwright.async_api import expect

from browser.watched import MARKS, chromium, shuts_out
from support.console.server import office

pytestmark = [pytest.mark.asyncio, *MARKS]


async def test_the_overview_needs_no_session(tmp_path: Path) -> None:
    expect.set_options(timeout=60_000)
    async with office(tmp_path) as here, chromium() as watched:
        await here.disagree(1)
        page = await watched.page(viewport={"width": 1280, "height": 900})
        await page.goto(f"{here.url}/wall")
        await expect(page.locator("[data-health]")).to_contain_text("есть что решить")
        await here.does("pause", paused=True, reason="работы на линии", actor="anna")
        await expect(page.locator("[data-health]")).to_have_text("Обмен приостановлен")
        text = await page.locator("main").inner_text()
        assert "Полисы" in text
        assert [
            word for word in ("Ежова", "Чижова", "77******", "anna", "работы на линии") if word in text
        ] == []
        assert await shuts_out(page) == []
        assert watched.complaints == []
