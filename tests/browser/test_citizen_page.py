"""A citizen links a policy, views and reports records, and withdraws consent with a receipt."""

import os
import re
from collections.abc import AsyncIterator
from dataclasses import dataclass

import pytest
import pytest_asyncio
from playwright.async_api import Page, expect

from browser.chromium import (
    MARKS,
    MonitoredBrowser,
    axe_violations,
    follow_link,
    has_no_overflow,
)
from browser.environment import PASSWORD, BrowserEnv
from support.e2e.processes import (
    Body,
    MedmostService,
    Systems,
    medmost,
    run_operation,
    simulator_process,
    until,
)
from support.e2e.user_actions import analysis, find_record, wait_for_initial_sync, wait_for_webhooks

pytestmark = MARKS
PHONE = {"viewport": {"width": 360, "height": 740}}
TIMEOUT_SECONDS = 60.0  # seconds, allowing for a busy machine


@dataclass
class Environment:
    systems: Systems
    running: MedmostService
    browser: MonitoredBrowser

    async def analysis(self, number: str) -> str:
        """Create a lab result in EMIAS and return its document ID."""
        oid = (await find_record(self.systems, "emias", "schedules") or {})["lpuOid"]
        return str(
            (await self.systems.as_user("emias", "POST", "results", analysis(number, oid)))["documentId"]
        )

    async def at_gosuslugi(self, document: str) -> Body | None:
        return await find_record(self.systems, "gosuslugi", "results", **{"Номер документа": document})


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def env(
    tmp_path_factory: pytest.TempPathFactory, browser: MonitoredBrowser
) -> AsyncIterator[Environment]:
    async with (
        simulator_process(tmp_path_factory.mktemp("env"), people=30, seed=12) as systems,
        medmost(systems, poll=(3600, 3600)) as service,
    ):
        await wait_for_initial_sync(service)
        await wait_for_webhooks(systems)
        yield Environment(systems, service, browser)


async def sign_in_with_esia(page: Page, citizen: Body, *, is_first_time: bool = True) -> None:
    await expect(page.get_by_role("heading", name="Вход на Госуслуги")).to_be_visible()
    await page.get_by_label("логин", exact=False).first.fill(str(citizen["login"]))
    await page.get_by_label("Пароль").fill(str(citizen["password"]))
    await page.get_by_role("button", name="Войти", exact=True).click()
    if is_first_time:
        await page.get_by_role("button", name="Предоставить").click()


async def adults(systems: Systems) -> list[Body]:
    """Return the verified adults whose policy is in EMIAS and has no seeded problem."""
    emias_numbers = {
        policy.get("policyNumber") for policy in (await systems.export("emias", "policies")).values()
    }
    return [
        candidate
        for candidate in await systems.citizens()
        if candidate["trusted"] and candidate["age"] >= 18 and not candidate["planted"]
        if candidate["policy_number"] in emias_numbers
    ]


