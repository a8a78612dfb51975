"""Operations that list, display and resolve conflicts, and undo decisions."""

from base64 import b64decode, b64encode
from datetime import datetime
from typing import Any

import msgspec
from msgspec import UNSET, structs

from medmost.app import App
from medmost.domain import decisions, pairing
from medmost.domain.errors import Fatal
from medmost.domain.merge import WHOLE_RECORD
from medmost.domain.record import BOTH, Side, SideState
from medmost.domain.states import Presence, View
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.common.service import (
    build_record_filter,
    coded_value_labels,
    deliver,
    field_title,
    kind_title,
    masked_key,
    resolve_kinds,
)
from medmost.features.records.assignments import store as assignments
from medmost.features.records.assignments.service import check_not_assigned_to_other
from medmost.features.records.conflicts.decision_effects import deletion_by, effect_of_decision
from medmost.features.records.conflicts.entered_values import doubt_about
from medmost.features.records.conflicts.grouping import annotate_similar
from medmost.features.records.conflicts.link_effects import consequences_of
from medmost.features.records.conflicts.restore_service import DECIDED, restorable_sides
from medmost.features.records.conflicts.schemas import (
    Conflict,
    ConflictLine,
    ConflictPage,
    ConflictRow,
    DisputedField,
    LastEdit,
    ListConflictPage,
    ListConflicts,
    ListDisputedFields,
    ResolveConflict,
    Resolved,
    ShowConflict,
    UndoDecision,
    Undone,
)
from medmost.i18n.choices import RESOLUTION_LABELS
from medmost.operations.effects import Effect, Loss
from medmost.operations.viewer import disclose
from medmost.store.controls import task_items
from medmost.store.records import conflicts, pairs
from medmost.store.records.conflicts import StoredConflict
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.matching.lost_deletes import may_be_own_delete
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet
from medmost.translation import Message
from medmost.translation import gettext as _

MAX_REASON_LENGTH = 500
MAX_PAGE_SIZE = 1000


async def list_conflicts(app: App, request: ListConflicts) -> list[ConflictRow]:
    """Return the conflicts in a given state, up to the limit, for `medmost conflicts list`."""

    def read(tx: Transaction) -> tuple[list[StoredConflict], dict[int, PairRow]]:
        conflict_filter = conflicts.ConflictFilter(
            state=request.state,
            kinds=resolve_kinds(app, request.kind) if request.kind else (),
            field=request.field or "",
            record_filter=build_record_filter(app, request.clinic, None, request.older),
        )
        stored = conflicts.page(tx, app.context.cipher, conflict_filter, None, request.limit)
        return stored, pairs.by_ids(tx, app.context.cipher, {conflict.pair for conflict in stored})

    stored, rows = await app.database.read(read)
    if request.values:
        disclose(View.LIST, *rows)
    return [
        ConflictRow(
            id=conflict.id,
            kind=conflict.kind,
            field=conflict.field,
            pair=conflict.pair,
            state=conflict.state,
            versions=[conflict.g_version, conflict.e_version],
            decided_by=conflict.decided_by,
            kind_title=kind_title(app, conflict.kind),
            field_title=field_title(app, conflict.kind, conflict.field),
            key=masked_key(app, rows[conflict.pair]) if conflict.pair in rows else "",
            gosuslugi=conflict.gosuslugi if request.values else UNSET,
            emias=conflict.emias if request.values else UNSET,
        )
        for conflict in stored
    ]


