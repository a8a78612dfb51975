"""Tests for the citizen's page with the simulator: login, linking, withdrawal and privacy."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass

import pytest
import pytest_asyncio

from e2e.security.test_who_may import lines
from support.e2e.acting import analysis, at_other, settled, webhooks_arrive
from support.e2e.page import Browser, browser
from support.e2e.processes import Body, Running, Systems, ask, medmost, stand, until

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.slow]
PATIENCE = 60.0


@dataclass
class Place:
    systems: Systems
    running: Running
    free: list[Body]  # verified, unlinked and without seeded problems

    def browser(self) -> AbstractAsyncContextManager[Browser]:
        return browser(self.systems)

    def citizen(self) -> Body:
        return self.free.pop()

    async def gets_analysis(self, number: str, arrives: bool = True) -> bool:
        """Create a lab result in EMIAS and, if `arrives` is set, wait until it reaches Gosuslugi."""
        oid = (await at_other(self.systems, "emias", "schedules") or {})["lpuOid"]
        entered = await self.systems.act("emias", "POST", "results", analysis(number, oid))
        return await self.comes(entered["documentId"]) if arrives else bool(entered)

    async def comes(self, document: str) -> bool:
        async def there() -> Body | None:
            return await at_other(self.systems, "gosuslugi", "results", **{"Номер документа": document})

        return bool(await until(there, "the analysis at Gosuslugi", PATIENCE))


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def place(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Place]:
    async with (
        stand(tmp_path_factory.mktemp("citizen"), people=40, seed=6) as systems,
        medmost(systems, poll=(3600, 3600)) as running,
    ):
        await settled(running)
        await webhooks_arrive(systems)
        people = await systems.people()
        known = {
            record["policyNumber"]
            for record in (await systems.export("emias", "policies")).values()
            if "policyNumber" in record
        }
        free = [
            citizen
            for citizen in people
            if citizen["trusted"]
            and citizen["age"] >= 18
            and not citizen["planted"]
            and citizen["policy_number"] in known
        ]
        yield Place(systems, running, free)


async def linked(place: Place) -> list[Body]:
    return [
        entry for entry in await ask(place.systems, "link.list", values=True) if entry["state"] == "active"
    ]


async def test_parent_links_the_childs_policy(place: Place) -> None:
    """Seed 6 includes a parent regardless of the current date."""
    async with place.browser() as browser:
        for parent in place.free:
            page = await browser.enters(parent)
            if "ребёнок" in page.text:
                break
        else:
            pytest.fail("nobody of this town has a child: choose another seed")
        place.free.remove(parent)
        states = re.findall(r'data-state="(\w+)"', page.text)
        at = states.index("free", 1)
        done = await browser.agrees(at)
        assert re.findall(r'data-state="(\w+)"', done.text)[at] == "linked"
        assert re.findall(r'data-state="(\w+)"', done.text)[0] == states[0]
        copy = await browser.get("/link/export")
        assert f'"representative":"{parent["oid"]}"' in copy.text


async def test_citizen_links_policy_and_records_synchronize(place: Place) -> None:
    citizen, number = place.citizen(), ""
    number = citizen["policy_number"]
    async with place.browser() as browser:
        start = await browser.get("/link")
        assert "Войти через Госуслуги" in start.text
        page = await browser.enters(citizen, place.systems.urls["gosuslugi"] + "/cabinet")
        assert page.url == place.systems.console + "/link"
        assert 'data-state="free"' in page.text
        assert number not in page.text
        assert f'href="{place.systems.urls["gosuslugi"]}/cabinet"' in page.text
        done = await browser.agrees()
        assert (done.status, done.url) == (200, place.systems.console + "/link?done=linked")
        assert 'data-state="linked"' in done.text
        assert await place.gets_analysis(number)
        (link,) = [entry for entry in await linked(place) if entry["policy_number"] == number]
        assert link["oid"] == str(citizen["oid"])
        told = await browser.get("/link/policy", at="0")
        assert 'data-record="both"' in told.text
        paper = await browser.get("/link/paper", at="0")
        assert number in paper.text
        assert "Согласие на передачу сведений" in paper.text
        copy = await browser.get("/link/export")
        assert copy.headers["Content-Disposition"].startswith("attachment")
        assert number in copy.text
        assert '"kind":"result"' in copy.text
        assert not [visited for visited in browser.seen if number in visited]


async def test_withdrawal_stops_the_next_change(place: Place) -> None:
    citizen = place.citizen()
    number = citizen["policy_number"]
    async with place.browser() as browser:
        await browser.enters(citizen)
        await browser.agrees()
        assert await place.gets_analysis(number)
        await place.running.quiet()
        before = await place.systems.last_effect("gosuslugi")
        done = await browser.withdraws()
        assert 'data-state="free"' in done.text
        await place.gets_analysis(number, arrives=False)
        await webhooks_arrive(place.systems)
        await place.running.quiet()
        written = await place.systems.effects("gosuslugi", before, "medmost")
        assert [effect for effect in written if effect["collection"] == "results"] == []
        again = await browser.agrees()
        assert 'data-state="linked"' in again.text


async def test_unverified_account_is_rejected(place: Place) -> None:
    citizen = next(one for one in await place.systems.people() if not one["trusted"])
    async with place.browser() as browser:
        page = await browser.enters(citizen)
        assert page.status == 403
        assert "MM-LINK-UNTRUSTED" in page.text
        assert "не подтверждена" in page.text
        assert (await browser.get("/link/consent", at="0")).status == 400
    assert str(citizen["oid"]) not in [entry["oid"] for entry in await linked(place)]


async def test_policy_of_another_person_is_rejected_without_details(place: Place) -> None:
    """The account has a policy number that belongs to another person in EMIAS."""
    citizen = place.citizen()
    number = citizen["policy_number"]
    (policy,) = [
        record
        for record in (await place.systems.export("emias", "policies")).values()
        if record.get("policyNumber") == number
    ]
    other = {"lastName": "Чужой", "firstName": "Некто", "birthDate": "1950-05-05", "snils": None}
    await place.systems.change("emias", "policies", policy["id"], **other)
    async with place.browser() as browser:
        await browser.enters(citizen)
        page = await browser.agrees()
        assert page.status == 403
        assert "MM-LINK-NOT-CONFIRMED" in page.text
        assert not re.search("дат[аы] рождения|СНИЛС|фамили|1950", page.text)
        for _ in range(4):
            await browser.agrees()
        assert (await browser.agrees()).status == 429
    assert number not in [entry["policy_number"] for entry in await linked(place)]
    assert number not in place.running.logged()


async def test_forged_forms_and_anonymous_requests_are_rejected(place: Place) -> None:
    citizen = place.citizen()
    async with place.browser() as browser, place.browser() as stranger:
        await browser.enters(citizen)
        assert (await browser.agrees(mark="x")).status == 400
        assert (await browser.agrees(sha256="0" * 64)).status == 403
        assert (await browser.agrees(agreed="no")).status == 403
        assert (await browser.post("/link/withdraw", at="0")).status == 400
        assert (await browser.get("/link/consent", at="99")).status == 400
        for path in ("/link/export", "/link/policy?at=0", "/link/paper?at=0"):
            assert (await stranger.get(path)).status == 400
        (callback,) = [
            visited
            for visited in browser.seen
            if visited.startswith(f"GET {place.systems.console}/link/esia")
        ]
        assert (await stranger.get(callback.removeprefix("GET "))).status == 400
        assert (await browser.get(callback.removeprefix("GET "))).status == 400
    assert str(citizen["oid"]) not in [entry["oid"] for entry in await linked(place)]


async def test_citizen_cannot_access_another_citizens_policy(place: Place) -> None:
    """Request every personal route as another citizen, with the same parameters."""
    citizen, neighbour = place.citizen(), place.citizen()
    number, routes = (
        citizen["policy_number"],
        [line for line in lines("one's own") if "/link/" in line["route"]],
    )
    assert len(routes) == 10
    async with place.browser() as own, place.browser() as other:
        await own.enters(citizen)
        await own.agrees()
        assert number in (await own.get("/link/paper", at="0")).text
        await other.enters(neighbour)
        (mark, *_) = (await own.get("/link")).marks("mark")
        form = {"at": "0", "mark": mark, "agreed": "yes", "read": "ru", "sha256": "0" * 64}
        for line in routes:
            ask = other.get if line["method"] == "GET" else other.post
            page = await ask(line["route"], **form)
            assert number not in page.text, line["route"]
            assert line["method"] == "GET" or page.status == 400, (
                "a CSRF token of another session must be rejected"
            )
    assert number in [entry["policy_number"] for entry in await linked(place)]


@pytest.mark.parametrize(
    "wish",
    [
        "https://evil.example/",
        "//evil.example/",
        "javascript:alert(1)",
        "http://127.0.0.1:1@evil.example/",
        "http://[",
    ],
)
async def test_return_url_is_restricted_to_gosuslugi(place: Place, wish: str) -> None:
    async with place.browser() as browser:
        assert "evil" not in (await browser.get("/link", **{"return": wish})).text
        page = await browser.enters(place.free[0], wish)
        assert "evil" not in page.text
        assert "Вернуться на Госуслуги" not in page.text


async def test_new_account_takes_the_policy_over(place: Place) -> None:
    citizen = place.citizen()
    row = {"oid": "1999999999", "policy_number": citizen["policy_number"], "consent": {"text": "на бумаге"}}
    await ask(place.systems, "link.import", rows=[row])
    async with place.browser() as browser:
        assert 'data-state="free"' in (await browser.enters(citizen)).text
        assert 'data-state="linked"' in (await browser.agrees()).text
    found = [
        entry["oid"] for entry in await linked(place) if entry["policy_number"] == citizen["policy_number"]
    ]
    assert found == [str(citizen["oid"])]


async def test_emias_outage_links_nothing_and_shows_error(place: Place) -> None:
    citizen = place.citizen()
    async with place.browser() as browser:
        await browser.enters(citizen)
        await place.systems.faults("emias", {"effect": "status", "code": 503, "path": "/api/v1/*"})
        page = await browser.agrees()
        await place.systems.faults("emias")
        assert page.status == 503
        assert "Ничего не подключено" in page.text

        async def back() -> bool:
            return 'data-state="linked"' in (await browser.agrees()).text

        await until(back, "a link once EMIAS is back", PATIENCE)


async def test_paper_consent_with_wrong_birth_date_is_rejected(place: Place) -> None:
    citizen = place.citizen()
    number = citizen["policy_number"]
    (policy,) = [
        record
        for record in (await place.systems.export("emias", "policies")).values()
        if record.get("policyNumber") == number
    ]
    row = {"oid": citizen["oid"], "policy_number": number, "consent": {"text": "на бумаге"}}
    for born, code in (("01.01.1901", "MM-LINK-PERSON"), ("вчера", "MM-LINK-BORN")):
        with pytest.raises(AssertionError, match=code):
            await ask(place.systems, "link.import", rows=[row | {"birth_date": born}])
    year, month, day = policy["birthDate"].split("-")
    response = await ask(place.systems, "link.import", rows=[row | {"birth_date": f"{day}.{month}.{year}"}])
    assert len(response["linked"]) == 1
