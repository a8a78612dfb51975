"""The page of a conflict, its row in a task and their forms."""

import time
from collections.abc import Callable
from math import ceil
from typing import Any, Final

from litestar import Response, get, post
from litestar.response import Redirect
from msgspec import to_builtins

from medmost.auth.roles import RECORDS, WORK, Right
from medmost.domain.errors import Fatal, MedmostError
from medmost.domain.record import Side
from medmost.features.common.views import record_names
from medmost.features.daily_work.bulk.schemas import Bulk, ShowBulk
from medmost.features.records.assignments.schemas import ListAssignments
from medmost.features.records.conflicts.decision_effects import (
    deletion_by,
    effect_of_decision,
    effect_of_stopping,
)
from medmost.features.records.conflicts.schemas import (
    Conflict,
    ListConflictPage,
    ResolveAlike,
    ResolveConflict,
    RestoreValue,
    ShowConflict,
    UndoDecision,
)
from medmost.features.records.pairs.schemas import Card, ShowCard
from medmost.i18n.formatting import DiffFragment, compared, format_value
from medmost.i18n.names import Lang
from medmost.translation import gettext as _
from medmost.web.confirmations import said
from medmost.web.filters import (
    MAX_DIGITS,
    TASK_FILTERS,
    filter_query,
    list_address,
    parse_filters,
    task_address,
    to_operation_fields,
)
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import Id, Ports, current_user, is_htmx_request
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

STATES: Final = ("open", "resolved", "decided", "void")

MAX_CHOICES: Final = 200
"""The maximum size of a dictionary that a form offers as a list of choices."""

ROW_POLL_SECONDS: Final = 30.0
"""The number of seconds after a decision during which its list row polls for the result."""

SIDES: Final = (("gosuslugi", "emias"), ("emias", "gosuslugi"))


def conflict_context(row: dict[str, Any], lang: Lang) -> dict[str, Any]:
    """Return the template context for a conflict.

    If values are included, they are split into segments, with the differences highlighted.
    `just_closed` is true only for a closed conflict whose row replaces an open one in the list.
    """
    if "codes" in row:
        texts = {side: format_value(row[side], row["codes"], lang) for side, __ in SIDES}
        row["segments"] = {side: compared(texts[side], texts[other]) for side, other in SIDES}
    effects = {
        side: effect_of_decision(
            row["id"],
            side,
            deletion_by(side, row["kind"], row["field"], row["presence"]),
            row["consequences"].get(side, ()),
        )
        for side, __ in SIDES
    }
    return row | {"just_closed": False, "effects": effects}


async def _render_conflict(
    request: WebRequest, ports: ConsolePorts, id_: int, error: MedmostError | None = None, **entered: str
) -> Response[str]:
    """Render a conflict and its form. If a decision was rejected, `entered` contains the submitted values."""
    show_values = current_user(request).may(Right.VALUES)
    query = parse_filters(request, *TASK_FILTERS)
    details = await ports.run(ShowConflict(id=id_, values=show_values))
    lang = page_language(request)
    restores = {side: await ports.effect(RestoreValue(id=id_, take=side)) for side in details.former}
    if is_htmx_request(request):
        row = conflict_context(to_builtins(details), lang) | {"just_closed": details.state != "open"}
        row["undo_seconds"] = seconds_left(details.undo_until)
        row["is_sending"] = details.record == "behind" and _is_recently_decided(details)
        return render_screen(
            request,
            "conflict_row.html",
            conflict=row,
            restores=restores,
            show_values=show_values,
            error=error,
            filters=query,
            record_names=await record_names(request, ports, [details.pair]),
        )
    card = await ports.run(ShowCard(details.pair, show_values))
    other_fields = (
        [row for row in field_comparisons(card, lang) if row[0] != details.field] if show_values else []
    )
    return render_screen(
        request,
        "conflict.html",
        conflict=conflict_context(to_builtins(details), lang),
        restores=restores,
        alike={
            side: await ports.effect(ResolveAlike(id=id_, take=side))
            for side, __ in SIDES
            if details.alike > 1
        },
        other_fields=other_fields,
        baseline=format_value(details.settled, details.codes or {}, lang) if show_values else "",
        card=card,
        show_values=show_values,
        error=error,
        entered=entered,
        filters=query,
        choices=code_choices(card.codes.get(details.field, {}), lang),
        record_names=await record_names(request, ports, [details.pair]),
        undo_offer=await last_decision(request, ports) or undo_offer(details, filter_query(query)),
    )


