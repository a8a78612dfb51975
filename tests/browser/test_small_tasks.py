"""A small task displays its decision, and the controls for many records appear only if there are many."""

from collections.abc import AsyncIterator
from contextlib import aclosing
from pathlib import Path

import pytest
import pytest_asyncio
from playwright.async_api import Page, expect

from browser.chromium import MARKS, MonitoredBrowser, axe_violations, has_no_overflow
from medmost.features.daily_work.tasks import views
from medmost.store.controls import safety_stops
from medmost.web.params import LIST_PAGE_SIZE
from support.console.action_cases.tasks import change_notes, dismiss_first, unseen_notes
from support.console.server import ConsoleEnv, console_env, policy
from support.console.users import PASSWORD
from support.memory.app import ManualClock
from support.memory.clinic import ANNA, FIRST, Clinic
from support.memory.tasks import BAD_TIME, NORTH, deliver, hold

pytestmark = MARKS
CONTROLS = "main :is(button, input, select, textarea, .toolbar a):visible"


@pytest_asyncio.fixture(loop_scope="session")
async def env(tmp_path: Path, browser: MonitoredBrowser) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as server, aclosing(browser):
        yield server
        assert browser.errors == []


@pytest_asyncio.fixture(loop_scope="session")
async def page(env: ConsoleEnv, browser: MonitoredBrowser) -> Page:
    page = await browser.page()
    token = await env.console.state.auth.sign_in("operator", PASSWORD)
    await page.context.add_cookies([{"name": "medmost", "value": token, "url": env.url}])
    await page.goto(f"{env.url}/tasks?lang=en")
    return page


@pytest_asyncio.fixture(loop_scope="session")
async def clinic(env: ConsoleEnv) -> Clinic:
    clinic = Clinic(env.backend, ManualClock())
    await clinic.register(FIRST, ANNA)
    await clinic.link(FIRST)
    return clinic


async def check_layout(page: Page) -> None:
    await page.wait_for_load_state()
    for width in (390, 1280):
        await page.set_viewport_size({"width": width, "height": 800})
        assert await has_no_overflow(page)
        assert await axe_violations(page) == []


async def test_conflict_has_two_controls_until_another_arrives(env: ConsoleEnv, page: Page) -> None:
    await env.create_conflicts(1)
    await page.goto(f"{env.url}/tasks?next=")
    await expect(page.locator(CONTROLS)).to_have_text(["Keep: Gosuslugi", "Keep: EMIAS"])
    await check_layout(page)
    await page.get_by_text("Notes and owner").click()
    await page.get_by_label("New note").fill("Called the registry")
    await env.create_conflicts(2)
    await page.get_by_label("Select all").check()
    await expect(page.locator("[data-conflict] input:checked:visible")).to_have_count(2)
    await expect(page.get_by_role("button", name="CSV")).to_be_visible()
    await expect(page.get_by_label("New note")).to_have_value("Called the registry")
    await page.get_by_role("button", name="Keep: EMIAS").first.click()
    await expect(page.locator("tr.done")).to_have_count(1)


async def test_last_page_with_one_record_keeps_the_bulk_actions(env: ConsoleEnv, page: Page) -> None:
    await env.create_conflicts(LIST_PAGE_SIZE + 1)
    await page.goto(f"{env.url}/tasks?next=")
    await page.get_by_role("link", name="Next", exact=True).click()
    await expect(page.locator("[data-conflict]")).to_have_count(1)
    await expect(page.get_by_role("button", name="Propose the decision for all")).to_be_visible()


async def test_filters_of_a_short_list_are_collapsed(
    env: ConsoleEnv, page: Page, monkeypatch: pytest.MonkeyPatch
) -> None:
    await env.create_conflicts(1)
    await page.reload()
    await expect(page.locator(CONTROLS)).to_have_count(0)
    await check_layout(page)
    await page.get_by_text("Filters and other records").click()
    async with page.expect_navigation():
        await page.get_by_label("Reason").select_option("resolved")
    await expect(page.get_by_label("Reason")).to_be_visible()
    monkeypatch.setattr(views, "MIN_TASKS_FOR_FILTERS", 1)
    await page.goto(f"{env.url}/tasks")
    await expect(page.get_by_label("Reason")).to_be_visible()


