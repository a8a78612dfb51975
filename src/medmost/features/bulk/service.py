"""One act on many records: proposed by one person, previewed, and carried out by another.

What a proposal names is fixed when it is made.
What has changed by the time it is carried out is left alone and told.
"""

from __future__ import annotations

from collections import Counter
from functools import partial
from typing import Any, Final

from msgspec import UNSET, convert, structs, to_builtins

from medmost.app import App
from medmost.domain.errors import Fatal, MedmostError
from medmost.domain.record import Side
from medmost.features.brakes import service as brakes
from medmost.features.bulk.schemas import (
    ApproveBulk,
    Bulk,
    BulkPreview,
    BulkResult,
    ListBulks,
    ProposeBulk,
    ShowBulk,
    UndoBulk,
    WithdrawBulk,  # fmt: skip
)
from medmost.features.common.service import deliver, field_title, known_kinds, narrowing, note
from medmost.features.conflicts import grouping
from medmost.features.conflicts.restore import restore
from medmost.features.conflicts.schemas import ResolveAlike, ResolveConflict, RestoreValue
from medmost.features.conflicts.service import conflict_line, decide, undo, undo_until
from medmost.features.dead_letters.service import end_waiting
from medmost.features.pairs.schemas import FOR_A_PERSON, ReleasePair
from medmost.features.pairs.service import pair_line, release_pair
from medmost.operations.base import decode
from medmost.store.controls import bulk_proposals
from medmost.store.controls.bulk_proposals import Bulk as Stored
from medmost.store.records import conflicts, deliveries, pairs
from medmost.store.transaction import Transaction

ACTS: Final = ("conflicts.resolve", "dead.retry", "dead.drop", "pairs.release")
BY_TWO: Final = ("conflicts.resolve", "dead.drop", brakes.ACT)
"""These leave a value or a record aside for good: who proposes them does not carry them out."""
BY_ONE: Final = 100
"""So many conflicts that are the same question are decided by one person; more wait for a second one."""
MOST: Final = 5000
AT_ONCE: Final = 50
"""Decisions in one transaction: the exchange gets its turn between them."""
SHOWN: Final = 50


async def propose_bulk(app: App, request: ProposeBulk) -> BulkPreview:
    """Fixes what an act would touch, and returns the preview.

    Raises:
        Fatal MM-BULK-ACT: no such act, or no answer. MM-BULK-NOTHING: it would touch nothing.
    """
    act = request.act
    how = {
        name: value
        for name in ("take", "leave", "value", "field", "reason")
        if (value := getattr(request, name))
    }
    if act not in ACTS or (act == "conflicts.resolve") != (len({"take", "leave", "value"} & set(how)) == 1):
        raise Fatal(
            "MM-BULK-ACT",
            f"Одним действием можно: {', '.join(ACTS)}; для противоречий нужен один ответ",
            f"in bulk there are {', '.join(ACTS)}; conflicts need one answer",
        )
    kinds = known_kinds(app, request.kind or None)

    def write(tx: Transaction) -> Stored:
        known = _standing(tx, app, request, kinds)
        items = [id_ for id_ in request.ids if id_ in known] if request.ids else list(known)
        if not items:
            raise Fatal("MM-BULK-NOTHING", "Здесь нечего делать", "there is nothing to do here")
        now = app.context.clock.now()
        sums = dict(Counter(known[id_] for id_ in items))
        bulk = Stored(
            act=act,
            number=len(items),
            proposed_by=request.actor,
            proposed_at=now,
            items=items,
            how=how,
            sums=sums,
        )
        bulk.id = bulk_proposals.propose(tx, app.context.cipher, bulk)
        _note(tx, app, "bulk.propose", request.actor, bulk)
        return bulk

    return await _preview(app, await app.database.write(write), 0)


async def list_bulks(app: App, _: ListBulks) -> list[Bulk]:
    """Returns the latest proposals."""
    bulks = await app.database.read(lambda tx: bulk_proposals.newest(tx, app.context.cipher))
    return [Bulk(**_head(app, bulk)) for bulk in bulks]


async def show_bulk(app: App, request: ShowBulk) -> BulkPreview:
    """Returns a proposal with a page of what it names. Raises Fatal MM-BULK-NONE.

    `after`: how many lines were seen; `values`: conflicts with what each side says.
    """
    return await _preview(app, await _known(app, request.id), request.after or 0, values=request.values)


async def withdraw_bulk(app: App, request: WithdrawBulk) -> Bulk:
    """Raises Fatal MM-BULK-NONE, MM-BULK-OVER."""
    bulk = await _known(app, request.id)
    await _end(app, bulk, bulk_proposals.WITHDRAWN, request.actor)
    return Bulk(**_head(app, bulk))