def _is_recently_decided(details: Conflict) -> bool:
    """Return whether the list row should still poll for the result of the decision."""
    return time.time() - max(details.decided_at or 0, details.undo_until or 0) < ROW_POLL_SECONDS


def seconds_left(until: float | None) -> int:
    """Return the number of seconds left to undo a decision."""
    return max(0, ceil(until - time.time())) if until else 0


def undo_offer(details: Conflict, query_string: str) -> dict[str, Any] | None:
    """Return the URL and the remaining seconds for undoing a decision, or None if it is too late.

    `query_string` contains the filters of the list that the user came from, and is appended to the URL.
    """
    remaining_seconds = seconds_left(details.undo_until)
    return (
        {"url": f"/conflicts/{details.id}/undo{query_string}", "seconds": remaining_seconds}
        if remaining_seconds
        else None
    )


def bulk_undo_offer(bulk: Bulk) -> dict[str, Any] | None:
    """Return the equivalent of `undo_offer` for a bulk action."""
    remaining_seconds = seconds_left(bulk.undo_until)
    offer = {
        "url": f"/bulk/{bulk.id}/undo",
        "seconds": remaining_seconds,
        "seen": effect_of_stopping(bulk.id).digest,
    }
    return offer if remaining_seconds else None


async def last_decision(request: WebRequest, ports: ConsolePorts) -> dict[str, Any] | None:
    """Return the undo offer for the single or bulk decision that redirected to this page, if any."""

    def query_id(name: str) -> int | None:
        text = request.query_params.get(name, "")
        return int(text) if text.isascii() and text.isdigit() and len(text) < MAX_DIGITS else None

    try:
        if (bulk := query_id("bulk")) is not None:
            preview = await ports.run(ShowBulk(bulk))
            return bulk_undo_offer(preview)
        if (conflict := query_id("undo")) is not None:
            query_string = filter_query(parse_filters(request, *TASK_FILTERS))
            return undo_offer(await ports.run(ShowConflict(id=conflict)), query_string)
    except MedmostError:  # the ID does not exist, for example in a manually edited URL
        return None
    return None


def code_choices(codes: dict[str, str], lang: Lang) -> list[tuple[str, str]]:
    """Return the allowed values of a coded field with their labels, or nothing if there are too many."""
    return (
        [(value, format_value(code, codes, lang)) for code, value in codes.items()]
        if len(codes) <= MAX_CHOICES
        else []
    )


def field_comparisons(
    card: Card, lang: Lang, compare: Callable[[str, str], list[DiffFragment]] = compared
) -> list[tuple[str, str, Any, Any]]:
    """Return each field's name, baseline and both values in segments, omitting fields that have no value."""
    rows = []
    for name in card.fields:
        gosuslugi, emias = ((card.sides[side].now or {}).get(name) for side, __ in SIDES)
        baseline = (card.sides["emias"].settled or {}).get(name)
        if (gosuslugi, emias, baseline) != (None, None, None):
            gosuslugi_text, emias_text, baseline_text = (
                format_value(value, card.codes.get(name, {}), lang) for value in (gosuslugi, emias, baseline)
            )
            is_compared = name not in card.unsynchronized
            rows.append(
                (
                    name,
                    baseline_text,
                    compare(gosuslugi_text, emias_text if is_compared else gosuslugi_text),
                    compare(emias_text, gosuslugi_text if is_compared else emias_text),
                )
            )
    return rows


@get("/conflicts/{id_:int}", include_in_schema=False, opt=RECORDS)
async def conflict(request: WebRequest, ports: Ports, id_: Id) -> Response[str]:
    return await _render_conflict(request, ports, id_)


