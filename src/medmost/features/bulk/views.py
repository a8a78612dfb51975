"""Pages for proposing, previewing, approving, withdrawing and undoing bulk actions."""

from __future__ import annotations

from typing import Any, cast

from litestar import Response, get, post
from litestar.response import Redirect

from medmost.auth.roles import RECORDS, WORK, Right
from medmost.domain.record import Side
from medmost.features.bulk.schemas import (
    ApproveBulk,
    ListBulks,
    ProposeBulk,
    ShowBulk,
    UndoBulk,
    WithdrawBulk,
)
from medmost.features.common.views import record_names
from medmost.features.conflicts.views import beside, bulk_undo_offer
from medmost.web.filters import allowed, as_request, list_query
from medmost.web.guards import Asked, page_language
from medmost.web.params import Id, Ports, asker
from medmost.web.rendering import screen


@get("/bulk", include_in_schema=False, opt=RECORDS)
async def proposals(request: Asked, ports: Ports) -> Response[str]:
    rows = await ports.run(ListBulks())
    return screen(request, "bulk.html", rows=rows)


@post("/bulk", include_in_schema=False, opt=WORK, status_code=303)
async def propose(request: Asked, ports: Ports) -> Redirect:
    """Create a proposal for the selected records, or for all records that match the list filter.

    The action is not executed until the proposal is approved.
    """
    form = await request.form()
    if form.get("scope") != "all" and not form.getall("id", []):
        return Redirect("/bulk?said=bulk_none", status_code=303)
    choice, action = str(form.get("answer", "")), str(form.get("act", ""))
    filters = {name: str(form.get(name, "")) for name in ("kind", "field", "clinic", "older", "whose")}
    operation = ProposeBulk(
        act=cast(Any, action), reason=str(form.get("reason", "")), **as_request(request, allowed(filters))
    )
    operation.take, operation.leave = cast(Any, choice) if choice in tuple(Side) else None, choice == "leave"
    ids = [str(id_) for id_ in form.getall("id", [])]
    operation.ids = (
        list(ids)
        if action.startswith("dead.")
        else [int(id_) for id_ in ids if id_.isascii() and id_.isdigit()]
    )
    return Redirect(f"/bulk/{(await ports.run(operation)).id}", status_code=303)


@get("/bulk/{id_:int}", include_in_schema=False, opt=RECORDS)
async def proposal(request: Asked, ports: Ports, id_: Id) -> Response[str]:
    """Display the affected records.

    The decision and its reason are hidden unless the user may view values.
    """
    values, lang = asker(request).may(Right.VALUES), page_language(request)
    bulk = await ports.run(ShowBulk(id_, list_query(request).get("after"), values))
    return screen(
        request,
        "proposal.html",
        one=bulk,
        undo=bulk_undo_offer(bulk),
        names=await record_names(request, ports, [line["pair"] for line in bulk.lines]),
        how=bulk.how if values else {},
        values=values,
        fields=[beside(line, lang) for line in bulk.lines] if bulk.act == "conflicts.resolve" else [],
    )


@post(
    "/bulk/{id_:int}/approve",
    include_in_schema=False,
    opt={"right": Right.BULK, "grave": True},
    status_code=303,
)
async def approve(ports: Ports, id_: Id) -> Redirect:
    approval = ApproveBulk(id_, undo=True)
    has_skipped = approval.exit_code(await ports.run(approval))
    return Redirect(f"/bulk/{id_}?said={'bulk_partly' if has_skipped else 'bulk_done'}", status_code=303)


@post("/bulk/{id_:int}/undo", include_in_schema=False, opt=WORK, status_code=303)
async def undo(ports: Ports, id_: Id) -> Redirect:
    """Undo all decisions of a bulk action."""
    operation = UndoBulk(id_)
    has_skipped = operation.exit_code(await ports.run(operation))
    return Redirect(f"/bulk/{id_}?said={'bulk_partly' if has_skipped else 'bulk_undone'}", status_code=303)


@post("/bulk/{id_:int}/withdraw", include_in_schema=False, opt=WORK, status_code=303)
async def withdraw(ports: Ports, id_: Id) -> Redirect:
    await ports.run(WithdrawBulk(id_))
    return Redirect("/bulk?said=bulk_withdrawn", status_code=303)
