"""Citizens sign in through third-party OpenID Connect servers that play a gateway to ESIA."""

import os
import re
import uuid

import pytest
from playwright.async_api import expect
from yarl import URL

from browser.chromium import MARKS, axe_violations, follow_link, has_no_overflow
from support.browser_screens import enter_esia
from support.e2e import citizen_page
from support.e2e.gateways import SECRET, RealGateway, esia_calls, info_of, patients
from support.e2e.processes import (
    Process,
    command,
    medmost,
    run_operation,
    simulator_process,
    until,
    wait_until_ready,
)
from support.e2e.user_actions import analysis, find_record
from support.paths import ROOT

pytestmark = [*MARKS, pytest.mark.timeout(900)]
KINDS = ["organization", "policy", "result"]
PREVIOUS_BIN = os.environ.get("MEDMOST_FORMER")
SERVERS = ["oidc_provider", pytest.param("keycloak", marks=pytest.mark.release)]


async def enter_password(page, login):
    await page.locator("[name=username]").fill(login)
    await page.locator("[name=password]").fill(SECRET)
    await page.get_by_role("button", name="Sign In").click()


async def sign_in(browser, gateway, info):
    login = uuid.uuid4().hex
    await gateway.add_account(login, info)
    page = await browser.page(viewport={"width": 360, "height": 740})
    await page.goto(gateway.systems.console + "/link")
    await page.get_by_role("link", name="Войти через Госуслуги").click()
    await enter_password(page, login)
    await expect(page.get_by_role("heading", name="Мои полисы")).to_be_visible()
    return page


async def agree(page, typed):
    await page.get_by_label("Номер вашего полиса ОМС").fill(typed)
    await page.get_by_label("Я прочитал(а) согласие").check()
    await page.get_by_role("button", name="Согласиться и подключить").click()


async def withdraw(page):
    await page.get_by_text("Отключить", exact=True).click()
    await page.get_by_role("button", name="Отозвать согласие").click()
    await expect(page.get_by_role("status")).to_contain_text("согласие отозвано")


@pytest.mark.parametrize("server", SERVERS)
async def test_citizen_types_a_policy_receives_a_result_and_withdraws(tmp_path, browser, server):
    async with simulator_process(tmp_path, people=15, seed=12, kinds=KINDS) as systems:
        gateway = RealGateway.connect(server, systems)
        citizen, neighbor, *_ = await patients(systems)
        number = citizen["policy_number"]
        async with medmost(systems, poll=(1, 2)):
            page = await sign_in(browser, gateway, info_of(citizen))
            await page.get_by_role("link", name="Подключить", exact=True).click()
            summary = await page.get_by_role("heading", level=2).first.bounding_box()
            assert summary["y"] < (await page.locator(".document").bounding_box())["y"]
            await agree(page, neighbor["policy_number"])
            await expect(page.get_by_role("alert")).to_contain_text("MM-LINK-NOT-CONFIRMED")
            await expect(page.get_by_label("Номер вашего полиса")).to_have_value(neighbor["policy_number"])
            assert (await has_no_overflow(page), await axe_violations(page)) == (True, [])
            await agree(page, " ".join(re.findall("....", number)))
            await expect(page.get_by_role("status")).to_contain_text("полис подключён")
            (link,) = await run_operation(systems, "link.list", values=True)
            assert (link["oid"], link["policy_number"]) == (str(citizen["oid"]), number)

            clinic = (await find_record(systems, "emias", "schedules"))["lpuOid"]
            result = await systems.as_user("emias", "POST", "results", analysis(number, clinic, "Через шлюз"))
            sent = {"Номер документа": result["documentId"]}
            await until(lambda: find_record(systems, "gosuslugi", "results", **sent), "the result's copy")
            await page.get_by_role("link", name="Что передано").click()
            await expect(page.get_by_role("heading", name="Через шлюз")).to_be_visible()

            await follow_link(page, "/link")
            await withdraw(page)
            (link,) = await run_operation(systems, "link.list", values=True)
            assert link["state"] == "revoked"
    assert not [error for error in browser.errors if "left the machine" in error]


