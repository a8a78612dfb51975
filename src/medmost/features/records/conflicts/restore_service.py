"""Restore a value that a conflict decision replaced, in both systems or only in its own."""

from typing import Any, Final

from medmost.app import App
from medmost.domain import decisions
from medmost.domain.errors import Fatal
from medmost.domain.kinds import Field, Style
from medmost.domain.pair import Pair
from medmost.domain.record import BOTH, Side
from medmost.domain.states import Presence
from medmost.domain.values.normalize import same_ignoring_case_and_spaces
from medmost.features.common.service import deliver
from medmost.features.records.conflicts.decision_effects import losses_of
from medmost.features.records.conflicts.link_effects import consequences_of
from medmost.features.records.conflicts.schemas import Resolved, RestoreValue
from medmost.operations.effects import Damage, Effect
from medmost.store.records import conflicts, pairs
from medmost.store.records.conflicts import StoredConflict
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet
from medmost.translation import gettext as _

DECIDED: Final = ("resolved", "decided")
"""The states of a conflict that was resolved by a user or by a rule."""
MAX_REASON_LENGTH: Final = 500


def restorable_sides(app: App, pair: Pair, conflict: StoredConflict) -> list[str]:
    """Return the systems whose value from the conflict can be restored.

    The result is empty if the decision is still being sent, if the field has changed since the decision, if
    one system is authoritative for the field, or if the field only moves forward, like the state of a visit.
    """
    kind = app.context.kind(conflict.kind)
    field = next((field for field in kind.fields if field.name == conflict.field), None)
    if field is None or field.style is not Style.REPLACE or field.source or kind.source:
        return []
    if pair.closed or any(pair.side(side).presence != Presence.HERE for side in BOTH):
        return []
    if any(side.sent and field.name in side.sent.fields for side in (pair.gosuslugi, pair.emias)):
        return []  # the decision is still being sent
    current_values = [(pair.side(side).current or {}).get(field.name) for side in BOTH]
    if any(pair.side(side).current is None for side in BOTH) or _changed_since(
        field, conflict, current_values
    ):
        return []
    wanted = pair.pending_decisions.get(field.name)
    target_values = [wanted.value] if wanted else current_values
    previous_values = {Side.GOSUSLUGI: conflict.gosuslugi, Side.EMIAS: conflict.emias}
    return [
        side.value
        for side, value in previous_values.items()
        if any(value != target_value for target_value in target_values)
    ]


def _changed_since(field: Field, conflict: StoredConflict, current_values: list[Any]) -> bool:
    """Return whether either system has a value that comes from neither the conflict nor its decision."""
    expected_values = [conflict.gosuslugi, conflict.emias]
    if conflict.verdict.get("how") == "value":
        if "value" not in conflict.verdict:  # resolved by a version that did not store the entered value
            return False
        expected_values.append(conflict.verdict["value"])
    return not all(
        any(
            field.same(current, value) or same_ignoring_case_and_spaces(current, value)
            for value in expected_values
        )
        for current in current_values
    )


async def restore_value(app: App, request: RestoreValue) -> Resolved:
    """Write the value that one system had before the decision to both systems.

    Raises:
        Fatal: See `restore`.
    """
    await app.database.write(lambda tx: restore(tx, app, request))
    await deliver(app)
    return Resolved(request.id)


def restore_effect(tx: Transaction, app: App, request: RestoreValue) -> Effect:
    """Return the effect of a restore, which overwrites the field in each system that has another value.

    Raises:
        Fatal: MM-CONFLICT-GONE if there is no resolved conflict with this ID. MM-CONFLICT-STALE if the value
            can no longer be restored or is already the current value.
    """
    conflict = conflicts.by_id(tx, app.context.cipher, request.id)
    if conflict is None or conflict.state not in DECIDED:
        raise Fatal("MM-CONFLICT-GONE", _(t"there is no resolved conflict {request.id}"))
    row = pairs.by_ids(tx, app.context.cipher, [conflict.pair]).get(conflict.pair)
    if (
        row is None
        or conflicts.get_open(tx, app.context.cipher, conflict.pair, conflict.field)
        or request.take not in restorable_sides(app, row.pair, conflict)
    ):
        raise Fatal(
            "MM-CONFLICT-STALE",
            _("this value cannot be restored: both systems already have it, or the field has changed since"),
        )
    value = _previous_value(conflict, request.take)
    is_pending = conflict.field in row.pair.pending_decisions
    return Effect(
        targets=(f"conflict {conflict.id} decided at {conflict.decided_at}: restore {request.take}",),
        damage=tuple(
            Damage("overwrite", side.value, conflict.kind)
            for side in BOTH
            if is_pending or (row.pair.side(side).current or {}).get(conflict.field) != value
        ),
        losses=losses_of(consequences_of(WorkingSet(tx, app.context), row, conflict.field, value)),
    )


