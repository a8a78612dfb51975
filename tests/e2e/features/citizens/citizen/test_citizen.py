"""Tests for the citizen's page with the simulator: login, linking, withdrawal and privacy."""

import re
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from urllib.parse import unquote

import pytest
import pytest_asyncio

from support.console.permissions import lines
from support.e2e.citizen_page import Browser, PageResponse, browser
from support.e2e.gateways import patients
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

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.slow]
TIMEOUT_SECONDS = 60.0


@dataclass
class Deployment:
    systems: Systems
    running: MedmostService
    free: list[Body]  # verified, unlinked and without seeded problems

    def browser(self) -> AbstractAsyncContextManager[Browser]:
        return browser(self.systems)

    def citizen(self) -> Body:
        return self.free.pop()

    async def gets_analysis(self, number: str, arrives: bool = True) -> bool:
        """Create a lab result in EMIAS and, if `arrives` is set, wait until it reaches Gosuslugi."""
        oid = (await find_record(self.systems, "emias", "schedules") or {})["lpuOid"]
        created = await self.systems.as_user("emias", "POST", "results", analysis(number, oid))
        return await self.wait_for_result(created["documentId"]) if arrives else bool(created)

    async def wait_for_result(self, document: str) -> bool:
        async def fetch_result() -> Body | None:
            return await find_record(self.systems, "gosuslugi", "results", **{"Номер документа": document})

        return bool(await until(fetch_result, "the analysis at Gosuslugi", TIMEOUT_SECONDS))


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def deployment(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Deployment]:
    async with (
        simulator_process(tmp_path_factory.mktemp("citizen"), people=40, seed=6) as systems,
        medmost(systems, poll=(3600, 3600)) as service,
    ):
        await wait_for_initial_sync(service)
        await wait_for_webhooks(systems)
        citizens = await systems.citizens()
        known = {
            record["policyNumber"]
            for record in (await systems.export("emias", "policies")).values()
            if "policyNumber" in record
        }
        free = [
            citizen
            for citizen in citizens
            if citizen["trusted"]
            and citizen["age"] >= 18
            and not citizen["planted"]
            and citizen["policy_number"] in known
        ]
        yield Deployment(systems, service, free)


async def list_links(deployment: Deployment) -> list[Body]:
    return [
        entry
        for entry in await run_operation(deployment.systems, "link.list", values=True)
        if entry["state"] == "active"
    ]


async def test_parent_links_the_childs_policy(deployment: Deployment) -> None:
    """Seed 6 includes a parent regardless of the current date."""
    async with deployment.browser() as browser:
        for parent in deployment.free:
            page = await browser.sign_in(parent)
            if "ребёнок" in page.text:
                break
        else:
            pytest.fail("no citizen in this data set has a child; choose another seed")
        deployment.free.remove(parent)
        states = re.findall(r'data-state="(\w+)"', page.text)
        at = states.index("free", 1)
        response = await browser.give_consent(at)
        assert re.findall(r'data-state="(\w+)"', response.text)[at] == "linked"
        assert re.findall(r'data-state="(\w+)"', response.text)[0] == states[0]
        copy = await browser.get("/link/export")
        assert f'"representative":"{parent["oid"]}"' in copy.text


async def test_citizen_links_policy_and_records_synchronize(deployment: Deployment) -> None:
    citizen = deployment.citizen()
    number = ""
    number = citizen["policy_number"]
    async with deployment.browser() as browser:
        start = await browser.get("/link")
        assert "Войти через Госуслуги" in start.text
        page = await browser.sign_in(citizen, deployment.systems.urls["gosuslugi"] + "/cabinet")
        assert page.url == deployment.systems.console + "/link"
        assert 'data-state="free"' in page.text
        assert number not in page.text
        assert f'href="/link/gosuslugi?return={deployment.systems.urls["gosuslugi"]}/cabinet"' in unquote(
            page.text
        )
        response = await browser.give_consent()
        assert (response.status, response.url) == (200, deployment.systems.console + "/link?done=linked")
        assert 'data-state="linked"' in response.text
        assert await deployment.gets_analysis(number)
        (link,) = [entry for entry in await list_links(deployment) if entry["policy_number"] == number]
        assert link["oid"] == str(citizen["oid"])
        policy_page = await browser.get("/link/policy", at="0")
        assert 'data-record="both"' in policy_page.text
        paper = await browser.get("/link/paper", at="0")
        assert number in paper.text
        assert "Согласие на передачу сведений" in paper.text
        copy = await browser.get("/link/export")
        assert copy.headers["Content-Disposition"].startswith("attachment")
        assert number in copy.text
        assert '"kind":"result"' in copy.text
        assert not [visited for visited in browser.requests if number in visited]


