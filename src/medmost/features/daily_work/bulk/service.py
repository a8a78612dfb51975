"""Operations that propose, preview, approve, withdraw and undo bulk actions.

The items of a proposal are fixed when it is created. If an item has changed by the time the proposal is
executed, it is skipped and reported in the result.
"""

from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from typing import Any, Final

from msgspec import UNSET, convert, structs, to_builtins

from medmost.app import App
from medmost.domain.errors import Fatal, MedmostError
from medmost.domain.merge import WHOLE_RECORD
from medmost.domain.patients.identity import ATTRIBUTES
from medmost.domain.record import POLICY, SYSTEM_NAMES, Side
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
from medmost.features.records.conflicts.decision_effects import deletion_by, effect_of_stopping
from medmost.features.records.conflicts.restore_service import revert, revertible
from medmost.features.records.conflicts.schemas import ResolveAlike, ResolveConflict
from medmost.features.records.conflicts.service import (
    conflict_line,
    decide,
    decision_effect,
    presence_of,
    undo,
)
from medmost.features.records.failed_deliveries import service as failed_deliveries
from medmost.features.records.failed_deliveries.schemas import DropFailedDeliveries, RetryFailedDeliveries
from medmost.features.records.pairs.release_service import release_pair
from medmost.features.records.pairs.schemas import MANUAL_REVIEW_STATES, ReleasePair
from medmost.features.records.pairs.service import pair_line
from medmost.operations.base import WriteOperation, decode
from medmost.operations.effects import ASK, Damage, Effect, Loss, Unconfirmed, as_channels_do, total_damage
from medmost.store.controls import bulk_proposals
from medmost.store.controls.bulk_proposals import RELEASE_ACTION
from medmost.store.controls.bulk_proposals import BulkProposal as StoredBulk
from medmost.store.records import conflicts, pairs
from medmost.store.records.conflicts import StoredConflict
from medmost.store.records.indexes import causes
from medmost.store.records.outbox import deliveries
from medmost.store.transaction import Transaction
from medmost.sync.pairs.working_set import WorkingSet
from medmost.translation import gettext as _

ACTIONS: Final = ("conflicts.resolve", "dead.retry", "dead.drop", "pairs.release")
UNDO_ACTION: Final = "conflicts.undo"
TWO_USER_ACTIONS: Final = ("conflicts.resolve", UNDO_ACTION, "dead.drop", RELEASE_ACTION)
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
            no items match. MM-CONFLICT-FIELD if a selected conflict needs `take`.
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
                t"invalid bulk action: use one of {', '.join(ACTIONS)}, and specify exactly one decision for "
                t"conflicts"
            ),
        )
    kinds = resolve_kinds(app, request.kind or None)

    def write(tx: Transaction) -> StoredBulk:
        eligible = _eligible_items(tx, app, request, kinds)
        items = [id_ for id_ in dict.fromkeys(request.ids or eligible) if id_ in eligible]
        if action == "conflicts.resolve" and not request.take:
            on_fields = [id_ for id_ in items if not eligible[id_].endswith(f".{WHOLE_RECORD}")]
            if on_fields != items and (request.ids or not on_fields):
                raise Fatal(
                    "MM-CONFLICT-FIELD", _("for a conflict on a whole record, choose one of the systems")
                )
            items = on_fields
        if not items:
            raise Fatal("MM-BULK-NOTHING", _("no records match this action"))
        return _store_proposal(
            tx, app, request, action, {id_: eligible[id_] for id_ in items}, parameters=parameters
        )

    return await _preview(app, await app.database.write(write), 0)


def _store_proposal(
    tx: Transaction,
    app: App,
    request: WriteOperation[Any],
    action: str,
    items: dict[Any, str],
    *,
    parameters: dict[str, Any],
) -> StoredBulk:
    """Store a proposal for the items, which map to their kinds. A repeat returns the pending proposal."""
    bulk = StoredBulk(
        act=action,
        number=len(items),
        proposed_by=request.actor,
        proposed_at=app.context.clock.now(),
        items=list(items),
        how=parameters,
        sums=dict(Counter(items.values())),
    )
    if same := bulk_proposals.find_same(tx, app.context.cipher, bulk):
        request.applied[:] = [Effect()]
        return same
    bulk.damage = _removals(tx, app, bulk)
    bulk.id = bulk_proposals.propose(tx, app.context.cipher, bulk)
    _write_journal_entry(tx, app, "bulk.propose", request.actor, bulk)
    return bulk