async def approve_bulk(app: App, request: ApproveBulk) -> Bulk:
    """Carries a proposal out. `result` says what could not be done, and why.

    Raises:
        Fatal: MM-BULK-NONE; MM-BULK-OVER: somebody has ended it; MM-BULK-SAME: it needs another person;
            MM-BULK-ERASED: its answer is gone; MM-BULK-STALE: as `brakes.check_proposal`.
    """
    one, actor = await _known(app, request.id), request.actor
    if one.act in BY_TWO and actor == one.proposed_by:
        raise Fatal(
            "MM-BULK-SAME",
            "Это решение на много записей: утвердить его должен другой человек",
            "this decides about many records: another person has to approve it",
        )
    if one.act == "conflicts.resolve" and not {"take", "leave", "value"} & set(one.how):
        raise Fatal(
            "MM-BULK-ERASED",
            "Ответ предложения уничтожен вместе с данными одного из пациентов: "
            "отзовите его и предложите заново",
            "the answer went with the data of a patient who was erased: "
            "withdraw the proposal and make it anew",
        )
    if one.act == brakes.ACT:
        await app.database.read(lambda tx: brakes.check_proposal(tx, app, one))
    return await carry_out(app, one.id, actor, undo=request.undo)


async def carry_out(app: App, id_: int, actor: str, *, undo: bool = False) -> Bulk:
    """Carries a proposal out; who may do so has been checked. Raises Fatal MM-BULK-OVER."""
    one = await _known(app, id_)
    await _end(app, one, bulk_proposals.DONE, actor)
    done, skipped = 0, list[dict[str, Any]]()
    at_once = one.number if one.act == brakes.ACT else AT_ONCE
    undo = undo and one.act == "conflicts.resolve" and app.config.console.undo_seconds > 0
    for start in range(0, one.number, at_once):
        part = one.items[start : start + at_once]
        refused = await _carry_out(app, one, part, actor, undo=undo)
        done, skipped = done + len(part) - len(refused), skipped + refused
    one.result = {"done": done, "skipped": skipped}
    if undo:
        one.result["until"] = app.context.clock.now() + app.config.console.undo_seconds
    await app.database.write(lambda tx: bulk_proposals.tell(tx, app.context.cipher, one))
    if undo:
        app.bell.ring("deliver.gosuslugi", "deliver.emias")
    else:
        await deliver(app)
    return Bulk(**_head(app, one))


async def resolve_alike(app: App, request: ResolveAlike) -> Bulk:
    """Gives one answer to a conflict and to all that are the same question.

    Up to `BY_ONE` of them are decided at once; more wait for a second person.

    Raises:
        Fatal MM-CONFLICT-GONE: it is not open any more.
    """

    def look(tx: Transaction) -> list[int]:
        conflict = conflicts.by_id(tx, app.context.cipher, request.id)
        if conflict is None or conflict.state != "open":
            raise Fatal(
                "MM-CONFLICT-GONE",
                f"Открытого противоречия {request.id} нет",
                f"there is no open conflict {request.id}",
            )
        groups = grouping.alike(tx, app, conflict.kind, conflict.field)
        return groups.get(grouping.signature(conflict), [conflict.id])

    ids = await app.database.read(look)
    proposal = ProposeBulk(
        act="conflicts.resolve", ids=list(ids), take=Side(request.take).value, reason=request.reason,
        actor=request.actor,
    )  # fmt: skip
    bulk = await propose_bulk(app, proposal)
    return await carry_out(app, bulk.id, request.actor, undo=request.undo) if len(ids) <= BY_ONE else bulk


async def undo_bulk(app: App, request: UndoBulk) -> Bulk:
    """Takes the decisions of one act back together. `result` says what could not be taken back, and why.

    Raises:
        Fatal: MM-BULK-NONE; MM-BULK-OVER: nothing was decided by it, or that has been taken back already.
    """
    one = await _known(app, request.id)
    result = one.result or {}
    if one.act != "conflicts.resolve" or one.state != bulk_proposals.DONE or "undone" in result:
        raise Fatal("MM-BULK-OVER", "Здесь нечего отменять", "there is nothing to take back here")
    refused = {line["id"] for line in result.get("skipped", [])}
    items, left = [id_ for id_ in one.items if id_ not in refused], list[dict[str, Any]]()
    replaced = Side(one.how["take"]).other if one.how.get("take") else None

    def at_once(tx: Transaction, part: list[Any]) -> None:
        for id_ in part:
            try:
                conflict = conflicts.by_id(tx, app.context.cipher, id_)
                if replaced is None or (conflict is not None and undo_until(app, conflict)):
                    undo(tx, app, id_, request.actor)
                else:
                    restore(tx, app, RestoreValue(id=id_, take=replaced.value, actor=request.actor))
            except Fatal as error:  # each refuses before it writes
                left.append({"id": id_, "code": error.code})

    for start in range(0, len(items), AT_ONCE):
        part = items[start : start + AT_ONCE]
        await app.database.write(partial(at_once, part=part))
    one.result = {**result, "undone": len(items) - len(left), "skipped": left}

    def write(tx: Transaction) -> None:
        bulk_proposals.tell(tx, app.context.cipher, one)
        _note(tx, app, "bulk.undo", request.actor, one)

    await app.database.write(write)
    await deliver(app)
    return Bulk(**_head(app, one))