async def test_citizen_links_a_policy_and_withdraws_consent(env: Environment) -> None:
    systems = env.systems
    citizen = (await adults(systems))[0]
    number = str(citizen["policy_number"])
    page = await env.browser.page(**PHONE)
    await page.goto(systems.urls["gosuslugi"] + "/cabinet")
    await sign_in_with_esia(page, citizen)
    await page.get_by_role("link", name="Подключить ЕМИАС").click()
    await expect(page.get_by_role("heading", name="Подключение ЕМИАС")).to_be_visible()
    assert (await has_no_overflow(page), await axe_violations(page)) == (True, [])
    await page.get_by_role("link", name="Войти через Госуслуги").click()
    # The citizen is already signed in, but has not yet granted access to this system.
    await page.get_by_role("button", name="Предоставить").click()
    await expect(page.get_by_role("heading", name="Мои полисы")).to_be_visible()
    await page.get_by_role("link", name="Подключить", exact=True).first.click()
    await expect(page.get_by_role("heading", name="Согласие", exact=True)).to_be_visible()
    assert (await has_no_overflow(page), await axe_violations(page)) == (True, [])
    await page.get_by_label("Я прочитал(а) согласие и даю его", exact=False).check()
    await page.get_by_role("button", name="Согласиться и подключить").click()
    await expect(page.get_by_role("status")).to_contain_text("полис подключён")
    assert (await has_no_overflow(page), await axe_violations(page)) == (True, [])
    document = await env.analysis(number)
    await until(lambda: env.at_gosuslugi(document), "the analysis at Gosuslugi", TIMEOUT_SECONDS)
    await page.get_by_role("link", name="Что передано").click()
    await expect(page.locator("[data-record=both]").first).to_be_visible()
    assert (await has_no_overflow(page), await axe_violations(page)) == (True, [])
    await page.get_by_role("link", name="Вернуться на Госуслуги").click()
    await page.get_by_role("link", name="Моё здоровье").first.click()
    await expect(page.get_by_role("heading", name="Моё здоровье")).to_be_visible()
    result = await env.at_gosuslugi(document)
    assert result is not None
    await expect(page.get_by_role("heading", name=result["Наименование"]).first).to_be_visible()
    await page.goto(systems.console + "/link")
    await page.get_by_role("link", name="Войти через Госуслуги").click()
    await sign_in_with_esia(page, citizen, is_first_time=False)
    await page.get_by_text("Отключить", exact=True).click()
    await page.get_by_role("button", name="Отозвать согласие").click()
    await expect(page.get_by_role("status")).to_contain_text("согласие отозвано")
    later = await env.analysis(number)
    await wait_for_webhooks(systems)
    await env.running.wait_until_idle(TIMEOUT_SECONDS)
    assert await env.at_gosuslugi(later) is None
    assert number not in page.url
    assert env.browser.errors == []


async def test_unverified_account_gets_an_explanation(env: Environment) -> None:
    citizen = next(candidate for candidate in await env.systems.citizens() if not candidate["trusted"])
    page = await env.browser.page(**PHONE)
    await page.goto(env.systems.console + "/link?lang=ru")
    await page.get_by_role("link", name="Войти через Госуслуги").click()
    await sign_in_with_esia(page, citizen)
    await expect(page.get_by_role("alert")).to_contain_text("не подтверждена")
    assert (await has_no_overflow(page), await axe_violations(page)) == (True, [])
    await page.get_by_role("link", name="Выйти и начать заново").click()
    await page.get_by_role("link", name="Войти через Госуслуги").click()
    await expect(page.get_by_label("Пароль")).to_be_visible()
    assert [
        error for error in env.browser.errors if not error.startswith(("403 ", "Failed to load resource"))
    ] == []
    env.browser.errors.clear()


async def inspect(page: Page, name: str) -> None:
    """Check the layout and accessibility at both widths, and save screenshots if a directory is named."""
    for width in (1280, 390):
        await page.set_viewport_size({"width": width, "height": 800})
        assert await has_no_overflow(page), (name, width)
        if directory := os.environ.get("MEDMOST_SCREENSHOTS"):
            await page.screenshot(path=f"{directory}/{name}-{width}.png", full_page=True)
    assert await axe_violations(page) == [], name


async def link_policy(env: Environment, position: int) -> tuple[Page, Body]:
    """Log in as a citizen whom no other test uses, and link their policy."""
    citizen = (await adults(env.systems))[position]
    page = await env.browser.page(**PHONE)
    await page.goto(env.systems.console + "/link?lang=ru")
    await page.get_by_role("link", name="Войти через Госуслуги").click()
    await sign_in_with_esia(page, citizen)
    await page.get_by_role("link", name="Подключить", exact=True).first.click()
    await page.get_by_label("Я прочитал(а) согласие и даю его", exact=False).check()
    await page.get_by_role("button", name="Согласиться и подключить").click()
    await expect(page.get_by_role("status")).to_contain_text("полис подключён")
    return page, citizen


async def test_reload_of_an_older_tab_leaves_the_active_one_signed_in(env: Environment) -> None:
    older = await env.browser.page(**PHONE)
    page = await older.context.new_page()
    for tab in (older, page):
        await tab.goto(env.systems.console + "/link?lang=ru")
    await page.get_by_role("link", name="Войти через Госуслуги").click()
    await sign_in_with_esia(page, (await adults(env.systems))[10])
    await expect(page.get_by_role("heading", name="Мои полисы")).to_be_visible()
    await older.reload()
    await expect(older.get_by_role("link", name="Войти через Госуслуги")).to_be_visible()
    await page.reload()
    await expect(page.get_by_role("heading", name="Мои полисы")).to_be_visible()