def _removals(tx: Transaction, app: App, bulk: StoredBulk) -> dict[str, list[Any]]:
    """Return what each item would now delete or withdraw, in the form of `StoredBulk.damage`."""
    damage: dict[str, tuple[Damage, ...]] = {}
    if bulk.act == RELEASE_ACTION:
        damage = safety_stops.proposed_deletions(tx, app, bulk)
    elif bulk.act == "dead.drop":
        damage = failed_deliveries.damage_by_delivery(tx, app, bulk.items)
    elif bulk.act == "conflicts.resolve" and any(name.endswith(f".{WHOLE_RECORD}") for name in bulk.sums):
        stored = conflicts.by_ids(tx, app.context.cipher, bulk.items)
        rows = pairs.by_ids(tx, app.context.cipher, [conflict.pair for conflict in stored])
        for conflict in stored:
            presence = presence_of(rows[conflict.pair]) if conflict.pair in rows else {}
            if deletion := deletion_by(bulk.how.get("take"), conflict.kind, conflict.field, presence):
                damage[str(conflict.id)] = (deletion,)
    return {id_: [structs.astuple(part) for part in parts] for id_, parts in damage.items() if parts}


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
        Fatal: See `approval_effect`.
    """
    request.confirm(await app.database.read(lambda tx: approval_effect(tx, app, request)))
    return await execute_proposal(app, request.id, request.actor, undo=request.undo)


def approval_effect(tx: Transaction, app: App, request: ApproveBulk) -> Effect:
    """Return the effect of a proposal as it was made. An item that has changed since is skipped later.

    Raises:
        Fatal: MM-BULK-NONE if the proposal does not exist. MM-BULK-OVER if it is already closed. MM-BULK-SAME
            if another user must approve it. MM-BULK-ERASED if its decision was erased.
    """
    bulk = _load_proposal(tx, app, request.id)
    if bulk.act in TWO_USER_ACTIONS and request.actor == bulk.proposed_by:
        raise Fatal("MM-BULK-SAME", _("this action affects many records: another shift lead must approve it"))
    if bulk.state != bulk_proposals.PROPOSED:
        raise Fatal("MM-BULK-OVER", _("this proposal is already closed"))
    if bulk.act == "conflicts.resolve" and not {"take", "leave", "value"} & set(bulk.how):
        raise Fatal(
            "MM-BULK-ERASED",
            _(
                "the decision was deleted together with the data of an erased patient: "
                "withdraw the proposal and create a new one"
            ),
        )
    removals = _removals(tx, app, bulk) if bulk.damage is None else bulk.damage
    damage = [Damage(*part) for parts in removals.values() for part in parts]
    losses: tuple[Loss, ...] = (failed_deliveries.UNSENT,) if bulk.act == "dead.drop" else ()
    if bulk.act == "conflicts.resolve" and not bulk.how.get("leave"):
        losses = _link_warnings(tx, app, bulk.items, bulk.sums, bulk.how.get("take"))
    if bulk.act == RELEASE_ACTION and "only" not in bulk.how:
        text = _("Also sends the other changes that the safety stop held at the time of the proposal.")
        losses = (Loss("stop", text),)
    skipped = safety_stops.count_unseen_in(tx, app, bulk) if bulk.act == RELEASE_ACTION else 0
    return Effect(
        (f"proposal {bulk.id}",),
        as_channels_do(app.context.mappings, damage + _overwrites(bulk)),
        losses,
        skipped=skipped,
    )


def _link_warnings(
    tx: Transaction, app: App, ids: list[int], fields: Iterable[str], take: str | None
) -> tuple[Loss, ...]:
    """Return a warning if a decision on these conflicts can suspend a link. `fields` are `kind.field`.

    A large group is not examined, because that takes several queries for each conflict.
    """
    if {f"{POLICY}.{name}" for name in ATTRIBUTES}.isdisjoint(fields):
        return ()
    if take and len(ids) <= MAX_WITHOUT_APPROVAL:
        stored = conflicts.by_ids(tx, app.context.cipher, ids)
        work = WorkingSet(tx, app.context)
        work.load(item.pair for item in stored)
        lines = (conflict_line(app, work, item, work.rows.get(item.pair), False) for item in stored)
        if not any(take in line.consequences for line in lines):
            return ()
    return (Loss("links", _("A link is suspended if its policy may then describe another person.")),)


def _overwrites(bulk: StoredBulk) -> list[Damage]:
    """Return the values that a decision on fields, or its undoing, replaces."""
    if not bulk.act.startswith("conflicts.") or bulk.how.get("leave"):
        return []
    sides = [Side(bulk.how["take"]).other] if bulk.how.get("take") else list(Side)
    return [
        Damage("overwrite", side.value, name.partition(".")[0], count)
        for name, count in bulk.sums.items()
        if not name.endswith(f".{WHOLE_RECORD}")
        for side in sides
    ]


async def execute_proposal(app: App, id_: int, actor: str, *, undo: bool = False) -> Bulk:
    """Execute a proposal. The caller must have checked that `actor` is allowed to do so.

    Raises:
        Fatal: MM-BULK-OVER if the proposal is already closed.
    """
    bulk = await _get_proposal(app, id_)
    await _close_proposal(app, bulk, bulk_proposals.DONE, actor)
    done_count = 0
    skipped = list[dict[str, Any]]()
    batch_size = bulk.number if bulk.act == RELEASE_ACTION else BATCH_SIZE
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
    if bulk.act == UNDO_ACTION:
        with suppress(Fatal):  # the undone action may have expired
            await app.database.write(
                lambda tx: _record_undo(tx, app, bulk.how["bulk"], actor, count=done_count, failed=skipped)
            )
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

    conflict, ids, effect = await app.database.read(lambda tx: _similar_group(tx, app, request))
    request.confirm(effect)
    proposal = ProposeBulk(
        act="conflicts.resolve",
        kind=conflict.kind,
        ids=list(ids),
        take=Side(request.take).value,
        reason=request.reason,
        actor=request.actor,
    )
    bulk = await propose_bulk(app, proposal)
    if len(ids) > MAX_WITHOUT_APPROVAL:
        request.applied[:] = proposal.applied  # a repeat proposes nothing
        return bulk
    return await execute_proposal(app, bulk.id, request.actor, undo=request.undo)


def alike_effect(tx: Transaction, app: App, request: ResolveAlike) -> Effect:
    return _similar_group(tx, app, request)[2]


def _similar_group(
    tx: Transaction, app: App, request: ResolveAlike
) -> tuple[StoredConflict, list[int], Effect]:
    """Return a conflict, the IDs of its group and the effect of the decision on them."""
    take = request.take
    conflict = conflicts.by_id(tx, app.context.cipher, request.id)
    if conflict is None or conflict.state != "open":
        raise Fatal("MM-CONFLICT-GONE", _(t"there is no open conflict {request.id}"))
    if conflict.field == WHOLE_RECORD:  # it has no similar ones
        return conflict, [conflict.id], decision_effect(tx, app, ResolveConflict(id=conflict.id, take=take))
    groups = grouping.group_similar(tx, app, conflict.kind, conflict.field)
    ids = groups.get(grouping.signature(conflict), [conflict.id])
    summary = _(t"Keeps the value of {SYSTEM_NAMES[take]} in similar conflicts: {len(ids)}.")
    if len(ids) > MAX_WITHOUT_APPROVAL:  # the approver reviews the list
        return conflict, ids, Effect((f"like conflict {conflict.id}: propose {take}",), summary=summary)
    damage = Damage("overwrite", Side(take).other.value, conflict.kind, len(ids))
    losses = _link_warnings(tx, app, ids, [f"{conflict.kind}.{conflict.field}"], take)
    return conflict, ids, Effect(tuple(f"conflict {id_}: {take}" for id_ in ids), (damage,), losses, summary)


async def undo_bulk(app: App, request: UndoBulk) -> Bulk:
    """Stop the decisions of a bulk action, or return each system to its earlier state.

    If the action needed a second user and can no longer be stopped, return a new proposal that undoes it.

    Raises:
        Fatal: See `undo_effect`.
    """

    def propose(tx: Transaction) -> tuple[StoredBulk, StoredBulk | None]:
        bulk, items = _undoable(tx, app, request.id)
        request.confirm(_effect_of_undoing(bulk, items))
        if items is None:
            return bulk, None
        parameters = {"take": bulk.how["take"], "bulk": bulk.id, "by": bulk.decided_by}
        return bulk, _store_proposal(tx, app, request, UNDO_ACTION, items, parameters=parameters)

    bulk, proposal = await app.database.write(propose)
    if proposal is None:
        return await _stop_decisions(app, bulk, request.actor)
    if _had_second_user(bulk):
        return Bulk(**_bulk_fields(app, proposal))
    await execute_proposal(app, proposal.id, request.actor)
    return Bulk(**_bulk_fields(app, await _get_proposal(app, bulk.id)))


def undo_effect(tx: Transaction, app: App, request: UndoBulk) -> Effect:
    """Return the effect of undoing a bulk action.

    Raises:
        Fatal: MM-BULK-NONE if the proposal does not exist. MM-BULK-OVER if no decision can be undone.
    """
    return _effect_of_undoing(*_undoable(tx, app, request.id))


def _undoable(tx: Transaction, app: App, id_: int) -> tuple[StoredBulk, dict[int, str] | None]:
    """Return a bulk action and the conflicts that can be reverted, or None for them if it can be stopped."""
    bulk = _load_proposal(tx, app, id_)
    if bulk.act == "conflicts.resolve" and bulk.state == bulk_proposals.DONE:
        if _bulk_fields(app, bulk)["undo_until"]:
            return bulk, None
        take = bulk.how.get("take")
        if take and (items := revertible(tx, app, _executed_items(bulk), take, bulk.decided_by)):
            return bulk, items
    raise Fatal("MM-BULK-OVER", _("there is nothing to undo"))


def _effect_of_undoing(bulk: StoredBulk, items: dict[int, str] | None) -> Effect:
    if items is None:
        return effect_of_stopping(bulk.id)
    if _had_second_user(bulk):
        summary = _("Proposes to restore the previous values. A shift lead must approve it.")
        return Effect((f"proposal {bulk.id}: propose to undo",), summary=summary)
    system = Side(bulk.how["take"]).other.value
    return Effect(
        tuple(f"conflict {id_}: undo" for id_ in items),
        total_damage(Damage("overwrite", system, kind) for kind in items.values()),
        summary=_("Restores the previous values, and reopens the conflicts."),
    )


def _had_second_user(bulk: StoredBulk) -> bool:
    return bulk.decided_by != bulk.proposed_by


def _executed_items(bulk: StoredBulk) -> list[Any]:
    """Return the items that were not skipped. After an undo, `skipped` describes that undo instead."""
    result = bulk.result or {}
    skipped = set() if "undone" in result else {line["id"] for line in result.get("skipped", [])}
    return [id_ for id_ in bulk.items if id_ not in skipped]


async def _stop_decisions(app: App, bulk: StoredBulk, actor: str) -> Bulk:
    """Undo the decisions that have not been sent."""
    items = _executed_items(bulk)
    failed = list[dict[str, Any]]()

    def undo_batch(tx: Transaction, batch: list[Any]) -> None:
        for id_ in batch:
            try:
                undo(tx, app, id_, actor)
            except Fatal as error:  # raised before any write, so the transaction can continue
                failed.append({"id": id_, "code": error.code})

    for start in range(0, len(items), BATCH_SIZE):
        await app.database.write(partial(undo_batch, batch=items[start : start + BATCH_SIZE]))
    undone = await app.database.write(
        lambda tx: _record_undo(tx, app, bulk.id, actor, count=len(items) - len(failed), failed=failed)
    )
    return Bulk(**_bulk_fields(app, undone))


def _record_undo(
    tx: Transaction, app: App, id_: int, actor: str, *, count: int, failed: list[dict[str, Any]]
) -> StoredBulk:
    bulk = _load_proposal(tx, app, id_)
    result = bulk.result or {"done": 0}
    bulk.result = {**result, "undone": result.get("undone", 0) + count, "skipped": failed}
    bulk_proposals.update_body(tx, app.context.cipher, bulk)
    _write_journal_entry(tx, app, "bulk.undo", actor, bulk)
    return bulk


async def _execute_batch(
    app: App, bulk: StoredBulk, items: list[Any], actor: str, *, undo: bool
) -> list[dict[str, Any]]:
    """Execute the action for a batch of items. Return the ID and error code of each item that failed."""

    def execute(tx: Transaction, id_: Any) -> None:
        # An item that would now delete a record is refused, unless the proposal has said so.
        seen = None if bulk.damage is None or str(id_) in bulk.damage else ASK
        if bulk.act == "conflicts.resolve":
            arguments = {**bulk.how, "id": id_, "actor": actor, "undo": undo, "alone": False}
            decision = decode(ResolveConflict, arguments | {"seen": seen if bulk.how.get("take") else None})
            decide(tx, app, decision, bulk=bulk.id)
        elif bulk.act == UNDO_ACTION:
            revert(tx, app, id_, take=bulk.how["take"], by=bulk.how["by"], actor=actor, bulk=bulk.id)
        elif bulk.act == "dead.retry":
            failed_deliveries.retry(tx, app, RetryFailedDeliveries([id_], actor=actor))
        else:
            failed_deliveries.drop(
                tx, app, DropFailedDeliveries([id_], actor=actor), may_retract=seen is None
            )

    def write_batch(tx: Transaction) -> list[dict[str, Any]]:
        failed = []
        for id_ in items:
            try:
                execute(tx, id_)
            except Fatal as error:  # raised before any write, so the transaction can continue
                failed.append(
                    {"id": id_, "code": "MM-ACTION-STALE" if isinstance(error, Unconfirmed) else error.code}
                )
        return failed

    if bulk.act == RELEASE_ACTION:
        try:
            ended = await app.database.write(lambda tx: safety_stops.release_proposed(tx, app, bulk, actor))
        except Fatal as error:
            return [{"id": id_, "code": error.code} for id_ in items]
        return [{"id": id_, "code": "MM-CLI-BRAKE"} for id_ in ended]
    if bulk.act != "pairs.release":
        return await app.database.write(write_batch)
    failed = []
    for id_ in items:
        # A release fetches the record from both systems first, so each needs its own transaction.
        try:
            request = ReleasePair(pair=id_, check_only=True, actor=actor, from_cli=False)
            if request.exit_code(await release_pair(app, request)):
                failed.append({"id": id_, "code": "MM-BULK-HELD"})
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
            for id_ in causes.page(
                tx, [kind], MANUAL_REVIEW_STATES, record_filter, after=0, limit=MAX_RECORDS
            )
        }
    rows = deliveries.list_failed(tx, limit=MAX_RECORDS, kinds=kinds, record_filter=record_filter)
    return {f"{row.pair}.{row.side}": row.kind for row in rows}


async def _preview(app: App, bulk: StoredBulk, after: int, *, values: bool = False) -> BulkPreview:
    """Return a proposal with a page of its items as conflict or pair list entries. Keys are masked."""
    batch = bulk.items[after : after + PAGE_SIZE]

    def read(tx: Transaction) -> list[dict[str, Any]]:
        if bulk.act.startswith("conflicts."):
            stored = [
                conflict
                for id_ in batch
                if (conflict := conflicts.by_id(tx, app.context.cipher, id_)) is not None
            ]
            rows = pairs.by_ids(tx, app.context.cipher, [conflict.pair for conflict in stored])
            work = WorkingSet(tx, app.context)
            return [
                to_builtins(conflict_line(app, work, conflict, rows.get(conflict.pair), values))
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
    until = result.until if result and result.undone is UNSET else UNSET
    fields["undo_until"] = until if until and until > app.context.clock.now() else None
    del fields["items"], fields["words"], fields["damage"]
    return fields


async def _get_proposal(app: App, id_: int) -> StoredBulk:
    return await app.database.read(lambda tx: _load_proposal(tx, app, id_))


def _load_proposal(tx: Transaction, app: App, id_: int) -> StoredBulk:
    bulk = bulk_proposals.by_id(tx, app.context.cipher, id_)
    if bulk is None:
        raise Fatal("MM-BULK-NONE", _(t"proposal {id_} does not exist"))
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
