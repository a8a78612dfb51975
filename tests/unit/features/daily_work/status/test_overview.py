"""Tests for the overview's figures and charts, the banners on every page and the menu."""

import re
from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path

import msgspec
import pytest

from medmost.auth import store as accounts
from medmost.bootstrap import poll_metrics_callback
from medmost.dispatch import run
from medmost.domain.errors import MedmostError
from medmost.domain.record import Side
from medmost.features.daily_work.patients.coverage import explain_coverage
from medmost.features.daily_work.status.conditions import current_conditions, save_activity
from medmost.features.daily_work.status.live_counts_service import show_traffic
from medmost.features.daily_work.status.schemas import ShowTraffic
from medmost.features.reconciliation.audit.schemas import AuditNow
from medmost.store.controls import safety_stops, stages
from medmost.store.history import activity, incidents
from support.console.server import CONFIG, Client, ConsoleEnv, app_of, console_env, policy
from support.memory.app import ManualClock
from support.memory.clinic import ANNA, FIRST, Clinic
from support.memory.patients import result
from support.memory.tasks import NORTH, SOUTH, deliver

pytestmark = pytest.mark.slow


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as server:
        yield server


async def fetch_page(client: Client, path: str) -> str:
    async with client.session.get(path, headers={"Accept": "text/html"}) as response:
        return await response.text()


def texts(html: str, pattern: str) -> list[str]:
    """Return the text of each fragment that `pattern` captures."""
    return [" ".join(re.sub("<[^>]+>", " ", part).split()) for part in re.findall(pattern, html, re.DOTALL)]


def banners(html: str) -> list[str]:
    return texts(html, r'data-banner="\w+">(.*?)</span>')


async def start_outage(env: ConsoleEnv, changes: int) -> None:
    """Take Gosuslugi down, queue changes for it and count the failed poll as a running medmost does."""
    backend = env.backend
    refs = [backend.emias.put("policy", policy(number)) for number in range(changes + 1)]
    await backend.synchronize()
    backend.gosuslugi.start_outage()
    for ref in refs[:changes]:
        backend.emias.edit("policy", ref, phone="+79161112233")
    count_poll = poll_metrics_callback(env.app.metrics, env.app.throughput)
    for (side, kind), polled in (await backend.engine.poll_once(["policy"])).items():
        count_poll(side, kind, polled, 0.1)


async def test_outage_is_described_on_every_page_until_it_ends(env: ConsoleEnv) -> None:
    await start_outage(env, 3)
    async with env.browser("operator") as client:
        for path in ("/", "/tasks?cause=conflict", "/help", "/own", "/wall"):
            (banner,) = banners(await fetch_page(client, path))
            assert re.fullmatch(r"Госуслуги: нет связи с [\d.: ]+ · в очереди: 3", banner), path
        exchange = (await client.request("GET", "/counts"))[1]["exchange"]
        assert (exchange["word"], banners(exchange["banners"])) == ("Госуслуги: нет связи", [banner])
        env.backend.gosuslugi.end_outage()
        await env.backend.engine.poll_once(["policy"])
        assert banners(await fetch_page(client, "/tasks?cause=conflict")) == []


async def test_safety_stop_and_pause_have_different_banners(env: ConsoleEnv) -> None:
    hold = partial(
        safety_stops.hold, code="MM-BRAKE-DELETES", system="emias", kind="visit", detail="", at=0.0
    )
    await env.backend.database.write(hold)
    await env.operate("pause", paused=True, actor="anna", reason="<b>работы</b>")
    async with env.browser("viewer") as client:
        assert banners(await fetch_page(client, "/tasks?cause=dead&lang=en")) == [
            "Safety stop since 1970-01-01 03:00 · Visits · too many records deleted",
            "Sending is paused all data types · anna: &lt;b&gt;работы&lt;/b&gt;",
        ]
        assert banners(await fetch_page(client, "/wall"))[1] == "Sending is paused all data types"


async def test_overview_has_three_figures_and_systems_has_the_queue(env: ConsoleEnv) -> None:
    await start_outage(env, 3)
    async with env.browser("viewer") as client:
        overview = await fetch_page(client, "/?lang=en")
        systems = await fetch_page(client, "/systems")
    _, outdated, review = texts(overview, r'data-figure="\w+">(.*?)</div>')
    in_sync, waiting, oldest = texts(systems, r'data-figure="\w+">(.*?)</div>')
    assert (in_sync, waiting) == ("In sync 25.0 % 1 of 4 records", "Waiting 3 of which failed: 0")
    assert re.match(r"Oldest waiting \d+ (s|min)", oldest)
    assert review == "Open tasks 0 of which urgent: 0"
    assert outdated.startswith("Outdated copies on display 0")
    assert 'data-attention="outage"' in overview
    assert (overview.count("data-chart"), systems.count("data-chart")) == (1, 4)
    assert "All records are in sync" not in overview
    assert systems.index('id="traffic"') < systems.index('id="queue"') < systems.index('id="unverified"')


async def test_overview_shows_both_systems_and_puts_warnings_before_the_traffic(env: ConsoleEnv) -> None:
    await start_outage(env, 1)
    async with env.browser("viewer") as client:
        html = await fetch_page(client, "/?lang=en")
    assert texts(html, r'data-connection="\w+">(.*?)</p>') == ["Gosuslugi Unreachable", "EMIAS Connected"]
    assert (
        html.index("data-attention") < html.index('data-chart="carried"') < html.index('data-kind="policy"')
    )


