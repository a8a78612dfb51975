"""Connectivity checks for the federal services ФЕРЗЛ and СМЭВ 3."""

from __future__ import annotations

from uuid import uuid4

from medmost.app import App, status_events
from medmost.domain.errors import MedmostError
from medmost.features.checks.schemas import CheckFinding, Severity
from medmost.features.insurance.client import insurance_register


async def check_services(app: App) -> list[CheckFinding]:
    """Check the services that are configured. The requests contain no personal data."""
    return [*await _check_insurance_register(app), *await _check_status_events(app)]


async def _check_insurance_register(app: App) -> list[CheckFinding]:
    register = insurance_register(app.config)
    if register is None:
        return []
    try:
        await register.probe(str(uuid4()))
    except MedmostError as error:
        ru = "проверьте url и token раздела ferzl в systems.toml; обмен идёт и без ФЕРЗЛ"
        en = "check url and token under ferzl in systems.toml; synchronization continues without ФЕРЗЛ"
        return [_finding("MM-CHECK-FERZL", error.ru, error.en, "warning", (ru, en))]
    finally:
        await register.close()
    return [_finding("MM-CHECK-FERZL", "ФЕРЗЛ отвечает", "ФЕРЗЛ answers")]


async def _check_status_events(app: App) -> list[CheckFinding]:
    events = status_events(app.config, app.context, app.database)
    if events is None:
        return []
    try:
        await events.next_answer()  # the message is not removed from the queue
    except MedmostError as error:
        ru = "проверьте url раздела gosuslugi.smev3 в systems.toml; статусы заявлений ждут"
        en = "check url under gosuslugi.smev3 in systems.toml; request statuses stay queued"
        return [_finding("MM-CHECK-SMEV", f"СМЭВ 3: {error.ru}", f"СМЭВ 3: {error.en}", "problem", (ru, en))]
    finally:
        await events.close()
    return [_finding("MM-CHECK-SMEV", "СМЭВ 3 отвечает", "СМЭВ 3 answers")]


def _finding(
    code: str, ru: str, en: str, severity: Severity = "ok", todo: tuple[str, str] = ("", "")
) -> CheckFinding:
    return CheckFinding(
        code=code, severity=severity, system="", kind="", ru=ru, en=en, todo_ru=todo[0], todo_en=todo[1]
    )
