"""An operator works through every fault that the simulator plants, without leaving the tasks."""

from contextlib import aclosing
from datetime import datetime
from pathlib import Path

from playwright.async_api import Page, expect
from yarl import URL

from browser.chromium import (
    MARKS,
    MonitoredBrowser,
    accessibility_problems,
    english_accessibility_problems,
)
from browser.effort import counted
from medmost.domain.values.moscow_time import MOSCOW
from support.console.server import console_env
from support.console.users import PASSWORD

pytestmark = MARKS


async def click_and_load(page: Page, role: str, name: str) -> None:
    async with page.expect_navigation():
        await page.locator("main").get_by_role(role, name=name, exact=True).click()


async def finish_task(page: Page) -> str:
    """Use the main action of the open task, and return its name."""
    if count := await page.locator("[data-conflict]").count():
        for number in range(count):
            await page.get_by_role("button", name="Выбрать: ЕМИАС").first.click()
            await expect(page.locator("tr.done")).to_have_count(number + 1)
        return "keep"
    if await page.get_by_role("button", name="Оставить выбранные как есть").count():
        await page.get_by_label("Выбрать все").check()
        await page.get_by_label("Причина, без имён").fill("Внесены на портале до запуска")
        await click_and_load(page, "button", "Оставить выбранные как есть")
        return "accept"
    ids = await page.locator("[data-pair] code").all_inner_texts()
    await click_and_load(page, "button", "Составить письмо")
    letter = await page.locator("#letter").input_value()
    assert [id_ for id_ in ids if id_ not in letter] == [] != ids
    return "letter"


async def test_operator_resolves_or_hands_over_everything_in_40_actions(
    tmp_path: Path, browser: MonitoredBrowser
) -> None:
    async with console_env(tmp_path) as env, aclosing(browser):
        world = env.backend.populate(200, 1, datetime.now(MOSCOW).date())
        await env.backend.synchronize()
        await env.backend.link(*(citizen.policy_number for citizen in world.citizens if citizen.trusted))
        await env.backend.synchronize()
        marks = [(system, mark) for system in world.planted for mark in ("invalid", "foreign")]
        planted = [
            id_
            for system, mark in (*marks, ("emias", "conflict"))
            for collection in world.planted[system].values()
            for id_ in collection[mark]
        ]
        tasks = (await env.operate("tasks.list"))[1]
        assert len(planted) >= 40  # the merge resolves a few of them without an operator
        assert sum(task["count"] for task in tasks) >= 35
        page = await browser.page(viewport={"width": 1280, "height": 900})
        token = await env.console.state.auth.sign_in("operator", PASSWORD)
        await page.context.add_cookies([{"name": "medmost", "value": token, "url": env.url}])
        counter = await counted(browser, page)
        paths = set[str]()
        examples = dict[str, str]()
        await page.goto(f"{env.url}/tasks")
        page.on("framenavigated", lambda frame: paths.update(URL(frame.url).parts[1:2]))
        async with page.expect_navigation():
            await page.locator("[data-task] a").first.click()
        while URL(page.url).path != "/tasks":
            examples.setdefault(await finish_task(page), page.url)
            await click_and_load(page, "link", "Следующая задача")
        effort = await counter.since_last()
        print(effort)  # noqa: T201  # report
        assert effort.clicks + effort.keys + effort.fields <= 40
        assert (paths, set(examples)) == ({"tasks"}, {"keep", "accept", "letter"})
        await expect(page.locator("[data-open-tasks]")).to_have_text("0")
        still_open = [task for task in (await env.operate("tasks.list"))[1] if not task["waiting_until"]]
        assert {party for task in still_open for party in task["parties"]} == {"shift_lead"}
        for url in (
            f"{env.url}/",
            f"{env.url}/tasks",
            f"{env.url}/systems",
            f"{env.url}/tasks?cause=accepted",
            *examples.values(),
        ):
            await page.goto(url)
            assert await accessibility_problems(page) + await english_accessibility_problems(page) == [], url
        assert browser.errors == []
