"""The page for listing, retrying and dropping dead letters."""

from __future__ import annotations

from litestar import Response, get, post
from litestar.response import Redirect

from medmost.auth.roles import RECORDS, WORK
from medmost.features.bulk.schemas import ProposeBulk
from medmost.features.common.views import assignments_of, fingerprint_of, kinds_of, record_names
from medmost.features.dead_letters.schemas import CountDead, DropDead, ListDead, RetryDead
from medmost.features.pairs.schemas import ListClinics
from medmost.web.filters import parse_filters, to_operation_fields
from medmost.web.guards import WebRequest
from medmost.web.params import LIST_PAGE_SIZE, Ports
from medmost.web.rendering import render_screen


@get("/dead", include_in_schema=False, opt=RECORDS)
async def dead(request: WebRequest, ports: Ports) -> Response[str]:
    query = parse_filters(request, "clinic", "older", "whose")
    fingerprint = await fingerprint_of(ports, "dead")
    query.pop("state", None)
    filters = to_operation_fields(request, query)
    rows = await ports.run(ListDead(**filters, limit=LIST_PAGE_SIZE))
    filters.pop("after", None)
    next_cursor = rows[-1].pair if len(rows) >= LIST_PAGE_SIZE else None
    return render_screen(
        request,
        "dead_letters.html",
        rows=rows,
        count=await ports.run(CountDead(**filters)),
        next_cursor=next_cursor,
        fingerprint=fingerprint,
        record_names=await record_names(request, ports, [row.pair for row in rows[:LIST_PAGE_SIZE]]),
        filters=query,
        kinds=await kinds_of(ports),
        clinics=await ports.run(ListClinics()),
        assignments=await assignments_of(ports),
    )


@post("/dead", include_in_schema=False, opt=WORK, status_code=303)
async def dead_letter_action(request: WebRequest, ports: Ports) -> Redirect:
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
