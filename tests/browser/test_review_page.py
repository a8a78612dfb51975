"""A reviewer reads a doubted result, and decides about the version on the page."""

from collections.abc import AsyncIterator
from contextlib import aclosing
from pathlib import Path

import pytest_asyncio
from playwright.async_api import expect

from browser.chromium import MARKS, MonitoredBrowser, axe_violations, has_no_overflow
from medmost.domain.record import Side
from support.console.server import ConsoleEnv, console_env, policy
from support.console.users import PASSWORD
from support.memory.patients import records, result

pytestmark = MARKS
FOOTER = "Результат теста на ВИЧ сообщает врач."


@pytest_asyncio.fixture(loop_scope="session")
async def env(tmp_path: Path, browser: MonitoredBrowser) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as server, aclosing(browser):
        yield server
        assert browser.errors == []


async def test_operator_releases_a_footer_and_withholds_a_finding(
    env: ConsoleEnv, browser: MonitoredBrowser
) -> None:
    backend, number = env.backend, policy(0)["policyNumber"]
    backend.emias.put("policy", policy(0))
    await backend.synchronize()
    await backend.link(number)
    long_text = " ".join(f"Замечание {number}." for number in range(60))  # the dialog must scroll
    for name, text in {
        "a": FOOTER,
        "b": f"Норма. {long_text}\n{FOOTER}",
        "c": "<b>ВИЧ обнаружен</b>",
    }.items():
        backend.emias.put("result", result(number, name, conclusion=text), name)
    await backend.synchronize()
    page = await browser.page()
    token = await env.console.state.auth.sign_in("operator", PASSWORD)
    await page.context.add_cookies([{"name": "medmost", "value": token, "url": env.url}])
    await page.goto(f"{env.url}/tasks?lang=en")
    await page.get_by_role("link", name="the text mentions HIV").click()
    await page.get_by_role("link", name="Review the records").click()
    await expect(page.locator("[data-review]")).to_have_count(3)
    assert (await axe_violations(page), await has_no_overflow(page)) == ([], True)

    await expect(page.locator("[data-sentence] code")).to_have_text(f'standard_sentences = ["{FOOTER}"]')
    await page.get_by_role("button", name="Release these results").click()
    await expect(page.get_by_role("dialog").get_by_role("listitem").get_by_text("Норма.")).to_be_visible()
    await page.get_by_role("dialog").get_by_role("button", name="Release these results").click()
    await expect(page.locator("[data-review] td mark")).to_have_text(["<b>ВИЧ обнаружен</b>"])
    await page.get_by_role("button", name="Withhold").click()
    await expect(page.locator("[data-review]")).to_have_count(0)
    await page.get_by_role("link", name="Withheld").click()
    await expect(page.locator("[data-review]")).to_contain_text("Last decision: operator")
    await backend.synchronize()
    assert len(records(backend, Side.GOSUSLUGI, "result")) == 2
