"""The citizen's pages state what Gosuslugi shows, and their forms and banners follow the stored state."""

import re
from collections.abc import AsyncIterator
from dataclasses import dataclass
from html import unescape
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace

from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.citizens.citizen import presenters
from medmost.features.citizens.citizen.history import MissingReason, PolicyHistory
from medmost.features.citizens.citizen.reports_service import decide_report
from medmost.features.citizens.citizen.schemas import DecideReport
from medmost.features.citizens.citizen.sessions import CitizenSession
from medmost.features.citizens.citizen.sign_in_failures import ongoing_failures
from medmost.features.records.pairs.release_service import release_pair
from medmost.features.records.pairs.schemas import ReleasePair
from medmost.store.channels.citizen_reports import Topic
from medmost.store.records import pairs
from support.console.server import Client, ConsoleEnv, console_env
from support.documents import clinic as remd
from support.fakes import fer_hub
from support.fakes.remd import Register
from support.memory.app import ManualClock, MemoryEnv
from support.memory.citizen import citizen_pages, operator_app, session_of
from support.memory.clinic import ANNA as PERSON
from support.memory.clinic import Clinic
from support.memory.patients import result, visit

MOTHER = "7799000000000017"
CHILD = "7799000000000025"


@dataclass
class Site:
    env: ConsoleEnv
    client: Client
    session: CitizenSession

    async def open(self, path: str = "/link") -> str:
        return unescape((await self.client.request("GET", path))[1].decode())

    async def forms(self, path: str, action: str) -> list[dict[str, str]]:
        bodies = re.findall(rf'(?s)<form method="post" action="{action}">(.*?)</form>', await self.open(path))
        return [dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', body)) for body in bodies]

    async def post(self, action: str, form: dict[str, str], **typed: str) -> str:
        return unescape((await self.client.request("POST", action, data=form | typed))[1].decode())

    async def agree(self, at: int) -> str:
        (form,) = await self.forms(f"/link/consent?at={at}", "/link/consent")
        return await self.post("/link/consent", form, agreed="yes")

    async def states(self) -> list[str]:
        return re.findall(r'data-state="(\w+)"', await self.open())


def banner(page: str) -> str:
    return " ".join(re.findall(r'<p class="success" role="status">(.*?)</p>', page))


@pytest.fixture
async def site(tmp_path: Path) -> AsyncIterator[Site]:
    """Yield the pages of a mother and her daughter."""
    clock = ManualClock()
    async with console_env(tmp_path, clock=clock, citizens=True) as env:
        clinic = Clinic(env.backend, clock)
        await clinic.register(MOTHER, PERSON)
        await clinic.register(
            CHILD, PERSON | {"snils": None, "birth_date": "2020-03-01", "first_name": "Мария"}
        )
        session = session_of(env.backend, MOTHER, "1")
        child = replace(session_of(env.backend, CHILD, "2").account.holders[0], child=True)
        session.account = replace(session.account, holders=(*session.account.holders, child))
        session.lang = "en"
        async with env.citizen(session) as client:
            yield Site(env, client, session)


async def test_banner_appears_only_while_it_is_true_of_its_policy(site: Site) -> None:
    consent = citizen_pages(site.env.backend).document("en").sha256
    await site.agree(0)
    assert re.search("Мария.*is linked", banner(await site.agree(1)))
    form = (await site.forms("/link", "/link/withdraw"))[1]
    first, second = [await site.post("/link/withdraw", form) for _ in range(2)]
    assert first == second
    assert "is withdrawn" in banner(second)
    assert "Open the printable receipt" in second
    assert banner(await site.open("/link?done=linked")) == "", (
        "the mother's link does not confirm the child's"
    )
    await citizen_pages(site.env.backend).accept_consent(replace(site.session), 1, consent, "en")
    assert banner(await site.open("/link?done=withdrawn")) == ""
    await site.agree(0)
    await citizen_pages(site.env.backend).withdraw(replace(site.session), 0)
    assert banner(await site.open("/link?done=linked")) == ""
    assert banner(await site.open("/link?done=not_mine")) == ""


async def test_forms_keep_their_policy_if_the_list_changes(site: Site) -> None:
    await site.agree(0)
    (consent,) = await site.forms("/link/consent?at=1", "/link/consent")
    (withdrawal,) = await site.forms("/link", "/link/withdraw")
    site.session.account = replace(site.session.account, holders=site.session.account.holders[::-1])
    await site.post("/link/consent", consent, agreed="yes")
    await site.post("/link/withdraw", withdrawal)
    assert await site.states() == ["linked", "free"]
    site.session.last_action = None  # as in another browser
    assert "is withdrawn" in banner(await site.post("/link/withdraw", withdrawal))
    assert await site.states() == ["linked", "free"]


async def test_childs_consent_names_the_representative(site: Site) -> None:
    await site.agree(0)
    await site.agree(1)
    assert "Legal representative" not in await site.open("/link/paper?at=0")
    named = f"Legal representative</dt><dd>{PERSON['last_name']} {PERSON['first_name']}"
    assert named in await site.open("/link/paper?at=1")


async def test_reports_name_their_records_and_decided_ones_are_not_under_review(site: Site) -> None:
    backend = site.env.backend
    await site.agree(0)
    for day in ("11", "12"):
        issued = f"2026-11-{day}T10:00:00+03:00"
        backend.emias.put("result", result(MOTHER, day, title="Ферритин", issued_at=issued, taken_at=issued))
    await backend.synchronize()
    for address in re.findall(r'href="([^"]*not_mine)"', await site.open("/link/policy?at=0")):
        (form,) = await site.forms(address, "/link/report")
        assert "Enter the text" in await site.post("/link/report", form, topic="error", text="  ")
        page = await site.post("/link/report", form, text="")
    assert "Your report has been sent" in banner(page)
    assert re.findall(r"Test result · 2026-11-(\d\d)", page) == ["11", "12"]
    assert page.count("Gosuslugi still shows it") == 2
    assert "Ферритин" not in page
    assert "under review: 2" in await site.open("/link/policy?at=0")

    await decide_report(site.env.app, DecideReport(2, True, "Проверено", actor="olga"))
    await backend.synchronize()
    assert "under review: 1" in await site.open("/link/policy?at=0")
    page = await site.open("/link?done=not_mine")
    assert (banner(page), page.count("Gosuslugi still shows it")) == ("", 1)
    assert re.findall(r"a reply to your report no. (\d)", page) == ["2"]
    await site.post("/link/withdraw", (await site.forms("/link", "/link/withdraw"))[0])
    async with site.env.browser("operator") as operator:
        assert "12.11.2026 10:00" in (await operator.request("GET", "/tasks?cause=report"))[1].decode()


async def test_main_page_decrypts_only_the_records_that_differ(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    backend = site.env.backend
    await site.agree(0)
    changed, *_ = [backend.emias.put("result", result(MOTHER, number)) for number in "123"]
    await backend.synchronize()
    backend.emias.edit("result", changed, title="Ферритин")
    await backend.engine.poll_once(["result"])
    loaded = set[str | None]()
    by_ids = pairs.by_ids

    def record(*args: Any) -> dict[int, pairs.PairRow]:
        rows = by_ids(*args)
        loaded.update(row.pair.emias.ref for row in rows.values() if row.pair.kind == "result")
        return rows

    monkeypatch.setattr(pairs, "by_ids", record)
    assert "as canceled: 1." in await site.open()
    assert loaded == {changed}


async def test_invalid_consent_text_is_reported_to_staff_until_it_is_corrected(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def reported() -> list[str]:
        await site.open("/link/consent?at=0")
        return [failure.code for failure in await site.env.backend.database.read(ongoing_failures)]

    with monkeypatch.context() as patch:
        invalid = Mock(side_effect=Fatal("MM-CONFIG", "ошибка", "error"))
        patch.setattr("medmost.features.citizens.citizen.consent.document", invalid)
        for oid, expected in zip("1123", ([], [], [], ["MM-LINK-CLOSED"]), strict=True):
            site.session.account = replace(site.session.account, oid=oid)
            assert await reported() == expected
    assert await reported() == []


@pytest.mark.parametrize("path", ["/link", "/link/copy", "/link/export", "/link/esia"])
@pytest.mark.parametrize("source", ["none", "cross-site", "same-site"])
async def test_arrival_from_outside_ends_the_session(site: Site, path: str, source: str) -> None:
    site.env.console.state.ports.linking._login = Mock(logout=lambda _: "", close=AsyncMock())
    async with site.client.session.get("/link", headers={"Sec-Fetch-Site": "same-origin"}) as response:
        assert PERSON["first_name"] in await response.text()
    async with site.client.session.get(path, headers={"Sec-Fetch-Site": source}) as response:
        assert PERSON["first_name"] not in await response.text()
    assert await site.states() == []


async def test_reload_of_an_older_tab_shows_nothing_personal_and_keeps_the_session(site: Site) -> None:
    reload = {"Sec-Fetch-Site": "none", "Cache-Control": "max-age=0"}
    async with site.client.session.get("/link?lang=ru", headers=reload) as response:
        page = await response.text()
    assert PERSON["first_name"] not in page
    assert 'href="?lang=en&amp;start=1"' in page
    assert PERSON["first_name"] not in await site.open("/link?lang=en&start=1")
    assert PERSON["first_name"] in await site.open()


async def test_way_to_gosuslugi_ends_the_session_and_leads_nowhere_else(site: Site) -> None:
    await site.agree(0)
    assert 'href="/link/gosuslugi"' in await site.open()
    site.env.console.state.ports.linking.portal_url = "https://portal.example"
    path = "/link/gosuslugi?return=https://evil.example"
    async with site.client.session.get(path, allow_redirects=False) as response:
        assert response.headers["Location"] == "https://portal.example"
    assert await site.states() == []


async def test_logout_ends_the_session_even_if_the_browser_keeps_its_cookie(site: Site) -> None:
    pages = site.env.console.state.ports.linking
    pages._login = Mock(logout=lambda _: "https://esia.example/logout", close=AsyncMock())
    (cookie,) = (cookie.value for cookie in site.client.session.cookie_jar if cookie.key == "medmost_link")
    assert pages.find_session(cookie) is site.session
    assert "url=https://esia.example/logout" in await site.post("/link/leave", {"mark": site.session.mark})
    assert pages.find_session(cookie) is None


@pytest.mark.parametrize("path", ["/link/policy", "/link/consent?at=x", "/link/report?at=0", "/link/receipt"])
async def test_incomplete_address_gets_the_citizens_error_page(site: Site, path: str) -> None:
    assert "MM-LINK-FORM" in await site.open(path)


def test_counts_of_several_data_types_are_added() -> None:
    reasons = [MissingReason(kind, "checked", count=1) for kind in ("result", "vaccination")]
    (line,) = presenters.history_view(PolicyHistory([], 0, reasons), "en").why
    assert line.text == "Records under review: 2."


async def listed(env: MemoryEnv) -> list[presenters.SentRecordView]:
    history = await citizen_pages(env).policy_history(session_of(env, fer_hub.ANNA), 0, "en")
    return presenters.history_view(history, "en").flowed


@pytest.mark.slow
@pytest.mark.parametrize("event", ["deleted", "disowned", "restricted", "canceled", "unlinked"])
async def test_document_is_warned_of_until_it_is_withdrawn(tmp_path: Path, event: str) -> None:
    register = Register()
    async with remd.clinic(tmp_path, remd=register.at(tmp_path), editions={"result": ("75",)}) as env:
        register.connect(env)
        pages = citizen_pages(env)
        anna = session_of(env, fer_hub.ANNA)
        app = operator_app(env, tmp_path)

        async def warnings() -> tuple[list[str], int]:
            env.context.clock.at += 60
            await remd.deliver(env)
            (copies,) = await pages.misleading(anna, await pages.choices(anna))
            return [copy.kind for copy in copies.wrong if copy.sent_at], copies.differing

        ref = env.emias.put("result", remd.record("result"))
        await warnings()
        await remd.sign_all(env, tmp_path)
        await warnings()
        await register.work()
        assert await warnings() == ([], 0)
        (record,) = await listed(env)
        assert record.state == "registered"
        if event == "disowned":
            report = await pages.report(anna, 0, record.id, Topic.NOT_MINE, "")
            await decide_report(app, DecideReport(report, True, "Проверено", actor="olga"))
        elif event == "restricted":
            env.emias.edit("result", ref, confidentialityCode="NOPAT")
            assert await warnings() == ([], 0), "the citizen is not told of a restriction"
            return
        elif event == "canceled":
            env.emias.edit("result", ref, status="CANCELLED")
        else:
            env.emias.remove("result", ref)
        await warnings()
        if event == "unlinked":
            await pages.withdraw(anna, 0)
        assert await warnings() == (([], 1) if event == "canceled" else (["result"], 0))
        for view in await listed(env):
            assert (view.state, view.warning[:23]) == ("not_withdrawn", "The clinic has canceled")
        await release_pair(app, ReleasePair(pair=record.id, withdrawn=True))
        assert await warnings() == ([], 0)
        assert {view.state for view in await listed(env)} <= {"recalled"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("values", "received", "label"),
    [({"doctor_snils": None}, 0, "Invalid data"), ({}, 1, "Rejected by the recipient")],
    ids=["stopped-by-medmost", "rejected-by-remd"],
)
async def test_result_is_called_rejected_only_if_remd_has_received_it(
    tmp_path: Path, values: dict[str, None], received: int, label: str
) -> None:
    register = Register()
    async with remd.clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", remd.record("result", **values))
        await remd.deliver(env)
        await remd.sign_all(env, tmp_path)
        await remd.deliver(env)
        await register.work("PATIENT_MPI_MISMATCH")
        await remd.deliver(env)
        (view,) = await listed(env)
        assert len(register.received) == received
        assert view.label.startswith(label)


@pytest.mark.slow
async def test_moved_fer_visit_stands_although_gosuslugi_shows_a_cancellation(tmp_path: Path) -> None:
    async with fer_hub.booking_env(tmp_path, ManualClock()) as (env, hub):
        await env.link(fer_hub.ANNA)
        await hub.identify(fer_hub.ANNA)
        await hub.book((await hub.free_times())[0])
        await remd.deliver(env)
        assert [(view.state, view.warning) for view in await listed(env)] == [("both", "")]
        (ref,) = env.emias.refs("visit")
        booked = env.emias.doc("visit", ref)
        later = {name: re.sub(r"T\d\d:", "T19:", booked[name]) for name in ("startTime", "endTime")}
        env.emias.edit("visit", ref, **later)
        await remd.deliver(env)
        (view,) = await listed(env)
        assert (view.state, view.remark, " 19:" in view.when) == ("moved", "Booked", True)
        assert view.warning.startswith("The visit stands")
        pages = citizen_pages(env)
        anna = session_of(env, fer_hub.ANNA)
        assert [copies.differing for copies in await pages.misleading(anna, await pages.choices(anna))] == [1]
        env.emias.edit("visit", ref, status="CANCELLED")
        await remd.deliver(env)
        assert [(view.state, view.warning) for view in await listed(env)] == [("both", "")]


async def test_citizens_cancellation_is_shown_before_the_clinic_has_it(site: Site) -> None:
    backend = site.env.backend
    await site.agree(0)
    backend.emias.put("visit", visit(Side.EMIAS, MOTHER, 10))
    await backend.synchronize()
    (ref,) = backend.gosuslugi.refs("visit")
    backend.gosuslugi.edit("visit", ref, **{"Статус записи": "Отменена"})
    await backend.engine.poll_once(["visit"])
    page = await site.open("/link/policy?at=0")
    assert ("· Canceled" in page, "You have canceled this visit" in page) == (True, True)
    assert "data-differing" not in await site.open()
    await backend.synchronize()
    assert "You have canceled" not in await site.open("/link/policy?at=0")
