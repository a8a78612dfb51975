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
    query, mark = choice_of(request, "clinic", "older", "whose"), await mark_of(ports, "dead")
    query.pop("state", None)
    chosen = as_request(request, query)
    rows = await ports.run(ListDead(**chosen, limit=A_PAGE))
    chosen.pop("after", None)
    more = rows[-1].pair if len(rows) >= A_PAGE else None
    return screen(
        request, "dead.html", rows=rows, count=await ports.run(CountDead(**chosen)), more=more, mark=mark,
        names=await record_names(request, ports, [row.pair for row in rows[:A_PAGE]]), asked=query,
        kinds=await kinds_of(ports), clinics=await ports.run(ListClinics()),
        hands=await assignments_of(ports),
    )  # fmt: skip


@post("/dead", include_in_schema=False, opt=WORK, status_code=303)
async def dead_act(request: Asked, ports: Ports) -> Redirect:
    """Exactly the deliveries that were marked: tried again, or their side left as it is."""
    form = await request.form()
    ids, drop = [str(id_) for id_ in form.getall("id", [])], form.get("act") == "drop"
    if drop and len(ids) > 1:  # leaves many records aside for good: a second person looks
        bulk = await ports.run(ProposeBulk(act="dead.drop", ids=list(ids)))
        return Redirect(f"/bulk/{bulk.id}", status_code=303)
    if ids:
        await ports.run((DropDead if drop else RetryDead)(ids))
    return Redirect(f"/dead?said={'dropped' if drop else 'retried'}" if ids else "/dead", status_code=303)