def _previous_value(conflict: StoredConflict, side: str) -> Any:
    return conflict.gosuslugi if side == Side.GOSUSLUGI else conflict.emias


def restore(tx: Transaction, app: App, request: RestoreValue) -> None:
    """Restore a value in the caller's transaction. All validation happens before the first write.

    Raises:
        Fatal: See `restore_effect`.
    """
    request.confirm(restore_effect(tx, app, request))
    conflict = conflicts.by_id(tx, app.context.cipher, request.id)
    assert conflict is not None, "the effect has checked it"
    work = UnitOfWork(tx, app.context, "conflict.restore", app.context.new_correlation_id())
    work.load([conflict.pair])
    row = work.rows[conflict.pair]
    decisions.decide(row.pair, conflict.field, _previous_value(conflict, request.take))
    verdict = {"how": request.take, "reason": request.reason[:MAX_REASON_LENGTH]}
    conflicts.resolve(tx, app.context.cipher, conflict, by=request.actor, at=work.now, verdict=verdict)
    replan(work, row)
    finish(work, conflict=request.id, actor=request.actor, field=conflict.field, how=request.take)


def revertible(tx: Transaction, app: App, ids: list[int], take: str, by: str | None) -> dict[int, str]:
    """Return the kind of each conflict that `by` resolved for `take`, and that `revert` can reopen."""
    stored = conflicts.by_ids(tx, app.context.cipher, ids)
    work = WorkingSet(tx, app.context)
    work.load(conflict.pair for conflict in stored)
    return {conflict.id: conflict.kind for conflict in stored if _can_revert(app, work, conflict, take, by)}


def _can_revert(app: App, work: WorkingSet, conflict: StoredConflict, take: str, by: str | None) -> bool:
    row = work.rows.get(conflict.pair)
    return (
        row is not None
        and (conflict.state, conflict.verdict.get("how"), conflict.decided_by) == ("resolved", take, by)
        and "undone" not in conflict.verdict
        and conflict.field not in work.open_conflicts.get(conflict.pair, {})
        and not app.context.kind(conflict.kind).is_appointment  # its table has no rule for this
        and Side(take).other in restorable_sides(app, row.pair, conflict)
        # The winning system still has its value, so the earlier state can return.
        and (row.pair.side(Side(take)).current or {}).get(conflict.field) == _previous_value(conflict, take)
    )


def revert(tx: Transaction, app: App, id_: int, *, take: str, by: str | None, actor: str, bulk: int) -> None:
    """Return the value that a decision for `take` replaced to its system, which reopens the conflict.

    Raises:
        Fatal: MM-CONFLICT-STALE if the field or the decision has changed since. Nothing has been written.
    """
    conflict = conflicts.by_id(tx, app.context.cipher, id_)
    work = UnitOfWork(tx, app.context, "conflict.undo", app.context.new_correlation_id())
    work.load([conflict.pair] if conflict else [])
    if conflict is None or not _can_revert(app, work, conflict, take, by):
        raise Fatal(
            "MM-CONFLICT-STALE", _("the record has changed in the meantime: the decision cannot be undone")
        )
    row = work.rows[conflict.pair]
    loser = Side(take).other
    decisions.revert(row.pair, conflict.field, loser, _previous_value(conflict, loser))
    verdict = {"how": take, "reason": conflict.verdict.get("reason", ""), "undone": True}
    conflicts.resolve(
        tx, app.context.cipher, conflict, by=by or "", at=conflict.decided_at or work.now, verdict=verdict
    )
    replan(work, row)
    finish(work, conflict=id_, actor=actor, field=conflict.field, bulk=bulk)
