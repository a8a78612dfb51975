"""Fetch the current values of an audit finding from both systems, because reports store no values."""

from __future__ import annotations

from typing import Any

import msgspec

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH, Side
from medmost.features.audit.schemas import AuditFinding
from medmost.features.common.service import coded_value_labels, field_title
from medmost.features.runs.schemas import FieldValues, ShowFindingValues, ShowRun
from medmost.features.runs.service import show_run
from medmost.systems.http.limits import request_purpose
from medmost.translation import gettext as _


async def show_finding_values(app: App, request: ShowFindingValues) -> list[FieldValues]:
    """Return the current values of the differing fields, or of all fields if a record was missing.

    Raises:
        Fatal: MM-RUN-NONE if the run or the finding does not exist.
    """
    run = await show_run(app, ShowRun(request.what, request.id))
    report = run.report or {}
    findings = (report.get("compared") or report).get("findings") or []
    if not 0 <= request.number < len(findings):
        raise Fatal("MM-RUN-NONE", _("the report contains no such finding"))
    finding = msgspec.convert(findings[request.number], AuditFinding)
    values_by_side = {side: await _fetch_fields(app, finding, side) for side in BOTH}
    fields = finding.fields or [field.name for field in app.context.kind(finding.kind).fields]
    codes = coded_value_labels(app, finding.kind)
    return [
        FieldValues(
            title=field_title(app, finding.kind, name),
            codes=codes.get(name, {}),
            gosuslugi=values_by_side[Side.GOSUSLUGI].get(name),
            emias=values_by_side[Side.EMIAS].get(name),
        )
        for name in fields
        if any(name in values for values in values_by_side.values())
    ]


async def _fetch_fields(app: App, finding: AuditFinding, side: Side) -> dict[str, Any]:
    """Fetch the current fields of a record. Return an empty dict if the system has no such record."""
    ref = finding.refs.get(side.value)
    if not ref:
        return {}
    with request_purpose("interactive"):  # a user is waiting for the response
        observation = await app.systems[side].read(finding.kind, ref)
    reading = app.context.map_observation(observation).reading if observation is not None else None
    return reading.fields if reading is not None else {}
