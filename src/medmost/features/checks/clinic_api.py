"""Checks of an adapted clinic API: unconfirmed guesses and the duration of per-patient polling."""

from __future__ import annotations

import math
import time

from medmost.app import App
from medmost.config.guesses import unconfirmed_error
from medmost.domain.record import Side
from medmost.features.checks.findings import FindingsBuilder
from medmost.features.checks.schemas import CheckFinding
from medmost.features.checks.unnoticed_service import check_unnoticed
from medmost.sync.engine.schedule import FRESHNESS_TARGET_SECONDS
from medmost.sync.inbound.linked_patients import LinkedPatients
from medmost.systems.adapter.kind_router import lists_per_patient
from medmost.systems.adapter.per_patient import cycle_seconds
from medmost.translation import Message
from medmost.translation import gettext as _


async def check_clinic_api(app: App) -> list[CheckFinding]:
    findings = FindingsBuilder(Side.EMIAS)
    if app.context.guesses:
        findings.add("GUESS", "problem", Message.of(unconfirmed_error(app.context.guesses)))
    await _check_cycle(findings, app)
    await check_unnoticed(findings, app)
    return findings.findings


async def _check_cycle(findings: FindingsBuilder, app: App) -> None:
    """Estimate a polling cycle of the per-patient lists from the rate limit and one measured response."""
    system = app.systems[Side.EMIAS]
    kinds = [kind for kind in app.context.mappings if lists_per_patient(system, kind)]
    if not kinds:
        return
    patients = await LinkedPatients(app.context, app.database).count()
    per_minute = app.config.systems.emias.per_minute
    started_at = time.perf_counter()
    response_seconds = 0.0 if (await system.probe()).trouble else time.perf_counter() - started_at
    per_patient = cycle_seconds(len(kinds), per_minute, response_seconds)
    seconds = math.ceil(patients * per_patient)
    message = _(
        "{kinds}: a polling cycle of the per-patient lists takes about {seconds} s ({minutes:.1f} min) for "
        "{patients} linked patients, using half of {per_minute} requests per minute; each 1,000 patients add "
        "{more:.1f} min"
    ).format(
        kinds=", ".join(kinds),
        seconds=seconds,
        minutes=seconds / 60,
        patients=patients,
        per_minute=per_minute,
        more=1000 * per_patient / 60,
    )
    is_slow = seconds + app.config.poll.min > max(FRESHNESS_TARGET_SECONDS, app.config.poll.max)
    findings.add(
        "CYCLE", "warning" if is_slow else "ok", message, fields={"patients": patients, "seconds": seconds}
    )
