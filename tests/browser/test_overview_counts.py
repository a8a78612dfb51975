"""Each count of the overview that calls for action opens exactly the records that it counts."""

import re
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest_asyncio
from playwright.async_api import Locator, Page, expect

from browser.chromium import MARKS, MonitoredBrowser, accessibility_problems
from medmost.dispatch import run
from medmost.features.records.pairs.schemas import ListPairs
from medmost.features.rollout.stages.schemas import SetPause
from support.console.server import ConsoleEnv, console_env, policy
from support.console.users import PASSWORD
from support.memory.app import ManualClock
from support.memory.clinic import ANNA, FIRST, SECOND, ZOYA, Clinic
from support.memory.tasks import BAD_CODE, BAD_TIME, NORTH, deliver, edit_result, fail_results, hold

pytestmark = MARKS


async def make_untidy(env: ConsoleEnv, clock: ManualClock) -> None:
    """Create records with every problem that the overview counts, among others that it must not list."""
    backend = env.backend
    clinic = Clinic(backend, clock)
    await env.create_conflicts(2)
    first = backend.emias.refs("policy")[0], backend.gosuslugi.refs("policy")[0]
    backend.emias.edit("policy", first[0], firstName="Ульяна")  # a second conflict of the same record
    backend.gosuslugi.edit("policy", first[1], Имя="Марфа")
    backend.emias.put("policy", policy(70) | {"birthDate": "31.02.1980"})
    await clinic.register(FIRST, ANNA)
    await clinic.link(FIRST)
    await clinic.register(SECOND, ZOYA)  # has not consented
    for ref in ("current", "failing", "deleted", "spoiled"):
        await deliver(clinic, ref, NORTH)
    backend.gosuslugi.reject_writes("result", when=lambda doc: "rejected" in str(doc))
    fail_results(clinic, "lost")
    fail_results(clinic, "Исправлено")
    for ref, error in (("time", BAD_TIME), ("code", BAD_CODE), ("rejected", {}), ("lost", {})):
        await hold(clinic, ref, NORTH, error)
    await hold(clinic, "secret", NORTH, {"confidentialityCode": "R"})
    await hold(clinic, "unlinked", NORTH, {}, SECOND)
    for number in (71, 72):
        backend.emias.put("policy", policy(71) | {"lastName": f"Ежова-{'А' * (number - 70)}"})
        await clinic.sync()
    await backend.database.write(
        lambda tx: tx.execute("UPDATE delivery SET state = 'dead' WHERE reason != '' AND kind = 'result'")
    )
    await edit_result(clinic, "failing", conclusion="Исправлено")
    await run(env.app, SetPause(paused=True, kind="result"))
    backend.emias.remove("result", "deleted")
    await edit_result(clinic, "spoiled", conclusion="Уточнено", **BAD_TIME)
    await hold(clinic, "queued", NORTH, {})


@pytest_asyncio.fixture(loop_scope="session", scope="module")
async def env(tmp_path_factory: Any) -> AsyncIterator[ConsoleEnv]:
    directory: Path = tmp_path_factory.mktemp("counts")
    clock = ManualClock()  # in real time, a slow machine would retry the failing correction before the pause
    async with console_env(directory, clock=clock) as env:
        await make_untidy(env, clock)
        yield env


async def open_page(env: ConsoleEnv, browser: MonitoredBrowser, role: str | None, path: str = "/") -> Page:
    page = await browser.page(viewport={"width": 1280, "height": 900})
    cookies = {"lang": "en"}
    if role:
        cookies["medmost"] = await env.console.state.auth.sign_in(role, PASSWORD)
    await page.context.add_cookies(
        [{"name": name, "value": text, "url": env.url} for name, text in cookies.items()]
    )
    await page.goto(env.url + path)
    return page


async def number_in(element: Locator) -> int:
    return int(re.findall(r"\d+", await element.inner_text())[0])


async def records_behind(env: ConsoleEnv, link: Locator) -> list[str]:
    """Click a link, and return the clinic's ID of each record in the list that opens."""
    page = link.page
    await link.click()
    await page.wait_for_url("**/tasks?*")
    links = await page.locator("#records tbody th a").evaluate_all("links => links.map(a => a.pathname)")
    cards = [(await env.operate("pairs.card", pair=int(path.rpartition("/")[2])))[1] for path in links]
    return sorted(card["sides"]["emias"]["ref"] for card in cards)


async def test_outdated_copies_open_their_records(env: ConsoleEnv, browser: MonitoredBrowser) -> None:
    page = await open_page(env, browser, "operator")
    assert await number_in(page.locator("[data-figure=outdated] .figure")) == 3
    for link in ("[data-figure=outdated] a", "[data-invisible=failing_correction] a"):
        await page.goto(env.url)
        assert await records_behind(env, page.locator(link)) == ["deleted", "failing", "spoiled"]
    assert await accessibility_problems(page) == []
    await page.locator("#records tr", has_text="failing").locator("th a").click()
    await expect(page.locator("section.side-gosuslugi")).to_contain_text("Internal error")


async def test_failed_deliveries_open_their_records(env: ConsoleEnv, browser: MonitoredBrowser) -> None:
    for path, selector in (("/", "[data-failed-deliveries]"), ("/systems", "[data-delivery=dead]")):
        count = (await open_page(env, browser, "operator", path)).locator(selector)
        assert await number_in(count) == 1
        assert await records_behind(env, count.locator("a")) == ["lost"]


async def test_counts_for_review_open_their_records(env: ConsoleEnv, browser: MonitoredBrowser) -> None:
    page = await open_page(env, browser, "operator")
    found = {}
    for address in await page.locator("[data-kind] a").evaluate_all("links => links.map(a => a.search)"):
        await page.goto(env.url)
        link = page.locator(f"[data-kind] a[href='/tasks{address}']")
        count = await number_in(link)
        found[address] = await records_behind(env, link)
        assert len(found[address]) == count, address
    assert found.pop("?cause=invalid&kind=result") == ["code", "spoiled", "time"]
    assert found.pop("?cause=refused&kind=result") == ["rejected"]
    assert len((await env.operate("conflicts.page"))[1]["rows"]) == 3
    assert {address: len(refs) for address, refs in found.items()} == {
        "?cause=in_conflict&kind=policy": 2,
        "?cause=invalid&kind=policy": 1,
        "?cause=ambiguous&kind=policy": 1,
    }


async def test_lists_follow_the_rights_of_the_user(env: ConsoleEnv, browser: MonitoredBrowser) -> None:
    page = await open_page(env, browser, "viewer")
    assert len(await records_behind(env, page.locator("[data-figure=outdated] a"))) == 3
    keys = [row.key for row in await run(env.app, ListPairs(state="outdated"))]
    await expect(page.locator("#records tbody th a")).to_have_text(keys)
    html = await page.content()
    assert [value for value in (FIRST, "Ольхова", "Проба", "Исправлено") if value in html] == []
    for role, path in (("auditor", "/"), ("auditor", "/systems"), (None, "/wall")):
        page = await open_page(env, browser, role, path)
        await expect(page.locator("[data-failed-deliveries], [data-delivery=dead]")).to_contain_text("1")
        await expect(page.locator("a[href^='/tasks'], a[href^='/pairs']")).to_have_count(0)
