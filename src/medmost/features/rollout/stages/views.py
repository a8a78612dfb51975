"""Console pages for rollout stages, promotion criteria and pauses."""

from __future__ import annotations

from litestar import Response, get, post
from litestar.params import FromPath
from litestar.response import Redirect

from medmost.auth.roles import SETTINGS, STATE, WORK
from medmost.domain.errors import Fatal, MedmostError
from medmost.domain.rollout.stages import Stage
from medmost.features.common.views import apply_pause_form
from medmost.features.rollout.double_entry.schemas import CountEntries
from medmost.features.rollout.double_entry.views import DAYS
from medmost.features.rollout.stages.schemas import ApproveStage, CancelTrial, SetStage, ShowGates, ShowStages
from medmost.translation import gettext as _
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
        request, "gate.html", kind=kind, gate=gate, counts_by_day=days, counts_by_field=fields
    )


@post("/stages/{kind:str}/approve", include_in_schema=False, opt=SETTINGS, status_code=303)
async def approve(ports: Ports, kind: FromPath[str]) -> Redirect:
    """Approve a stage that another user proposed."""
    await ports.run(ApproveStage(kind))
    return Redirect("/stages?said=stage", status_code=303)


async def _render_stages(
    request: WebRequest, ports: ConsolePorts, error: MedmostError | None = None
) -> Response[str]:
    kinds = await ports.run(ShowStages(possible=True))
    possible = [stage for stage in Stage if any(stage in (kind.possible or ()) for kind in kinds.values())]
    return render_screen(request, "stages.html", kinds=kinds, possible=possible, error=error)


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


async def _change(
    request: WebRequest, ports: ConsolePorts, operation: SetStage | CancelTrial
) -> Response[str] | Redirect:
    """Run a stage change. If it is rejected, show the page again with the error."""
    try:
        result = await ports.run(operation)
    except MedmostError as error:
        return await _render_stages(request, ports, error)
    return Redirect(f"/stages?said={'proposed' if result.get('proposed') else 'stage'}", status_code=303)


@post("/stages/{kind:str}/pause", include_in_schema=False, opt=WORK, status_code=303)
async def pause(request: WebRequest, ports: Ports, kind: FromPath[str]) -> Redirect:
    """Pause or resume deliveries for a kind. The name `all` selects every kind."""
    message_key = await apply_pause_form(request, ports, None if kind == "all" else kind)
    return Redirect(f"/stages?said={message_key}", status_code=303)
