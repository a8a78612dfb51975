"""Conflicts that wait for a person."""

from __future__ import annotations

from base64 import b64decode, b64encode
from typing import Any

import msgspec
from msgspec import UNSET, structs

from medmost.app import App
from medmost.domain import decisions, pairing
from medmost.domain.errors import Fatal
from medmost.domain.merge import WHOLE_RECORD
from medmost.domain.record import BOTH, Side
from medmost.domain.states import Presence
from medmost.features.assignments import store as assignments
from medmost.features.assignments.service import check_free
from medmost.features.common.service import (
    code_words,
    deliver,
    field_title,
    kind_title,
    known_kinds,
    masked_key,
    narrowing,
)
from medmost.features.conflicts.grouping import count_alike
from medmost.features.conflicts.last_edits import last_edits
from medmost.features.conflicts.restore import DECIDED, former_values
from medmost.features.conflicts.schemas import (
    Conflict,
    ConflictLine,
    ConflictPage,
    ConflictRow,
    DisputedField,
    ListConflictPage,
    ListConflicts,
    ListDisputedFields,
    ResolveConflict,
    Resolved,
    ShowConflict,
    UndoDecision,
    Undone,
)
from medmost.i18n.system_titles import titled
from medmost.store.records import conflicts, pairs
from medmost.store.records.conflicts import Conflict as Stored
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

REASON_LENGTH, LONGEST_PAGE = 500, 1000
HOW = {
    "gosuslugi": ("взято значение Госуслуг", "the value of Gosuslugi was taken"),
    "emias": ("взято значение ЕМИАС", "the value of EMIAS was taken"),
    "value": ("введено новое значение", "a new value was typed"),
    "leave": ("обе стороны оставлены как есть", "both sides were left as they are"),
}
"""A person's answer, in words."""


async def list_conflicts(app: App, request: ListConflicts) -> list[ConflictRow]:
    """Returns every conflict of a state, as `medmost conflicts list` prints them."""

    choice = conflicts.ConflictFilter(
        state=request.state, kinds=known_kinds(app, request.kind) if request.kind else (),
        field=request.field or "", narrowing=narrowing(app, request.clinic, None, request.older),
    )  # fmt: skip

    def look(tx: Transaction) -> tuple[list[Stored], dict[int, PairRow]]:
        listed = conflicts.page(tx, app.context.cipher, choice, None, LONGEST_PAGE)
        return listed, pairs.by_ids(tx, app.context.cipher, {conflict.pair for conflict in listed})

    listed, rows = await app.database.read(look)
    return [
        ConflictRow(
            id=conflict.id, kind=conflict.kind, field=conflict.field, pair=conflict.pair,
            state=conflict.state,
            versions=[conflict.g_version, conflict.e_version], decided_by=conflict.decided_by,
            kind_title=kind_title(app, conflict.kind), field_title=field_title(app, conflict.kind,
            conflict.field),
            key=masked_key(app, rows[conflict.pair]) if conflict.pair in rows else "",
            gosuslugi=conflict.gosuslugi if request.values else UNSET,
            emias=conflict.emias if request.values else UNSET,
        )
        for conflict in listed
    ]  # fmt: skip


async def list_conflict_page(app: App, request: ListConflictPage) -> ConflictPage:
    """Returns the conflicts behind `after`. Raises Fatal MM-CLI-KIND for an unknown kind."""
    kinds, size = known_kinds(app, request.kind or None), min(request.limit, LONGEST_PAGE)
    choice = conflicts.ConflictFilter(
        state=request.state, kinds=kinds, field=request.field or "", order=request.order,
        narrowing=narrowing(app, request.clinic, request.assigned_to, request.older),
    )  # fmt: skip

    def look(tx: Transaction) -> ConflictPage:
        page = conflicts.page(tx, app.context.cipher, choice, request.after, size + 1)
        rows = pairs.by_ids(tx, app.context.cipher, [conflict.pair for conflict in page])
        lines = [
            conflict_line(app, conflict, rows.get(conflict.pair), request.values) for conflict in page[:size]
        ]
        if request.values:
            count_alike(tx, app, lines)
        more = lines[-1].id if len(page) > size else None
        return ConflictPage(rows=lines, count=conflicts.count_matching(tx, choice), more=more)

    return await app.database.read(look)


