"""What a person on duty decides: conflicts, and deliveries that did not get through."""

from __future__ import annotations

import time
from math import ceil
from typing import Any, Final

from litestar import Response, get, post
from litestar.response import Redirect
from msgspec import to_builtins

from medmost.auth.roles import RECORDS, WORK, Right
from medmost.domain.errors import Fatal, MedmostError
from medmost.domain.record import Side
from medmost.features.bulk.schemas import Bulk, ShowBulk
from medmost.features.common.views import assignments_of, kinds_of, mark_of, record_names
from medmost.features.conflicts.schemas import (
    Conflict,
    ListConflictPage,
    ListDisputedFields,
    ResolveAlike,
    ResolveConflict,
    RestoreValue,
    ShowConflict,
    UndoDecision,
)
from medmost.features.pairs.schemas import Card, ListClinics, ShowCard
from medmost.i18n.formatting import compared, in_words
from medmost.i18n.names import Lang
from medmost.web.filters import PLACES, as_request, choice_of, kept_filters, list_address
from medmost.web.guards import Asked, page_language
from medmost.web.params import Id, Ports, asker, by_row
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import screen

STATES: Final = ("open", "resolved", "decided", "void")


MOST_CHOICES: Final = 200


"""Values of a dictionary that a form offers as a list."""


FOLLOWED: Final = 30.0


"""Seconds for which a row of the list follows what became of its decision."""


SIDES: Final = (("gosuslugi", "emias"), ("emias", "gosuslugi"))


FILTERS: Final = ("field", "clinic", "older", "whose", "order")


def beside(row: dict[str, Any], lang: Lang) -> dict[str, Any]:
    """Returns a conflict for a template; where its values are known, in pieces, those marked that differ."""
    if "codes" in row:
        words = {side: in_words(row[side], row["codes"], lang) for side, _ in SIDES}
        row["pieces"] = {side: compared(words[side], words[other]) for side, other in SIDES}
    return row | {"moved": False}


@get("/conflicts", include_in_schema=False, opt=RECORDS)
async def conflicts(request: Asked, ports: Ports) -> Response[str]:
    query = choice_of(request, *FILTERS)
    values, mark = asker(request).may(Right.VALUES), await mark_of(ports, "conflicts")
    if query.get("state") not in STATES:
        query["state"] = "open"
    page = await ports.run(ListConflictPage(**as_request(request, query), values=values))
    rows = [beside(row, page_language(request)) for row in to_builtins(page.rows)]
    return screen(
        request, "conflicts.html", told=page, rows=rows, asked=query, kinds=await kinds_of(ports),
        states=STATES, names=await record_names(request, ports, [row["pair"] for row in rows]),
        values=values, mark=mark, undo=await last_decision(request, ports),
        hands=await assignments_of(ports), clinics=await ports.run(ListClinics()),
        fields=await ports.run(ListDisputedFields(query["state"], query.get("kind"))),
    )  # fmt: skip


async def _conflict(
    request: Asked, ports: ConsolePorts, id_: int, trouble: MedmostError | None = None, **entered: str
) -> Response[str]:
    """Shows a conflict with its form; `entered`: what a refused answer held."""
    values, query = asker(request).may(Right.VALUES), choice_of(request, *FILTERS)
    shown = await ports.run(ShowConflict(id=id_, values=values))
    lang = page_language(request)
    if by_row(request):
        row = beside(to_builtins(shown), lang) | {"moved": shown.state != "open"}
        row["waits"], row["moving"] = (
            seconds_left(shown.undo_until),
            shown.record == "behind" and _is_fresh(shown),
        )
        return screen(
            request, "conflict_row.html", row=row, values=values, trouble=trouble, asked=query,
            names=await record_names(request, ports, [shown.pair]), hands=await assignments_of(ports),
        )  # fmt: skip
    card = await ports.run(ShowCard(shown.pair, values))
    rest = [row for row in fields_of(card, lang) if row[0] != shown.field] if values else []
    return screen(
        request, "conflict.html", one=beside(to_builtins(shown), lang), fields=rest,
        settled=in_words(shown.settled, shown.codes or {}, lang) if values else "",
        card=card, values=values, trouble=trouble, entered=entered, asked=query,
        choices=choices_of(card.codes.get(shown.field, {}), lang),
        names=await record_names(request, ports, [shown.pair]), hands=await assignments_of(ports),
        undo=await last_decision(request, ports) or undo_offer(shown, kept_filters(query)),
    )  # fmt: skip


def _is_fresh(shown: Conflict) -> bool:
    """Tells whether a row still follows what becomes of its decision."""
    return time.time() - max(shown.decided_at or 0, shown.undo_until or 0) < FOLLOWED


def seconds_left(until: float | None) -> int:
    """Returns for how many seconds a decision can still be taken back."""
    return max(0, ceil(until - time.time())) if until else 0


def undo_offer(shown: Conflict, filters: str) -> dict[str, Any] | None:
    """Returns where a decision is taken back, and for how many seconds yet; None where it is too late.

    `filters`: those of the list that it was decided from, for the address.
    """
    left = seconds_left(shown.undo_until)
    return {"page": f"/conflicts/{shown.id}/undo{filters}", "seconds": left} if left else None


def bulk_undo_offer(bulk: Bulk) -> dict[str, Any] | None:
    """Returns the same for an act on many conflicts."""
    left = seconds_left(bulk.undo_until)
    return {"page": f"/bulk/{bulk.id}/undo", "seconds": left} if left else None


