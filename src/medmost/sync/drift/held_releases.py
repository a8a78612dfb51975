"""Reread and merge, in batches, the records that were processed while a field was held.

Each batch is a separate transaction, so other writers can run in between. Progress is stored in the database.
Until the last batch is complete, no records of the kind are sent to that system, because its stored documents
may still be missing the field.
"""

import msgspec

from medmost.domain import pairing
from medmost.domain.record import Side
from medmost.domain.states import Presence
from medmost.domain.wait_reasons import WaitReason
from medmost.store import settings
from medmost.store.history import journal
from medmost.store.history.journal import JournalPosition
from medmost.store.records import conflicts, pair_queries
from medmost.store.records.outbox import wakeups
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

TASKS_SETTING = "drift.let_go"
ACTION = "drift.end"
BATCH_SIZE = 500
"""Number of pairs per transaction. A batch blocks other writers for under a second on a busy machine."""


class Task(msgspec.Struct, frozen=True):
    """A pending merge of the pairs that were affected by a held field.

    The pairs are those in the journal entries after position `after` and up to the time `until`.
    """

    side: Side
    kind: str
    field: str
    after: JournalPosition
    until: float


def tasks(tx: Transaction) -> list[Task]:
    """Return the pending tasks, oldest first."""
    encoded = settings.setting(tx, TASKS_SETTING)
    return msgspec.json.decode(encoded, type=list[Task]) if encoded else []


def start_release(work: UnitOfWork, side: Side, kind: str, field: str, since: float) -> None:
    """Process the first batch immediately and store a task for the remainder.

    `since` is the earliest time at which records may have arrived without the field.
    """
    # If the clock was set back during the hold, earlier entries have later times.
    until = work.now if since == work.now else max(work.now, journal.latest_time(work.tx))
    if remaining := _process_batch(work, Task(side, kind, field, JournalPosition(since), until)):
        _save_tasks(work.tx, [*tasks(work.tx), remaining])
    _finish(work, side, kind)


def process_next_batch(tx: Transaction, context: Context) -> bool:
    """Process the next batch. Return False if no task is pending."""
    pending = tasks(tx)
    if not pending:
        return False
    task, *others = pending
    work = UnitOfWork(tx, context, ACTION)
    remaining = _process_batch(work, task)
    _save_tasks(tx, [remaining, *others] if remaining else others)
    _finish(work, task.side, task.kind)
    finish(work)
    return True


def _save_tasks(tx: Transaction, pending: list[Task]) -> None:
    settings.set_setting(tx, TASKS_SETTING, msgspec.json.encode(pending).decode())


def _finish(work: UnitOfWork, side: Side, kind: str) -> None:
    """Resume the deliveries that waited for the field, if no task remains for this side and kind."""
    work.context.schema_watch.to_read.add(side)
    if not any((task.side, task.kind) == (side, kind) for task in tasks(work.tx)):
        wakeups.release(work.tx, side.value, [WaitReason.HELD_FIELD])
        work.due_sides.add(side)


def _process_batch(work: UnitOfWork, task: Task) -> Task | None:
    """Merge one batch of pairs. Return the remaining task, or None if this was the last batch.

    A stored document that does not contain the field's known value is discarded, and the record is fetched
    again before any write.
    """
    if task.kind not in work.context.mappings:
        return None
    # Skip the entries of earlier batches, which are in the range if `until` is in the future.
    pair_ids, position = journal.pairs_after(work.tx, task.after, task.until, BATCH_SIZE, ACTION)
    ids = pair_queries.open_among(work.tx, task.kind, sorted(pair_ids))
    work.load(ids)
    work.preload_keys(task.kind, [key for id_ in ids if (key := work.rows[id_].key_index)])
    for id_ in ids:
        _drop_stale_body(work, task, id_)
        replan(work, work.rows[id_])
    return None if position is None else msgspec.structs.replace(task, after=position)


def _drop_stale_body(work: UnitOfWork, task: Task, id_: int) -> None:
    pair = work.rows[id_].pair
    state = pair.side(task.side)
    doc = state.doc
    if doc is None or state.presence != Presence.HERE:
        return
    reading = work.context.mappings[task.kind].read(task.side, doc)
    is_invalid = any(
        problem.field == task.field and problem.reason != "missing" for problem in state.problems
    )
    if is_invalid:
        return  # the document has the field, so a new read would return the same value
    known_value = (state.current or {}).get(task.field)
    doc_value = reading.fields.get(task.field)
    if (
        state.current is not None
        and not reading.problems
        and doc_value is not None
        and doc_value == known_value
    ):
        return
    dropped = pairing.was_never_stored(pair, task.side, task.field) and task.field not in state.dropped_fields
    # Earlier releases recorded an operator's decision only in the conflict.
    if dropped and not conflicts.was_resolved(work.tx, pair.id, task.field):
        state.dropped_fields = (*state.dropped_fields, task.field)
    had_value = known_value is not None or task.field in state.dropped_fields
    if had_value and doc_value is None and task.field not in state.omitted_fields:
        state.omitted_fields = (*state.omitted_fields, task.field)
    state.doc = None
    state.current = None
    state.problems = ()
    if state.restricted and state.ref:  # only the pairs that are behind are read without a request
        work.request_read(task.kind, task.side, state.ref)
