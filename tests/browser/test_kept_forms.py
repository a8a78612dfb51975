"""What somebody has typed stays: over the end of a session, and over a value that a field does not take."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import dataclass

import pytest
import pytest_asyncio
from playwright.async_api import Page, expect

from browser.watched import MARKS, Watched, chromium, shuts_out
from medmost.auth.sessions import IDLE
from support.console.server import Office, office, policy
from support.console.users import PASSWORD

pytestmark = [pytest.mark.asyncio(loop_scope="module"), *MARKS]


@dataclass
class Room:
    here: Office
    watched: Watched

    async def sits(self, role: str, path: str) -> Page:
        page = await self.watched.page(viewport={"width": 1280, "height": 900})
        token = await self.here.console.state.gate.sign_in(role, PASSWORD)
        await page.context.add_cookies([{"name": "medmost", "value": token, "url": self.here.url}])
        await page.goto(self.here.url + path)
        return page

    async def ends_sessions(self) -> None:
        """Nobody has asked for anything since half an hour."""
        await self.here.town.database.write(
            lambda tx: tx.execute("UPDATE console_session SET seen_at = seen_at - ?", (IDLE + 1,))
        )


async def _disagree_on_dates_and_types(here: Office) -> None:
    both, number = here.town, policy(77)["policyNumber"]
    ref = both.emias.put("policy", policy(77))
    await both.settles()
    there = next(ref for ref in both.gosuslugi.refs("policy")
                 if both.gosuslugi.doc("policy", ref).get("Номер полиса") == number)  # fmt: skip
    both.emias.edit("policy", ref, birthDate="1979-11-09", policyType="1")
    both.gosuslugi.edit(
        "policy", there, **{"Дата рождения": "10.11.1979", "Вид полиса": "Временное свидетельство"}
    )
    await both.settles()


async def signs_in_over(page: Page) -> None:
    box = page.get_by_role("dialog")
    await expect(box.get_by_label("Пароль")).to_be_focused()  # a stream is asked for again first
    await box.get_by_label("Пароль").fill("wrong")
    await box.get_by_role("button", name="Войти").click()
    await expect(box.get_by_role("alert")).to_have_text("Имя или пароль не подходят.")
    await box.get_by_label("Пароль").fill(PASSWORD)
    await box.get_by_role("button", name="Войти").click()
    await expect(box).to_have_count(0)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def room(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Room]:
    expect.set_options(timeout=30_000)  # a busy machine
    async with office(tmp_path_factory.mktemp("office")) as here, chromium() as watched:
        await here.disagree(2)
        await _disagree_on_dates_and_types(here)
        yield Room(here, watched)


async def test_an_answer_outlives_its_session(room: Room) -> None:
    page = await room.sits("operator", "/conflicts/1")
    await page.locator("[name=value]").fill("Стрижова")
    await page.get_by_label("Основание").fill("по паспорту")
    await room.ends_sessions()
    await page.get_by_role("button", name="Решить", exact=True).click()
    assert await shuts_out(page) == []
    await signs_in_over(page)
    await expect(page.get_by_role("status")).to_have_text("Противоречие решено.")
    _, told = await room.here.does("conflicts.show", id=1, values=True)
    assert (told["state"], told["how"], told["reason"]) == ("resolved", "value", "по паспорту")


async def test_a_button_in_a_list_outlives_its_session(room: Room) -> None:
    page = await room.sits("operator", "/conflicts")
    # else the box is first
    await page.add_init_script("window.EventSource = class extends EventTarget { close() {} }")
    await page.reload()
    await room.ends_sessions()
    row = page.locator("[data-conflict='2']")
    await row.get_by_role("button", name="Верно это: ЕМИАС").click()
    await signs_in_over(page)
    await expect(row.get_by_role("status")).to_have_text("взято значение ЕМИАС")
    assert "MM-WEB" not in await page.content()


async def test_a_list_that_is_followed_asks_by_itself(room: Room) -> None:
    page = await room.sits("operator", "/conflicts")
    await page.get_by_placeholder("Основание").fill("сверено")
    await room.ends_sessions()
    await signs_in_over(page)
    await expect(page.get_by_placeholder("Основание")).to_have_value("сверено")
    await expect(page.locator("#stale")).to_be_hidden()


async def test_who_leaves_after_the_session_need_not_sign_in(room: Room) -> None:
    page = await room.sits("viewer", "/own")
    await room.ends_sessions()
    await page.locator(".who").get_by_role("button").click()
    await page.wait_for_url("**/sign-in")


async def test_a_grave_act_keeps_what_was_typed(room: Room) -> None:
    page = await room.sits("admin", "/users")
    await room.here.town.database.write(lambda tx: tx.execute("UPDATE console_session SET proved_at = 0"))
    form = page.locator("form", has=page.get_by_role("button", name="Добавить"))
    await form.get_by_label("Имя").fill("olga")
    await form.get_by_label("Пароль").fill("Long-enough-1")
    await form.get_by_role("button", name="Добавить").click()
    box = page.get_by_role("dialog")
    await box.get_by_label("Пароль").fill(PASSWORD)
    await box.get_by_role("button", name="Подтвердить").click()
    await expect(page.locator("[data-user=olga]")).to_be_visible()


async def test_the_overview_goes_on_without_a_session(room: Room) -> None:
    page = await room.sits("viewer", "/")
    await room.ends_sessions()
    await expect(page.locator(".overall").get_by_role("link", name="Войти")).to_be_visible()
    await expect(page.locator("#stale")).to_be_hidden()
    async with page.expect_response("**/api/v1/traffic*") as answer:
        assert (await answer.value).status == 200


async def test_a_value_that_does_not_fit_stays_at_its_field(room: Room) -> None:
    page = await room.sits("operator", "/conflicts")
    await page.locator("tr", has_text="Дата рождения").get_by_role("link").first.click()
    await page.locator("[name=value]").fill("31.02.1979")
    await page.get_by_label("Основание").fill("по паспорту")
    await page.get_by_role("button", name="Решить", exact=True).click()
    await expect(page.locator("[aria-invalid=true]")).to_have_value("31.02.1979")
    await expect(page.get_by_role("alert")).to_have_text("«Дата рождения»: такого дня или времени нет")
    await expect(page.get_by_label("Основание")).to_have_value("по паспорту")
    await expect(page.get_by_label("Ввести другое значение")).to_be_checked()
    assert await shuts_out(page) == []


async def test_an_own_value_that_was_forgotten_clears_nothing(room: Room) -> None:
    page = await room.sits("operator", "/conflicts")
    await page.locator("tr", has_text="Дата рождения").get_by_role("link").first.click()
    await page.get_by_label("Ввести другое значение").check()
    await page.get_by_label("Основание").fill("по паспорту")
    await page.get_by_role("button", name="Решить", exact=True).click()
    await expect(page.get_by_role("alert")).to_contain_text("Введите значение")
    await expect(page.get_by_label("Основание")).to_have_value("по паспорту")


async def test_keys_work_whatever_the_layout(room: Room) -> None:
    page = await room.sits("operator", "/conflicts")
    first = page.locator("main tbody th a").first

    async def press(key: str, code: str) -> None:
        await page.evaluate(
            "([key, code]) => document.body"
            ".dispatchEvent(new KeyboardEvent('keydown', {key, code, bubbles: true}))",
            [key, code],
        )

    await press("о", "KeyJ")
    await expect(first).to_be_focused()
    await press("п", "KeyG")
    await press("Щ", "KeyO")
    await page.wait_for_url(room.here.url + "/")
    await press(".", "Slash")
    await page.wait_for_url("**/search")


async def test_a_field_with_a_dictionary_is_a_list(room: Room) -> None:
    page = await room.sits("operator", "/conflicts")
    await page.locator("tr", has_text="Вид полиса").get_by_role("link").first.click()
    await page.locator("select[name=value]").select_option("Полис ОМС единого образца")
    await page.get_by_role("button", name="Решить", exact=True).click()
    await expect(page.get_by_role("status")).to_have_text("Противоречие решено.")