@pytest.mark.parametrize("steps", [1, 2])
async def test_back_from_another_site_ends_the_session(env: Environment, steps: int) -> None:
    page, _citizen = await link_policy(env, 2 + steps)
    policies = page.get_by_role("heading", name="Мои полисы")
    await follow_link(page, "/link/copy")
    async with page.expect_download():
        await page.locator('a[href="/link/export"]').click()
    await page.go_back()
    await expect(policies).to_be_visible()
    await page.reload()
    await expect(policies).to_be_visible()
    await page.go_forward()
    await expect(page.get_by_role("link", name="К моим полисам")).to_be_visible()

    await page.goto(env.systems.urls["gosuslugi"] + "/cabinet")
    async with page.expect_request("**/link/gosuslugi"):
        await page.evaluate("steps => history.go(-steps)", steps)
    await expect(page.get_by_role("link", name="Войти через Госуслуги")).to_be_visible()
    assert (await page.request.get(env.systems.console + "/link/export")).status == 400
    assert env.browser.errors == []


@pytest.mark.parametrize("is_report", [False, True])
async def test_back_to_a_rejected_form_ends_the_session(env: Environment, is_report: bool) -> None:
    """An empty report returns its form, and a consent without the checkbox returns the error page."""
    page, _citizen = await link_policy(env, 8 + is_report)
    if is_report:
        await page.get_by_role("link", name="Что передано").click()
        await page.locator('a[href*="topic=error"]').first.click()
    else:
        await follow_link(page, "/link/consent?at=0")
    async with page.expect_navigation():
        await page.locator("main form").evaluate("form => form.submit()")
    await expect(page.get_by_role("alert")).to_be_visible()
    await page.goto(env.systems.urls["gosuslugi"] + "/cabinet")
    await page.evaluate("history.back()")
    await expect(page.get_by_role("link", name="Войти через Госуслуги")).to_be_visible()
    assert (await page.request.get(env.systems.console + "/link/export")).status == 400
    env.browser.errors.clear()


async def test_page_stays_hidden_until_the_session_has_ended(env: Environment) -> None:
    page, _citizen = await link_policy(env, 5)
    await env.browser.cleanup.enter_async_context(await page.route("**/link/gosuslugi", lambda _route: None))
    await page.goto(env.systems.urls["gosuslugi"] + "/cabinet")
    await page.go_back()
    await expect(page.locator("[data-state=linked]")).to_be_attached()
    await expect(page.locator("main")).to_be_hidden()
    await page.close()


@pytest.mark.parametrize("has_left", [False, True])
async def test_only_the_immediate_retry_of_a_declined_sign_in_needs_no_password(
    env: Environment, has_left: bool
) -> None:
    page = await env.browser.page(**PHONE)
    await page.goto(env.systems.console + "/link?lang=ru")
    await page.get_by_role("link", name="Войти через Госуслуги").click()
    await sign_in_with_esia(page, (await adults(env.systems))[6 + has_left], is_first_time=False)
    for _ in range(2):
        await page.get_by_role("button", name="Отказ").click()
        await expect(page.get_by_text("MM-LINK-DECLINED")).to_be_visible()
        retry_url = await page.locator("main a").first.get_attribute("href")
        await page.locator("main a").first.click()
    if has_left:
        await page.get_by_role("button", name="Отказ").click()
        await expect(page.get_by_text("MM-LINK-DECLINED")).to_be_visible()
        await page.goto(env.systems.console + "/link")
        await follow_link(page, str(retry_url))
        await expect(page.get_by_label("Пароль")).to_be_visible()
    else:
        await page.get_by_role("button", name="Предоставить").click()
        await expect(page.get_by_role("heading", name="Мои полисы")).to_be_visible()
    assert [
        error for error in env.browser.errors if not error.startswith(("403 ", "Failed to load resource"))
    ] == []
    env.browser.errors.clear()


