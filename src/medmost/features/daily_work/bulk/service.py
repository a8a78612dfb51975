"""Operations that propose, preview, approve, withdraw and undo bulk actions.

The items of a proposal are fixed when it is created. If an item has changed by the time the proposal is
executed, it is skipped and reported in the result.
"""

from __future__ import annotations

from collections import Counter
from functools import partial
from typing import Any, Final

from msgspec import UNSET, convert, structs, to_builtins

from medmost.app import App
from medmost.domain.errors import Fatal, MedmostError
from medmost.domain.record import Side
from medmost.features.common.service import (
    append_journal_entry,
    build_record_filter,
    deliver,
    field_title,
    resolve_kinds,
)
from medmost.features.daily_work.bulk.schemas import (
    MAX_RECORDS,
    ApproveBulk,
    Bulk,
    BulkPreview,
    BulkResult,
    ListBulks,
    ProposeBulk,
    ShowBulk,
    UndoBulk,
    WithdrawBulk,
)
from medmost.features.daily_work.safety_stops import service as safety_stops
from medmost.features.records.conflicts import grouping
from medmost.features.records.conflicts.restore_service import restore
from medmost.features.records.conflicts.schemas import ResolveAlike, ResolveConflict, RestoreValue
from medmost.features.records.conflicts.service import conflict_line, decide, undo, undo_until
from medmost.features.records.failed_deliveries.service import retry_or_drop
from medmost.features.records.pairs.release_service import release_pair
from medmost.features.records.pairs.schemas import MANUAL_REVIEW_STATES, ReleasePair
from medmost.features.records.pairs.service import pair_line
from medmost.operations.base import decode
from medmost.store.controls import bulk_proposals
from medmost.store.controls.bulk_proposals import BulkProposal as StoredBulk
from medmost.store.records import conflicts, deliveries, pairs
from medmost.store.transaction import Transaction
from medmost.translation import gettext as _

ACTIONS: Final = ("conflicts.resolve", "dead.retry", "dead.drop", "pairs.release")
TWO_USER_ACTIONS: Final = ("conflicts.resolve", "dead.drop", safety_stops.RELEASE_ACTION)
"""Actions that permanently discard a value or a record, so their author cannot approve them."""
MAX_WITHOUT_APPROVAL: Final = 100
"""The maximum number of similar conflicts that one user can resolve without approval."""
BATCH_SIZE: Final = 50
"""The number of items per transaction. Synchronization can run between the transactions."""
PAGE_SIZE: Final = 50


async def propose_bulk(app: App, request: ProposeBulk) -> BulkPreview:
    """Create a proposal with a fixed list of items, and return its preview.

    Raises:
        Fatal: MM-BULK-ACT if the action is unknown or its decision is missing or invalid. MM-BULK-NOTHING if
            no items match.
    """
    action = request.act
    parameters = {
        name: value
        for name in ("take", "leave", "value", "field", "reason")
        if (value := getattr(request, name))
    }
    if action not in ACTIONS or (action == "conflicts.resolve") != (
        len({"take", "leave", "value"} & set(parameters)) == 1
    ):
        raise Fatal(
            "MM-BULK-ACT",
            _(
                "invalid bulk action: use one of {actions}, and specify exactly one decision for conflicts"
            ).format(actions=", ".join(ACTIONS)),
        )
    kinds = resolve_kinds(app, request.kind or None)

    def write(tx: Transaction) -> StoredBulk:
        eligible = _eligible_items(tx, app, request, kinds)
        items = [id_ for id_ in request.ids if id_ in eligible] if request.ids else list(eligible)
        if not items:
            raise Fatal("MM-BULK-NOTHING", _("no records match this action"))
        now = app.context.clock.now()
        counts = dict(Counter(eligible[id_] for id_ in items))
        bulk = StoredBulk(
            act=action,
            number=len(items),
            proposed_by=request.actor,
            proposed_at=now,
            items=items,
            how=parameters,
            sums=counts,
        )
        bulk.id = bulk_proposals.propose(tx, app.context.cipher, bulk)
        _write_journal_entry(tx, app, "bulk.propose", request.actor, bulk)
        return bulk

    return await _preview(app, await app.database.write(write), 0)