async def test_withdrawal_stops_the_next_change(deployment: Deployment) -> None:
    citizen = deployment.citizen()
    number = citizen["policy_number"]
    async with deployment.browser() as browser:
        await browser.sign_in(citizen)
        await browser.give_consent()
        assert await deployment.gets_analysis(number)
        await deployment.running.wait_until_idle()
        before = await deployment.systems.last_effect("gosuslugi")
        response = await browser.withdraw_consent()
        assert 'data-state="free"' in response.text
        await deployment.gets_analysis(number, arrives=False)
        await wait_for_webhooks(deployment.systems)
        await deployment.running.wait_until_idle()
        written = await deployment.systems.effects("gosuslugi", before, "medmost")
        assert [effect for effect in written if effect["collection"] == "results"] == []
        second_response = await browser.give_consent()
        assert 'data-state="linked"' in second_response.text


async def test_sign_in_in_a_used_browser_starts_with_the_logout_of_esia(deployment: Deployment) -> None:
    citizen = deployment.free[0]
    portal = deployment.systems.urls["gosuslugi"]
    async with deployment.browser() as browser:

        async def sign_in(form: PageResponse) -> PageResponse:
            assert "/idp/login" in form.url
            request = form.input_values("request")[0]
            page = await browser.post(f"{portal}/idp/login", request=request, person=citizen["login"])
            if "/link" not in page.url:
                page = await browser.post(page.url.partition("?")[0], request=request, answer="allow")
            assert "data-state" in page.text
            return page

        await sign_in(await browser.get("/link/login"))
        await browser.get("/link/gosuslugi", **{"return": f"{portal}/cabinet/health"})
        assert f"GET {portal}/cabinet/health" in browser.requests
        assert not [request for request in browser.requests if "Logout" in request]
        assert (await browser.get("/link/export")).status == 400
        page = await sign_in(await browser.get("/link/login", lang="en", **{"return": f"{portal}/cabinet"}))
        assert "Back to Gosuslugi" in page.text


async def test_unverified_account_is_rejected(deployment: Deployment) -> None:
    citizen = next(candidate for candidate in await deployment.systems.citizens() if not candidate["trusted"])
    async with deployment.browser() as browser:
        page = await browser.sign_in(citizen)
        assert page.status == 403
        assert "MM-LINK-UNTRUSTED" in page.text
        assert "не подтверждена" in page.text
        assert (await browser.get("/link/consent", at="0")).status == 400
    assert str(citizen["oid"]) not in [entry["oid"] for entry in await list_links(deployment)]


async def test_policy_of_another_person_is_rejected_without_details(deployment: Deployment) -> None:
    """The account has a policy number that belongs to another person in EMIAS."""
    citizen = deployment.citizen()
    number = citizen["policy_number"]
    (policy,) = [
        record
        for record in (await deployment.systems.export("emias", "policies")).values()
        if record.get("policyNumber") == number
    ]
    other = {"lastName": "Чужой", "firstName": "Некто", "birthDate": "1950-05-05", "snils": None}
    await deployment.systems.change("emias", "policies", policy["id"], **other)
    async with deployment.browser() as browser:
        await browser.sign_in(citizen)
        page = await browser.give_consent()
        assert page.status == 403
        assert "MM-LINK-NOT-CONFIRMED" in page.text
        assert not re.search("дат[аы] рождения|СНИЛС|фамили|1950", page.text)
        for _ in range(4):
            await browser.give_consent()
        assert (await browser.give_consent()).status == 429
    assert number not in [entry["policy_number"] for entry in await list_links(deployment)]
    assert number not in deployment.running.logged()


@pytest.mark.parametrize("mode", ["unverified", "absent"])
async def test_policy_that_esia_has_not_verified_is_linked(deployment: Deployment, mode: str) -> None:
    systems = deployment.systems
    with_snils = {person["oid"] for person in await patients(systems)}
    citizen = next(person for person in deployment.free if person["oid"] in with_snils)
    deployment.free.remove(citizen)
    async with deployment.browser() as browser:
        await systems.call("gosuslugi", "PUT", "/stand/esia", {"policies": mode})
        await browser.sign_in(citizen)
        await systems.call("gosuslugi", "PUT", "/stand/esia", {"policies": "verified"})
        assert '"policies":[]' in (await browser.get("/link/export")).text
        typed = {"number": citizen["policy_number"]} if mode == "absent" else {}
        assert ('name="number"' in (await browser.get("/link/consent", at="0")).text) is bool(typed)
        assert 'data-state="linked"' in (await browser.give_consent(0, **typed)).text