async def list_conflict_page(app: App, request: ListConflictPage) -> ConflictPage:
    """Return the page of conflicts that follows `request.after`.

    Raises:
        Fatal: MM-CLI-KIND if the kind is unknown.
    """
    kinds = resolve_kinds(app, request.kind or None)
    size = min(request.limit, MAX_PAGE_SIZE)

    def read(tx: Transaction) -> ConflictPage:
        conflict_filter = conflicts.ConflictFilter(
            state=request.state,
            kinds=kinds,
            field=request.field or "",
            order=request.order,
            record_filter=build_record_filter(app, request.clinic, request.assigned_to, request.older),
        )
        page = conflicts.page(tx, app.context.cipher, conflict_filter, request.after, size + 1)
        rows = pairs.by_ids(tx, app.context.cipher, [conflict.pair for conflict in page])
        work = WorkingSet(tx, app.context)
        lines = [
            conflict_line(app, work, conflict, rows.get(conflict.pair), request.values)
            for conflict in page[:size]
        ]
        if request.values:
            annotate_similar(tx, app, lines)
        next_cursor = lines[-1].id if len(page) > size else None
        return ConflictPage(rows=lines, count=conflicts.count_matching(tx, conflict_filter), more=next_cursor)

    return await app.database.read(read)


async def list_disputed_fields(app: App, request: ListDisputedFields) -> list[DisputedField]:
    """Return the distinct fields that have conflicts in a given state."""
    kinds = resolve_kinds(app, request.kind or None)
    fields = await app.database.read(lambda tx: conflicts.fields_of(tx, request.state, kinds))
    titles = {field: field_title(app, kind, field) for kind, field in reversed(fields)}
    return [DisputedField(field, title) for field, title in sorted(titles.items())]


async def show_conflict(app: App, request: ShowConflict) -> Conflict:
    """Return a conflict and the current state of its record.

    Raises:
        Fatal: MM-CLI-NOCONFLICT if the conflict does not exist.
    """

    def read(tx: Transaction) -> Conflict:
        conflict = conflicts.by_id(tx, app.context.cipher, request.id)
        if conflict is None:
            raise Fatal("MM-CLI-NOCONFLICT", _(t"conflict {request.id} does not exist"))
        row = pairs.by_ids(tx, app.context.cipher, [conflict.pair]).get(conflict.pair)
        line = conflict_line(app, WorkingSet(tx, app.context), conflict, row, request.values)
        if request.values:
            disclose(View.RECORD, conflict.pair)
        successor = _superseding_conflict(tx, app, conflict)
        result = Conflict(**structs.asdict(line), asked_anew=successor.id if successor else None)
        if row is not None and conflict.state == "open" and conflict.field == WHOLE_RECORD:
            result.before_rollback = may_be_own_delete(tx, app.context, row)
        if row is not None and conflict.state in DECIDED:
            open_conflict = conflicts.get_open(tx, app.context.cipher, conflict.pair, conflict.field)
            result.former = [] if open_conflict else restorable_sides(app, row.pair, conflict)
        if request.values:
            annotate_similar(tx, app, [result])
            result.reason = conflict.verdict.get("reason")
            result.settled = _baseline_value(row, conflict.field)
        result.undo_until = undo_until(app, conflict)
        if result.undo_until:
            result.former = []  # nothing to restore: the previous value has not been replaced yet
        return result

    return await app.database.read(read)


def conflict_line(
    app: App, work: WorkingSet, conflict: StoredConflict, row: PairRow | None, values: bool
) -> ConflictLine:
    """Build the list entry for a conflict on the pair `row`. If `values` is true, include both values."""
    if values:
        disclose(View.LIST, conflict.pair)
    return ConflictLine(
        id=conflict.id,
        kind=conflict.kind,
        field=conflict.field,
        title=field_title(app, conflict.kind, conflict.field),
        pair=conflict.pair,
        state=conflict.state,
        key=masked_key(app, row) if row else "",
        since=conflict.opened_at,
        decided_by=conflict.decided_by,
        decided_at=conflict.decided_at,
        how=conflict.verdict.get("how"),
        record=row.state if row else None,
        presence=presence_of(row) if row else {},
        edits=last_edits(conflict, row, values) if row else {},
        consequences={
            side.value: found
            for side in BOTH
            if row and conflict.state == "open"
            if (found := consequences_of(work, row, conflict.field, _value_at(row, side, conflict.field)))
        },
        gosuslugi=conflict.gosuslugi if values else UNSET,
        emias=conflict.emias if values else UNSET,
        codes=coded_value_labels(app, conflict.kind).get(conflict.field, {}) if values else UNSET,
    )