async def list_bulks(app: App, _: ListBulks) -> list[Bulk]:
    """Return the most recent proposals."""
    bulks = await app.database.read(lambda tx: bulk_proposals.newest(tx, app.context.cipher))
    return [Bulk(**_bulk_fields(app, bulk)) for bulk in bulks]


async def show_bulk(app: App, request: ShowBulk) -> BulkPreview:
    """Return a proposal and a page of its items.

    `request.after` is the offset of the page. If `request.values` is true, conflicts include both values.

    Raises:
        Fatal: MM-BULK-NONE if the proposal does not exist.
    """
    return await _preview(
        app, await _get_proposal(app, request.id), request.after or 0, values=request.values
    )


async def withdraw_bulk(app: App, request: WithdrawBulk) -> Bulk:
    """Close a proposal without executing it.

    Raises:
        Fatal: MM-BULK-NONE if the proposal does not exist. MM-BULK-OVER if it is already closed.
    """
    bulk = await _get_proposal(app, request.id)
    await _close_proposal(app, bulk, bulk_proposals.WITHDRAWN, request.actor)
    return Bulk(**_bulk_fields(app, bulk))


async def approve_bulk(app: App, request: ApproveBulk) -> Bulk:
    """Approve and execute a proposal. `result` lists the skipped items with their error codes.

    Raises:
        Fatal: MM-BULK-NONE if the proposal does not exist. MM-BULK-OVER if it is already closed. MM-BULK-SAME
            if another user must approve it. MM-BULK-ERASED if its decision was erased. For MM-BULK-STALE, see
            `safety_stops.service.check_proposal`.
    """
    bulk = await _get_proposal(app, request.id)
    actor = request.actor
    if bulk.act in TWO_USER_ACTIONS and actor == bulk.proposed_by:
        raise Fatal("MM-BULK-SAME", _("this action affects many records: another shift lead must approve it"))
    if bulk.act == "conflicts.resolve" and not {"take", "leave", "value"} & set(bulk.how):
        raise Fatal(
            "MM-BULK-ERASED",
            _(
                "the decision was deleted together with the data of an erased patient: "
                "withdraw the proposal and create a new one"
            ),
        )
    if bulk.act == safety_stops.RELEASE_ACTION:
        await app.database.read(lambda tx: safety_stops.check_proposal(tx, app, bulk))
    return await execute_proposal(app, bulk.id, actor, undo=request.undo)


async def execute_proposal(app: App, id_: int, actor: str, *, undo: bool = False) -> Bulk:
    """Execute a proposal. The caller must have checked that `actor` is allowed to do so.

    Raises:
        Fatal: MM-BULK-OVER if the proposal is already closed.
    """
    bulk = await _get_proposal(app, id_)
    await _close_proposal(app, bulk, bulk_proposals.DONE, actor)
    done_count = 0
    skipped = list[dict[str, Any]]()
    batch_size = bulk.number if bulk.act == safety_stops.RELEASE_ACTION else BATCH_SIZE
    undo = undo and bulk.act == "conflicts.resolve" and app.config.console.undo_seconds > 0
    for start in range(0, bulk.number, batch_size):
        batch = bulk.items[start : start + batch_size]
        failed = await _execute_batch(app, bulk, batch, actor, undo=undo)
        done_count = done_count + len(batch) - len(failed)
        skipped = skipped + failed
    bulk.result = {"done": done_count, "skipped": skipped}
    if undo:
        bulk.result["until"] = app.context.clock.now() + app.config.console.undo_seconds
    await app.database.write(lambda tx: bulk_proposals.update_body(tx, app.context.cipher, bulk))
    if undo:
        app.wakeup.notify("deliver.gosuslugi", "deliver.emias")
    else:
        await deliver(app)
    return Bulk(**_bulk_fields(app, bulk))


