"""The page for listing, retrying and dropping dead letters."""

from __future__ import annotations

from litestar import Response, get, post
from litestar.response import Redirect

from medmost.auth.roles import RECORDS, WORK
from medmost.features.bulk.schemas import ProposeBulk
from medmost.features.common.views import assignments_of, kinds_of, mark_of, record_names
from medmost.features.dead_letters.schemas import CountDead, DropDead, ListDead, RetryDead
from medmost.features.pairs.schemas import ListClinics
from medmost.web.filters import as_request, choice_of
from medmost.web.guards import Asked
from medmost.web.params import A_PAGE, Ports
from medmost.web.rendering import screen


@get("/dead", include_in_schema=False, opt=RECORDS)
async def dead(request: Asked, ports: Ports) -> Response[str]:
    query, change_marker = choice_of(request, "clinic", "older", "whose"), await mark_of(ports, "dead")
    query.pop("state", None)
    filters = as_request(request, query)
    rows = await ports.run(ListDead(**filters, limit=A_PAGE))
    filters.pop("after", None)
    next_cursor = rows[-1].pair if len(rows) >= A_PAGE else None
    return screen(
        request,
        "dead.html",
        rows=rows,
        count=await ports.run(CountDead(**filters)),
        more=next_cursor,
        mark=change_marker,
        names=await record_names(request, ports, [row.pair for row in rows[:A_PAGE]]),
        asked=query,
        kinds=await kinds_of(ports),
        clinics=await ports.run(ListClinics()),
        hands=await assignments_of(ports),
    )


@post("/dead", include_in_schema=False, opt=WORK, status_code=303)
async def dead_act(request: Asked, ports: Ports) -> Redirect:
    """Retry or drop the selected dead letters."""
    form = await request.form()
    ids, drop = [str(id_) for id_ in form.getall("id", [])], form.get("act") == "drop"
    # Dropping several records is permanent, so it needs approval by a second user.
    if drop and len(ids) > 1:
        bulk = await ports.run(ProposeBulk(act="dead.drop", ids=list(ids)))
        return Redirect(f"/bulk/{bulk.id}", status_code=303)
    if ids:
        await ports.run((DropDead if drop else RetryDead)(ids))
    return Redirect(f"/dead?said={'dropped' if drop else 'retried'}" if ids else "/dead", status_code=303)