def _value_at(row: PairRow, side: Side, field: str) -> Any:
    return (row.pair.side(side).current or {}).get(field)


def _baseline_value(row: PairRow | None, field: str) -> Any:
    """Return the baseline of a field, preferring the Gosuslugi side, or None if neither side has one."""
    if row is None:
        return None
    baselines = [(row.pair.side(side).baseline or {}).get(field) for side in BOTH]
    return baselines[0] if baselines[0] is not None else baselines[1]


async def resolve_conflict(app: App, request: ResolveConflict) -> Resolved:
    """Apply a user's decision. It is rejected if either side has changed since the conflict was opened."""
    await app.database.write(lambda tx: decide(tx, app, request))
    if request.undo and app.config.console.undo_seconds:
        app.wakeup.notify("deliver.gosuslugi", "deliver.emias")  # the writes wait until the undo period ends
    else:
        await deliver(app)
    return Resolved(request.id)


def decide(tx: Transaction, app: App, request: ResolveConflict, *, bulk: int | None = None) -> None:
    """Resolve one conflict in the caller's transaction. All validation happens before the first write.

    `bulk` is the ID of the proposal that this decision belongs to, and is recorded in the journal.
    """
    take = Side(request.take) if request.take else None
    value = request.value
    leave = request.leave
    if (take is not None) + (value is not None) + leave > 1:
        raise Fatal("MM-CONFLICT-FIELD", _("specify exactly one of: take, value, leave"))
    conflict = conflicts.by_id(tx, app.context.cipher, request.id)
    if conflict is None or not (conflict.state == "open" or _superseding_conflict(tx, app, conflict)):
        raise _not_open_error(conflict, request.id)
    check_not_assigned_to_other(tx, app, conflict.pair, request)
    work = UnitOfWork(tx, app.context, "conflict.resolve", app.context.new_correlation_id())
    work.load([conflict.pair])
    row = work.rows[conflict.pair]
    expected_versions = (conflict.g_version, conflict.e_version)
    if conflict.state != "open" or (row.pair.gosuslugi.version, row.pair.emias.version) != expected_versions:
        raise Fatal(
            "MM-CONFLICT-STALE", _("the record has changed in the meantime: review the conflict again")
        )
    chosen = None
    if take:
        chosen = _value_at(row, take, conflict.field)
    elif not leave and request.field != conflict.field:
        raise Fatal("MM-CONFLICT-FIELD", _(t"the conflicting field is {conflict.field}"))
    elif value is not None and conflict.field != "*":
        chosen = app.context.mappings[conflict.kind].typed(conflict.field, value)
    if leave and conflict.field == "*":
        raise Fatal("MM-CONFLICT-FIELD", _("this conflict can only be resolved with --take"))
    effect = _effect_on(app, WorkingSet(tx, app.context), conflict, row, request)
    request.confirm(structs.replace(effect, losses=()) if bulk else effect)  # its proposal has warned
    snapshot = msgspec.msgpack.encode(
        decisions.take_snapshot(row.pair, conflict.field, entire_record=conflict.field == WHOLE_RECORD)
    )
    if leave:
        decisions.accept_difference(row.pair, conflict.field)
    elif conflict.field == "*":
        _decide_presence(row, take)
    else:
        decisions.decide(row.pair, conflict.field, chosen)
    how = _how(request)
    verdict: dict[str, Any] = {"how": how, "reason": request.reason[:MAX_REASON_LENGTH]}
    if how == "value":
        verdict["value"] = chosen
    if request.undo and (seconds := min(app.config.console.undo_seconds, decisions.MAX_UNDO_SECONDS)):
        row.pair.delivery.undo_until = work.now + seconds
        verdict |= {"until": row.pair.delivery.undo_until, "before": b64encode(snapshot).decode()}
    conflicts.resolve(tx, app.context.cipher, conflict, by=request.actor, at=work.now, verdict=verdict)
    work.open_conflicts.get(conflict.pair, {}).pop(conflict.field, None)
    replan(work, row)
    if not work.open_conflicts.get(conflict.pair):
        assignments.end(tx, [conflict.pair])
        task_items.end_waits(tx, [conflict.pair])
    entry = {"conflict": request.id, "actor": request.actor, "field": conflict.field, "how": how}
    finish(work, **entry, **({"bulk": bulk} if bulk else {}))


