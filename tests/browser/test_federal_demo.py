"""A visitor follows the federal demo's printed steps. `make pictures` also takes the manual's pictures."""

import tomllib
from contextlib import aclosing
from pathlib import Path

import pytest
from playwright.async_api import Page, expect

from browser.chromium import MARKS, MonitoredBrowser, save_screenshot, save_translated_screenshots
from browser.demo_visitor import (
    DESKTOP,
    TIMEOUT_SECONDS,
    Step,
    add_result,
    printed_steps,
    reload_until,
    running_demo,
)
from medmost.config import write_defaults
from support.browser_screens import PHONE, enter_esia
from support.e2e.processes import until

pytestmark = [*MARKS, pytest.mark.timeout(600)]


async def link_policy(page: Page, step: Step) -> None:
    await enter_esia(page, step.address, {"login": step.login, "password": step.password})
    await page.get_by_role("link", name=step.labels[0]).click()
    await page.get_by_role("link", name="Войти через Госуслуги").click()
    await page.get_by_role("link", name="Подключить", exact=True).first.click()
    await page.get_by_label("Я прочитал(а) согласие").check()
    await page.get_by_role("button", name="Согласиться и подключить").click()
    await expect(page.get_by_role("status")).to_contain_text("полис подключён")


async def book(page: Page, step: Step) -> None:
    await page.goto(step.address)
    await page.get_by_role("link", name=step.labels[0]).click()
    await page.locator("ul.list a").first.click()
    await page.locator("ul.list a").first.click()
    await page.locator("ul.choice button").last.click()
    await expect(page.get_by_role("status")).to_contain_text("Вы записаны")


async def sign(page: Page, step: Step, text: str, *, picture: bool = False) -> None:
    """Wait for a document with this text, and sign the whole list with one click."""

    async def is_listed() -> bool:
        await page.reload()
        return await page.locator("[data-document]", has_text=text).count() > 0

    await until(is_listed, text, TIMEOUT_SECONDS)
    button = page.get_by_role("button", name=f"{step.labels[0]} (")
    await expect(button).to_be_enabled()
    if picture:
        await save_translated_screenshots(page, "console-signing")
    await button.click()
    await expect(page.locator("#results.good")).to_be_visible()
    await expect(page.locator("[data-no-signing-time]")).to_have_count(0)


async def change_records(registrar: Page, doctor: Page, signing: Step, citizen: Page) -> None:
    """Correct and cancel the result, and move the visit."""
    await registrar.locator("[data-result]", has_text="137.25").get_by_role("link", name="Исправить").click()
    await registrar.locator("input[name^=value-]").first.fill("141,75")
    await registrar.get_by_role("button", name="Сохранить").click()
    await sign(doctor, signing, "141.75")
    await reload_until(citizen, "141.75")
    await expect(citizen.locator("main")).not_to_contain_text("137.25")

    await registrar.locator("[data-result]", has_text="141.75").get_by_role("button").click()
    await sign(doctor, signing, "отменено")
    await reload_until(citizen, "Исследование отменено")
    await expect(citizen.locator("main")).not_to_contain_text("141.75")

    booked_at = (await citizen.locator("[data-visit] h3").inner_text()).split(" · ")[0]
    visit = registrar.locator("[data-visit]", has_text=booked_at)
    await visit.get_by_text("Перенести или отменить").click()
    await visit.get_by_role("link", name="Перенести на другое время").click()
    await registrar.locator("ul.choice button").last.click()
    await reload_until(citizen, "Отменена")


def channels_in(folder: Path) -> dict[str, str]:
    return tomllib.loads((folder / "systems.toml").read_text())["gosuslugi"]["channels"]


@pytest.mark.parametrize(
    ("lang", "route"), [("ru", "федеральный маршрут"), ("en", "federal route")], ids=["ru", "en"]
)
async def test_visitor_links_books_and_signs(
    tmp_path: Path, browser: MonitoredBrowser, lang: str, route: str
) -> None:
    async with running_demo(tmp_path, "--channels", lang=lang) as (demo, systems), aclosing(browser):
        output = demo.log.read_text()
        assert route in output.splitlines()[0]
        assert " medmost demo --channels\n" in output, "the other language keeps the route"
        write_defaults(tmp_path / "init", route="federal")
        assert channels_in(systems.folder) == channels_in(tmp_path / "init")
        link, booking, result, signing = printed_steps(output)

        citizen = await browser.page(**PHONE)
        await link_policy(citizen, link)
        await book(citizen, booking)
        registrar = await browser.page(viewport=DESKTOP)
        await add_result(registrar, result)

        doctor = await browser.page(viewport={"width": 1280, "height": 560})
        await doctor.goto(signing.address)
        await doctor.locator("[name=name]").fill(signing.login)
        await doctor.locator("[name=password]").fill(signing.password)
        await doctor.keyboard.press("Enter")
        await doctor.wait_for_url("**/signing*")
        await sign(doctor, signing, "137.25", picture=lang == "ru")
        await citizen.goto(booking.address)
        await reload_until(citizen, "137.25")

        if lang == "ru":
            document = citizen.locator("[data-document]", has_text="137.25")
            await document.get_by_text("Прочитать").click()
            await expect(document.get_by_text("137.25")).to_be_visible()
            await document.evaluate("document => document.scrollIntoView()")
            await save_screenshot(citizen, "stand-document")
            await change_records(registrar, doctor, signing, citizen)
        assert browser.errors == []
    assert demo.code == 0
