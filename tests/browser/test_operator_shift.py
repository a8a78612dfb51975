"""An operator's shift, from signing in to printing the handover report, with the clicks and time it takes."""

from collections.abc import AsyncIterator

import pytest
import pytest_asyncio
from playwright.async_api import expect

from browser.chromium import MARKS, MonitoredBrowser
from browser.effort import Counter, counted
from medmost.auth.sessions import IDLE_TIMEOUT_SECONDS
from medmost.store.history import events
from support.console.server import ConsoleEnv, console_env
from support.console.users import PASSWORD

pytestmark = MARKS
HOUR = 3600.0


@pytest_asyncio.fixture(loop_scope="session", scope="module")
async def env(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path_factory.mktemp("shift")) as server:
        await server.create_conflicts(4)
        now = server.app.context.clock.now()
        for hours_ago, event in ((9.0, "unreachable"), (6.5, "reachable")):
            at = now - hours_ago * HOUR
            await server.app.database.write(
                lambda tx, at=at, event=event: events.add_event(
                    tx, at, event, system="emias", kind="", code="MM-SYS-DOWN"
                )
            )
        yield server


async def finish_task(counter: Counter, name: str) -> int:
    """End a task, print its effort, and return its number of clicks and key presses."""
    effort = await counter.since_last()
    actions = effort.clicks + effort.keys
    print(f"{name}: {actions} clicks and keys besides typing, {effort.seconds:.1f} s")  # noqa: T201  # report
    return actions


async def test_operator_completes_a_shift_with_few_actions(
    env: ConsoleEnv, browser: MonitoredBrowser
) -> None:
    page = await browser.page(viewport={"width": 1280, "height": 900})
    counter = await counted(browser, page)
    await page.goto(f"{env.url}/sign-in")
    await page.get_by_label("Имя").fill("operator")
    await page.get_by_label("Пароль").fill(PASSWORD)
    await page.keyboard.press("Enter")
    await expect(page.locator(".current-user")).to_contain_text("operator")
    await finish_task(counter, "sign in")

    await page.locator("#menu").get_by_role("link", name="Отчёт за смену").click()
    incident = page.locator("[data-incident=unreachable]")
    await expect(incident).to_contain_text("ЕМИАС")
    await expect(incident).to_contain_text("2 ч 30 мин")
    assert await finish_task(counter, "what happened at night") == 1

    await page.wait_for_load_state()  # shortcuts work only after the page has loaded
    await page.keyboard.press("g")
    await page.keyboard.press("n")
    await expect(page.locator("[data-total]")).to_have_text("4")
    await expect(page.locator("tbody th").first).to_contain_text(" А.")
    await page.wait_for_load_state()
    for number in range(3):
        await page.keyboard.press("2")
        await expect(page.locator("tr.done")).to_have_count(number + 1)
    assert await finish_task(counter, "decide three conflicts") == 5

    await env.backend.synchronize()
    undone = page.locator("tr.done").first
    await undone.get_by_role("button", name="Восстановить прежнее значение").click()
    await expect(undone.locator(":popover-open")).to_contain_text("Перезаписывает данные в системе «ЕМИАС»")
    await undone.locator(":popover-open button").first.click()
    await expect(undone.get_by_role("status")).to_have_text("выбрано значение Госуслуг")
    assert await finish_task(counter, "undo one") == 2
    await env.backend.synchronize()
    emias = env.backend.emias
    names = sorted(str(emias.doc("policy", ref)["lastName"]) for ref in emias.refs("policy"))
    assert names == ["Ежова"] * 3 + ["Чижова"]

    async with page.expect_navigation():
        await page.locator("tr:not(.done) th a").click()
    await page.locator("[name=value]").fill("Стрижова")
    await env.backend.database.write(
        lambda tx: tx.execute("UPDATE console_session SET seen_at = seen_at - ?", (IDLE_TIMEOUT_SECONDS + 1,))
    )
    await page.keyboard.press("Control+Enter")
    dialog = page.get_by_role("dialog")
    await dialog.get_by_label("Пароль").fill(PASSWORD)
    await page.keyboard.press("Enter")
    await expect(page.get_by_role("status")).to_have_text("Конфликт разрешён.")
    await finish_task(counter, "an answer over the end of a session")
    _, resolved = await env.operate("conflicts.page", state="resolved", limit=20)
    assert sorted(row["how"] for row in resolved["rows"]) == ["emias"] * 2 + ["gosuslugi", "value"]

    async with page.expect_navigation():
        await page.locator("#menu").get_by_role("link", name="Отчёт за смену").click()
    await page.evaluate("window.print = () => { document.body.dataset.printed = 'yes' }")
    await page.get_by_role("button", name="Напечатать").click()
    await expect(page.locator("body[data-printed=yes]")).to_be_visible()
    await page.emulate_media(media="print")
    await expect(page.locator("#menu")).to_be_hidden()
    await expect(page.locator("main")).to_contain_text("Конфликт разрешён")
    await expect(page.locator("main")).to_contain_text("Восстановлено прежнее значение")
    assert await finish_task(counter, "hand over on paper") == 2
    await page.set_viewport_size({"width": 680, "height": 960})  # the printable area of an A4 page
    for path in ("/systems", "/mappings", "/tasks?cause=resolved"):
        await page.goto(env.url + path)
        tables = await page.locator("main table").all()
        edges = [box["x"] + box["width"] for table in tables if (box := await table.bounding_box())]
        assert max(edges, default=0) <= 680, path
