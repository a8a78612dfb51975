"""Checks of an adapted clinic API: unconfirmed guesses, totals and the duration of per-patient polling."""

import math
from collections.abc import AsyncIterator
from contextlib import suppress
from datetime import UTC, datetime

from medmost.app import App
from medmost.config.guesses import unconfirmed_error
from medmost.config.system_files import systems_of
from medmost.domain.errors import MedmostError
from medmost.domain.record import Side
from medmost.features.common.search_filters import unknown_placeholder_message, unknown_placeholders
from medmost.features.setup.checks.findings import FindingsBuilder
from medmost.features.setup.checks.quick_reads import check_quick_reads
from medmost.features.setup.checks.schemas import CheckFinding
from medmost.features.setup.checks.unnoticed_service import check_unnoticed, response_seconds
from medmost.i18n.names import kind_label
from medmost.sync.engine.schedule import FRESHNESS_TARGET_SECONDS
from medmost.sync.inbound.linked_patients import LinkedPatients
from medmost.systems.adapter.kind_router import lists_per_patient
from medmost.systems.adapter.per_patient import cycle_seconds
from medmost.systems.contract import Page
from medmost.systems.http.limits import request_purpose
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

MAX_PAGES = 5
"""The number of pages of recent changes that are read to check a total."""


async def check_clinic_api(app: App) -> list[CheckFinding]:
    findings = FindingsBuilder(Side.EMIAS)
    if app.context.guesses:
        findings.add("GUESS", "problem", Message.of(unconfirmed_error(app.context.guesses)))
    await _check_cycle(findings, app)
    await check_quick_reads(findings, app)
    await _check_totals(findings, app)
    _check_searches(findings, app)
    await check_unnoticed(findings, app)
    return findings.findings


async def _check_totals(findings: FindingsBuilder, app: App) -> None:
    """Report the lists whose total does not match their rows."""
    file = systems_of(app.config)[Side.EMIAS]
    system = app.systems[Side.EMIAS]
    for kind in app.context.mappings if not (file.fhir or file.python) else ():
        definition = file.for_kind(kind)
        if definition.lists_per_patient or not definition.list.pages.total_paths:
            continue
        # A declared total is in doubt for a list of changes, and any other for the full list.
        is_declared = definition.list.pages.total is not None
        now = datetime.fromtimestamp(app.context.clock.now(), UTC)
        pages = system.changes(kind, system.position_at(now) if is_declared else None)
        if warning := await _first_warning(pages, MAX_PAGES if is_declared else 1):
            message = verbatim("{kind}: {reason}").format(kind=kind_label(kind), reason=warning)
            findings.add("TOTAL", "warning", message, kind=kind)


async def _first_warning(pages: AsyncIterator[Page], max_pages: int) -> Message | None:
    with request_purpose("audit"), suppress(MedmostError):  # the sample of records reports a failing list
        for __ in range(max_pages):
            page = await anext(pages, None)
            if page is None:
                break
            if page.warning is not None:
                return page.warning
    return None


def _check_searches(findings: FindingsBuilder, app: App) -> None:
    for kind, mapping in app.context.mappings.items():
        if names := unknown_placeholders(app.verification.definitions[kind], mapping, Side.EMIAS):
            findings.add("SEARCH", "warning", unknown_placeholder_message(names), kind=kind)


async def _check_cycle(findings: FindingsBuilder, app: App) -> None:
    """Estimate a polling cycle of the per-patient lists from the rate limit and one measured response."""
    system = app.systems[Side.EMIAS]
    kinds = [kind for kind in app.context.mappings if lists_per_patient(system, kind)]
    if not kinds:
        return
    patients = await LinkedPatients(app.context, app.database).count()
    per_minute = app.config.systems.emias.per_minute
    per_patient = cycle_seconds(len(kinds), per_minute, await response_seconds(app))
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
