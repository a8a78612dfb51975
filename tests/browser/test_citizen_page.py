"""A citizen links a policy from the Gosuslugi account page, views lab results and withdraws consent."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import dataclass

import pytest
import pytest_asyncio
from playwright.async_api import Page, expect

from browser.watched import MARKS, Watched, chromium, fits, picture, shuts_out
from support.e2e.acting import analysis, at_other, settled, webhooks_arrive
from support.e2e.processes import Body, Running, Systems, medmost, stand, until

pytestmark = [pytest.mark.asyncio(loop_scope="module"), *MARKS]
PHONE = {"viewport": {"width": 360, "height": 740}}
TIMEOUT_SECONDS = 60.0  # seconds, allowing for a busy machine
TIMEOUT_MS = TIMEOUT_SECONDS * 1000


@dataclass
class Environment:
    systems: Systems
    running: Running
    watched: Watched

    async def analysis(self, number: str) -> str:
        """Create a lab result in EMIAS and return its document ID."""
        oid = (await at_other(self.systems, "emias", "schedules") or {})["lpuOid"]
        return str((await self.systems.act("emias", "POST", "results", analysis(number, oid)))["documentId"])

    async def at_gosuslugi(self, document: str) -> Body | None:
        return await at_other(self.systems, "gosuslugi", "results", **{"Номер документа": document})


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def town(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Environment]:
    async with (
        stand(tmp_path_factory.mktemp("town"), people=30, seed=12) as systems,
        medmost(systems, poll=(3600, 3600)) as running,
        chromium() as watched,
    ):
        await settled(running)
        await webhooks_arrive(systems)
        yield Environment(systems, running, watched)


async def sign_in_with_esia(page: Page, citizen: Body) -> None:
    await expect(page.get_by_role("heading", name="Вход на Госуслуги")).to_be_visible(timeout=TIMEOUT_MS)
    await page.get_by_label("логин", exact=False).first.fill(str(citizen["login"]))
    await page.get_by_label("Пароль").fill(str(citizen["password"]))
    await page.get_by_role("button", name="Войти", exact=True).click()
    await page.get_by_role("button", name="Предоставить").click()


async def test_citizen_links_a_policy_and_withdraws_consent(town: Environment) -> None:
    systems = town.systems
    emias_numbers = {
        policy.get("policyNumber") for policy in (await systems.export("emias", "policies")).values()
    }
    citizens = [
        candidate
        for candidate in await systems.people()
        if candidate["trusted"] and candidate["age"] >= 18 and not candidate["planted"]
    ]
    citizen = next(candidate for candidate in citizens if candidate["policy_number"] in emias_numbers)
    number = str(citizen["policy_number"])
    page = await town.watched.page(**PHONE)
    await page.goto(systems.urls["gosuslugi"] + "/cabinet")
    await sign_in_with_esia(page, citizen)
    await page.get_by_role("link", name="Подключить ЕМИАС").click()
    await expect(page.get_by_role("heading", name="Подключение ЕМИАС")).to_be_visible()
    assert (await fits(page), await shuts_out(page)) == (True, [])
    await picture(page, "link")
    await page.get_by_role("link", name="Войти через Госуслуги").click()
    # The citizen is already signed in, but has not yet granted access to this system.
    await page.get_by_role("button", name="Предоставить").click()
    await expect(page.get_by_role("heading", name="Мои полисы")).to_be_visible()
    await page.get_by_role("link", name="Подключить", exact=True).first.click()
    await expect(page.get_by_role("heading", name="Согласие", exact=True)).to_be_visible()
    assert (await fits(page), await shuts_out(page)) == (True, [])
    await page.get_by_label("Я прочитал(а) согласие и даю его", exact=False).check()
    await page.get_by_role("button", name="Согласиться и подключить").click()
    await expect(page.get_by_role("status")).to_contain_text("полис подключён", timeout=TIMEOUT_MS)
    assert (await fits(page), await shuts_out(page)) == (True, [])
    await picture(page, "link-linked")
    document = await town.analysis(number)
    await until(lambda: town.at_gosuslugi(document), "the analysis at Gosuslugi", TIMEOUT_SECONDS)
    await page.get_by_role("link", name="Что передано").click()
    await expect(page.locator("[data-record=both]").first).to_be_visible()
    assert (await fits(page), await shuts_out(page)) == (True, [])
    await page.get_by_role("link", name="Вернуться на Госуслуги").click()
    await page.get_by_role("link", name="Моё здоровье").first.click()
    await expect(page.get_by_role("heading", name="Моё здоровье")).to_be_visible()
    result = await town.at_gosuslugi(document)
    assert result is not None
    await expect(page.get_by_role("heading", name=result["Наименование"]).first).to_be_visible()
    await page.goto(systems.console + "/link")
    await page.get_by_text("Отключить", exact=True).click()
    await page.get_by_role("button", name="Отозвать согласие").click()
    await expect(page.get_by_role("status")).to_contain_text("согласие отозвано", timeout=TIMEOUT_MS)
    later = await town.analysis(number)
    await webhooks_arrive(systems)
    await town.running.quiet(TIMEOUT_SECONDS)
    assert await town.at_gosuslugi(later) is None
    assert number not in page.url
    assert town.watched.complaints == []


async def test_unverified_account_gets_an_explanation(town: Environment) -> None:
    citizen = next(candidate for candidate in await town.systems.people() if not candidate["trusted"])
    page = await town.watched.page(**PHONE)
    await page.goto(town.systems.console + "/link?lang=ru")
    await page.get_by_role("link", name="Войти через Госуслуги").click()
    await sign_in_with_esia(page, citizen)
    await expect(page.get_by_role("alert")).to_contain_text("не подтверждена", timeout=TIMEOUT_MS)
    assert [
        error
        for error in town.watched.complaints
        if not error.startswith(("403 ", "Failed to load resource"))
    ] == []
    town.watched.complaints.clear()
