"""The form targets that reserve and free a record."""

from __future__ import annotations

from litestar import post
from litestar.response import Redirect

from medmost.auth.roles import JUDGE
from medmost.features.records.assignments.schemas import LeaveRecord, TakeRecord
from medmost.web.guards import WebRequest
from medmost.web.params import Id, Ports


@post("/pairs/{pair:int}/take", include_in_schema=False, opt=JUDGE, status_code=303)
async def assign(request: WebRequest, ports: Ports, pair: Id) -> Redirect:
    await ports.run(TakeRecord(pair=pair, instead_of=str((await request.form()).get("instead_of", ""))))
    return Redirect(f"/pairs/{pair}", status_code=303)


@post("/pairs/{pair:int}/leave", include_in_schema=False, opt=JUDGE, status_code=303)
async def unassign(ports: Ports, pair: Id) -> Redirect:
    await ports.run(LeaveRecord(pair=pair))
    return Redirect(f"/pairs/{pair}", status_code=303)