async def resolve_alike(app: App, request: ResolveAlike) -> Bulk:
    """Apply one decision to a conflict and all similar conflicts.

    Up to `MAX_WITHOUT_APPROVAL` conflicts are resolved immediately. A larger group needs approval by a second
    user.

    Raises:
        Fatal: MM-CONFLICT-GONE if the conflict is no longer open.
    """

    def read(tx: Transaction) -> list[int]:
        conflict = conflicts.by_id(tx, app.context.cipher, request.id)
        if conflict is None or conflict.state != "open":
            raise Fatal("MM-CONFLICT-GONE", _("there is no open conflict {id}").format(id=request.id))
        groups = grouping.group_similar(tx, app, conflict.kind, conflict.field)
        return groups.get(grouping.signature(conflict), [conflict.id])

    ids = await app.database.read(read)
    proposal = ProposeBulk(
        act="conflicts.resolve",
        ids=list(ids),
        take=Side(request.take).value,
        reason=request.reason,
        actor=request.actor,
    )
    bulk = await propose_bulk(app, proposal)
    return (
        await execute_proposal(app, bulk.id, request.actor, undo=request.undo)
        if len(ids) <= MAX_WITHOUT_APPROVAL
        else bulk
    )


async def undo_bulk(app: App, request: UndoBulk) -> Bulk:
    """Undo all decisions of a bulk action. `result` lists the failed items with their error codes.

    Raises:
        Fatal: MM-BULK-NONE if the proposal does not exist. MM-BULK-OVER if it did not resolve conflicts or
            has already been undone.
    """
    bulk = await _get_proposal(app, request.id)
    result = bulk.result or {}
    if bulk.act != "conflicts.resolve" or bulk.state != bulk_proposals.DONE or "undone" in result:
        raise Fatal("MM-BULK-OVER", _("there is nothing to undo"))
    skipped_ids = {line["id"] for line in result.get("skipped", [])}
    items = [id_ for id_ in bulk.items if id_ not in skipped_ids]
    failed = list[dict[str, Any]]()
    losing_side = Side(bulk.how["take"]).other if bulk.how.get("take") else None

    def undo_batch(tx: Transaction, batch: list[Any]) -> None:
        for id_ in batch:
            try:
                conflict = conflicts.by_id(tx, app.context.cipher, id_)
                if losing_side is None or (conflict is not None and undo_until(app, conflict)):
                    undo(tx, app, id_, request.actor)
                else:
                    restore(tx, app, RestoreValue(id=id_, take=losing_side.value, actor=request.actor))
            except Fatal as error:  # raised before any write, so the transaction can continue
                failed.append({"id": id_, "code": error.code})

    for start in range(0, len(items), BATCH_SIZE):
        batch = items[start : start + BATCH_SIZE]
        await app.database.write(partial(undo_batch, batch=batch))
    bulk.result = {**result, "undone": len(items) - len(failed), "skipped": failed}

    def write(tx: Transaction) -> None:
        bulk_proposals.update_body(tx, app.context.cipher, bulk)
        _write_journal_entry(tx, app, "bulk.undo", request.actor, bulk)

    await app.database.write(write)
    await deliver(app)
    return Bulk(**_bulk_fields(app, bulk))


async def _execute_batch(
    app: App, bulk: StoredBulk, items: list[Any], actor: str, *, undo: bool
) -> list[dict[str, Any]]:
    """Execute the action for a batch of items. Return the ID and error code of each item that failed."""

    def write_batch(tx: Transaction) -> list[dict[str, Any]]:
        failed = []
        for id_ in items:
            try:
                if bulk.act == "conflicts.resolve":
                    arguments = {**bulk.how, "id": id_, "actor": actor, "undo": undo, "alone": False}
                    decision = decode(ResolveConflict, arguments)
                    decide(tx, app, decision, bulk=bulk.id)
                else:
                    retry_or_drop(tx, app, [id_], actor, drop=bulk.act == "dead.drop")
            except Fatal as error:  # raised before any write, so the transaction can continue
                failed.append({"id": id_, "code": error.code})
        return failed

    if bulk.act == safety_stops.RELEASE_ACTION:
        try:
            await app.database.write(lambda tx: safety_stops.release_proposed(tx, app, bulk, actor))
        except Fatal as error:
            return [{"id": id_, "code": error.code} for id_ in items]
        return []
    if bulk.act != "pairs.release":
        return await app.database.write(write_batch)
    failed = []
    for id_ in items:
        # A release fetches the record from both systems first, so each needs its own transaction.
        try:
            request = ReleasePair(pair=id_, check_only=True, actor=actor, from_cli=False)
            if request.exit_code(await release_pair(app, request)):  # held again
                failed.append({"id": id_, "code": "MM-DUPLICATE"})
        except MedmostError as error:
            failed.append({"id": id_, "code": error.code})
    return failed


