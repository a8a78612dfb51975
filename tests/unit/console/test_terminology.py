"""Pages and commands call a correction, a withdrawn copy and a suspended link by their names."""

from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace

import aiohttp
import pytest
from msgspec.structs import fields

from medmost.features.daily_work.notifications.state import Event
from medmost.features.setup.checks.cli import print_findings
from medmost.features.setup.checks.schemas import CheckFinding
from medmost_stand.world import build_world
from medmost_stand.world.few_faults import remove_most_faults
from support.console.server import console_env
from support.memory.app import ManualClock
from support.memory.clinic import ANNA, FIRST, Clinic

pytestmark = pytest.mark.slow


async def test_held_correction_is_not_called_another_patients_record(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("security") as client:
        clinic = Clinic(env.backend, ManualClock())
        await clinic.register(FIRST, ANNA)
        await clinic.link(FIRST)
        assert await clinic.sends(FIRST, "Калий")
        env.backend.emias.edit("result", env.backend.emias.refs("result")[0], status="ODD", conclusion="Иное")
        await clinic.sync()
        at = datetime.now(UTC) - timedelta(minutes=1)
        await env.app.notifier.event(
            Event(kind="outdated", at=at, system="", object_kind="result", code="MM-CORRECTION-HELD")
        )
        await env.app.notifier.tick()
        incidents = (await client.request("GET", "/notices?lang=en"))[1].decode()
        (pair,) = (await env.operate("patients.find", text="Калий"))[1]
        record = (await client.request("GET", f"/pairs/{pair}"))[1].decode()
    assert ("a correction is held" in incidents, "another patient" in incidents) == (True, False)
    assert ("<dd>withdrawn <time>" in record, "never created" in record) == (True, False)


async def test_link_with_a_language_opens_the_sign_in_page_in_it(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, aiohttp.ClientSession(env.url) as session:
        for lang in ("en", "ru"):
            async with session.get(f"/?lang={lang}", headers={"Accept": "text/html"}) as response:
                assert response.url.path == "/sign-in"
                assert f'<html lang="{lang}">' in await response.text()


async def test_demo_has_a_handful_of_varied_tasks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def build(*args):
        remove_most_faults(world := build_world(*args))
        return world

    monkeypatch.setattr("support.memory.app.build_world", build)
    async with console_env(tmp_path) as env:
        world = env.backend.populate(30, 1, date(2026, 12, 17))
        await env.backend.synchronize()
        await env.backend.link(*(citizen.policy_number for citizen in world.citizens if citizen.trusted))
        await env.backend.synchronize()
        tasks = (await env.operate("tasks.list"))[1]
    assert 3 <= len(tasks) <= 7
    assert {task["cause"] for task in tasks} == {"conflict", "invalid", "foreign"}


def test_check_prints_each_hint_once_and_a_summary(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("MEDMOST_LANG", "en")
    empty = {field.name: "" for field in fields(CheckFinding) if field.required} | {
        "red": False,
        "ru": "текст",
    }
    findings = [
        CheckFinding(**empty | {"severity": severity, "en": text, "todo_ru": "совет", "todo_en": "hint"})
        for severity, text in (("ok", "fine"), ("warning", "first"), ("warning", "second"))
    ]
    print_findings(SimpleNamespace(findings=findings))
    assert capsys.readouterr().out.split() == (
        "! first ! second hint Checks passed: 1, warnings: 2, problems: 0".split()
    )