async def test_role_without_access_to_tasks_learns_who_handles_them(env: ConsoleEnv) -> None:
    note = "Your role cannot open tasks."
    async with env.browser("auditor") as auditor, env.browser("operator") as operator:
        assert note not in await fetch_page(auditor, "/?lang=en")
        await env.create_conflicts(1)
        html = await fetch_page(auditor, "/")
        assert note in html
        assert 'href="/tasks' not in html
        assert note not in await fetch_page(operator, "/?lang=en")


async def test_overview_explains_invisible_records_and_never_calls_them_in_sync(env: ConsoleEnv) -> None:
    clinic = Clinic(env.backend, ManualClock())
    await clinic.register(FIRST, ANNA)
    await clinic.link(FIRST)
    assert await clinic.sends(FIRST, "Калий")
    await env.backend.synchronize()
    await env.backend.engine.poll_once(list(env.backend.context.mappings))
    async with env.browser("operator") as client:
        assert "All records are in sync" in await fetch_page(client, "/?lang=en")
        env.backend.emias.put("result", result(FIRST, "bad") | {"issuedAt": "вчера"})
        await clinic.sync()
        (task,) = (await env.operate("tasks.list"))[1]
        recipient = (await env.operate("tasks.show", task=task["id"]))[1]["recipients"][0]["id"]
        await env.operate("tasks.write_letter", task=task["id"], recipient=recipient)
        for path in ("/", "/shift"):
            html = await fetch_page(client, path)
            assert "All records are in sync" not in html
            assert "Tasks waiting for a reply: 1. Citizens affected: 1." in html
    await env.operate("pause", paused=True, kind="result")
    env.backend.emias.put("result", result(FIRST, "later"))
    await clinic.sync()
    coverage = await explain_coverage(env.app)
    assert (coverage.visible, coverage.total) == (1, 3)
    assert {(cause.code, cause.count, cause.page) for cause in coverage.causes} == {
        ("invalid", 1, "/tasks?cause=invalid"),
        ("paused", 1, "/stages"),
    }


async def test_user_of_one_clinic_sees_no_figures_of_another(env: ConsoleEnv) -> None:
    clinic = Clinic(env.backend, ManualClock())
    await clinic.register(FIRST, ANNA)
    await clinic.link(FIRST)
    for oid in (NORTH, SOUTH):
        await deliver(clinic, oid, oid)
    await env.backend.database.write(lambda tx: accounts.set_organization(tx, "clerk", NORTH))
    for role, expected in (("clerk", {NORTH}), ("viewer", {NORTH, SOUTH})):
        async with env.browser(role) as client:
            on_page = re.findall(r'data-clinic="([\d.]+)"', await fetch_page(client, "/clinics"))
            in_api = [row["oid"] for row in (await client.request("GET", "/api/v1/clinics/activity"))[1]]
        assert set(on_page) & {NORTH, SOUTH} == set(in_api) & {NORTH, SOUTH} == expected


async def test_failed_audit_gives_its_reason_code_and_next_step(env: ConsoleEnv) -> None:
    env.backend.emias.start_outage()
    with pytest.raises(MedmostError) as failure:
        await run(env.app, AuditNow())
    async with env.browser("viewer") as client:
        (text,) = texts(await fetch_page(client, "/runs/audit/1?lang=en"), r"data-failure>(.*?)</div>")
    assert text.startswith(f"{failure.value.en} {failure.value.code}")
    assert "Start a new run" in text


async def test_charts_have_backlog_errors_and_outages(env: ConsoleEnv) -> None:
    await start_outage(env, 3)
    await save_activity(env.app, samples_backlog=True)
    await save_activity(env.app, samples_backlog=True)  # a second sample must not double the backlog
    traffic = await show_traffic(env.app, ShowTraffic("hour"))
    assert (traffic.gosuslugi.whole.backlog, traffic.gosuslugi.whole.errors) == (3, 1)
    assert (max(traffic.gosuslugi.backlog), sum(traffic.gosuslugi.errors)) == (3, 1)
    assert (traffic.emias.whole.backlog, traffic.emias.whole.errors) == (0, 0)
    assert [(outage.system, outage.until) for outage in traffic.outages] == [("gosuslugi", None)]
    next_month = env.backend.context.clock.now() + 32 * 86_400
    await env.backend.database.write(partial(activity.purge, now=next_month))
    assert (await show_traffic(env.app, ShowTraffic("month"))).gosuslugi.whole.backlog == 0


async def test_outage_that_ended_while_medmost_was_stopped_is_closed(env: ConsoleEnv) -> None:
    started = env.backend.context.clock.now() - 600
    await env.backend.database.write(
        lambda tx: incidents.record_event(tx, started, "unreachable", system="emias", kind="", code="")
    )
    (outage,) = (await show_traffic(env.app, ShowTraffic("hour"))).outages
    assert outage.until is None, "the system has not responded yet"
    await env.app.engine.outage_monitor.check(Side.EMIAS)
    (outage,) = (await show_traffic(env.app, ShowTraffic("hour"))).outages
    assert outage.until is not None


async def test_menu_omits_unused_features(env: ConsoleEnv, tmp_path: Path) -> None:
    async with env.browser("operator") as client:
        html = await fetch_page(client, "/")
        assert 'href="/documents"' not in html
        assert 'href="/entries"' not in html
        await env.backend.database.write(lambda tx: stages.set_stage(tx, "visit", "double-entry"))
        assert 'href="/entries"' in await fetch_page(client, "/")
    gosuslugi = msgspec.structs.replace(CONFIG.systems.gosuslugi, channels={"result": "remd"})
    config = msgspec.structs.replace(
        CONFIG, systems=msgspec.structs.replace(CONFIG.systems, gosuslugi=gosuslugi)
    )
    assert "/documents" not in (await current_conditions(app_of(env.backend, tmp_path, config))).unused_pages
