"""A support agent finds out why a citizen does not see a record, and works on a task."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

from playwright.async_api import Page, expect
from yarl import URL

from browser.chromium import MARKS, MonitoredBrowser, accessibility_problems
from medmost.dispatch import run
from medmost.features.rollout.stages.schemas import SetPause
from support.console.server import ConsoleEnv, console_env
from support.console.users import PASSWORD
from support.e2e.processes import (
    ALL_CHANNELS,
    command,
    link_all_citizens,
    medmost,
    run_operation,
    simulator_process,
    try_operation,
    until,
)
from support.memory.app import ManualClock
from support.memory.clinic import ANNA, FIRST, SECOND, THIRD, ZOYA, Clinic
from support.memory.patients import result

pytestmark = MARKS


async def sign_in(env: ConsoleEnv, browser: MonitoredBrowser, role: str) -> Page:
    page = await browser.page(viewport={"width": 1280, "height": 900})
    cookies = {"medmost": await env.console.state.auth.sign_in(role, PASSWORD), "lang": "en"}
    await page.context.add_cookies(
        [{"name": name, "value": text, "url": env.url} for name, text in cookies.items()]
    )
    await page.goto(f"{env.url}/tasks")
    return page


async def search(page: Page, text: str, *expected: str) -> None:
    await page.locator("#search-input").fill(text)
    async with page.expect_navigation():
        await page.keyboard.press("Enter")
    content = await page.locator("main").text_content() or ""
    assert [part for part in expected if part not in content] == [], content


async def check_accessibility(page: Page, name: str) -> None:
    url = URL(page.url)
    for lang in ("ru", "en"):
        await page.goto(str(url.update_query(lang=lang)))
        assert await accessibility_problems(page) == [], (name, lang)
    await page.set_viewport_size({"width": 1280, "height": 900})


async def test_first_page_after_a_search_names_the_cause(tmp_path: Path, browser: MonitoredBrowser) -> None:
    async with console_env(tmp_path) as env:
        clinic = Clinic(env.backend, ManualClock())
        page = await sign_in(env, browser, "operator")
        card = await clinic.register(FIRST, ANNA)
        assert not await clinic.sends(FIRST, "Ферритин")
        await search(page, FIRST, "has never been linked", "not visible")
        await clinic.link(FIRST, "1000000001")
        env.backend.gosuslugi.reject_writes(
            "result", "BAD_UNIT", "Неверная единица", lambda doc: "Калий" in str(doc)
        )
        assert not await clinic.sends(FIRST, "Калий")
        await search(page, ANNA["snils"], "rejected by the system", "BAD_UNIT")
        await run(env.app, SetPause(paused=True, kind="result"))
        assert not await clinic.sends(FIRST, "LAB-17")
        await search(page, "LAB-17", "sending is paused")
        env.backend.emias.put("result", result(FIRST, "LAB-18", title="Натрий"))
        await page.get_by_role("button", name="Read from EMIAS now").click()
        await expect(page.locator("tr", has_text="had not been polled")).to_contain_text("Натрий")
        await expect(page.locator("[data-visible=yes]")).to_contain_text("Ферритин")
        await check_accessibility(page, "patient")
        await page.goto(env.url)
        await expect(page.locator("[data-figure=visible]")).to_contain_text("1 of 4")
        await expect(page.locator("[data-invisible] .item-count")).to_have_text(["2", "1"])
        await expect(page.locator("[data-invisible=refused] a")).to_have_attribute(
            "href", "/tasks?cause=refused"
        )
        await page.goto(f"{env.url}/?lang=en")
        await clinic.edit(card, policy_number=THIRD)
        await clinic.edit(card, first_name="Евстигнея")
        await search(
            page,
            "1000000001",
            "link is suspended",
            "These details differ: First name",
            FIRST,
            THIRD,
            "Ферритин",
        )

        await expect(page.locator("[data-visible]").last).to_have_attribute("data-visible", "yes")

        officer = await sign_in(env, browser, "link-officer")
        await search(officer, THIRD, "link is suspended")
        html = await officer.content()
        assert not [value for value in (FIRST, THIRD, "Ольхова", "Ферритин", "1000000001") if value in html]
        await officer.locator("main").get_by_role("link", name="Consents").click()
        await officer.get_by_role("button", name="Withdraw: ").click()
        await officer.get_by_label("Reason, without names").fill("Written request")
        await officer.get_by_role("dialog").get_by_role("button", name="Withdraw: ").click()
        await officer.wait_for_url("**/links?said=revoked")
        await search(page, THIRD, "consent was withdrawn")


async def test_task_leads_to_the_identity_comparison_and_counts_agree(
    tmp_path: Path, browser: MonitoredBrowser
) -> None:
    async with console_env(tmp_path) as env:
        clinic = Clinic(env.backend, ManualClock())
        card = await clinic.register(SECOND, ZOYA)
        await clinic.link(SECOND)
        await clinic.edit(card, **ANNA)
        page = await sign_in(env, browser, "operator")
        assert (await env.operate("status"))[1]["tasks"]["open"] == 1
        await expect(page.locator("[data-open-tasks], [data-count='/tasks']")).to_have_text(["1", "1"])
        await page.locator("[data-task=quarantined] a").click()
        await page.get_by_text("Notes and owner").click()
        await page.get_by_label("New note").fill("Called the registry")
        await page.get_by_role("button", name="Assign to me").click()
        await expect(page.locator(".timeline")).to_contain_text("operator: Called the registry")
        await page.locator("summary", has_text="Ask the clinic").click()
        await page.get_by_label("Reply by").fill(f"{datetime.now(UTC) + timedelta(days=3):%Y-%m-%d}")
        await page.get_by_role("button", name="Write the letter").click()
        assert card in await page.locator("#letter").input_value()
        await check_accessibility(page, "task")
        await page.get_by_role("link", name="Compare the patient's details").click()
        await expect(page.locator("main .warning")).to_contain_text("Birth date")
        await check_accessibility(page, "identity")
        await page.goto(env.url)
        await expect(page.locator("[data-figure=review] .figure")).to_have_text("0")
        await expect(page.locator("[data-waiting-tasks]")).to_contain_text("reply: 1. Citizens affected: 1")


async def test_causes_of_the_federal_channels_are_named(tmp_path: Path, browser: MonitoredBrowser) -> None:
    doctor = "11223344595"
    password = "Stand-pult-1"
    async with simulator_process(tmp_path, people=10, arguments=list(ALL_CHANNELS)) as systems:
        settings = systems.folder / "systems.toml"
        signer = '"medmost_stand.doctor"'
        settings.write_text(settings.read_text().replace(signer, f'{signer}, "--except", "{doctor}"'))
        results, *others = [
            (await systems.export("emias", name)).values() for name in ("results", "vaccinations", "visits")
        ]
        adults = {person["policy_number"] for person in await systems.citizens() if person["trusted"]}
        number = min(adults.intersection(*({row["policyNumber"] for row in rows} for rows in others)))
        sample = next(row for row in results if (row.get("status"), row.get("type")) == ("FINAL", "LAB"))
        sample = {name: value for name, value in sample.items() if name not in ("id", "version", "updatedAt")}
        unsigned = {
            "policyNumber": number,
            "documentId": "LAB-1",
            "doctor": sample["doctor"] | {"snils": doctor},
        }
        await systems.as_user("emias", "POST", "results", sample | unsigned)
        await link_all_citizens(systems, adults - {number})

        async def all_causes_exist() -> bool:
            for pair in (await try_operation(systems, "patients.find", text=number))[1]:
                records = (await try_operation(systems, "patients.show", pair=pair))[1]["records"]
                missing = {row["cause"]["code"] for row in records if row["visible"] == "no"}
                return missing >= {"unsigned", "hidden", "not_booked"}
            return False

        async with medmost(systems, poll=(3, 3)) as service:
            await run_operation(systems, "user.add", name="anna", role="operator", password=password)
            await until(all_causes_exist, "an unsigned result, a hidden vaccination and a visit", 60)
            page = await browser.page()
            await page.goto(f"{service.url}/sign-in?lang=en")
            await page.locator("[name=name]").fill("anna")
            await page.locator("[name=password]").fill(password)
            await page.keyboard.press("Enter")
            await search(
                page, number, "doctor's signature", "hides this edition", "not booked through Gosuslugi"
            )
            await browser.aclose()
            printed = await command(
                systems, "patient", "show", number, "--read", MEDMOST_LANG="en", COLUMNS="300"
            )
            assert (printed.code, "hides this edition" in printed.out, number in printed.out) == (
                0,
                True,
                False,
            ), printed
