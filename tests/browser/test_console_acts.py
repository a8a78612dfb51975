"""People at the console beside a real stand: what they decide is in both systems, who is late is told so."""

from __future__ import annotations

import time
from collections.abc import AsyncIterator

import pytest
import pytest_asyncio
from playwright.async_api import expect

from browser.desk import WITHIN, Desk, a_desk
from browser.watched import MARKS, fits, picture
from support.e2e.processes import answered, ask, until

HEARS_NOTHING = "window.EventSource = class extends EventTarget { close() {} }"
"""A page that does not follow what others do."""
pytestmark = [pytest.mark.asyncio(loop_scope="module"), *MARKS]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def desk(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Desk]:
    async with a_desk(tmp_path_factory.mktemp("desk"), seed=14) as made:
        yield made


async def test_decision_of_an_operator_reaches_both_systems(desk: Desk) -> None:
    citizen = desk.linked[0]
    number = str(citizen["policy_number"])
    id_ = await desk.dispute(citizen, "Сорокина", "Сорокин")
    page = await desk.sits("anna")
    await desk.opens(page, "Противоречия")
    await picture(page, "console-conflicts")
    await page.locator(f"[data-conflict='{id_}'] a").first.click()
    shown = [await page.locator(f".three [data-side={side}]").inner_text() for side in ("gosuslugi", "emias")]
    assert tuple(shown) == await desk.names(number) == ("Сорокина", "Сорокин")
    assert await page.locator(".three [data-side=gosuslugi] mark").all_inner_texts() == ["а"]
    await picture(page, "console-conflict")
    late = await desk.sits("boris")
    await late.goto(f"{desk.running.url}/conflicts/{id_}")
    await page.get_by_label("Оставить значение Госуслуг").check()
    await page.get_by_label("Основание").fill("по паспорту")
    began = time.monotonic()
    await page.get_by_role("button", name="Решить", exact=True).click()
    await expect(page.get_by_role("status")).to_have_text("Противоречие решено.")

    async def agreed() -> bool:
        return await desk.names(number) == ("Сорокина", "Сорокина")

    await until(agreed, "one name in both systems", WITHIN)
    print(f"decided and carried in {time.monotonic() - began:.2f} s")  # noqa: T201  # a figure to report

    assert desk.complaints() == []
    await late.get_by_label("Оставить значение ЕМИАС").check()
    await late.get_by_role("button", name="Решить", exact=True).click()
    await expect(late.get_by_role("alert")).to_contain_text("anna")
    await expect(late.get_by_role("alert")).to_contain_text("взято значение Госуслуг")
    assert await agreed()
    assert [one for one in desk.complaints() if "409" not in one] == []
    journal = await ask(desk.systems, "journal.page", act="conflict.resolve")
    assert [row["actor"] for row in journal["rows"]] == ["anna"]


async def test_the_list_decides_by_one_press(desk: Desk) -> None:
    citizen = desk.linked[1]
    number, id_ = str(citizen["policy_number"]), await desk.dispute(citizen, "Левина", "Лёвина")
    page, late = await desk.sits("anna"), await desk.sits("boris")
    await late.add_init_script(HEARS_NOTHING)  # else the list takes his buttons away before he presses
    for one in (page, late):
        await one.goto(f"{desk.running.url}/conflicts")
    row = f"[data-conflict='{id_}']"
    await page.locator(row).get_by_role("button", name="Верно это: ЕМИАС").press("Enter")
    await expect(page.locator(row).get_by_role("status")).to_have_text("взято значение ЕМИАС")

    async def agreed() -> bool:
        return await desk.names(number) == ("Лёвина", "Лёвина")

    await until(agreed, "one name in both systems", WITHIN)
    await late.locator(row).get_by_role("button", name="Верно это: Госуслуги").click()
    await expect(late.locator(row).get_by_role("alert")).to_contain_text("anna")
    assert await agreed()
    assert [one for one in desk.complaints() if "409" not in one] == []


