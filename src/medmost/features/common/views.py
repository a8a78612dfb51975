"""Helpers for console views: record labels, change detection and the pause form.

A list identifies a record by patient and subject if the user may see field values, and by its masked key
otherwise.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from medmost.auth.roles import Right
from medmost.features.daily_work.status.schemas import ShowMark
from medmost.features.reconciliation.audit.schemas import ListFindings
from medmost.features.records.pairs.schemas import NamePairs
from medmost.features.rollout.stages.schemas import SetPause, ShowStages
from medmost.i18n.formatting import record_label
from medmost.web.confirmations import said
from medmost.web.filters import MAX_DIGITS, filter_query
from medmost.web.guards import WebRequest, optional_user, page_language
from medmost.web.ports import ConsolePorts


async def record_names(request: WebRequest, ports: ConsolePorts, pairs: Iterable[int]) -> dict[int, str]:
    """Return a label for each pair ID, such as «Владимова М. А. · хирург, 20.08.2026 16:15».

    The result is empty if the current user may not see field values.
    """
    user = optional_user(request)
    ids = sorted(set(pairs))
    lang = page_language(request)
    if user is None or not user.may(Right.VALUES) or not ids:
        return {}
    names = await ports.run(NamePairs(ids))
    return {name.pair: record_label(name.person, name.about, lang) for name in names}


async def findings_context(
    request: WebRequest, ports: ConsolePorts, chosen: ListFindings, back: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the variables of `open_findings.html`. `back` names the task, record or run to return to."""
    rows = await ports.run(chosen)
    return {
        "open_findings": rows,
        "finding_names": await record_names(request, ports, [row.pair for row in rows if row.pair]),
        "repair_query": filter_query(back),
    }


async def fingerprint_of(ports: ConsolePorts, of: str, pair: int | str = "") -> str:
    """Return the current fingerprint of a list (conflicts, waiting or dead) or of a single record."""
    return await ports.run(ShowMark(of, pair))


async def kinds_of(ports: ConsolePorts) -> list[str]:
    """Return the names of all kinds."""
    stages = await ports.run(ShowStages())
    return list(stages)


async def apply_pause_form(request: WebRequest, ports: ConsolePorts, of: str | None) -> str:
    """Pause or resume a kind or a system as the submitted form specifies. Return the `said` parameter."""
    form = await request.form()
    paused = form.get("act") == "pause"
    minutes = str(form.get("minutes", ""))
    pause = SetPause(paused=paused, kind=of, reason=str(form.get("reason", "")), only_extends=True)
    if paused and minutes.strip():
        is_valid = minutes.isascii() and minutes.isdigit() and len(minutes) < MAX_DIGITS
        # The service rejects 0, so invalid input cannot start a longer pause than the user intended.
        pause.minutes = int(minutes) if is_valid else 0
    await ports.run(pause)
    return said(pause, "paused" if paused else "resumed")
