"""Two people work through one list: each sees what the other has in hand, a link shows what was chosen."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import dataclass

import pytest
import pytest_asyncio
from playwright.async_api import Page, expect

from browser.watched import (
    MARKS,
    Watched,
    chromium,
    fits,
    shuts_out,
    shuts_out_in_english,
    shuts_out_somebody,
)
from medmost.config.settings import Notices
from support.console.server import Office, office
from support.console.users import PASSWORD
from support.documents.unsigned import CLINICS, three_documents
from support.ports import free_port

pytestmark = [
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning"),  # Apprise imports it
    *MARKS,
]
PATIENCE = 60_000  # milliseconds on a busy machine


@dataclass
class Room:
    here: Office
    watched: Watched

    async def opens(self, who: str, path: str, **context: object) -> Page:
        token = await self.here.console.state.gate.sign_in(who, PASSWORD)
        page = await self.watched.page(**({"viewport": {"width": 1280, "height": 900}} | context))
        page.set_default_timeout(PATIENCE)
        await page.context.add_cookies([{"name": "medmost", "value": token, "url": self.here.url}])
        await page.goto(self.here.url + path)
        return page


@pytest_asyncio.fixture(loop_scope="module", scope="module")
async def room(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Room]:
    expect.set_options(timeout=PATIENCE)
    way = Notices(mail=f"json://127.0.0.1:{free_port()}/{{to}}")
    async with office(tmp_path_factory.mktemp("room"), notices=way) as here, chromium() as watched:
        await here.disagree(3)
        yield Room(here, watched)


async def test_a_record_in_hand_is_left_to_who_has_it(room: Room) -> None:
    mine, theirs = await room.opens("operator", "/conflicts"), await room.opens("senior", "/conflicts")
    row, seen = mine.locator("tbody tr").first, theirs.locator("tbody tr").first
    await row.get_by_role("button", name="Взять в работу").click()
    await expect(row.get_by_role("button", name="Вернуть в общий список")).to_be_visible()
    await expect(seen).to_contain_text("В работе: operator, с")
    await expect(seen.get_by_role("button", name="Верно это")).to_have_count(0)
    await mine.get_by_label("В работе").select_option("mine")
    await expect(mine).to_have_url(f"{room.here.url}/conflicts?state=open&whose=mine")
    await expect(mine.locator("tbody tr")).to_have_count(1)
    await seen.get_by_role("button", name="Взять себе").click()
    await expect(seen.get_by_role("button", name="Верно это").first).to_be_visible()
    await theirs.goto(mine.url)
    await expect(theirs.locator("tbody tr")).to_have_count(1)
    assert room.watched.complaints == []
    for page in (mine, theirs):
        await page.close()


async def test_a_chosen_list_is_printed_whole_upright_and_across(room: Room) -> None:
    page = await room.opens("senior", "/conflicts?field=last_name")
    await page.get_by_role("link", name="Напечатать весь список").click()
    await expect(page.locator("tbody tr")).to_have_count(3)
    await expect(page.locator("main")).to_contain_text("Фамилия")
    await expect(page.locator("tbody tr").first).to_contain_text("Чижова А. · Полисы")
    await page.emulate_media(media="print")
    for width in (718, 1047):  # A4 with its margins, upright and across, at 96 dots an inch
        await page.set_viewport_size({"width": width, "height": 1000})
        assert await fits(page), width
        assert (
            await page.locator("thead").evaluate("head => getComputedStyle(head).display")
            == "table-header-group"
        )
    await expect(page.get_by_role("button", name="Напечатать")).to_be_hidden()
    await page.close()


@pytest.mark.parametrize("scheme", ["light", "dark"])
async def test_long_lists_fit_a_phone_and_shut_nobody_out(room: Room, scheme: str) -> None:
    page = await room.opens(
        "senior", "/conflicts", viewport={"width": 390, "height": 800}, color_scheme=scheme
    )
    for path in ("/conflicts?field=last_name&whose=free&lang=en", "/waiting?lang=ru", "/dead"):
        await page.goto(room.here.url + path)
        assert await fits(page), path
        assert await shuts_out(page) == [], path
    await page.close()


async def test_documents_are_chosen_by_what_people_know_of_them(room: Room) -> None:
    await three_documents(room.here)
    page = await room.opens("senior", "/documents")
    rows = page.locator("[data-document]")
    await expect(rows).to_have_count(3)
    await page.get_by_label("Клиника").select_option(CLINICS[0])
    await page.get_by_label("Врач").select_option(label="Зверев Артём")
    await page.get_by_role("button", name="Показать").click()
    await expect(rows).to_have_count(1)
    colleague = await room.opens("viewer", page.url.removeprefix(room.here.url))
    await expect(colleague.locator("[data-document]")).to_have_count(1)
    assert await shuts_out_somebody(page) == []
    assert await shuts_out_in_english(page) == []
    assert room.watched.complaints == []
    for one in (page, colleague):
        await one.close()


async def test_a_wrong_mail_is_explained_beside_its_field(room: Room) -> None:
    page = await room.opens("senior", "/notices")
    await page.get_by_text("Добавить получателя").click()
    await page.get_by_label("Имя").fill("Анна")
    mail = page.get_by_label("Почта")
    await mail.fill("anna.example.ru")
    await expect(page.get_by_label("Телефон")).to_be_disabled()
    await page.get_by_role("button", name="Добавить", exact=True).click()
    await expect(page.get_by_role("alert")).to_contain_text("нет знака @")
    await expect(mail).to_be_focused()
    assert await shuts_out_somebody(page) == []
    await mail.fill("anna@example.ru")
    await page.get_by_role("button", name="Добавить", exact=True).click()
    await expect(page.locator('[data-contact="Анна"]')).to_contain_text("Почта")
    room.watched.complaints.clear()  # the refused form was answered with 400
    await page.close()
