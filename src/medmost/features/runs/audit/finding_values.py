"""Reads both values of a difference that an audit has found: its report keeps none."""

from __future__ import annotations

from typing import Any

import msgspec

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH, Side
from medmost.features.common.service import code_words, field_title
from medmost.features.runs.audit.schemas import Finding
from medmost.features.runs.schemas import FieldValues, ShowFindingValues, ShowRun
from medmost.features.runs.service import show_run
from medmost.systems.http.limits import calling_for


async def show_finding_values(app: App, request: ShowFindingValues) -> list[FieldValues]:
    """Returns what both systems show now in the fields that differed, or in all where one lacked the record.

    Raises:
        Fatal MM-RUN-NONE: there is no such run, or no such difference in its report.
    """
    run = await show_run(app, ShowRun(request.what, request.id))
    report = run.report or {}
    findings = (report.get("compared") or report).get("findings") or []
    if not 0 <= request.number < len(findings):
        ru, en = "Такого расхождения в отчёте нет", "the report has no such difference"
        raise Fatal("MM-RUN-NONE", ru, en)
    finding = msgspec.convert(findings[request.number], Finding)
    shown = {side: await _read(app, finding, side) for side in BOTH}
    fields = finding.fields or [field.name for field in app.context.kind(finding.kind).fields]
    codes = code_words(app, finding.kind)
    return [
        FieldValues(
            title=field_title(app, finding.kind, name), codes=codes.get(name, {}),
            gosuslugi=shown[Side.GOSUSLUGI].get(name), emias=shown[Side.EMIAS].get(name),
        )
        for name in fields
        if any(name in values for values in shown.values())
    ]  # fmt: skip


async def _read(app: App, finding: Finding, side: Side) -> dict[str, Any]:
    """Returns the fields of a record as its system shows it now; nothing where it has none."""
    ref = finding.refs.get(side.value)
    if not ref:
        return {}
    with calling_for("interactive"):  # a person waits
        shown = await app.systems[side].read(finding.kind, ref)
    reading = app.context.map_observation(shown).reading if shown is not None else None
    return reading.fields if reading is not None else {}
