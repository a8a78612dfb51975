"""Console pages for rollout stages, promotion criteria and pauses."""

from typing import Any

from litestar import Response, get, post
from litestar.params import FromPath
from litestar.response import Redirect

from medmost.auth.roles import SETTINGS, STATE, WORK
from medmost.domain.errors import Fatal, MedmostError
from medmost.domain.rollout.stages import Stage, stages_of
from medmost.features.common.views import apply_pause_form, kinds_of
from medmost.features.reconciliation.runs.schemas import StartRun
from medmost.features.rollout.double_entry.schemas import CountEntries
from medmost.features.rollout.double_entry.views import DAYS
from medmost.features.rollout.stages.schemas import (
    ApproveStage,
    CancelTrial,
    RestartTrial,
    SetPause,
    SetStage,
    ShowGates,
    ShowStages,
    StageRequest,
)
from medmost.operations.base import WriteOperation
from medmost.operations.effects import combined
from medmost.translation import gettext as _
from medmost.web.confirmations import said
from medmost.web.guards import WebRequest
from medmost.web.params import Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen


@get("/gates/{kind:str}", include_in_schema=False, opt=STATE)
async def gate(request: WebRequest, ports: Ports, kind: FromPath[str]) -> Response[str]:
    """Show each criterion's threshold and current value, and the errors of medmost and users by day."""
    (gate,) = await ports.run(ShowGates(kind))
    days, fields = [await ports.run(CountEntries(kind, [grouping], DAYS)) for grouping in ("day", "field")]
    return render_screen(
        request,
        "gate.html",
        kind=kind,
        gate=gate,
        counts_by_day=days,
        counts_by_field=fields,
        audit_effect=await ports.effect(StartRun("audit", kind)),
    )


@post("/stages/{kind:str}/approve", include_in_schema=False, opt=SETTINGS, status_code=200)
async def approve(request: WebRequest, ports: Ports, kind: FromPath[str]) -> Response[str] | Redirect:
    """Approve a stage that another user proposed."""
    return await _change(request, ports, ApproveStage(kind))


async def _render_stages(
    request: WebRequest, ports: ConsolePorts, error: MedmostError | None = None
) -> Response[str]:
    """Render the page. The effects are read first, so that none is newer than the displayed state."""
    names = await kinds_of(ports)
    requests: dict[tuple[str, str], WriteOperation[Any]] = {("all", "resume"): SetPause(paused=False)}
    for name in names:
        requests |= {(name, stage): SetStage(name, stage) for stage in stages_of(name)}
        requests[name, "approve"] = ApproveStage(name)
        requests[name, "cancel"] = CancelTrial(name)
        requests[name, "restart"] = RestartTrial(name)
        requests[name, "resume"] = SetPause(paused=False, kind=name)
    effects = dict(zip(requests, await ports.effects(list(requests.values())), strict=True))
    options = {
        name: {stage: effect for stage in stages_of(name) if (effect := effects[name, stage])}
        for name in names
    }
    approvals = {name: effect for name in names if (effect := effects[name, "approve"])}
    return render_screen(
        request,
        "stages.html",
        kinds=await ports.run(ShowStages()),
        effects=effects,
        options=options,
        all_options=[effect for of_kind in options.values() for effect in of_kind.values()],
        possible=[stage for stage in Stage if any(stage in of_kind for of_kind in options.values())],
        approvable=list(approvals),
        approve_all=combined(list(approvals.values())),
        error=error,
    )


@get("/stages", include_in_schema=False, opt=STATE)
async def stages(request: WebRequest, ports: Ports) -> Response[str]:
    return await _render_stages(request, ports)


@post("/stages/{kind:str}", include_in_schema=False, opt=SETTINGS, status_code=200)
async def stage(request: WebRequest, ports: Ports, kind: FromPath[str]) -> Response[str] | Redirect:
    """Change or propose a kind's stage."""
    form = await request.form()
    return await _change(request, ports, SetStage(kind=kind, stage=str(form.get("stage", ""))))


@post("/stages", include_in_schema=False, opt=SETTINGS, status_code=200)
async def several_stages(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """Change or propose the stage of the selected kinds."""
    form = await request.form()
    kinds = ",".join(map(str, form.getall("kind", [])))
    if not kinds:
        return await _render_stages(request, ports, Fatal("MM-CLI-KIND", _("select at least one data type")))
    return await _change(request, ports, SetStage(kind=kinds, stage=str(form.get("stage", ""))))


@post("/stages/{kind:str}/cancel", include_in_schema=False, opt=SETTINGS, status_code=200)
async def cancel_trial(request: WebRequest, ports: Ports, kind: FromPath[str]) -> Response[str] | Redirect:
    """Propose to cancel a kind's trial."""
    return await _change(request, ports, CancelTrial(kind))


@post("/stages/{kind:str}/restart", include_in_schema=False, opt=SETTINGS, status_code=200)
async def restart_trial(request: WebRequest, ports: Ports, kind: FromPath[str]) -> Response[str] | Redirect:
    """Start a kind's trial again."""
    return await _change(request, ports, RestartTrial(kind), "trial_restarted")


async def _change(
    request: WebRequest, ports: ConsolePorts, operation: StageRequest, wording: str = "stage"
) -> Response[str] | Redirect:
    """Run a stage change. If it is rejected, show the page again with the error."""
    before = await ports.run(ShowStages())
    try:
        result = await ports.run(operation)
    except MedmostError as error:
        return await _render_stages(request, ports, error)
    if "proposed" in result:
        wording = "proposed"
    elif isinstance(operation, SetStage) and all(
        state.stage == result.get(kind, state.stage) for kind, state in before.items()
    ):
        wording = "bulk_withdrawn"
    return Redirect(f"/stages?said={said(operation, wording)}", status_code=303)


@post("/stages/{kind:str}/pause", include_in_schema=False, opt=WORK, status_code=303)
async def pause(request: WebRequest, ports: Ports, kind: FromPath[str]) -> Redirect:
    """Pause or resume deliveries for a kind. The name `all` selects every kind."""
    message_key = await apply_pause_form(request, ports, None if kind == "all" else kind)
    return Redirect(f"/stages?said={message_key}", status_code=303)