async def test_wrong_record_is_reported_reviewed_and_resolved(env: Environment) -> None:
    page, citizen = await link_policy(env, 1)
    number = str(citizen["policy_number"])
    title = "Чужой анализ"
    markup = "<img src=x><b>не сдавал</b>"
    oid = (await find_record(env.systems, "emias", "schedules") or {})["lpuOid"]
    created = await env.systems.as_user("emias", "POST", "results", analysis(number, oid, title))
    await until(lambda: env.at_gosuslugi(created["documentId"]), "the result at Gosuslugi", TIMEOUT_SECONDS)
    await env.running.wait_until_idle(TIMEOUT_SECONDS)
    await page.get_by_role("link", name="Что передано").click()
    record = page.locator("[data-record]", has_text=title)
    await expect(record).to_contain_text(re.compile(r"Отправлено \d\d\.\d\d\.\d{4}"))
    await inspect(page, "history")
    await record.get_by_role("link", name="Это не моя запись").click()
    await page.get_by_label("Комментарий").fill(markup)
    await inspect(page, "report")
    await page.get_by_role("button", name="Скрыть запись").click()
    await expect(page.locator("[data-report=open] blockquote")).to_have_text(markup)
    for path in ("/link/policy?at=0", "/link/copy", "/link/export"):
        response = await page.request.get(env.systems.console + path)
        assert (response.status, title in await response.text()) == (200, False), path

    await run_operation(
        env.systems, "user.add", name="olga", role="operator", password=PASSWORD, actor="test"
    )
    console = await BrowserEnv(env.systems, env.running, env.browser, []).sign_in("olga", "/tasks")
    await console.locator("[data-task=disputed] a").click()
    task = console.locator("[data-report]", has_text=title)
    await expect(task.locator("blockquote")).to_have_text(markup)
    await task.get_by_label("Ответ гражданину").fill("<i>Поликлиника</i> исправит запись")
    await inspect(console, "operator")
    await task.get_by_role("button", name="Запись чужая").click()
    await expect(console.get_by_text("Решение сохранено")).to_be_visible()

    await page.reload()
    outcome = page.locator("[data-report=confirmed]")
    await expect(outcome).to_contain_text("Подтверждено, что запись не ваша")
    await expect(outcome).to_contain_text("<i>Поликлиника</i> исправит запись")
    await inspect(page, "outcome")
    await follow_link(page, "/link/copy?lang=en")
    await expect(page.locator("article", has_text="Standard policy")).to_contain_text(number)
    await inspect(page, "copy")
    assert env.browser.errors == []


async def test_withdrawal_has_a_lasting_printable_receipt(env: Environment) -> None:
    page, citizen = await link_policy(env, 2)
    await page.get_by_text("Отключить", exact=True).click()
    await expect(page.locator("[data-terms=continues]")).to_contain_text("обмен данными полиса")
    await page.get_by_role("button", name="Отозвать согласие").click()
    await expect(page.get_by_role("status")).to_contain_text("полиса продолжается")
    await inspect(page, "withdrawn")
    await page.get_by_role("button", name="Выйти").click()
    await page.get_by_role("link", name="Войти через Госуслуги").click()
    await sign_in_with_esia(page, citizen, is_first_time=False)  # the logout has ended ESIA's session too
    await page.get_by_role("link", name="Подтверждение отзыва согласия").click()
    await inspect(page, "receipt")
    await page.emulate_media(media="print")
    await expect(page.locator("header nav")).to_be_hidden()
    await expect(page.get_by_text(str(citizen["policy_number"]))).to_be_visible()
    for name, text in (("stops", "результаты анализов"), ("continues", "152-ФЗ"), ("retained", "3 года")):
        await expect(page.locator(f"[data-terms={name}]")).to_contain_text(text, use_inner_text=True)
    await page.emulate_media(media="screen")
    await follow_link(page, "/link/paper?at=0")
    await expect(page.get_by_text("Согласие отозвано", exact=True)).to_be_visible()
    await inspect(page, "consent")
    assert env.browser.errors == []
