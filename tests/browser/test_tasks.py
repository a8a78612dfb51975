"""The maximum effort for each common console task, starting from the overview.

`make test ARGS="tests/browser/test_tasks.py -s"` prints the table.
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass, field

import pytest
import pytest_asyncio
from playwright.async_api import Page, expect

from browser.chromium import MARKS, MonitoredBrowser
from browser.effort import Effort, counted
from medmost.store.history import events
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from support.console.populated import populate_all_pages
from support.console.server import ConsoleEnv, console_env, policy
from support.console.users import PASSWORD

pytestmark = [
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning"),  # Apprise imports it
    *MARKS,
]
HOUR = 3600.0


@dataclass
class TaskEnv:
    """A console in which users perform tasks. Each task starts at the user's overview."""

    env: ConsoleEnv
    browser: MonitoredBrowser
    table: list[tuple[str, Effort]] = field(default_factory=list)

    async def perform(self, role: str, task: Callable[[Page], Awaitable[None]]) -> Effort:
        page = await self.browser.page(viewport={"width": 1280, "height": 900})
        token = await self.env.console.state.auth.sign_in(role, PASSWORD)
        await page.context.add_cookies([{"name": "medmost", "value": token, "url": self.env.url}])
        counter = await counted(self.browser, page)
        await page.goto(self.env.url)
        await counter.since_last()
        await task(page)
        effort = await counter.since_last()
        await self.browser.aclose()
        return effort


async def open_from_menu(page: Page, name: str) -> None:
    await page.locator("#menu").get_by_role("link", name=name).click()


async def open_task(page: Page, title: str) -> None:
    await open_from_menu(page, "Задачи")
    await page.locator("[data-task]").get_by_role("link", name=title).first.click()


async def expect_status(page: Page, text: str) -> None:
    await expect(page.get_by_role("status")).to_contain_text(text)


async def set_up_incident(server: ConsoleEnv) -> None:
    """Set up the results of an overnight incident.

    EMIAS was down for hours, has since renamed a field, and returns invalid records. Two deliveries to
    Gosuslugi have failed for days.
    """
    env = server.backend
    phone = {"phone": "+79160000000"}
    renamed = [env.emias.put("policy", policy(number) | phone) for number in range(50, 58)]
    await env.synchronize()
    await check_mapping_versions(env.context, env.database)
    for ref in renamed:
        env.emias.edit("policy", ref, phone=None, phoneNumber="+79160000000")
    env.emias.put("policy", policy(70) | {"status": "PAUSED"})
    env.emias.put("policy", policy(71) | {"birthDate": "31.02.1980"})
    await server.create_conflicts(11)
    env.gosuslugi.start_outage()
    for ref in renamed[:2]:
        env.emias.edit("policy", ref, email="anna@example.ru")
    await env.engine.poll_once(["policy"])
    env.gosuslugi.end_outage()
    await env.engine.poll_once(["policy"])
    await env.database.write(
        lambda tx: tx.execute("UPDATE delivery SET state = 'dead', attempts = 40, reason = 'MM-SYS-DOWN'")
    )
    now = env.context.clock.now()
    for hours_ago, event in ((9.0, "unreachable"), (6.5, "reachable")):
        at = now - hours_ago * HOUR
        await env.database.write(
            lambda tx, at=at, event=event: events.add_event(
                tx, at, event, system="emias", kind="", code="MM-SYS-DOWN"
            )
        )


@pytest_asyncio.fixture(loop_scope="session", scope="module")
async def console(
    tmp_path_factory: pytest.TempPathFactory, browser: MonitoredBrowser
) -> AsyncIterator[TaskEnv]:
    """Yield a console on the morning after an incident, and print the efforts at the end."""
    async with console_env(tmp_path_factory.mktemp("tasks")) as server:
        await populate_all_pages(server)
        await set_up_incident(server)
        instance = TaskEnv(server, browser)
        yield instance
        for name, effort in instance.table:
            print(  # noqa: T201  # the table is the purpose of these tests
                f"{name:<34}{effort.clicks:>3} clicks {effort.keys:>3} keys {effort.fields:>2} fields "
                f"{effort.pages:>2} pages {effort.seconds:5.1f} s"
            )
        assert browser.errors == []


async def view_current_problems(page: Page) -> None:
    await expect(page.locator("[data-figure=review] .bad")).to_be_visible()


async def view_urgent_task(page: Page) -> None:
    await open_from_menu(page, "Задачи")
    await expect(page.locator("[data-task] .pill").first).to_have_text("срочно")


async def view_overnight_incidents(page: Page) -> None:
    await open_from_menu(page, "Отчёт за смену")
    await expect(page.locator("[data-incident=unreachable]", has_text="ЕМИАС")).to_contain_text("2 ч 30 мин")


