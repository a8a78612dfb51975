"""Tests for the shift report, which lists incidents with their durations, and user actions."""

import csv
import re
from collections.abc import AsyncIterator
from html import unescape
from pathlib import Path
from typing import Any

import pytest

from medmost.features.daily_work.status.cli import print_shift
from medmost.features.daily_work.status.collect import current_status
from medmost.features.daily_work.status.schemas import ShowShift
from medmost.features.daily_work.status.shift_service import show_shift
from medmost.store.history import events, monthly_counts
from support.console.actions import open_page
from support.console.page_text import visible_text
from support.console.server import ConsoleEnv, console_env

pytestmark = pytest.mark.slow

HOUR = 3600.0


@pytest.fixture
async def env(tmp_path: Path) -> AsyncIterator[ConsoleEnv]:
    async with console_env(tmp_path) as server:
        yield server


async def record_event(env: ConsoleEnv, hours_ago: float, name: str, system="", kind="", code="") -> None:
    at = env.app.context.clock.now() - hours_ago * HOUR
    await env.app.database.write(
        lambda tx: events.add_event(tx, at, name, system=system, kind=kind, code=code)
    )


async def get_report(env: ConsoleEnv, hours: float = 12.0) -> dict[str, Any]:
    return (await env.operate("shift.show", hours=hours))[1]


def incident_summaries(report: dict[str, Any]) -> list[tuple[str, str, float | None, int]]:
    """Return the event, system, duration in hours and count of each incident.

    The duration is None if the incident is still open.
    """
    return [
        (
            incident["event"],
            incident["system"],
            incident["until"] and round((incident["until"] - incident["since"]) / HOUR, 1),
            incident["count"],
        )
        for incident in report["troubles"]
    ]


async def test_outage_is_reported_with_duration(env: ConsoleEnv) -> None:
    await record_event(env, 9, "unreachable", "emias", "", "MM-SYS-DOWN")
    await record_event(env, 6.5, "reachable", "emias")
    await record_event(env, 2, "brake", "gosuslugi", "policy", "MM-BRAKE-DELETES")
    assert incident_summaries(await get_report(env)) == [
        ("brake", "gosuslugi", None, 1),
        ("unreachable", "emias", 2.5, 1),
    ]
    assert incident_summaries(await get_report(env, 4)) == [("brake", "gosuslugi", None, 1)], (
        "the outage ended earlier"
    )


async def test_recovery_closes_only_matching_incident(env: ConsoleEnv) -> None:
    for code in ("MM-BRAKE-DELETES", "MM-BRAKE-EMPTY"):
        await record_event(env, 3, "brake", "emias", "policy", code)
    await record_event(env, 2, "brake-ok", "emias", "policy", "MM-BRAKE-EMPTY")
    open_codes = [
        incident["code"] for incident in (await get_report(env))["troubles"] if incident["until"] is None
    ]
    assert open_codes == ["MM-BRAKE-DELETES"]


async def test_similar_rejections_are_grouped(env: ConsoleEnv) -> None:
    for hours in (11, 3, 2.9, 2.8):
        await record_event(env, hours, "refused", "emias", "visit", "MM-X")
    assert [(incident["event"], incident["count"]) for incident in (await get_report(env))["troubles"]] == [
        ("refused", 3),
        ("refused", 1),
    ]


async def test_actions_are_counted_per_user(env: ConsoleEnv) -> None:
    await env.create_conflicts(3)
    rows = (await env.operate("conflicts.page"))[1]["rows"]
    for row in rows:
        await env.operate("conflicts.resolve", id=row["id"], take="emias", actor="anna")
    await env.operate("pause", kind="visit", paused=True, actor="boris", reason="сверяем")
    actions = [(entry["actor"], entry["act"], entry["count"]) for entry in (await get_report(env))["acts"]]
    assert actions == [("boris", "pause", 1), ("anna", "conflict.resolve", 3)]


async def test_report_is_available_as_page_and_api(env: ConsoleEnv) -> None:
    await record_event(env, 9, "unreachable", "emias", "", "MM-SYS-DOWN")
    await record_event(env, 6.5, "reachable", "emias")
    await env.operate("pause", kind="visit", paused=True, actor="boris", reason="сверяем")
    async with env.browser("viewer") as client, client.session.get("/shift?hours=24&lang=ru") as response:
        page = await response.text()
    assert response.status == 200
    for text in ("система не отвечает", "2 ч 30 мин", "boris", "Приостановлено", "Открытые задачи"):
        assert text in page
    async with env.browser("viewer") as client:
        status, report = await client.request("GET", "/api/v1/shift?hours=24")
    assert (status, report["troubles"][0]["event"]) == (200, "unreachable")


async def test_stop_that_extends_to_more_clinics_counts_once(env: ConsoleEnv) -> None:
    for hours in (3, 2):
        await record_event(env, hours, "brake", "emias", "result", "MM-BRAKE-DELETES")
    assert incident_summaries(await get_report(env)) == [("brake", "emias", None, 1)]