@pytest.mark.parametrize("server", SERVERS)
async def test_citizens_who_share_a_browser_see_only_their_own_pages(tmp_path, browser, server):
    async with simulator_process(tmp_path, people=15, seed=12, kinds=["policy"]) as systems:
        gateway = RealGateway.connect(server, systems)
        citizens = {uuid.uuid4().hex: citizen for citizen in (await patients(systems))[:2]}
        for login, citizen in citizens.items():
            await gateway.add_account(login, info_of(citizen, "VERIFIED"))
        async with medmost(systems) as service:
            page = await browser.page(viewport={"width": 360, "height": 740})
            urls = []
            page.on("request", lambda request: urls.append(URL(request.url)))
            await page.goto(systems.console + "/link")
            for login in (*citizens, *citizens):
                await page.get_by_role("link", name="Войти через Госуслуги").click()
                await enter_password(page, login)
                await expect(page.get_by_role("heading", name="Мои полисы")).to_be_visible()
                text = await page.locator("main").inner_text()
                assert [name for name in citizens if citizens[name]["policy_number"][-4:] in text] == [login]
                await page.get_by_role("button", name="Выйти").click()
                await confirm_logout(page, server)
            await expect(page.get_by_role("link", name="Войти через Госуслуги")).to_be_visible()
            assert (await page.request.get(systems.console + "/link/export")).status == 400
            hints = [url.query["id_token_hint"] for url in urls if "id_token_hint" in url.query]
            assert len(hints) >= 4
            assert not any(hint in service.logged() for hint in hints)
            assert not [url for url in urls if "prompt" in url.query]
            assert "MM-CHECK-LOGOUT" not in (await command(systems, "check", "--json")).out


async def log_in(page, server, login, *, is_used):
    """Sign in from the start page. In a browser that is used, the gateway's logout comes first."""
    await page.get_by_role("link", name="Войти через Госуслуги").click()
    if is_used:  # without an ID token, both gateways ask for a confirmation
        await expect(page.get_by_role("button", name="Logout")).to_be_visible()
        assert "id_token_hint" not in page.url, "it can describe the previous citizen"
        await page.get_by_role("button", name="Logout").click()
    await enter_password(page, login)
    await expect(page.get_by_role("heading", name="Мои полисы")).to_be_visible()


async def confirm_logout(page, server):
    if server == "oidc_provider":  # it always asks for a confirmation
        await page.get_by_role("button", name="Logout").click()


async def leave(page, systems, server, way, citizen):
    if way == "logout":
        await page.get_by_role("button", name="Выйти").click()
        await confirm_logout(page, server)
        await expect(page.get_by_role("link", name="Войти через Госуслуги")).to_be_visible()
    elif way == "portal's logout":  # neither medmost nor the gateway is notified
        await enter_esia(page, systems.urls["gosuslugi"] + "/cabinet", citizen)
        await page.get_by_role("button", name="Выйти").click()
        await expect(page.get_by_role("heading", name="Вы вышли")).to_be_visible()
    elif way == "go to Gosuslugi":
        await page.get_by_role("link", name="Перейти на Госуслуги").click()
        await page.wait_for_url(systems.urls["gosuslugi"] + "/**")
        await page.go_back()
        await expect(page.get_by_role("link", name="Войти через Госуслуги")).to_be_visible()
    else:  # the browser deletes an expired session's cookie
        await page.context.clear_cookies(name="medmost_link")


@pytest.mark.parametrize("server", SERVERS)
async def test_next_citizen_never_sees_the_page_of_one_who_has_left(tmp_path, browser, server):
    async with simulator_process(tmp_path, people=15, seed=12, kinds=["policy"]) as systems:
        gateway = RealGateway.connect(server, systems)
        first, second = [citizen | {"name": uuid.uuid4().hex} for citizen in (await patients(systems))[:2]]
        for citizen in (first, second):
            await gateway.add_account(citizen["name"], info_of(citizen, "VERIFIED"))

        async def shown():
            text = await page.locator("main").inner_text()
            return [citizen for citizen in (first, second) if citizen["policy_number"][-4:] in text]

        async with medmost(systems):
            page = await browser.page()
            await page.goto(systems.console + "/link")
            for way in ("logout", "portal's logout", "go to Gosuslugi", "expiry"):
                await log_in(page, server, first["name"], is_used=way != "logout")
                await page.reload()
                assert await shown() == [first], way
                if way == "logout":
                    await page.get_by_role("link", name="Подключить", exact=True).click()
                    await page.get_by_label("Я прочитал(а) согласие").check()
                    await page.get_by_role("button", name="Согласиться и подключить").click()
                    await expect(page.get_by_role("status")).to_contain_text("полис подключён")
                await leave(page, systems, server, way, first)

                await page.goto(systems.console + "/link")
                assert await shown() == [], way
                assert (await page.request.get(systems.console + "/link/export")).status == 400, way
                await log_in(page, server, second["name"], is_used=way != "logout")
                assert await shown() == [second], way
                await page.goto(systems.console + "/link")  # typed, while the page is open
                assert await shown() == [], way


