"""Handlers that assign and unassign a record from any list, and update its assignment badge in place."""

from __future__ import annotations

from typing import Final

from litestar import Response, post
from litestar.response import Redirect

from medmost.auth.roles import Right
from medmost.domain.errors import MedmostError
from medmost.features.assignments.schemas import LeaveRecord, TakeRecord
from medmost.features.common.views import assignments_of
from medmost.web.guards import WebRequest
from medmost.web.params import Id, Ports, is_htmx_request
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

JUDGE: Final = {"right": Right.JUDGE}


async def _render_badge(
    request: WebRequest, ports: ConsolePorts, pair: int, error: MedmostError | None = None
) -> Response[str] | Redirect:
    if not is_htmx_request(request):
        return Redirect(f"/pairs/{pair}", status_code=303)
    return render_screen(
        request, "assignment.html", pair=pair, assignments=await assignments_of(ports), error=error
    )


@post("/pairs/{pair:int}/take", include_in_schema=False, opt=JUDGE, status_code=200)
async def assign(request: WebRequest, ports: Ports, pair: Id) -> Response[str] | Redirect:
    """Assign a record to the current user, replacing the assignee that the page displayed, if any."""
    instead_of = str((await request.form()).get("instead_of", ""))
    try:
        await ports.run(TakeRecord(pair=pair, instead_of=instead_of))
    except MedmostError as error:
        return await _render_badge(request, ports, pair, error)
    return await _render_badge(request, ports, pair)


@post("/pairs/{pair:int}/leave", include_in_schema=False, opt=JUDGE, status_code=200)
async def unassign(request: WebRequest, ports: Ports, pair: Id) -> Response[str] | Redirect:
    """Unassign a record from the current user."""
    await ports.run(LeaveRecord(pair=pair))
    return await _render_badge(request, ports, pair)
