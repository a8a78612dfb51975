"""The layout of a record's page."""

from pathlib import Path

import pytest

from browser.chromium import MARKS, MonitoredBrowser
from medmost.domain.errors import Transient
from medmost.systems.error_mapping import explained
from support.console.server import console_env, policy
from support.console.users import PASSWORD

pytestmark = MARKS
TEXT = "org.hl7.fhir.r4.model.Appointment$AppointmentParticipantComponent.getAppointmentType()"


async def test_long_response_stays_in_its_card(
    tmp_path: Path, browser: MonitoredBrowser, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(_write: object) -> None:
        raise explained(Transient("MM-SYS-DOWN", "500", "500"), "exception", TEXT)

    async with console_env(tmp_path) as env:
        monkeypatch.setattr(env.backend.gosuslugi, "write", fail)
        env.backend.emias.put("policy", policy(1))
        await env.app.engine.poll_once()
        await env.app.engine.run_until_idle(0)
        (pair,) = await env.app.database.read(lambda tx: tx.execute("SELECT pair FROM delivery").fetchone())
        page = await browser.page()
        token = await env.console.state.auth.sign_in("operator", PASSWORD)
        await page.context.add_cookies([{"name": "medmost", "value": token, "url": env.url}])
        await page.goto(f"{env.url}/pairs/{pair}")
        for width in (1280, 390):
            await page.set_viewport_size({"width": width, "height": 900})
            assert await page.locator("dl", has_text=TEXT).evaluate("dl => dl.scrollWidth <= dl.clientWidth")
