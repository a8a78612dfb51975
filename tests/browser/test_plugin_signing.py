"""A doctor signs documents in the browser, with a strict stand-in for CryptoPro's plug-in."""

import asyncio
import base64
import json
import re
import shutil
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import aclosing
from pathlib import Path
from typing import Any

import pytest_asyncio
from playwright.async_api import Page, expect

from browser.chromium import MARKS, MonitoredBrowser, accessibility_problems
from medmost_stand.doctor import sign, sign_gost
from support.console.server import ConsoleEnv
from support.console.users import PASSWORD
from support.documents.clinic import DOCTOR, signature
from support.documents.doctors_console import add_results, doctors_console, result, unsigned
from support.e2e.processes import (
    link_all_citizens,
    medmost,
    run_operation,
    simulator_process,
    try_operation,
    until,
)

pytestmark = MARKS
STAND_IN = Path(__file__).with_name("cadesplugin_api.js")
OTHER_DOCTOR = "11223344595"


def certificate(snils: str, clinic: str = "ГП № 1", key: str = "СНИЛС", **options: Any) -> dict[str, Any]:
    subject = f'CN=Зверев Артём, O="ГБУЗ ""{clinic}"", филиал", {key}={snils}, C=RU'
    return {"subject": subject, "snils": snils, **options}


async def open_documents(
    browser: MonitoredBrowser, url: str, token: Callable[[bytes, str], Awaitable[bytes]], **plugin: Any
) -> Page:
    """Sign in as the doctor in a new window. `token` signs a file, and `plugin` configures the stand-in."""

    async def sign_with_token(content: str, snils: str) -> str:
        return base64.b64encode(await token(base64.b64decode(content), snils)).decode()

    page = await browser.page(viewport={"width": 1280, "height": 800})
    browser.cleanup.push_async_callback(page.close)
    await page.expose_function("signWithToken", sign_with_token)
    await page.add_init_script(f"window.plugin = {json.dumps(plugin)}")
    await page.goto(f"{url}/sign-in")
    await page.get_by_label("Имя").fill("doctor")
    await page.get_by_label("Пароль").fill(PASSWORD)
    await page.get_by_role("button", name="Войти").click()
    return page


async def test_doctor_signs_41_documents_with_one_selection_and_one_click(
    tmp_path: Path, browser: MonitoredBrowser
) -> None:
    async with simulator_process(
        tmp_path, people=10, arguments=["--documents"], kinds=["organization", "policy", "result"]
    ) as systems:
        settings = systems.folder / "systems.toml"
        settings.write_text(re.sub(r"(?m)^doctor_command.*$", "", settings.read_text()))
        shutil.copy(STAND_IN, systems.folder)
        linked = {person["policy_number"] for person in await link_all_citizens(systems)}
        sample = next(
            {name: value for name, value in item.items() if name not in ("id", "version", "updatedAt")}
            for item in (await systems.export("emias", "results")).values()
            if (item.get("status"), item.get("type")) == ("FINAL", "LAB") and item["policyNumber"] in linked
        )
        for number in range(41):
            fields = {"documentId": f"d-{number}", "doctor": sample["doctor"] | {"snils": OTHER_DOCTOR}}
            await systems.as_user("emias", "POST", "results", sample | fields)

        async def all_are(state: str) -> bool:
            _, listing = await try_operation(systems, "documents.list", doctor=OTHER_DOCTOR, state=state)
            return len(listing["rows"]) == 41

        async def token(file: bytes, snils: str) -> bytes:
            return await asyncio.to_thread(lambda: sign_gost(file, snils) or sign(file, snils))

        async with medmost(systems, poll=(3, 3)) as service, aclosing(browser):
            await run_operation(
                systems, "user.add", name="doctor", role="doctor", snils=OTHER_DOCTOR, password=PASSWORD
            )
            await until(lambda: all_are("unsigned"), "the doctor's documents", 120)
            certificates = [
                certificate(OTHER_DOCTOR, "expired", until=-1),
                certificate(OTHER_DOCTOR, "future", **{"from": 1}),
                certificate(OTHER_DOCTOR, "without a key", hasKey=False),
                certificate(DOCTOR, "of a colleague"),
                {"subject": f"CN={OTHER_DOCTOR}"},
                {},
                certificate(OTHER_DOCTOR, "ГП № 1", "OID.1.2.643.100.3"),
                certificate(OTHER_DOCTOR, "ГП № 2", "SNILS"),
            ]
            page = await open_documents(browser, service.url, token, certificates=certificates)
            await expect(page.locator("#certificate option")).to_contain_text(
                ["Выберите сертификат", 'Зверев Артём · ГБУЗ "ГП № 1", филиал', "ГП № 2"]
            )
            await expect(page.locator("#certificate option")).to_have_count(3)
            assert await page.evaluate("plugin.signatures") == 0

            await page.get_by_label("Сертификат").select_option(index=2)
            await page.get_by_role("button", name="Подписать (41)").click()

            await expect(page.locator("#results")).to_contain_text("41 / 41")
            await expect(
                page.locator("[data-document], [data-failure], [data-no-signing-time]")
            ).to_have_count(0)
            await expect(page.locator("[data-signed]")).to_have_count(41)
            await until(lambda: all_are("registered"), "the registration", 180)
            assert browser.errors == []