@post("/conflicts/{id_:int}", include_in_schema=False, opt=WORK, status_code=200)
async def resolve(request: WebRequest, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """Resolve a conflict. If another user has already resolved it, display that user's decision."""
    form = await request.form()
    choice = str(form.get("answer", ""))
    field = str(form.get("field", ""))
    value = str(form.get("value", ""))
    reason = str(form.get("reason", ""))
    decision = ResolveConflict(id=id_, reason=reason, undo=True)
    if choice in tuple(Side):
        decision.take = choice
    elif choice == "leave":
        decision.leave = True
    else:
        decision.field = field
        decision.value = value
    try:
        if choice == "set" and field != "*" and not value.strip():
            raise Fatal(
                "MM-MAP-VALUE", _("Enter a value: an empty value would clear the field in both systems")
            )
        await ports.run(decision)
    except MedmostError as error:
        return await _render_conflict(request, ports, id_, error, answer=choice, value=value, reason=reason)
    if is_htmx_request(request):
        return await _render_conflict(request, ports, id_)
    query = parse_filters(request, *TASK_FILTERS)
    next_id = await _next_conflict(request, ports, id_, query) if form.get("then") == "next" else None
    outcome = {"said": said(decision, "resolved"), "undo": id_}
    if next_id is not None:
        return Redirect(f"/conflicts/{next_id}{list_address(query, **outcome)}", status_code=303)
    return Redirect(task_address({"cause": "conflict"} | query, **outcome), status_code=303)


async def _next_conflict(
    request: WebRequest, ports: ConsolePorts, id_: int, query: dict[str, Any]
) -> int | None:
    """Return the next open conflict in the same task or filter that no other user has reserved."""
    username = current_user(request).name
    reserved = {item.pair for item in await ports.run(ListAssignments()) if item.person != username}
    chosen = {name: query[name] for name in query.keys() - {"task", "cause"}}
    filters = to_operation_fields(request, chosen | {"state": "open"})
    after = id_
    while True:
        filters["after"] = after
        page = await ports.run(ListConflictPage(**filters))
        next_id = next((row.id for row in page.rows if row.pair not in reserved), None)
        if next_id is not None or page.more is None:
            return next_id
        after = page.more


@post("/conflicts/{id_:int}/alike", include_in_schema=False, opt=WORK, status_code=200)
async def resolve_alike(request: WebRequest, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """Apply one decision to a conflict and all similar conflicts."""
    take = str((await request.form()).get("take", ""))
    try:
        if take not in tuple(Side):
            raise Fatal("MM-CONFLICT-FIELD", _("choose one of the systems"))
        decision = ResolveAlike(id=id_, take=take, undo=True)
        bulk = await ports.run(decision)
    except MedmostError as error:
        return await _render_conflict(request, ports, id_, error)
    if bulk.state == "proposed":
        return Redirect(f"/bulk/{bulk.id}?said={said(decision, 'bulk_proposed')}", status_code=303)
    query = parse_filters(request, *TASK_FILTERS)
    confirmation = "bulk_partly" if bulk.result and bulk.result.skipped else said(decision, "alike")
    return Redirect(
        task_address({"cause": "conflict"} | query, said=confirmation, bulk=bulk.id), status_code=303
    )


@post("/conflicts/{id_:int}/undo", include_in_schema=False, opt=WORK, status_code=200)
async def undo(request: WebRequest, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """Undo a decision and reopen the conflict."""
    try:
        await ports.run(UndoDecision(id_))
    except MedmostError as error:
        return await _render_conflict(request, ports, id_, error)
    if is_htmx_request(request):
        return await _render_conflict(request, ports, id_)
    query = parse_filters(request, *TASK_FILTERS)
    return Redirect(f"/conflicts/{id_}{list_address(query, said='undone')}", status_code=303)


@post("/conflicts/{id_:int}/restore", include_in_schema=False, opt=WORK, status_code=200)
async def restore(request: WebRequest, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """Restore the value of one system that the decision replaced."""
    form = await request.form()
    operation = RestoreValue(id=id_, take=str(form.get("answer", "")), reason=str(form.get("reason", "")))
    try:
        await ports.run(operation)
    except MedmostError as error:
        return await _render_conflict(request, ports, id_, error)
    if is_htmx_request(request):
        return await _render_conflict(request, ports, id_)
    query = parse_filters(request, *TASK_FILTERS)
    return Redirect(
        f"/conflicts/{id_}{list_address(query, said=said(operation, 'restored'))}", status_code=303
    )
