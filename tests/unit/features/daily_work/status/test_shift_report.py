"""Tests for the shift report, which lists incidents with their durations, and user actions."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from medmost.store.history import events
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