@pytest_asyncio.fixture(loop_scope="session")
async def env(tmp_path: Path, browser: MonitoredBrowser) -> AsyncIterator[ConsoleEnv]:
    shutil.copy(STAND_IN, tmp_path)
    async with doctors_console(tmp_path) as server, aclosing(browser):
        yield server
    assert [error for error in browser.errors if not re.search(r"\b40[019]\b|ERR_FAILED", error)] == []
    browser.errors.clear()


async def open_in_memory(
    browser: MonitoredBrowser,
    env: ConsoleEnv,
    after_signing: list[Callable[[], Awaitable[Any]]],
    **plugin: Any,
) -> Page:
    """Open the documents. Each signature runs the next of the actions in `after_signing`, if there is one."""

    async def token(file: bytes, snils: str) -> bytes:
        if after_signing:
            await after_signing.pop(0)()
        return await signature(env.app.config.folder, file, snils)

    return await open_documents(browser, env.url, token, **{"certificates": [certificate(DOCTOR)]} | plugin)


async def test_only_the_selected_and_displayed_files_are_signed(
    env: ConsoleEnv, browser: MonitoredBrowser
) -> None:
    names = ("plain", "cleared", "changed", "replaced")
    _, _, changed, _, _ = await add_results(env, *map(result, names), result("low", "90", "low"))
    page = await open_in_memory(browser, env, [])
    await expect(page.get_by_role("button", name="Подписать (5)")).to_be_enabled()
    await expect(page.locator(".signing-text:visible")).to_have_count(1)
    assert await accessibility_problems(page) == []
    await page.get_by_role("button", name="Развернуть все").click()
    await expect(page.locator(".signing-text:visible")).to_have_count(5)

    await page.get_by_role("checkbox", name="cleared").uncheck()
    env.backend.emias.edit("result", changed, **result("changed", "140"))
    await add_results(env, result("new"))
    replaced = await page.locator("[data-document]", has_text="replaced").get_attribute("data-document")
    await page.route(f"**/signing/file?id={replaced}", lambda route: route.fulfill(body="<other/>"))
    await page.get_by_role("button", name="Подписать (4)").click()

    await expect(page.locator("#results")).to_contain_text("2 / 2")
    await expect(page.locator("[data-failure=changed]")).to_contain_text(["changed", "replaced"])
    assert await page.evaluate("plugin.signatures") == 2
    assert len(await unsigned(env)) == 4
    for name in ("cleared", "changed", "new"):
        await expect(page.get_by_role("checkbox", name=name)).not_to_be_checked()
    assert await accessibility_problems(page) == []