def decision_effect(tx: Transaction, app: App, request: ResolveConflict) -> Effect:
    """Return the effect of a decision.

    Raises:
        Fatal: MM-CONFLICT-GONE if the conflict is not open.
    """
    conflict = conflicts.by_id(tx, app.context.cipher, request.id)
    if conflict is None or conflict.state != "open":
        raise _not_open_error(conflict, request.id)
    row = pairs.by_ids(tx, app.context.cipher, [conflict.pair])[conflict.pair]
    return _effect_on(app, WorkingSet(tx, app.context), conflict, row, request)


def _effect_on(
    app: App, work: WorkingSet, conflict: StoredConflict, row: PairRow, request: ResolveConflict
) -> Effect:
    deletion = deletion_by(request.take, conflict.kind, conflict.field, presence_of(row))
    field = conflict.field
    if request.value is None or request.field != field or field == WHOLE_RECORD:
        take = request.take
        follows = consequences_of(work, row, field, _value_at(row, Side(take), field)) if take else []
        return effect_of_decision(conflict.id, _how(request), deletion, follows)
    mapping = app.context.mappings[conflict.kind]
    value = mapping.typed(field, request.value)
    effect = effect_of_decision(conflict.id, _how(request), None, consequences_of(work, row, field, value))
    today = datetime.fromtimestamp(app.context.clock.now(), MOSCOW).date()
    doubt = doubt_about(mapping, field, value, [_value_at(row, side, field) for side in BOTH], today)
    if doubt is None:
        return effect
    summary = _(t"Writes “{request.value}” to both systems.")
    return Effect(effect.targets, losses=(Loss("unlikely value", doubt), *effect.losses), summary=summary)


def _how(request: ResolveConflict) -> str:
    return "leave" if request.leave else request.take or "value"


def presence_of(row: PairRow) -> dict[str, str]:
    return {side.value: row.pair.side(side).presence for side in BOTH}


def undo_until(app: App, conflict: StoredConflict) -> float | None:
    """Return the deadline for undoing a decision, or None if it cannot be undone."""
    until = float(conflict.verdict.get("until", 0))
    can_undo = conflict.state == "resolved" and app.context.clock.now() < until
    return until if can_undo else None


async def undo_decision(app: App, request: UndoDecision) -> Undone:
    """Undo a recent decision that has not been sent yet, and reopen the conflict."""
    await app.database.write(lambda tx: undo(tx, app, request.id, request.actor))
    return Undone(request.id)


def undo(tx: Transaction, app: App, id_: int, actor: str) -> None:
    """Undo a decision in the caller's transaction. All validation happens before the first write.

    Raises:
        Fatal: MM-CONFLICT-OVER if the decision does not exist, its undo period has ended or it is already
            being sent. MM-CONFLICT-STALE if the record has changed since the decision.
    """
    conflict = conflicts.by_id(tx, app.context.cipher, id_)
    if conflict is not None and conflict.state == "open":
        raise Fatal("MM-CONFLICT-OVER", _("there is nothing to undo"))
    work = UnitOfWork(tx, app.context, "conflict.undo", app.context.new_correlation_id())
    if conflict is not None:
        work.load([conflict.pair])
    row = work.rows.get(conflict.pair) if conflict is not None else None
    if (
        conflict is None
        or row is None
        or undo_until(app, conflict) is None
        or _is_in_flight(row, conflict.field)
    ):
        raise Fatal(
            "MM-CONFLICT-OVER",
            _(
                "too late to undo: the decision has been sent. Restore the previous value on the conflict "
                "page"
            ),
        )
    snapshot = msgspec.msgpack.decode(b64decode(conflict.verdict["before"]), type=decisions.DecisionSnapshot)
    if any(row.pair.side(side).version not in (-1, state.version) for side, state in snapshot.sides.items()):
        raise Fatal(
            "MM-CONFLICT-STALE", _("the record has changed in the meantime: the decision cannot be undone")
        )
    decisions.restore_snapshot(row.pair, conflict.field, snapshot)
    conflicts.reopen(tx, app.context.cipher, conflict)
    open_conflicts = work.open_conflicts.setdefault(conflict.pair, {})
    open_conflicts[conflict.field] = (conflict.g_version, conflict.e_version)
    replan(work, row)
    finish(work, conflict=id_, actor=actor, field=conflict.field)