async def list_disputed_fields(app: App, request: ListDisputedFields) -> list[DisputedField]:
    """Returns the fields that conflicts of a state are about, each name once."""
    kinds = known_kinds(app, request.kind or None)
    found = await app.database.read(lambda tx: conflicts.fields_of(tx, request.state, kinds))
    titles = {field: field_title(app, kind, field) for kind, field in reversed(found)}
    return [DisputedField(field, title) for field, title in sorted(titles.items())]


async def show_conflict(app: App, request: ShowConflict) -> Conflict:
    """Returns one conflict, and how the record fares now.

    Raises:
        Fatal MM-CLI-NOCONFLICT: there never was one with this id.
    """

    def look(tx: Transaction) -> Conflict:
        conflict = conflicts.by_id(tx, app.context.cipher, request.id)
        if conflict is None:
            raise Fatal(
                "MM-CLI-NOCONFLICT", f"Противоречия {request.id} нет", f"there is no conflict {request.id}"
            )
        row = pairs.by_ids(tx, app.context.cipher, [conflict.pair]).get(conflict.pair)
        line = conflict_line(app, conflict, row, request.values)
        anew = _asked_anew(tx, app, conflict)
        shown = Conflict(**structs.asdict(line), asked_anew=anew.id if anew else None)
        if row is not None and conflict.state in DECIDED:
            question = conflicts.get_open(tx, app.context.cipher, conflict.pair, conflict.field)
            shown.former = [] if question else former_values(app, row.pair, conflict)
        if request.values:
            count_alike(tx, app, [shown])
            shown.reason, shown.settled = conflict.verdict.get("reason"), _settled(row, conflict.field)
        shown.undo_until = undo_until(app, conflict)
        if shown.undo_until:
            shown.former = []  # it need not be brought back: it is there yet
        return shown

    return await app.database.read(look)


def conflict_line(app: App, conflict: Stored, row: PairRow | None, values: bool) -> ConflictLine:
    """Returns a conflict as lists show it. `row`: its record; `values`: with what each side says."""
    return ConflictLine(
        id=conflict.id, kind=conflict.kind, field=conflict.field, title=field_title(app, conflict.kind,
        conflict.field),
        pair=conflict.pair, state=conflict.state, key=masked_key(app, row) if row else "",
        since=conflict.opened_at,
        decided_by=conflict.decided_by, decided_at=conflict.decided_at, how=conflict.verdict.get("how"),
        record=row.state if row else None,
        presence={side.value: row.pair.side(side).presence for side in BOTH} if row else {},
        edits=last_edits(conflict, row, values) if row else {},
        gosuslugi=conflict.gosuslugi if values else UNSET,
        emias=conflict.emias if values else UNSET,
        codes=code_words(app, conflict.kind).get(conflict.field, {}) if values else UNSET,
    )  # fmt: skip


def _settled(row: PairRow | None, field: str) -> Any:
    """Returns what both sides showed when the field was last level; None where it never was, or at odds."""
    if row is None:
        return None
    settled = [(row.pair.side(side).settled or {}).get(field) for side in BOTH]
    return settled[0] if settled[0] is not None else settled[1]


async def resolve_conflict(app: App, request: ResolveConflict) -> Resolved:
    """Carries out a person's answer; refuses it when either side has changed since the conflict was shown."""
    await app.database.write(lambda tx: decide(tx, app, request))
    if request.undo and app.config.console.undo_seconds:
        app.bell.ring("deliver.gosuslugi", "deliver.emias")  # what is sent has to wait
    else:
        await deliver(app)
    return Resolved(request.id)