async def test_change_of_a_connection_counts_once_for_all_kinds(env: ConsoleEnv) -> None:
    for name, actor, kind in (
        ("disconnect", "anna", None),
        ("connect", "anna", None),
        ("reject", "boris", None),
        ("connect", "anna", None),
        ("connect", "boris", None),
        ("disconnect", "boris", "result"),
        ("disconnect", "boris", "visit"),
    ):
        await env.operate(f"clinics.{name}", clinics=["others"], kind=kind, actor=actor)
    assert {(entry["actor"], entry["act"]): entry["count"] for entry in (await get_report(env))["acts"]} == {
        ("anna", "clinics.disconnect"): 1,
        ("anna", "clinics.proposed"): 2,
        ("boris", "clinics.reject"): 1,
        ("boris", "clinics.connect"): 1,
        ("boris", "clinics.disconnect"): 2,
    }


def table_rows(page: str) -> list[list[str]]:
    rows = re.findall(r"<tr[ >].*?</tr>", page, re.DOTALL)
    cells = (re.findall(r"<t[hd] [^>]*>(.*?)</t[hd]>", row, re.DOTALL) for row in rows)
    return [[unescape(re.sub(r"<[^>]+>", "", cell)) for cell in row] for row in cells]


@pytest.mark.parametrize(("lang", "delimiter"), [("en", ","), ("ru", ";")])
async def test_file_has_the_rows_of_the_page(env: ConsoleEnv, lang: str, delimiter: str) -> None:
    now = env.app.context.clock.now()
    await env.app.database.write(lambda tx: monthly_counts.start_counting(tx, 0.0))
    await env.create_conflicts(2)
    await record_event(env, 0, "brake", "emias", "policy", "MM-BRAKE-DELETES")
    await env.operate("pause", kind="visit", paused=True, actor="boris", reason="сверяем")
    async with env.browser("clerk") as client:
        for period, row_count in ((f"month={monthly_counts.month_of(now)}", 28), ("hours=8", 4)):
            page = (await client.request("GET", f"/shift?{period}&lang={lang}"))[1].decode()
            file = (await client.request("GET", f"/shift?{period}&lang={lang}&format=csv"))[1]
            rows = list(csv.reader(file.decode("utf-8-sig").splitlines(), delimiter=delimiter))
            assert [row for row in rows[1:] if row] == table_rows(page)
            assert len(table_rows(page)) == row_count


async def test_figures_from_before_the_upgrade_are_unknown(env: ConsoleEnv, capsys) -> None:
    now = env.app.context.clock.now()
    await env.app.database.write(lambda tx: monthly_counts.start_counting(tx, now))
    earlier = monthly_counts.month_of(now, -2)
    async with env.browser("viewer") as client:
        page = (await client.request("GET", f"/shift?month={earlier}&lang=en"))[1].decode()
        assert {row[-1] for row in table_rows(page)} == {"Value", "unknown"}
        assert "No incidents" not in page
        totals = (await client.request("GET", f"/api/v1/shift?month={earlier}"))[1]["totals"]
        assert (totals["new_links"], totals["systems"]["emias"]["delivered"]) == (None, None)
        _, file = await client.request(
            "GET", f"/shift?month={monthly_counts.month_of(now)}&format=csv&lang=en"
        )
        assert "The figures before that time are unknown" in file.decode()
    print_shift(await show_shift(env.app, ShowShift(month=earlier)))
    assert "0" not in capsys.readouterr().out.split()


async def test_invalid_or_future_month_is_rejected(env: ConsoleEnv) -> None:
    async with env.browser("viewer") as client:
        for month in ("2026-13", "9999-12", "0001-01", "May"):
            status, error = await client.request("GET", f"/api/v1/shift?month={month}")
            assert (400 <= status < 500, error["code"]) == (True, "MM-CLI-DAY")
            assert (await client.request("GET", f"/shift?month={month}"))[0] == status


async def test_overview_and_metric_give_the_linked_citizens(env: ConsoleEnv) -> None:
    await env.backend.link("7700000000000001", "7700000000000002")
    env.app.metrics.set_status(await current_status(env.app.engine))
    assert b'medmost_linked_citizens{system="gosuslugi"} 2.0' in env.app.metrics.render()
    async with env.browser("viewer") as client:
        page = (await client.request("GET", "/?lang=en"))[1].decode()
    assert re.search(r"Linked citizens:\s+2\b", visible_text(page))


async def test_each_export_button_submits_the_period_that_is_selected_beside_it(tmp_path):
    async with console_env(tmp_path) as env, env.browser("senior") as client:
        page = await open_page(client, "/shift")
    exports = page.xpath("//form[.//button[@value='csv']]")
    assert [form.xpath(".//select/@name | .//input/@name") for form in exports] == [["hours"], ["month"]]