def _eligible_items(tx: Transaction, app: App, request: ProposeBulk, kinds: list[str]) -> dict[Any, str]:
    """Return the items that the action currently applies to.

    The result maps each ID to its kind, or to its kind and field for a conflict.
    """
    record_filter = build_record_filter(app, request.clinic, request.assigned_to, request.older)
    if request.act == "conflicts.resolve":
        conflict_filter = conflicts.ConflictFilter(
            state="open", kinds=kinds, field=request.field, record_filter=record_filter
        )
        return dict(conflicts.matching_ids(tx, conflict_filter, MAX_RECORDS))
    if request.act == "pairs.release":
        return {
            id_: kind
            for kind in kinds
            for id_ in pairs.ids_in_states(
                tx, [kind], MANUAL_REVIEW_STATES, MAX_RECORDS, record_filter=record_filter
            )
        }
    rows = deliveries.list_failed(tx, limit=MAX_RECORDS, kinds=kinds, record_filter=record_filter)
    return {f"{row.pair}.{row.side}": row.kind for row in rows}


async def _preview(app: App, bulk: StoredBulk, after: int, *, values: bool = False) -> BulkPreview:
    """Return a proposal with a page of its items as conflict or pair list entries. Keys are masked."""
    batch = bulk.items[after : after + PAGE_SIZE]

    def read(tx: Transaction) -> list[dict[str, Any]]:
        if bulk.act == "conflicts.resolve":
            stored = [
                conflict
                for id_ in batch
                if (conflict := conflicts.by_id(tx, app.context.cipher, id_)) is not None
            ]
            rows = pairs.by_ids(tx, app.context.cipher, [conflict.pair for conflict in stored])
            return [
                to_builtins(conflict_line(app, conflict, rows.get(conflict.pair), values))
                for conflict in stored
            ]
        ids = {id_: int(str(id_).partition(".")[0]) for id_ in batch}
        rows = pairs.by_ids(tx, app.context.cipher, list(ids.values()))
        return [
            {"id": id_, **to_builtins(pair_line(app, rows[pair]))}
            for id_, pair in ids.items()
            if pair in rows
        ]

    lines = await app.database.read(read)
    next_offset = after + PAGE_SIZE if after + PAGE_SIZE < bulk.number else None
    titles = {name: field_title(app, *name.split(".", 1)) for name in bulk.sums if "." in name}
    return BulkPreview(**_bulk_fields(app, bulk), lines=lines, more=next_offset, titles=titles)


def _bulk_fields(app: App, bulk: StoredBulk) -> dict[str, Any]:
    """Return the fields of the `Bulk` response for a stored proposal."""
    fields = structs.asdict(bulk) | {"second_person": bulk.act in TWO_USER_ACTIONS}
    result = fields["result"] = convert(bulk.result, BulkResult | None)
    until = result.until if result and not result.undone else UNSET
    fields["undo_until"] = until if until and until > app.context.clock.now() else None
    del fields["items"], fields["words"]
    return fields


async def _get_proposal(app: App, id_: int) -> StoredBulk:
    bulk = await app.database.read(lambda tx: bulk_proposals.by_id(tx, app.context.cipher, id_))
    if bulk is None:
        raise Fatal("MM-BULK-NONE", _("proposal {id} does not exist").format(id=id_))
    return bulk


async def _close_proposal(app: App, bulk: StoredBulk, state: str, actor: str) -> None:
    bulk.state = state
    bulk.decided_by = actor
    bulk.decided_at = app.context.clock.now()

    def write(tx: Transaction) -> None:
        if not bulk_proposals.decide(tx, app.context.cipher, bulk):
            raise Fatal("MM-BULK-OVER", _("this proposal is already closed"))
        _write_journal_entry(
            tx, app, "bulk.approve" if state == bulk_proposals.DONE else "bulk.withdraw", actor, bulk
        )

    await app.database.write(write)


def _write_journal_entry(tx: Transaction, app: App, action: str, actor: str, bulk: StoredBulk) -> None:
    entry = {"act": action, "actor": actor, "bulk": bulk.id, "does": bulk.act, "number": bulk.number}
    append_journal_entry(tx, app, entry)