async def _carry_out(
    app: App, one: Stored, items: list[Any], actor: str, *, undo: bool
) -> list[dict[str, Any]]:
    """What could not be done, with its code."""

    def at_once(tx: Transaction) -> list[dict[str, Any]]:
        refused = []
        for id_ in items:
            try:
                if one.act == "conflicts.resolve":
                    how = {**one.how, "id": id_, "actor": actor, "undo": undo, "alone": False}
                    answer = decode(ResolveConflict, how)
                    decide(tx, app, answer, bulk=one.id)
                else:
                    end_waiting(tx, app, [id_], actor, drop=one.act == "dead.drop")
            except Fatal as error:  # each refuses before it writes
                refused.append({"id": id_, "code": error.code})
        return refused

    if one.act == brakes.ACT:
        try:
            await app.database.write(lambda tx: brakes.release_proposed(tx, app, one, actor))
        except Fatal as error:
            return [{"id": id_, "code": error.code} for id_ in items]
        return []
    if one.act != "pairs.release":
        return await app.database.write(at_once)
    refused = []
    for id_ in items:
        try:  # asks both systems first, so that each stands alone
            request = ReleasePair(pair=id_, actor=actor, alone=False)
            if request.exit_code(await release_pair(app, request)):  # held again
                refused.append({"id": id_, "code": "MM-DUPLICATE"})
        except MedmostError as error:
            refused.append({"id": id_, "code": error.code})
    return refused


def _standing(tx: Transaction, app: App, request: ProposeBulk, kinds: list[str]) -> dict[Any, str]:
    """All that the act could touch now: id -> kind, and field where it is about one."""
    chosen = narrowing(app, request.clinic, request.assigned_to, request.older)
    if request.act == "conflicts.resolve":
        choice = conflicts.ConflictFilter(state="open", kinds=kinds, field=request.field, narrowing=chosen)
        return dict(conflicts.matching_ids(tx, choice, MOST))
    if request.act == "pairs.release":
        return {
            id_: kind
            for kind in kinds
            for id_ in pairs.ids_in_states(tx, [kind], FOR_A_PERSON, MOST, narrowing=chosen)
        }
    rows = deliveries.list_dead(tx, limit=MOST, kinds=kinds, narrowing=chosen)
    return {f"{row.pair}.{row.side}": row.kind for row in rows}


async def _preview(app: App, bulk: Stored, after: int, *, values: bool = False) -> BulkPreview:
    """Returns a proposal with a page of lines as their own list has them; keys are masked."""
    part = bulk.items[after : after + SHOWN]

    def look(tx: Transaction) -> list[dict[str, Any]]:
        if bulk.act == "conflicts.resolve":
            stored = [
                found for id_ in part if (found := conflicts.by_id(tx, app.context.cipher, id_)) is not None
            ]
            rows = pairs.by_ids(tx, app.context.cipher, [conflict.pair for conflict in stored])
            return [to_builtins(conflict_line(app, each, rows.get(each.pair), values)) for each in stored]
        ids = {id_: int(str(id_).partition(".")[0]) for id_ in part}
        rows = pairs.by_ids(tx, app.context.cipher, list(ids.values()))
        return [
            {"id": id_, **to_builtins(pair_line(app, rows[pair]))}
            for id_, pair in ids.items()
            if pair in rows
        ]

    lines = await app.database.read(look)
    more = after + SHOWN if after + SHOWN < bulk.number else None
    titles = {name: field_title(app, *name.split(".", 1)) for name in bulk.sums if "." in name}
    return BulkPreview(**_head(app, bulk), lines=lines, more=more, titles=titles)


def _head(app: App, bulk: Stored) -> dict[str, Any]:
    """Returns the members of a Bulk."""
    members = structs.asdict(bulk) | {"second_person": bulk.act in BY_TWO}
    result = members["result"] = convert(bulk.result, BulkResult | None)
    until = result.until if result and not result.undone else UNSET
    members["undo_until"] = until if until and until > app.context.clock.now() else None
    del members["items"], members["words"]
    return members


async def _known(app: App, id_: int) -> Stored:
    one = await app.database.read(lambda tx: bulk_proposals.by_id(tx, app.context.cipher, id_))
    if one is None:
        raise Fatal("MM-BULK-NONE", f"Предложения {id_} нет", f"there is no proposal {id_}")
    return one


async def _end(app: App, one: Stored, state: str, actor: str) -> None:
    one.state, one.decided_by, one.decided_at = state, actor, app.context.clock.now()

    def write(tx: Transaction) -> None:
        if not bulk_proposals.decide(tx, app.context.cipher, one):
            raise Fatal("MM-BULK-OVER", "Это предложение уже закрыто", "this proposal has been ended already")
        _note(tx, app, "bulk.approve" if state == bulk_proposals.DONE else "bulk.withdraw", actor, one)

    await app.database.write(write)


def _note(tx: Transaction, app: App, act: str, actor: str, one: Stored) -> None:
    entry = {"act": act, "actor": actor, "bulk": one.id, "does": one.act, "number": one.number}
    note(tx, app, entry)
