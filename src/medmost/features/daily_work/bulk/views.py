"""Pages for proposing, previewing, approving, withdrawing and undoing bulk actions."""

from typing import Any, Final, cast

from litestar import Response, get, post
from litestar.response import Redirect

from medmost.auth.roles import RECORDS, WORK, Right
from medmost.domain.record import Side
from medmost.features.common.views import record_names
from medmost.features.daily_work.bulk.schemas import (
    MAX_RECORDS,
    ApproveBulk,
    ListBulks,
    ProposeBulk,
    ShowBulk,
    UndoBulk,
    WithdrawBulk,
)
from medmost.features.daily_work.tasks.schemas import ShowTask
from medmost.features.records.conflicts.views import bulk_undo_offer, conflict_context
from medmost.i18n.labels import Choices, Label
from medmost.web.confirmations import said, skipped_suffix
from medmost.web.filters import filter_query, list_query, to_operation_fields, valid_filters
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import Id, Ports, current_user
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

BULK_ACTION_LABELS: Final = Choices(
    {
        "brakes.release": Label("Allow deletions after a safety stop"),
        "conflicts.resolve": Label("Resolve conflicts"),
        "conflicts.undo": Label("Undo a decision on conflicts"),
        "dead.drop": Label("Discard failed deliveries"),
        "dead.retry": Label("Retry failed deliveries"),
        "pairs.release": Label("Recheck held records"),
    }
)

BULK_STATE_LABELS: Final = Choices(
    {
        "done": Label("done"),
        "proposed": Label("awaiting approval"),
        "withdrawn": Label("withdrawn"),
    }
)

_CHANGED: Final = Label("changed after the proposal")
SKIP_LABELS: Final = Choices(
    {
        "MM-ACTION-STALE": _CHANGED,
        "MM-CONFLICT-STALE": _CHANGED,
        "MM-CONFLICT-GONE": Label("the conflict was closed in another way"),
        "MM-CONFLICT-OVER": Label("the decision can no longer be undone"),
        "MM-BULK-HELD": Label("checked, but still held"),
        "MM-CLI-NOTHELD": Label("nothing to check again"),
        "MM-CLI-TWINS": Label("a system still has duplicate records"),
        "MM-CLI-DEAD": Label("no longer a failed delivery"),
        "MM-CLI-BRAKE": Label("no longer held by the safety stop"),
        "MM-RECORD-TAKEN": Label("assigned to another user"),
    }
)
"""The reasons why an item is skipped. Other errors are displayed only with their codes."""


@get("/bulk", include_in_schema=False, opt=RECORDS)
async def proposals(request: WebRequest, ports: Ports) -> Response[str]:
    rows = await ports.run(ListBulks())
    return render_screen(
        request,
        "bulk.html",
        proposals=rows,
        bulk_action_labels=BULK_ACTION_LABELS,
        bulk_state_labels=BULK_STATE_LABELS,
    )


@post("/bulk", include_in_schema=False, opt=WORK, status_code=303)
async def propose(request: WebRequest, ports: Ports) -> Redirect:
    """Create a proposal for the selected records, or for all records that match the list filter.

    The action is not executed until the proposal is approved.
    """
    form = await request.form()
    if form.get("scope") != "all" and not form.getall("id", []):
        return Redirect("/bulk?said=bulk_none", status_code=303)
    choice = str(form.get("answer", ""))
    action = str(form.get("act", ""))
    filters = {name: str(form.get(name, "")) for name in ("kind", "field", "clinic", "older", "whose")}
    operation = ProposeBulk(
        act=cast(Any, action),
        reason=str(form.get("reason", "")),
        **to_operation_fields(request, valid_filters(filters)),
    )
    operation.take = cast(Any, choice) if choice in tuple(Side) else None
    operation.leave = choice == "leave"
    ids = [] if form.get("scope") == "all" else [str(id_) for id_ in form.getall("id", [])]
    operation.ids = (
        list(ids)
        if action.startswith("dead.")
        else [int(id_) for id_ in ids if id_.isascii() and id_.isdigit()]
    )
    if form.get("scope") == "all" and (task := str(form.get("task", ""))):
        operation.ids = await _pairs_of_task(ports, task, operation.clinic)
        if not operation.ids:
            return Redirect("/bulk?said=bulk_none", status_code=303)
    bulk = await ports.run(operation)
    return Redirect(f"/bulk/{bulk.id}{filter_query({'said': said(operation, '')})}", status_code=303)


async def _pairs_of_task(ports: ConsolePorts, task: str, clinic: str | None) -> list[int | str]:
    """Return as many of a task's records as one proposal can contain."""
    ids: list[int | str] = []
    after = None
    while len(ids) < MAX_RECORDS:
        details = await ports.run(ShowTask(task, clinic, after, limit=1000, by_urgency=True))
        ids += [record.pair for record in details.records]
        if (after := details.more) is None:
            break
    return ids[:MAX_RECORDS]


@get("/bulk/{id_:int}", include_in_schema=False, opt=RECORDS)
async def proposal(request: WebRequest, ports: Ports, id_: Id) -> Response[str]:
    """Display the affected records.

    The decision and its reason are hidden unless the user may view values.
    """
    show_values = current_user(request).may(Right.VALUES)
    lang = page_language(request)
    bulk = await ports.run(ShowBulk(id_, list_query(request).get("after"), show_values))
    return render_screen(
        request,
        "proposal.html",
        proposal=bulk,
        undo_offer=bulk_undo_offer(bulk),
        approval=await ports.effect(ApproveBulk(id_)),
        undoing=None if bulk.undo_until else await ports.effect(UndoBulk(id_)),
        record_names=await record_names(request, ports, [line["pair"] for line in bulk.lines]),
        decision=bulk.how if show_values else {},
        show_values=show_values,
        conflicts=[conflict_context(line, lang) for line in bulk.lines]
        if bulk.act.startswith("conflicts.")
        else [],
        skip_codes={str(item.id): item.code for item in bulk.result.skipped} if bulk.result else {},
        skip_labels=SKIP_LABELS,
        bulk_action_labels=BULK_ACTION_LABELS,
        bulk_state_labels=BULK_STATE_LABELS,
    )


@post(
    "/bulk/{id_:int}/approve",
    include_in_schema=False,
    opt={"right": Right.BULK, "sensitive": True},
    status_code=303,
)
async def approve(ports: Ports, id_: Id) -> Redirect:
    approval = ApproveBulk(id_, undo=True)
    has_skipped = approval.exit_code(await ports.run(approval))
    wording = "bulk_partly" + skipped_suffix(approval) if has_skipped else said(approval, "bulk_done")
    return Redirect(f"/bulk/{id_}?said={wording}", status_code=303)


@post("/bulk/{id_:int}/undo", include_in_schema=False, opt=WORK, status_code=303)
async def undo(ports: Ports, id_: Id) -> Redirect:
    """Undo all decisions of a bulk action."""
    operation = UndoBulk(id_)
    bulk = await ports.run(operation)
    wording = said(operation, "bulk_undone" if bulk.id == id_ else "bulk_proposed")
    return Redirect(
        f"/bulk/{bulk.id}?said={'bulk_partly' if operation.exit_code(bulk) else wording}", status_code=303
    )


@post("/bulk/{id_:int}/withdraw", include_in_schema=False, opt=WORK, status_code=303)
async def withdraw(ports: Ports, id_: Id) -> Redirect:
    await ports.run(WithdrawBulk(id_))
    return Redirect("/bulk?said=bulk_withdrawn", status_code=303)
