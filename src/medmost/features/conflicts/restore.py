"""Brings back a value that a decided conflict has replaced, as an ordinary change at both systems."""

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
from medmost.features.conflicts.schemas import Resolved, RestoreValue
from medmost.store.records import conflicts
from medmost.store.records.conflicts import Conflict
from medmost.store.transaction import Transaction
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

DECIDED: Final = ("resolved", "decided")
"""States of a conflict that a person or a rule has decided."""
REASON_LENGTH: Final = 500


def former_values(app: App, pair: Pair, conflict: Conflict) -> list[str]:
    """Returns the systems whose value from the conflict can be brought back.

    There is none while the decision is being sent, where somebody has changed the field since, where one
    system rules the field, and where a value only moves forward, as the state of a visit does.
    """
    kind = app.context.kind(conflict.kind)
    field = next((field for field in kind.fields if field.name == conflict.field), None)
    if field is None or field.style is not Style.REPLACE or field.source or kind.source:
        return []
    if pair.closed or any(pair.side(side).presence != Presence.HERE for side in BOTH):
        return []
    if any(side.sent and field.name in side.sent.fields for side in (pair.gosuslugi, pair.emias)):
        return []  # the decision itself is on its way
    present = [(pair.side(side).now or {}).get(field.name) for side in BOTH]
    if any(pair.side(side).now is None for side in BOTH) or _changed_since(field, conflict, present):
        return []
    wanted = pair.wanted.get(field.name)
    target = [wanted.value] if wanted else present
    former = {Side.GOSUSLUGI: conflict.gosuslugi, Side.EMIAS: conflict.emias}
    return [side.value for side, value in former.items() if any(value != one for one in target)]


def _changed_since(field: Field, conflict: Conflict, present: list[Any]) -> bool:
    """Tells whether either system shows a value that is neither from the conflict nor from its decision."""
    known = [conflict.gosuslugi, conflict.emias]
    if conflict.verdict.get("how") == "value":
        if "value" not in conflict.verdict:  # decided by a release that did not keep what was typed
            return False
        known.append(conflict.verdict["value"])
    return not all(
        any(field.same(one, value) or same_ignoring_case_and_spaces(one, value) for value in known)
        for one in present
    )


async def restore_value(app: App, request: RestoreValue) -> Resolved:
    """Gives both systems the value that one of them had before the decision. Raises Fatal as `restore`."""
    await app.database.write(lambda tx: restore(tx, app, request))
    await deliver(app)
    return Resolved(request.id)


def restore(tx: Transaction, app: App, request: RestoreValue) -> None:
    """Does the same in the caller's transaction. Whatever it refuses, it refuses before it writes.

    Raises:
        Fatal: MM-CONFLICT-GONE: nothing was decided under this id.
            MM-CONFLICT-STALE: that value cannot be brought back any more, or is there already.
    """
    conflict = conflicts.by_id(tx, app.context.cipher, request.id)
    if conflict is None or conflict.state not in DECIDED:
        raise Fatal(
            "MM-CONFLICT-GONE",
            f"Решённого противоречия {request.id} нет",
            f"there is no decided conflict {request.id}",
        )
    work = UnitOfWork(tx, app.context, "conflict.restore", app.context.new_correlation_id())
    work.load([conflict.pair])
    row = work.rows.get(conflict.pair)
    questions = work.open_conflicts.get(conflict.pair, {})
    if (
        row is None
        or conflict.field in questions
        or request.take not in former_values(app, row.pair, conflict)
    ):
        raise Fatal(
            "MM-CONFLICT-STALE",
            "Это значение не вернуть: оно уже стоит в обеих системах, или поле с тех пор изменилось",
            "this value cannot be brought back: both systems have it, or the field has changed since",
        )
    value = conflict.gosuslugi if request.take == Side.GOSUSLUGI else conflict.emias
    decisions.decide(row.pair, conflict.field, value)
    verdict = {"how": request.take, "reason": request.reason[:REASON_LENGTH]}
    conflicts.resolve(tx, app.context.cipher, conflict, request.actor, work.now, verdict)
    replan(work, row)
    work.commit(conflict=request.id, actor=request.actor, field=conflict.field, how=request.take)