async def test_certificates_on_a_token_are_offered_once_each(
    env: ConsoleEnv, browser: MonitoredBrowser
) -> None:
    await add_results(env, result("plain"))
    page = await open_in_memory(
        browser, env, [], onToken=[certificate(DOCTOR), certificate(DOCTOR, "ГП № 2")]
    )
    await expect(page.locator("#certificate option")).to_contain_text(["Выберите", "ГП № 1", "ГП № 2"])
    await expect(page.locator("#certificate option")).to_have_count(3)


async def test_exit_of_the_native_program_keeps_the_finished_signatures(
    env: ConsoleEnv, browser: MonitoredBrowser
) -> None:
    await add_results(env, *(result(f"r{number}") for number in range(3)))
    page = await open_in_memory(browser, env, [], errors={2: "exit"})
    await expect(page.locator("#sign")).to_be_enabled()
    await page.clock.install()
    await page.locator("#sign").click()
    await expect(page.locator("[data-document]")).to_have_count(1, timeout=20_000)
    assert len(await unsigned(env)) == 1
    await page.clock.fast_forward(121_000)
    await expect(page.locator("[data-failure=stopped]")).to_contain_text("перестал отвечать")


async def test_every_failure_has_a_sentence_and_keeps_the_earlier_signatures(
    env: ConsoleEnv, browser: MonitoredBrowser
) -> None:
    await add_results(env, *(result(f"r{number}") for number in range(7)))
    after_signing: list[Callable[[], Awaitable[Any]]] = []
    errors = {
        1: "The card cannot be accessed because the wrong PIN was presented. (0x8010006B)",
        2: "The smart card has been removed, so that further communication is not possible. (0x80100069)",
        3: "A certificate chain could not be built to a trusted root authority. (0x800B010A)",
    }
    page = await open_in_memory(browser, env, after_signing, certificates=[], errors=errors)
    failure = page.locator("[data-failure]")
    button = page.locator("#sign")

    async def expect_waiting(count: int) -> None:
        await expect(page.locator("[data-document]")).to_have_count(count)
        assert len(await unsigned(env)) == count

    await expect(failure).to_contain_text("Не найден действующий сертификат")
    await expect(button).to_be_disabled()
    await page.evaluate("(item) => plugin.certificates.push(item)", certificate(DOCTOR))
    await page.get_by_role("button", name="Искать снова").click()
    for sentence, remaining in (("ПИН-код не принят", 6), ("Токен недоступен", 5), ("0x800B010A", 4)):
        await button.click()
        await expect(failure).to_contain_text(sentence)
        await expect_waiting(remaining)

    after_signing.append(page.context.clear_cookies)
    await button.click()
    await expect(failure).to_contain_text("Сеанс завершён")
    await page.get_by_role("dialog").get_by_label("Пароль").fill(PASSWORD)
    await page.get_by_role("button", name="Войти").click()
    await expect_waiting(3)
    await expect(failure).to_have_count(0)

    after_signing.append(lambda: page.route("**/sign*/**", lambda route: route.abort()))
    await button.click()
    await expect(failure).to_contain_text("Сервер недоступен")
    await expect(button).to_be_enabled()
    await page.unroute("**/sign*/**")
    await button.click()
    await expect_waiting(0)
    assert await page.evaluate("plugin.signatures") == 7


async def test_without_the_extension_the_page_offers_the_download(
    env: ConsoleEnv, browser: MonitoredBrowser
) -> None:
    await add_results(env, result("first"))
    page = await open_in_memory(browser, env, [], isMissing=True)
    await expect(page.locator("[data-failure]")).to_contain_text("Плагин КриптоПро не отвечает")
    await expect(page.get_by_role("button", name="Скачать архив")).to_be_visible()
    await expect(page.locator("#sign")).to_have_count(0)
