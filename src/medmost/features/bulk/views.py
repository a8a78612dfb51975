"""One act on many records: proposed by one person, looked through, carried out by another."""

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
    """Fixes what an act would touch: the marked records, or all that the list's filter shows.

    Nothing happens yet.
    """
    form = await request.form()
    if form.get("scope") != "all" and not form.getall("id", []):
        return Redirect("/bulk?said=bulk_none", status_code=303)
    answer, act = str(form.get("answer", "")), str(form.get("act", ""))
    filters = {name: str(form.get(name, "")) for name in ("kind", "field", "clinic", "older", "whose")}
    wish = ProposeBulk(
        act=cast(Any, act), reason=str(form.get("reason", "")), **as_request(request, allowed(filters))
    )
    wish.take, wish.leave = cast(Any, answer) if answer in tuple(Side) else None, answer == "leave"
    ids = [str(id_) for id_ in form.getall("id", [])]
    wish.ids = (
        list(ids) if act.startswith("dead.") else [int(id_) for id_ in ids if id_.isascii() and id_.isdigit()]
    )
    return Redirect(f"/bulk/{(await ports.run(wish)).id}", status_code=303)


@get("/bulk/{id_:int}", include_in_schema=False, opt=RECORDS)
async def proposal(request: Asked, ports: Ports, id_: Id) -> Response[str]:
    """What would be touched, line by line; how and why only for those who may see values."""
    values, lang = asker(request).may(Right.VALUES), page_language(request)
    bulk = await ports.run(ShowBulk(id_, list_query(request).get("after"), values))
    return screen(
        request, "proposal.html", one=bulk, undo=bulk_undo_offer(bulk),
        names=await record_names(request, ports, [line["pair"] for line in bulk.lines]),
        how=bulk.how if values else {}, values=values,
        fields=[beside(line, lang) for line in bulk.lines] if bulk.act == "conflicts.resolve" else [],
    )  # fmt: skip


@post(
    "/bulk/{id_:int}/approve",
    include_in_schema=False,
    opt={"right": Right.BULK, "grave": True},
    status_code=303,
)
async def approve(ports: Ports, id_: Id) -> Redirect:
    approval = ApproveBulk(id_, undo=True)
    partly = approval.exit_code(await ports.run(approval))
    return Redirect(f"/bulk/{id_}?said={'bulk_partly' if partly else 'bulk_done'}", status_code=303)


@post("/bulk/{id_:int}/undo", include_in_schema=False, opt=WORK, status_code=303)
async def undo(ports: Ports, id_: Id) -> Redirect:
    """Takes back together what was decided together."""
    wish = UndoBulk(id_)
    partly = wish.exit_code(await ports.run(wish))
    return Redirect(f"/bulk/{id_}?said={'bulk_partly' if partly else 'bulk_undone'}", status_code=303)


@post("/bulk/{id_:int}/withdraw", include_in_schema=False, opt=WORK, status_code=303)
async def withdraw(ports: Ports, id_: Id) -> Redirect:
    await ports.run(WithdrawBulk(id_))
    return Redirect("/bulk?said=bulk_withdrawn", status_code=303)
