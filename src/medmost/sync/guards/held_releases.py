"""Reads and merges again, in parts, every record that was worked on while a field was held.

Each part is a transaction of its own, so that others can write in between. The state keeps where to go on.
Until the last part is done, nothing of the kind is sent to that system: the bodies known from there may still
lack the field.
"""

from __future__ import annotations

import msgspec

from medmost.domain import pairing
from medmost.domain.record import Side
from medmost.domain.states import Presence
from medmost.domain.wait_reasons import WaitReason
from medmost.store import settings
from medmost.store.history import journal
from medmost.store.history.journal import Place
from medmost.store.records import wakeups
from medmost.store.transaction import Transaction, ask_of
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

TASKS = "drift.let_go"
PART = 500
"""Pairs in a transaction: others who write wait so long, less than a second on a busy machine."""


class Task(msgspec.Struct, frozen=True):
    """Names the pairs whose records are to be merged again for a field.

    The journal has them, behind `after` and up to `until`.
    """

    side: Side
    kind: str
    field: str
    after: Place
    until: float


def tasks(tx: Transaction) -> list[Task]:
    """Returns what is still to be done, the oldest first."""
    kept = settings.setting(tx, TASKS)
    return msgspec.json.decode(kept, type=list[Task]) if kept else []


def begin(work: UnitOfWork, side: Side, kind: str, field: str, since: float) -> None:
    """Does the first part at once and notes the rest.

    `since`: from when on records may have come without the field.
    """
    if rest := _do_part(work, Task(side, kind, field, Place(since), work.now)):
        _keep(work.tx, [*tasks(work.tx), rest])
    _finish(work, side, kind)


def go_on(tx: Transaction, context: Context) -> bool:
    """Does the next part. Returns whether there was one."""
    waiting = tasks(tx)
    if not waiting:
        return False
    task, *others = waiting
    work = UnitOfWork(tx, context, "drift.end")
    rest = _do_part(work, task)
    _keep(tx, [rest, *others] if rest else others)
    _finish(work, task.side, task.kind)
    work.commit()
    return True


def _keep(tx: Transaction, waiting: list[Task]) -> None:
    settings.set_setting(tx, TASKS, msgspec.json.encode(waiting).decode())


def _finish(work: UnitOfWork, side: Side, kind: str) -> None:
    """Lets the deliveries go that waited for the field, once nothing of the kind is left to be merged."""
    work.context.watch.to_read.add(side)
    if not any((task.side, task.kind) == (side, kind) for task in tasks(work.tx)):
        wakeups.end(work.tx, side.value, [WaitReason.HELD_FIELD])
        work.owed.add(side)


def _do_part(work: UnitOfWork, task: Task) -> Task | None:
    """Merges a part of the pairs again. Returns what is left to do, None where that was all.

    A body that does not show the field as it is known is dropped and read afresh before anything is sent.
    """
    if task.kind not in work.context.mappings:
        return None
    touched, place = journal.pairs_after(work.tx, task.after, task.until, PART)
    query = "SELECT id FROM pair WHERE kind = ? AND state != 'closed' AND id IN (?…)"
    ids = [row[0] for row in ask_of(work.tx, query, (task.kind,), sorted(touched))]
    work.load(ids)
    work.preload_keys(task.kind, [key for id_ in ids if (key := work.rows[id_].key_index)])
    for id_ in ids:
        _drop_old_body(work, task, id_)
        replan(work, work.rows[id_])
    return None if place is None else msgspec.structs.replace(task, after=place)


def _drop_old_body(work: UnitOfWork, task: Task, id_: int) -> None:
    pair = work.rows[id_].pair
    state = pair.side(task.side)
    doc = state.doc
    if doc is None or state.presence != Presence.HERE:
        return
    reading = work.context.mappings[task.kind].read(task.side, doc)
    known, shown = (state.now or {}).get(task.field), reading.fields.get(task.field)
    if state.now is not None and not reading.problems and shown is not None and shown == known:
        return
    if pairing.never_kept(pair, task.side, task.field) and task.field not in state.unkept:
        state.unkept = (*state.unkept, task.field)
    had = known is not None or task.field in state.unkept
    if had and shown is None and task.field not in state.unshown:
        state.unshown = (*state.unshown, task.field)
    state.doc, state.now, state.problems = None, None, ()
    work.context.watch.to_read.add(task.side)
