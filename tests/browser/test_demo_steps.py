"""A visitor follows the demo's three printed steps. `make pictures` also takes the manual's pictures."""

import base64
import re
from contextlib import aclosing
from pathlib import Path

from playwright.async_api import Page, Route, expect
from yarl import URL

from browser.chromium import MARKS, MonitoredBrowser, save_screenshot, save_translated_screenshots
from browser.demo_visitor import (
    DESKTOP,
    TAKES_PICTURES,
    TIMEOUT_SECONDS,
    Step,
    add_result,
    interrupt,
    printed_steps,
    reload_until,
    running_demo,
)
from support.browser_screens import PHONE, enter_esia
from support.e2e.processes import Systems, run_operation, try_operation, until

pytestmark = MARKS
HALF = {"width": 620, "height": 524}
CAPTIONS = {
    "en": ("The clinic enters a result in EMIAS…", "…and the citizen sees it on Gosuslugi"),
    "ru": ("Клиника вносит анализ в ЕМИАС…", "…и гражданин видит его на Госуслугах"),
}


async def link_policy(page: Page, step: Step) -> None:
    health, policies, link, _ = step.labels
    await enter_esia(page, step.address, {"login": step.login, "password": step.password})
    await page.get_by_role("link", name=health).first.click()
    await expect(page.get_by_text("Результатов нет.")).to_be_visible()
    await page.get_by_role("link", name=policies).first.click()
    await page.get_by_role("link", name=link).click()
    await expect(page.get_by_role("heading", name="Подключение ЕМИАС")).to_be_visible()
    await save_translated_screenshots(page, "link")
    await page.get_by_role("link", name="Войти через Госуслуги").click()
    await page.get_by_role("button", name="Предоставить").click()
    await page.get_by_role("link", name="Подключить", exact=True).first.click()
    await page.get_by_label("Я прочитал(а) согласие").check()
    await page.get_by_role("button", name="Согласиться и подключить").click()
    await expect(page.get_by_role("status")).to_contain_text("полис подключён")
    await save_translated_screenshots(page, "link-linked")
    await expect(page.locator("a[href='/link/export']")).to_be_hidden()
    await page.get_by_role("link", name="Перейти на Госуслуги").click()
    await page.get_by_role("link", name=health).first.click()
    await reload_until(page, "Показатель")


async def sign_in(page: Page, step: Step) -> None:
    await page.goto(step.address)
    await page.locator("[name=name]").fill(step.login)
    await page.locator("[name=password]").fill(step.password)
    await page.keyboard.press("Enter")
    await expect(page.locator("[data-task]").first).to_be_visible()


async def finish_tasks(page: Page) -> set[str]:
    """Work through the task list, and return the actions that were used."""
    actions = set()
    main = page.locator("main")
    async with page.expect_navigation():
        await page.locator("[data-task] a").first.click()
    while URL(page.url).path != "/tasks":
        accept = main.get_by_role("button", name="Оставить как есть")
        if count := await page.locator("[data-conflict]").count():
            actions.add("keep")
            for number in range(count):
                await page.get_by_role("button", name="Выбрать: ЕМИАС").first.click()
                await expect(page.locator("tr.done")).to_have_count(number + 1)
        elif await accept.count():
            await page.get_by_label("Причина, без имён").fill("Внесены на портале до запуска")
            async with page.expect_navigation():
                await accept.click()
        else:
            actions.add("letter")
            async with page.expect_navigation():
                await main.get_by_role("button", name="Составить письмо").click()
        async with page.expect_navigation():
            await main.get_by_role("link", name="Следующая задача").click()
    return actions


async def test_visitor_follows_the_three_steps(tmp_path: Path, browser: MonitoredBrowser) -> None:
    async with running_demo(tmp_path) as (demo, systems), aclosing(browser):
        link, change, tasks = printed_steps(demo.log.read_text())
        citizen = await browser.page(**PHONE)
        await link_policy(citizen, link)

        registrar = await browser.page(viewport={"width": 1100, "height": 800})
        number = await add_result(registrar, change, takes_pictures=True)
        await reload_until(citizen, "137,25")

        async def is_idle() -> bool:
            return not any((await try_operation(systems, "status"))[1]["deliveries"].values())

        await until(is_idle, "the initial synchronization", TIMEOUT_SECONDS)
        operator = await browser.page(viewport=DESKTOP)
        await sign_in(operator, tasks)
        if TAKES_PICTURES:
            await picture_both_systems(registrar, citizen)
            await picture_booking(citizen)
            await picture_console(operator, systems)
        assert await finish_tasks(operator) == {"keep", "letter"}
        await expect(operator.locator("[data-open-tasks]")).to_have_text("0")
        assert browser.errors == []
        if TAKES_PICTURES:
            await picture_shift(operator, systems, number)

        await operator.goto(systems.console, wait_until="load")  # the overview has an event stream
        await operator.evaluate(
            "new Promise((opened) => { new EventSource('/events').onopen = () => opened(true) })"
        )
        await interrupt(demo)
    assert demo.code == 0
    assert not re.search("Exception|Traceback|exceeded|ASGI", demo.log.read_text()), demo.tail()