async def test_single_delivery_is_retried_without_selection(env: ConsoleEnv, page: Page) -> None:
    env.backend.emias.put("policy", policy(0))
    await env.backend.engine.poll_once(["policy"])
    await env.backend.database.write(
        lambda tx: tx.execute("UPDATE delivery SET state = 'dead', reason = 'MM-SYS-DOWN'")
    )
    await page.goto(f"{env.url}/tasks?next=")
    await expect(page.locator(CONTROLS)).to_have_text(["Retry delivery", "Discard delivery"])
    await check_layout(page)
    await page.get_by_role("button", name="Retry delivery").click()
    await expect(page.locator("h1")).to_have_text("The task is closed")


async def test_single_record_is_accepted_without_selection(
    env: ConsoleEnv, clinic: Clinic, page: Page
) -> None:
    await deliver(clinic, "LAB-1", NORTH)
    portal = env.backend.gosuslugi
    copy = portal.doc("result", portal.refs("result")[0])
    own = {name: value for name, value in copy.items() if not name.isascii() and "источник" not in name}
    portal.put("result", {name: "LAB-2" if value == "LAB-1" else value for name, value in own.items()})
    await clinic.sync()
    await page.goto(f"{env.url}/tasks?next=")
    await expect(page.locator(CONTROLS)).to_have_count(2)
    await page.get_by_label("Reason, without names").fill("Entered before the launch")
    await check_layout(page)
    await page.get_by_role("button", name="Accept as it is").click()
    await expect(page.locator("h1")).to_have_text("The task is closed")


async def test_earlier_letter_stays_available(env: ConsoleEnv, clinic: Clinic, page: Page) -> None:
    for ref in ("LAB-1", "LAB-2"):
        await hold(clinic, ref, NORTH, BAD_TIME)
        await page.goto(f"{env.url}/tasks?next=")
        await page.get_by_role("button", name="Write the letter").click()
        await expect(page.locator("#letter")).to_contain_text(f"., policy no. {FIRST} · Проба {ref}")
    await expect(page.locator("#letter")).not_to_contain_text("LAB-1")
    await page.get_by_role("link", name="Show the letter").click()
    for ref in ("LAB-1", "LAB-2"):
        await expect(page.locator("#letter")).to_contain_text(ref)
    await check_layout(page)


async def test_stop_counts_held_changes_and_links_to_its_proposal(env: ConsoleEnv, page: Page) -> None:
    ref = env.backend.emias.put("policy", policy(0))
    await env.backend.synchronize()
    now = env.backend.context.clock.now()
    await env.backend.database.write(
        lambda tx: safety_stops.hold(
            tx, "MM-BRAKE-DELETES", system="emias", kind="policy", detail="deletes:777/20", at=now
        )
    )
    env.backend.emias.remove("policy", ref)
    await env.backend.synchronize()
    await page.goto(f"{env.url}/brakes")
    await page.get_by_label("Reason for resuming").fill("Confirmed by the clinic")
    async with page.expect_navigation():
        await page.get_by_role("button", name="Resume synchronization").click()
    await page.goto(f"{env.url}/tasks?next=")
    main = page.locator("main")
    for text in ("Who must act: shift lead", "Limit without review: 20", "Deletions among them: 1"):
        await expect(main).to_contain_text(text)
    for text in ("777", "Resume synchronization"):
        await expect(main).not_to_contain_text(text)
    await check_layout(page)
    await page.get_by_role("link", name="View proposal").click()
    await expect(main).to_contain_text("A shift lead must approve the proposal.")
    await check_layout(page)


@pytest.mark.parametrize("is_dismissed", [True, False])
async def test_outdated_dismissal_tells_the_truth(
    env: ConsoleEnv, page: Page, browser: MonitoredBrowser, is_dismissed: bool
) -> None:
    await unseen_notes(env)
    await page.route("**/events/*", lambda route: route.fulfill(content_type="text/event-stream", body=""))
    await page.goto(f"{env.url}/tasks?next=")
    await (dismiss_first if is_dismissed else change_notes)(env)
    await page.get_by_role("button", name="Dismiss").click()
    await expect(page.locator("main")).to_contain_text(
        "Nothing changed" if is_dismissed else "MM-ACTION-STALE"
    )
    if not is_dismissed:
        browser.errors.clear()  # status 409
        await page.get_by_role("button", name="Dismiss").click()
        await expect(page.get_by_role("status")).to_contain_text("Accepted")
    await expect(page.get_by_role("heading", level=1)).to_have_text("The task is closed")