async def find_patient(page: Page) -> None:
    await page.keyboard.press("/")
    await page.locator(":focus").fill(policy(50)["policyNumber"])
    await page.keyboard.press("Enter")
    await expect(page.locator("h1")).to_contain_text("Чижова Алёна")


async def view_invalid_record(page: Page) -> None:
    await open_task(page, "Поддержка ЕМИАС")
    await expect(page.locator("[data-pair]", has_text="Дата рождения").first).to_contain_text("31.02.1980")


async def retry_delivery(page: Page) -> None:
    await open_task(page, "Не доставлено")
    await page.locator("[data-dead-letter] input").first.check()
    await page.get_by_role("button", name="Повторить выбранные").click()
    await expect_status(page, "Повторная отправка запущена")


async def resolve_ten_conflicts(page: Page) -> None:
    await page.keyboard.press("g")
    await page.keyboard.press("c")
    await expect(page.locator("[data-conflict]").first).to_be_visible()
    await page.wait_for_load_state()  # shortcuts work only after the page has loaded
    for number in range(10):
        await page.keyboard.press("2")
        await expect(page.locator("tr.done")).to_have_count(number + 1)


async def undo(page: Page) -> None:
    await open_from_menu(page, "Задачи")
    await page.wait_for_load_state()
    await page.get_by_label("Причина").select_option("resolved")
    await page.locator("[data-conflict] a").first.click()
    await page.locator("#restore button").first.click()
    await page.locator(":popover-open button").first.click()  # a restore overwrites both systems, so it asks
    await expect(page.get_by_role("status").first).to_be_visible()


async def accept_rename(page: Page) -> None:
    await open_from_menu(page, "Изменения формата")
    await page.get_by_role("button", name="Принять исправление: Телефон").click()
    await expect_status(page, "должен утвердить другой")


async def map_unknown_code(page: Page) -> None:
    await open_task(page, "Неизвестный код")
    cause = page.locator("[data-cause]", has_text="PAUSED")
    await cause.get_by_label("Соответствует коду в системе").select_option(index=1)
    await cause.get_by_role("button", name="Предложить").click()
    await expect_status(page, "должен утвердить другой")


async def approve_mapping(page: Page) -> None:
    await open_from_menu(page, "Сопоставление полей")
    await page.locator("[data-waiting=policy]").get_by_role("button", name="Утвердить").click()
    await expect(page.get_by_role("status")).to_be_visible()


async def approve_next_stage(page: Page) -> None:
    await open_from_menu(page, "Этапы запуска")
    await page.get_by_role("button", name="Утвердить: Полисы").click()
    await expect(page.get_by_role("status")).to_be_visible()


async def pause_everything(page: Page) -> None:
    await open_from_menu(page, "Этапы запуска")
    await page.get_by_role("button", name="Приостановить всё").click()
    box = page.locator(":popover-open, dialog[open]")
    await box.get_by_label("Причина").fill("проверяем выгрузку")
    await box.get_by_role("button", name="Приостановить").click()
    await expect(page.get_by_text("проверяем выгрузку").first).to_be_visible()


async def verify_journal(page: Page) -> None:
    await open_from_menu(page, "Журнал аудита")
    await page.get_by_role("button", name="Проверить целостность").click()
    await expect_status(page, "Целостность журнала подтверждена")


@pytest.mark.parametrize(
    ("name", "steps", "max_clicks"),
    [
        ("what is wrong now", [("operator", view_current_problems)], 0),
        ("what to do first", [("operator", view_urgent_task)], 1),
        ("what happened at night", [("operator", view_overnight_incidents)], 1),
        ("find one patient", [("operator", find_patient)], 2),
        ("read a bad record", [("operator", view_invalid_record)], 2),
        ("send again", [("operator", retry_delivery)], 4),
        ("decide ten conflicts", [("operator", resolve_ten_conflicts)], 12),
        ("undo", [("operator", undo)], 5),
        ("a field renamed at the source", [("senior", accept_rename), ("admin", approve_mapping)], 4),
        ("say what an unknown code means", [("senior", map_unknown_code), ("admin", approve_mapping)], 5),
        ("open the next stage", [("senior", approve_next_stage)], 2),
        ("prove it to an auditor", [("auditor", verify_journal)], 2),
        ("stop everything", [("operator", pause_everything)], 3),
    ],
    ids=lambda value: value.replace(" ", "-") if isinstance(value, str) else "",
)
async def test_task_needs_few_clicks_and_key_presses(
    console: TaskEnv, name: str, steps: list[tuple[str, Callable[[Page], Awaitable[None]]]], max_clicks: int
) -> None:
    effort = Effort(0, 0, 0, 0, 0.0)
    for role, task in steps:
        effort += await console.perform(role, task)
    console.table.append((name, effort))
    assert effort.clicks + effort.keys <= max_clicks