async def test_unfinished_logout_does_not_sign_the_next_person_in(tmp_path, browser):
    async with simulator_process(tmp_path, people=10, kinds=["policy"]) as systems:
        gateway = RealGateway.connect("oidc_provider", systems)
        async with medmost(systems):
            page = await sign_in(browser, gateway, info_of((await patients(systems))[0]))
            await page.get_by_role("link", name="English").click()
            await page.get_by_role("button", name="Log out").click()
            await expect(page.get_by_role("button", name="Logout", exact=True)).to_be_visible()
            await page.goto(systems.console + "/link")
            await page.get_by_role("link", name="Log in through Gosuslugi").click()
            await expect(page.locator("[name=password]")).to_be_visible()


@pytest.mark.release
async def test_local_password_at_a_broker_gives_no_session(tmp_path, browser):
    async with simulator_process(tmp_path, people=10, kinds=["policy"]) as systems:
        gateway = RealGateway.connect("keycloak", systems)
        login = uuid.uuid4().hex
        await gateway.add_account(login, info_of((await patients(systems))[0], "VERIFIED"), realm="gateway")
        async with medmost(systems):
            page = await browser.page()
            started = await page.request.get(systems.console + "/link/login", max_redirects=0)
            await page.goto(str(URL(started.headers["location"]).without_query_params("kc_idp_hint")))
            await enter_password(page, login)
            await expect(page.get_by_text("MM-LINK-TOKEN")).to_be_visible()
            assert (await page.request.get(systems.console + "/link/export")).status == 400
            assert "identity_provider" in (await command(systems, "check", "--json")).out
            await gateway.add_account(f"esia-{login}", info_of((await patients(systems))[0]))
            await page.get_by_role("link", name="Выйти и начать заново").click()
            await page.get_by_role("link", name="Войти через Госуслуги").click()
            await enter_password(page, f"esia-{login}")
            await expect(page.get_by_role("heading", name="Мои полисы")).to_be_visible()


async def test_federal_channels_need_no_request_to_esia(tmp_path, browser):
    channels = re.search(r"\[gosuslugi\.channels\][^`]+", (ROOT / "docs/en/going-live.md").read_text())[0]
    async with simulator_process(tmp_path, people=10, arguments=["--documents", "--hub"]) as systems:
        file = systems.folder / "systems.toml"
        file.write_text(re.sub(r"\[gosuslugi\.channels\][^\[]+", "", file.read_text()) + "\n" + channels)
        gateway = RealGateway.connect("oidc_provider", systems)
        results = (await systems.export("emias", "results")).values()
        signable = {
            row["policyNumber"] for row in results if (row["status"], row["type"]) == ("FINAL", "LAB")
        }
        citizen = next(person for person in await patients(systems) if person["policy_number"] in signable)
        async with medmost(systems, poll=(1, 2)):
            page = await sign_in(browser, gateway, info_of(citizen))
            await page.get_by_role("link", name="Подключить", exact=True).click()
            await agree(page, citizen["policy_number"])
            await page.get_by_role("link", name="Что передано").click()

            async def registered():
                await page.reload()
                return await page.locator("[data-record=registered]").count()

            await until(registered, "a registered document", 120)
            assert "MM-CHECK-SIGN-IN" not in (await command(systems, "check", "--json")).out
            await follow_link(page, "/link")
            await withdraw(page)
        assert await esia_calls(systems) == []
        await systems.session.get(systems.urls["gosuslugi"] + "/public/esia.zip")
        assert await esia_calls(systems) == ["/public/esia.zip"]


@pytest.mark.skipif(not PREVIOUS_BIN, reason="the released program: make test-rollback builds it")
async def test_link_from_a_direct_sign_in_of_the_previous_release_is_found(tmp_path, browser):
    async with simulator_process(tmp_path, people=10, kinds=["policy"]) as systems:
        citizen = (await patients(systems))[0]
        environ = os.environ | {"MEDMOST_CONFIG": str(systems.folder)}
        python = f"{PREVIOUS_BIN}/python"
        previous = Process(
            "previous", ["medmost", "run"], tmp_path / "previous.log", environ, alone=True, python=python
        )
        await previous.start()
        try:
            await wait_until_ready(systems.console + "/health/live", previous)
            async with citizen_page.browser(systems) as direct:
                await direct.sign_in(citizen)
                assert 'data-state="linked"' in (await direct.give_consent()).text
        finally:
            await previous.stop()
        gateway = RealGateway.connect("oidc_provider", systems)
        async with medmost(systems):
            page = await sign_in(browser, gateway, info_of(citizen))
            await expect(page.locator("[data-state=linked]")).to_be_visible()
            await withdraw(page)
            assert [link["state"] for link in await run_operation(systems, "link.list")] == ["revoked"]
