"""Taking a record in hand from any list: the mark beside its name changes in its place."""

from __future__ import annotations

from typing import Final

from litestar import Response, post
from litestar.response import Redirect

from medmost.auth.roles import Right
from medmost.domain.errors import MedmostError
from medmost.features.assignments.schemas import LeaveRecord, TakeRecord
from medmost.features.common.views import assignments_of
from medmost.web.guards import Asked
from medmost.web.params import Id, Ports, by_row
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import screen

JUDGE: Final = {"right": Right.JUDGE}


async def _mark(
    request: Asked, ports: ConsolePorts, pair: int, trouble: MedmostError | None = None
) -> Response[str] | Redirect:
    if not by_row(request):
        return Redirect(f"/pairs/{pair}", status_code=303)
    return screen(request, "assignment.html", pair=pair, hands=await assignments_of(ports), trouble=trouble)


@post("/pairs/{pair:int}/take", include_in_schema=False, opt=JUDGE, status_code=200)
async def take(request: Asked, ports: Ports, pair: Id) -> Response[str] | Redirect:
    """Takes a record in hand, also instead of the person whom the page showed."""
    instead_of = str((await request.form()).get("instead_of", ""))
    try:
        await ports.run(TakeRecord(pair=pair, instead_of=instead_of))
    except MedmostError as error:
        return await _mark(request, ports, pair, error)
    return await _mark(request, ports, pair)


@post("/pairs/{pair:int}/leave", include_in_schema=False, opt=JUDGE, status_code=200)
async def leave(request: Asked, ports: Ports, pair: Id) -> Response[str] | Redirect:
    """Lets a record go."""
    await ports.run(LeaveRecord(pair=pair))
    return await _mark(request, ports, pair)