async def test_both_sides_may_be_left_apart(desk: Desk) -> None:
    citizen = desk.linked[2]
    id_ = await desk.dispute(citizen, "Левая", "Правая")
    page = await desk.sits("vera", viewport={"width": 360, "height": 780})
    await page.goto(f"{desk.running.url}/conflicts/{id_}")
    assert await fits(page)
    await page.keyboard.press("4")
    await page.keyboard.press("Control+Enter")
    await expect(page.get_by_role("status")).to_have_text("Противоречие решено.")
    await desk.running.quiet()
    assert await desk.names(str(citizen["policy_number"])) == ("Левая", "Правая")
    assert id_ not in {row["id"] for row in await desk.open_ones()}
    assert desk.complaints() == []


async def test_a_replayed_letter_reaches_only_its_target(desk: Desk) -> None:
    first, second = await desk.dead_letters(desk.linked[3:5])
    before = {system: await desk.systems.last_effect(system) for system in ("gosuslugi", "emias")}
    page = await desk.sits("anna")
    await desk.opens(page, "Не доставлено")
    await page.locator(f"[data-dead='{first}'] [name=id]").check()
    await page.get_by_role("button", name="Повторить отмеченные").click()
    await expect(page.get_by_role("status")).to_have_text("Отправляется снова.")
    pair, _, target = first.partition(".")
    card = await ask(desk.systems, "pairs.card", pair=int(pair))

    async def written() -> list[str] | None:
        found = [
            line["id"] for line in await desk.systems.effects(target, after=before[target], client="medmost")
        ]
        return found or None

    assert await until(written, "the record at its target", WITHIN) == [card["sides"][target]["ref"]]
    await desk.running.quiet()
    assert await desk.systems.effects("emias", after=before["emias"], client="medmost") == []
    assert [row["id"] for row in (await answered(desk.systems, "dead.list"))[1]] == [second]
    assert desk.complaints() == []


async def test_a_clerk_works_the_daily_list(desk: Desk) -> None:
    number = str(desk.linked[5]["policy_number"])
    await ask(desk.systems, "stage.set", kind="policy", stage="double-entry", actor="vera")
    await desk.change("emias", number, phone="+79161112233")
    await desk.change("gosuslugi", number, Телефон="+7(916)1112234")

    async def waiting() -> int | None:
        _, told = await answered(desk.systems, "entries.list", kind="policy")
        return told["rows"][0]["id"] if told["rows"] else None

    id_ = await until(waiting, "a difference to judge", WITHIN)
    page = await desk.sits("zoya")
    await desk.opens(page, "Двойной ввод")
    entry = page.locator(f"[data-entry='{id_}']")
    await expect(entry.locator("mark").first).to_be_visible()
    await picture(page, "console-entries")
    await entry.get_by_role("button", name="неверно введено на Госуслугах").click()
    await expect(entry.get_by_role("status")).to_have_text("неверно введено на Госуслугах")
    await page.get_by_role("link", name="Исправить").click()
    await expect(page.locator(f"[data-correction='{id_}']")).to_contain_text("Госуслуги")
    mark = await page.locator("[name=_csrf]").first.get_attribute("value")
    wish = {"_csrf": str(mark), "format": "csv"}
    taken = await (await page.request.post(f"{desk.running.url}/exports/corrections", form=wish)).text()
    assert [line.split(";")[3] for line in taken.splitlines()[1:]] == ["gosuslugi"]
    assert [row["actor"] for row in (await ask(desk.systems, "journal.page", act="export"))["rows"]] == [
        "zoya"
    ]
    assert desk.complaints() == []


async def test_number_of_a_policy_stays_out_of_addresses(desk: Desk) -> None:
    number = str(desk.linked[0]["policy_number"])
    page = await desk.sits("anna")
    asked: list[str] = []
    page.on("request", lambda request: asked.append(request.url))
    await desk.opens(page, "Поиск")
    await page.get_by_label("Номер полиса").fill(number)
    await page.get_by_role("button", name="Найти").click()
    await page.locator("[data-pair] a").first.click()
    await expect(page.get_by_role("heading", name="История по журналу")).to_be_visible()
    assert not [url for url in asked if number in url]
    assert number not in desk.running.logged()
    await page.locator(".story").evaluate("story => story.scrollIntoView({block: 'end'})")
    await picture(page, "console-card")
    assert desk.complaints() == []