def decide(tx: Transaction, app: App, request: ResolveConflict, *, bulk: int | None = None) -> None:
    """Decides one conflict in the caller's transaction. Whatever it refuses, it refuses before it writes.

    `bulk`: the proposal that this answer is a part of, for the journal.
    """
    take, value, leave = Side(request.take) if request.take else None, request.value, request.leave
    if (take is not None) + (value is not None) + leave > 1:
        raise Fatal(
            "MM-CONFLICT-FIELD",
            "Укажите ровно одно: take, value или leave",
            "give exactly one of: take, value, leave",
        )
    conflict = conflicts.by_id(tx, app.context.cipher, request.id)
    if conflict is None or not (conflict.state == "open" or _asked_anew(tx, app, conflict)):
        raise _gone(conflict, request.id)
    check_free(tx, app, conflict.pair, request)
    work = UnitOfWork(tx, app.context, "conflict.resolve", app.context.new_correlation_id())
    work.load([conflict.pair])
    row = work.rows[conflict.pair]
    shown = (conflict.g_version, conflict.e_version)
    if conflict.state != "open" or (row.pair.gosuslugi.version, row.pair.emias.version) != shown:
        raise Fatal(
            "MM-CONFLICT-STALE",
            "Запись с тех пор изменилась: посмотрите противоречие ещё раз",
            "the record has changed since: look at the conflict again",
        )
    chosen = None
    if take:
        chosen = (row.pair.side(take).now or {}).get(conflict.field)
    elif not leave and request.field != conflict.field:
        raise Fatal(
            "MM-CONFLICT-FIELD",
            f"Противоречие в поле {conflict.field}",
            f"the conflict is about {conflict.field}",
        )
    elif value is not None and conflict.field != "*":
        chosen = app.context.mappings[conflict.kind].typed(conflict.field, value)
    if leave and conflict.field == "*":
        raise Fatal("MM-CONFLICT-FIELD", "Здесь можно только --take", "only --take decides this one")
    before = msgspec.msgpack.encode(
        decisions.take_snapshot(row.pair, conflict.field, whole=conflict.field == WHOLE_RECORD)
    )
    if leave:
        decisions.accept_difference(row.pair, conflict.field)
    elif conflict.field == "*":
        _decide_presence(row, take)
    else:
        decisions.decide(row.pair, conflict.field, chosen)
    how = "leave" if leave else take.value if take else "value"
    verdict: dict[str, Any] = {"how": how, "reason": request.reason[:REASON_LENGTH]}
    if how == "value":
        verdict["value"] = chosen
    if request.undo and (seconds := min(app.config.console.undo_seconds, decisions.MAX_UNDO_SECONDS)):
        row.pair.undo_until = work.now + seconds
        verdict |= {"until": row.pair.undo_until, "before": b64encode(before).decode()}
    conflicts.resolve(tx, app.context.cipher, conflict, request.actor, work.now, verdict)
    work.open_conflicts.get(conflict.pair, {}).pop(conflict.field, None)
    replan(work, row)
    if not work.open_conflicts.get(conflict.pair):
        assignments.end(tx, [conflict.pair])
    entry = {"conflict": request.id, "actor": request.actor, "field": conflict.field, "how": how}
    work.commit(**entry, **({"bulk": bulk} if bulk else {}))


def undo_until(app: App, conflict: Stored) -> float | None:
    """Returns until when a decision can be taken back; None where it cannot."""
    until = float(conflict.verdict.get("until", 0))
    still = conflict.state == "resolved" and app.context.clock.now() < until
    return until if still else None


async def undo_decision(app: App, request: UndoDecision) -> Undone:
    """Asks the question again that a person has answered some seconds ago. Nothing has been sent."""
    await app.database.write(lambda tx: undo(tx, app, request.id, request.actor))
    return Undone(request.id)


