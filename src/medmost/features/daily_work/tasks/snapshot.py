"""The latest grouping of tasks, which the metrics, the menu, the overview and the patient page share.

Grouping reads an index entry for every item. The more items there are, the longer its result is reused, so
the work per second grows neither with the held records nor with the number of open pages.
"""

from typing import TYPE_CHECKING, Final, NamedTuple
from weakref import WeakKeyDictionary

from medmost.domain.record import Side
from medmost.features.daily_work.tasks import grouping
from medmost.features.daily_work.tasks.causes import REVIEW
from medmost.features.daily_work.tasks.grouping import TaskGroups
from medmost.features.daily_work.tasks.schemas import TaskCounts
from medmost.operations.viewer import may_know_reviews
from medmost.store.records import outdated_copies
from medmost.store.transaction import Transaction
from medmost.sync.pairs.appointments.forwarded_bookings import forwarded_kinds

if TYPE_CHECKING:  # `medmost status` starts without importing the engine
    from medmost.sync.engine.engine import Engine

ITEMS_PER_SECOND = 1000
"""A snapshot is reused for one second per this many items. With fewer items, it is never reused."""
MAX_AGE_SECONDS: Final = 600


class TaskSnapshot(NamedTuple):
    """All open and waiting tasks at one time. Callers must not modify them."""

    tasks: list[TaskGroups]
    counts: TaskCounts
    taken_at: float
    expires_at: float


_latest: WeakKeyDictionary[Engine, dict[bool, TaskSnapshot]] = WeakKeyDictionary()
"""The snapshots with and without the reviews."""


def take(tx: Transaction, engine: Engine) -> TaskSnapshot:
    """Group the tasks now. The task pages call this, so the menu agrees with them after an action."""
    now = engine.context.clock.now()
    personal_kinds = [name for name in engine.context.mappings if engine.context.kind(name).personal]
    unsent_kinds = {name for name in personal_kinds if engine.context.kind(name).channel == "none"}
    tasks = [
        task
        for task in grouping.current(tx, engine.context.mappings, now)
        # A held field delays nothing there (rule: unsent-records-are-quiet).
        if not (task.key.cause in ("drift", "labels") and task.key.kind in unsent_kinds)
    ]
    outdated = outdated_copies.count(
        tx,
        personal_kinds,
        now,
        is_reachable=engine.reachable[Side.GOSUSLUGI],
        forwarded_kinds=forwarded_kinds(engine.context),
    )
    item_count = outdated + sum(group.size for task in tasks for group in task.groups)
    expires_at = now + min(item_count // ITEMS_PER_SECOND, MAX_AGE_SECONDS)
    whole = public = TaskSnapshot(tasks, grouping.counts(tx, tasks, now, outdated), now, expires_at)
    if len(others := [task for task in tasks if task.key.cause != REVIEW]) < len(tasks):
        public = TaskSnapshot(others, grouping.counts(tx, others, now, outdated), now, expires_at)
    _latest[engine] = {True: whole, False: public}
    return whole if may_know_reviews() else public


def recent(tx: Transaction, engine: Engine, *, after: float = 0.0) -> TaskSnapshot:
    """Return the latest snapshot, or a new one if it has expired or was not taken `after` a time."""
    latest = _latest.get(engine, {}).get(may_know_reviews())
    if latest is not None and after < latest.taken_at <= engine.context.clock.now() < latest.expires_at:
        return latest
    return take(tx, engine)