async def picture_both_systems(registrar: Page, citizen: Page) -> None:
    """Save the README's picture: the citizen's results in the registry and in their account."""
    images = []
    for page in (registrar, citizen):
        await page.set_viewport_size(HALF)
        await page.locator("#results").evaluate("heading => heading.scrollIntoView()")
        await page.evaluate("scrollBy(0, -16)")
        images.append(base64.b64encode(await page.screenshot()).decode())

    async def respond(route: Route) -> None:
        lang = URL(route.request.url).query.get("lang", "ru")
        figures = "".join(
            f'<div><p>{caption}</p><img src="data:image/png;base64,{image}"></div>'
            for caption, image in zip(CAPTIONS[lang], images, strict=True)
        )
        style = "display: flex; gap: 20px; margin: 0 10px; font: bold 20px sans-serif"
        head = f"<style>img {{outline: 1px solid #bbb}} body {{{style}}}</style>"
        body = f'<html lang="{lang}">{head}<body>{figures}'
        await route.fulfill(body=body, content_type="text/html; charset=utf-8")

    await registrar.context.route("**/both-systems*", respond)
    await registrar.set_viewport_size({"width": 1280, "height": 600})
    await registrar.goto(str(URL(registrar.url).with_path("/both-systems")))
    await save_translated_screenshots(registrar, "demo")
    await registrar.context.unroute("**/both-systems*")


async def picture_booking(page: Page) -> None:
    await page.set_viewport_size(PHONE["viewport"])
    await page.get_by_role("link", name="Записаться к врачу").click()
    await page.locator("ul.list a").first.click()
    await page.locator("ul.list a").first.click()
    await expect(page.get_by_label("Сообщение врачу")).to_be_visible()
    await save_screenshot(page, "stand-booking")
    await page.locator("ul.choice button").last.click()
    await expect(page.get_by_role("status")).to_contain_text("Вы записаны")
    await save_screenshot(page, "stand-health")


async def picture_console(page: Page, systems: Systems) -> None:
    console = systems.console
    await save_translated_screenshots(page, "console-tasks")
    await page.locator("[data-task] a", has_text="Конфликт").first.click()
    await expect(page.locator("[data-conflict]").first).to_be_visible()
    await save_translated_screenshots(page, "console-conflicts")
    await page.goto(
        f"{console}/conflicts/{await page.locator('[data-conflict]').first.get_attribute('data-conflict')}"
    )
    await save_translated_screenshots(page, "console-conflict")
    tasks = await (await page.request.get(f"{console}/api/v1/tasks?kind=result")).json()
    task = next(task for task in tasks if task["parties"] == ["clinic"])
    records = (await (await page.request.get(f"{console}/api/v1/tasks/{task['id']}")).json())["records"]
    await page.goto(f"{console}/patients/{records[0]['pair']}")
    await save_translated_screenshots(page, "console-patient")
    await page.goto(console)
    await save_translated_screenshots(page, "console", height=1180)
    await page.goto(f"{console}/tasks")


async def picture_shift(page: Page, systems: Systems, number: str) -> None:
    """Save the pages that show finished work, and double entry, which needs another stage."""
    await page.goto(f"{systems.console}/shift")
    await save_translated_screenshots(page, "console-shift")

    async def change_phone(system: str, key: str, **fields: str) -> None:
        policies = await systems.export(system, "policies")
        (ref,) = [ref for ref, policy in policies.items() if str(policy.get(key)).replace(" ", "") == number]
        await systems.change(system, "policies", ref, **fields)

    async def has_new_phone() -> bool:
        return "9161110000" in str(await systems.export("gosuslugi", "policies")).replace(")", "")

    await change_phone("emias", "policyNumber", phone="+79161110000")
    await until(has_new_phone, "the new phone number", TIMEOUT_SECONDS)
    (pair, *_) = await run_operation(systems, "patients.find", text=number)
    await page.goto(f"{systems.console}/pairs/{pair}")
    await save_translated_screenshots(page, "console-card", scroll_to=".timeline")

    await run_operation(systems, "stage.set", kind="policy", stage="double-entry", actor="senior")
    await change_phone("emias", "policyNumber", phone="+79161112233")
    await change_phone("gosuslugi", "Номер полиса", Телефон="+7(916)1112234")
    await page.goto(f"{systems.console}/entries")
    await reload_until(page, "111")
    await save_translated_screenshots(page, "console-entries")