def _is_in_flight(row: PairRow, field: str) -> bool:
    """Return whether a write of this field, or any write for a record-level conflict, is in flight."""
    sent = [state for side in BOTH if (state := row.pair.side(side).sent) is not None]
    return any(field == WHOLE_RECORD or field in write.fields for write in sent)


def _not_open_error(conflict: StoredConflict | None, id_: int) -> Fatal:
    """Build the error for a conflict that is not open. If a user resolved it, report who did and how."""
    if conflict is None or conflict.state != "resolved":
        return Fatal("MM-CONFLICT-GONE", _(t"there is no open conflict {id_}"))
    how = str(conflict.verdict.get("how", ""))
    decision = Message(RESOLUTION_LABELS["ru"].get(how, how), RESOLUTION_LABELS["en"].get(how, how))
    return Fatal(
        "MM-CONFLICT-GONE", _(t"conflict {id_} was already resolved by {conflict.decided_by}: {decision}")
    )


def _superseding_conflict(tx: Transaction, app: App, previous: StoredConflict) -> StoredConflict | None:
    """Return the open conflict on the same field that replaced a void conflict, if there is one."""
    return (
        conflicts.get_open(tx, app.context.cipher, previous.pair, previous.field)
        if previous.state == "void"
        else None
    )


def _decide_presence(row: PairRow, winner: Side | None) -> None:
    """Resolve a conflict about a record that was deleted in one system in favor of `winner`."""
    if winner is None:
        raise Fatal("MM-CONFLICT-FIELD", _("this conflict can only be resolved with --take"))
    for deleted_side in [side for side in Side if row.pair.side(side).presence != Presence.HERE]:
        # A side where the record no longer exists has no pending decisions.
        for name in tuple(row.pair.pending_decisions):
            pairing.mark_decision_delivered(row.pair, name, deleted_side)
    if row.pair.side(winner).presence == Presence.HERE:
        pairing.recreate_side(row.pair, winner.other)
    else:
        state = row.pair.side(winner.other)
        state.baseline = dict(state.current or {})
        row.pair.side(winner).sent = None
        row.pair.side(winner).delete_approved = True
        # If the record is created there again, it is merged without a baseline.
        row.pair.side(winner).baseline = None


def last_edits(conflict: StoredConflict, row: PairRow, values: bool) -> dict[str, LastEdit]:
    """Return the last change in each system for an open conflict.

    A system is omitted if it reports no timestamp. If `values` is true, the author is included if the system
    reports one.
    """
    if conflict.state != "open":
        return {}
    edits = {side.value: _last_edit(conflict, side, row.pair.side(side), values) for side in BOTH}
    return {side: edit for side, edit in edits.items() if edit is not None}


def _last_edit(
    conflict: StoredConflict, side: Side, state: SideState, include_author: bool
) -> LastEdit | None:
    conflict_value = conflict.gosuslugi if side is Side.GOSUSLUGI else conflict.emias
    edit = state.edits.get(conflict.field)
    if (
        edit is not None
        and conflict.field != WHOLE_RECORD
        and (state.current or {}).get(conflict.field) == conflict_value
    ):
        return LastEdit("field", edit.at.timestamp(), edit.by if include_author else "")
    if state.stamp is None:
        return None
    return LastEdit(
        "gone" if state.presence == Presence.GONE else "record",
        state.stamp.timestamp(),
        state.author if include_author else "",
    )