async def last_decision(request: Asked, ports: ConsolePorts) -> dict[str, Any] | None:
    """Returns the same for the decision, about one conflict or many, that led to this page."""

    def number(name: str) -> int | None:
        text = request.query_params.get(name, "")
        return int(text) if text.isascii() and text.isdigit() and len(text) < PLACES else None

    try:
        if (bulk := number("bulk")) is not None:
            preview = await ports.run(ShowBulk(bulk))
            return bulk_undo_offer(preview)
        if (conflict := number("undo")) is not None:
            filters = kept_filters(choice_of(request, *FILTERS))
            return undo_offer(await ports.run(ShowConflict(id=conflict)), filters)
    except MedmostError:  # there is none: somebody has typed the address
        return None
    return None


def choices_of(codes: dict[str, str], lang: Lang) -> list[tuple[str, str]]:
    """What may be typed into a field with a dictionary, and how it reads; nothing for a long dictionary."""
    return (
        [(word, in_words(code, codes, lang)) for code, word in codes.items()]
        if len(codes) <= MOST_CHOICES
        else []
    )


def fields_of(card: Card, lang: Lang) -> list[tuple[str, str, Any, Any]]:
    """Field, what it was when last level, and both values in pieces; fields that no side has are left out."""
    rows = []
    for name in card.fields:
        here, there = ((card.sides[side].now or {}).get(name) for side, _ in SIDES)
        settled = (card.sides["emias"].settled or {}).get(name)
        if (here, there, settled) != (None, None, None):
            g, e, was = (in_words(value, card.codes.get(name, {}), lang) for value in (here, there, settled))
            rows.append((name, was, compared(g, e), compared(e, g)))
    return rows


@get("/conflicts/{id_:int}", include_in_schema=False, opt=RECORDS)
async def conflict(request: Asked, ports: Ports, id_: Id) -> Response[str]:
    return await _conflict(request, ports, id_)


@post("/conflicts/{id_:int}", include_in_schema=False, opt=WORK, status_code=200)
async def resolve(request: Asked, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """One answer to one question; who comes second sees what the first one decided."""
    form = await request.form()
    answer, field = str(form.get("answer", "")), str(form.get("field", ""))
    value, reason = str(form.get("value", "")), str(form.get("reason", ""))
    decision = ResolveConflict(id=id_, reason=reason, undo=True)
    if answer in tuple(Side):
        decision.take = answer
    elif answer == "leave":
        decision.leave = True
    else:
        decision.field, decision.value = field, value
    try:
        if answer == "set" and field != "*" and not value.strip():
            raise Fatal(
                "MM-MAP-VALUE",
                "Введите значение: пустое стёрло бы поле в обеих системах",
                "Type a value: an empty one would clear the field in both systems",
            )
        await ports.run(decision)
    except MedmostError as error:
        return await _conflict(request, ports, id_, error, answer=answer, value=value, reason=reason)
    if by_row(request):
        return await _conflict(request, ports, id_)
    query = choice_of(request, *FILTERS)
    following = await _next_conflict(request, ports, id_, query) if form.get("then") == "next" else None
    page = "/conflicts" if following is None else f"/conflicts/{following}"
    return Redirect(page + list_address(query, said="resolved", undo=id_), status_code=303)


async def _next_conflict(request: Asked, ports: ConsolePorts, id_: int, query: dict[str, Any]) -> int | None:
    """Returns the open conflict behind this one in its list that nobody else has in hand."""
    me, hands = asker(request).name, await assignments_of(ports)
    taken = {pair for pair, assignment in hands.items() if assignment.person != me}
    chosen, after = as_request(request, query | {"state": "open"}), id_
    while True:
        page = await ports.run(ListConflictPage(**chosen | {"after": after}))
        free = next((row.id for row in page.rows if row.pair not in taken), None)
        if free is not None or page.more is None:
            return free
        after = page.more


@post("/conflicts/{id_:int}/alike", include_in_schema=False, opt=WORK, status_code=200)
async def resolve_alike(request: Asked, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """One answer to a question and to all that are the same."""
    take = str((await request.form()).get("take", ""))
    try:
        if take not in tuple(Side):
            raise Fatal("MM-CONFLICT-FIELD", "Выберите одну из систем", "choose one of the systems")
        bulk = await ports.run(ResolveAlike(id=id_, take=take, undo=True))
    except MedmostError as error:
        return await _conflict(request, ports, id_, error)
    if bulk.state == "proposed":
        return Redirect(f"/bulk/{bulk.id}?said=proposed", status_code=303)
    query = choice_of(request, *FILTERS)
    return Redirect("/conflicts" + list_address(query, said="alike", bulk=bulk.id), status_code=303)


@post("/conflicts/{id_:int}/undo", include_in_schema=False, opt=WORK, status_code=200)
async def undo(request: Asked, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """Takes a decision back: the question is asked again."""
    try:
        await ports.run(UndoDecision(id_))
    except MedmostError as error:
        return await _conflict(request, ports, id_, error)
    if by_row(request):
        return await _conflict(request, ports, id_)
    query = choice_of(request, *FILTERS)
    return Redirect(f"/conflicts/{id_}{list_address(query, said='undone')}", status_code=303)


@post("/conflicts/{id_:int}/restore", include_in_schema=False, opt=WORK, status_code=200)
async def restore(request: Asked, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """Brings the value of one system back, which the decision has replaced."""
    form = await request.form()
    take, reason = str(form.get("answer", "")), str(form.get("reason", ""))
    try:
        await ports.run(RestoreValue(id=id_, take=take, reason=reason))
    except MedmostError as error:
        return await _conflict(request, ports, id_, error, reason=reason)
    if by_row(request):
        return await _conflict(request, ports, id_)
    query = choice_of(request, *FILTERS)
    return Redirect(f"/conflicts/{id_}{list_address(query, said='restored')}", status_code=303)