def undo(tx: Transaction, app: App, id_: int, actor: str) -> None:
    """Takes a decision back in the caller's transaction. Refuses before it writes.

    Raises:
        Fatal: MM-CONFLICT-OVER: it is being sent already, or there is none.
            MM-CONFLICT-STALE: the record has changed since.
    """
    conflict = conflicts.by_id(tx, app.context.cipher, id_)
    work = UnitOfWork(tx, app.context, "conflict.undo", app.context.new_correlation_id())
    if conflict is not None:
        work.load([conflict.pair])
    row = work.rows.get(conflict.pair) if conflict is not None else None
    if conflict is None or row is None or undo_until(app, conflict) is None or _is_sent(row, conflict.field):
        raise Fatal(
            "MM-CONFLICT-OVER",
            "Отменить уже нельзя: решение отправлено. Прежнее значение вернёт страница противоречия",
            "too late to take it back: the decision is sent. Its page can bring the former value back",
        )
    before = msgspec.msgpack.decode(b64decode(conflict.verdict["before"]), type=decisions.DecisionSnapshot)
    if any(row.pair.side(side).version not in (-1, state.version) for side, state in before.sides.items()):
        raise Fatal(
            "MM-CONFLICT-STALE",
            "Запись с тех пор изменилась: решение отменить нельзя",
            "the record has changed since: the decision cannot be taken back",
        )
    decisions.restore_snapshot(row.pair, conflict.field, before)
    conflicts.reopen(tx, app.context.cipher, conflict)
    questions = work.open_conflicts.setdefault(conflict.pair, {})
    questions[conflict.field] = (conflict.g_version, conflict.e_version)
    replan(work, row)
    work.commit(conflict=id_, actor=actor, field=conflict.field)


def _is_sent(row: PairRow, field: str) -> bool:
    """Tells whether a request about a field, or about the record, is on its way."""
    sent = [state for side in BOTH if (state := row.pair.side(side).sent) is not None]
    return any(field == WHOLE_RECORD or field in one.fields for one in sent)


def _gone(conflict: Stored | None, id_: int) -> Fatal:
    """Says what the first person has decided to whoever still had the question on the screen."""
    if conflict is None or conflict.state != "resolved":
        return Fatal(
            "MM-CONFLICT-GONE", f"Открытого противоречия {id_} нет", f"there is no open conflict {id_}"
        )
    how = str(conflict.verdict.get("how", ""))
    ru, en = map(titled, HOW.get(how, (how, how)))
    return Fatal(
        "MM-CONFLICT-GONE",
        f"Противоречие {id_} уже решено ({conflict.decided_by}): {ru}",
        f"the conflict {id_} has been decided by {conflict.decided_by}: {en}",
    )


def _asked_anew(tx: Transaction, app: App, former: Stored) -> Stored | None:
    """Returns the open conflict about the same field, where a changed record still has one."""
    return (
        conflicts.get_open(tx, app.context.cipher, former.pair, former.field)
        if former.state == "void"
        else None
    )


def _decide_presence(row: PairRow, kept: Side | None) -> None:
    """Deleted at one side, changed at the other: follow the one or the other."""
    if kept is None:
        raise Fatal("MM-CONFLICT-FIELD", "Здесь можно только --take", "only --take decides this one")
    for gone in [side for side in Side if row.pair.side(side).presence != Presence.HERE]:
        for name in tuple(row.pair.wanted):  # a side that has the record no more waits for nothing
            pairing.mark_decision_delivered(row.pair, name, gone)
    if row.pair.side(kept).presence == Presence.HERE:
        pairing.recreate_side(row.pair, kept.other)
    else:
        state = row.pair.side(kept.other)
        state.settled = dict(state.now or {})
        row.pair.side(kept).sent = None
        row.pair.side(kept).settled = None  # a record entered there anew meets this one for the first time