async def test_forged_forms_and_anonymous_requests_are_rejected(deployment: Deployment) -> None:
    citizen = deployment.citizen()
    async with deployment.browser() as browser, deployment.browser() as other_browser:
        await browser.sign_in(citizen)
        assert (await browser.give_consent(mark="x")).status == 400
        assert (await browser.give_consent(sha256="0" * 64)).status == 403
        assert (await browser.give_consent(agreed="no")).status == 403
        assert (await browser.post("/link/withdraw", at="0")).status == 400
        assert (await browser.get("/link/consent", at="99")).status == 400
        for path in ("/link/export", "/link/policy?at=0", "/link/paper?at=0"):
            assert (await other_browser.get(path)).status == 400
        (callback,) = [
            visited
            for visited in browser.requests
            if visited.startswith(f"GET {deployment.systems.console}/link/esia")
        ]
        assert (await other_browser.get(callback.removeprefix("GET "))).status == 400
        assert (await browser.get(callback.removeprefix("GET "))).status == 400
    assert str(citizen["oid"]) not in [entry["oid"] for entry in await list_links(deployment)]


async def test_citizen_cannot_access_another_citizens_policy(deployment: Deployment) -> None:
    """Request every personal route as another citizen, with the same parameters."""
    citizen = deployment.citizen()
    neighbour = deployment.citizen()
    number = citizen["policy_number"]
    routes = [line for line in lines("one's own") if "/link/" in line["route"]]
    assert len(routes) == 10
    async with deployment.browser() as owner_browser, deployment.browser() as other:
        await owner_browser.sign_in(citizen)
        await owner_browser.give_consent()
        assert number in (await owner_browser.get("/link/paper", at="0")).text
        await other.sign_in(neighbour)
        (link_token, *_) = (await owner_browser.get("/link")).input_values("mark")
        form = {"at": "0", "mark": link_token, "agreed": "yes", "read": "ru", "sha256": "0" * 64}
        for line in routes:
            send = other.get if line["method"] == "GET" else other.post
            page = await send(line["route"], **form)
            assert number not in page.text, line["route"]
            assert line["method"] == "GET" or page.status == 400, (
                "a CSRF token of another session must be rejected"
            )
    assert number in [entry["policy_number"] for entry in await list_links(deployment)]


@pytest.mark.parametrize(
    "return_url",
    [
        "https://evil.example/",
        "//evil.example/",
        "javascript:alert(1)",
        "http://127.0.0.1:1@evil.example/",
        "http://[",
    ],
)
async def test_return_url_is_restricted_to_gosuslugi(deployment: Deployment, return_url: str) -> None:
    async with deployment.browser() as browser:
        assert "evil" not in (await browser.get("/link", **{"return": return_url})).text
        page = await browser.sign_in(deployment.free[0], return_url)
        assert "evil" not in page.text
        assert "Вернуться на Госуслуги" not in page.text


async def test_patient_takes_over_a_paper_consent_with_another_account(deployment: Deployment) -> None:
    citizen = deployment.citizen()
    row = {"oid": "1999999999", "policy_number": citizen["policy_number"], "consent": {"text": "на бумаге"}}
    await run_operation(deployment.systems, "link.import", rows=[row])
    async with deployment.browser() as browser:
        assert 'data-state="linked"' in (await browser.sign_in(citizen)).text
    linked_oids = [
        entry["oid"]
        for entry in await list_links(deployment)
        if entry["policy_number"] == citizen["policy_number"]
    ]
    assert linked_oids == [str(citizen["oid"])]


async def test_emias_outage_links_nothing_and_shows_error(deployment: Deployment) -> None:
    citizen = deployment.citizen()
    async with deployment.browser() as browser:
        await browser.sign_in(citizen)
        await deployment.systems.faults("emias", {"effect": "status", "code": 503, "path": "/api/v1/*"})
        page = await browser.give_consent()
        await deployment.systems.faults("emias")
        assert page.status == 503
        assert "Ничего не подключено" in page.text

        async def has_recovered() -> bool:
            return 'data-state="linked"' in (await browser.give_consent()).text

        await until(has_recovered, "a link once EMIAS is back", TIMEOUT_SECONDS)


async def test_paper_consent_with_wrong_birth_date_is_rejected(deployment: Deployment) -> None:
    citizen = deployment.citizen()
    number = citizen["policy_number"]
    (policy,) = [
        record
        for record in (await deployment.systems.export("emias", "policies")).values()
        if record.get("policyNumber") == number
    ]
    row = {"oid": citizen["oid"], "policy_number": number, "consent": {"text": "на бумаге"}}
    for born, code in (("01.01.1901", "MM-LINK-PERSON"), ("вчера", "MM-LINK-BORN")):
        with pytest.raises(AssertionError, match=code):
            await run_operation(deployment.systems, "link.import", rows=[row | {"birth_date": born}])
    year, month, day = policy["birthDate"].split("-")
    response = await run_operation(
        deployment.systems, "link.import", rows=[row | {"birth_date": f"{day}.{month}.{year}"}]
    )
    assert len(response["linked"]) == 1
