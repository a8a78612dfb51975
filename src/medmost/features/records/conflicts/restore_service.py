"""Restore a value that a conflict decision replaced, by writing it to both systems as a normal update."""

from __future__ import annotations

from typing import Any, Final

from medmost.app import App
from medmost.domain import decisions
from medmost.domain.errors import Fatal
from medmost.domain.kinds import Field, Style
from medmost.domain.record import BOTH, Pair, Side
from medmost.domain.states import Presence
from medmost.domain.values.normalize import same_ignoring_case_and_spaces
from medmost.features.common.service import deliver
from medmost.features.records.conflicts.schemas import Resolved, RestoreValue
from medmost.store.records import conflicts
from medmost.store.records.conflicts import StoredConflict
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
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


def restore(tx: Transaction, app: App, request: RestoreValue) -> None:
    """Restore a value in the caller's transaction. All validation happens before the first write.

    Raises:
        Fatal: MM-CONFLICT-GONE if there is no resolved conflict with this ID. MM-CONFLICT-STALE if the value
            can no longer be restored or is already the current value.
    """
    conflict = conflicts.by_id(tx, app.context.cipher, request.id)
    if conflict is None or conflict.state not in DECIDED:
        raise Fatal("MM-CONFLICT-GONE", _("there is no resolved conflict {id}").format(id=request.id))
    work = UnitOfWork(tx, app.context, "conflict.restore", app.context.new_correlation_id())
    work.load([conflict.pair])
    row = work.rows.get(conflict.pair)
    open_conflicts = work.open_conflicts.get(conflict.pair, {})
    if (
        row is None
        or conflict.field in open_conflicts
        or request.take not in restorable_sides(app, row.pair, conflict)
    ):
        raise Fatal(
            "MM-CONFLICT-STALE",
            _("this value cannot be restored: both systems already have it, or the field has changed since"),
        )
    value = conflict.gosuslugi if request.take == Side.GOSUSLUGI else conflict.emias
    decisions.decide(row.pair, conflict.field, value)
    verdict = {"how": request.take, "reason": request.reason[:MAX_REASON_LENGTH]}
    conflicts.resolve(tx, app.context.cipher, conflict, by=request.actor, at=work.now, verdict=verdict)
    replan(work, row)
    finish(work, conflict=request.id, actor=request.actor, field=conflict.field, how=request.take)
