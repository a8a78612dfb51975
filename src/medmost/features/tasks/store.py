"""Queries that derive tasks from unencrypted columns."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from hashlib import sha256
from typing import Any, Final, NamedTuple

from msgspec import structs

from medmost.domain.insurance import DIFFERENCES
from medmost.features.tasks.causes import CAUSES, CRITICAL, SEVERITIES
from medmost.features.tasks.schemas import CauseCount, Task, TaskCounts
from medmost.store.filters import NO_FILTER, RecordFilter
from medmost.store.rows import insert_once
from medmost.store.transaction import Transaction

_NO_PAIR: Final = "CAST(NULL AS BIGINT)"


class _Source(NamedTuple):
    """The rows with one cause, and SQL expressions for the columns that `pair_cause` has."""

    rows: str
    since: str
    detail: str = "''"
    kind: str = "kind"
    pair: str = "pair"


_SOURCES: Final = {
    "conflict": _Source("conflict WHERE state = 'open'", "opened_at", "field"),
    "dead": _Source("delivery WHERE state = 'dead'", "first_at", "side"),
    "link": _Source(
        "link WHERE suspension > '' AND suspension != '' AND suspension != 'unchecked' AND state = 'active'",
        "suspended_at",
        "suspension",
        "'policy'",
        "policy_pair",
    ),
    "report": _Source(
        "citizen_report WHERE state = 'open' AND NOT (topic = 'not_mine' AND EXISTS "
        "(SELECT 1 FROM pair_cause WHERE pair = citizen_report.pair AND cause = 'disputed'))",
        "created_at",
    ),
    "confirmed_error": _Source(
        "citizen_report WHERE state = 'confirmed' AND topic = 'error' AND source_version = "
        "(SELECT e_version FROM pair WHERE id = citizen_report.pair AND state != 'closed')",
        "created_at",
    ),
    "insurance": _Source(
        "policy_check WHERE told_at > 0 AND finding IN ('" + "', '".join(sorted(DIFFERENCES)) + "')",
        "told_at",
        kind="'policy'",
    ),
    "unsigned": _Source("document WHERE state = 'unsigned'", "made_at"),
    # A user may be limited to one clinic's double entry, so these tasks list no records.
    "entry": _Source("comparison WHERE verdict IN ('undecided', 'asked')", "opened_at", pair=_NO_PAIR),
    "brake": _Source("brake WHERE released_at IS NULL", "opened_at", "code", pair=_NO_PAIR),
    "drift": _Source(
        "drift WHERE ended_at IS NULL AND risk = 'breaking'", "found_at", "field", pair=_NO_PAIR
    ),
}
_ITEMS: Final = {
    cause: f"(SELECT '{cause}' AS cause, {source.kind} AS kind, {source.detail} AS detail, "
    f"{source.pair} AS pair, 0 AS exposed, {source.since} AS since FROM {source.rows})"
    for cause, source in _SOURCES.items()
}
MAX_COUNTED_RECORDS: Final = 1000
"""The number of a task's records whose citizens are counted. Each of them costs a lookup."""


def task_id(cause: str, kind: str, detail: str) -> str:
    return "t" + sha256(f"{cause} {kind} {detail}".encode()).hexdigest()[:9]


def current(
    tx: Transaction, kinds: Collection[str], now: float, chosen: RecordFilter = NO_FILTER
) -> list[Task]:
    """Return the tasks, most urgent first, without their number of citizens."""
    where, values = chosen.where("item.pair")
    parts = [
        f"SELECT cause, kind, detail, COUNT(*), SUM(exposed), MIN(since), MAX(since) "
        f"FROM {items} AS item WHERE 1 = 1 {where} GROUP BY cause, kind, detail"
        for items in ("pair_cause", *_ITEMS.values())
    ]
    groups = tx.execute(" UNION ALL ".join(parts), values * len(parts)).fetchall()
    added = {
        row[0]: row[1:] for row in tx.execute("SELECT id, owner, waiting_since, waiting_until FROM task")
    }
    tasks = [_build_task(group, added, now) for group in groups if not group[1] or group[1] in kinds]
    order = list(CAUSES)
    return sorted(
        tasks,
        key=lambda task: (
            not task.exposed,
            SEVERITIES.index(task.severity),
            order.index(task.cause),
            task.since or 0,
            task.id,
        ),
    )


def _build_task(group: Sequence[Any], added: dict[str, Any], now: float) -> Task:
    cause, kind, detail, count, exposed, oldest, newest = group
    id_, severity = task_id(cause, kind, detail), CRITICAL if exposed else CAUSES[cause].severity
    owner, waiting_since, waiting_until = added.get(id_, ("", None, None))
    # A wait does not cover a cause that has ended and returned, or a new item of an urgent task.
    started = (newest if severity == CRITICAL else oldest) or 0
    is_waiting = waiting_until is not None and now < waiting_until and started <= waiting_since
    return Task(
        id=id_,
        cause=cause,
        kind=kind,
        detail=detail,
        severity=severity,
        count=count,
        exposed=int(exposed),
        since=oldest,
        owner=owner,
        waiting_until=waiting_until if is_waiting else None,
    )


def counts(tx: Transaction, kinds: Collection[str], now: float) -> TaskCounts:
    """Return the counts that the menu, the overview and `medmost status` display."""
    tasks, causes = current(tx, kinds, now), dict[tuple[str, str], CauseCount]()
    open_tasks = [task for task in tasks if task.waiting_until is None]
    for task in tasks:
        if task.waiting_until is None or task.exposed:
            total = causes.setdefault((task.cause, task.kind), CauseCount(task.cause, task.kind))
            total.count += task.count
            total.exposed += task.exposed
    return TaskCounts(
        open=len(open_tasks),
        urgent=sum(task.severity == CRITICAL for task in open_tasks),
        waiting=len(tasks) - len(open_tasks),
        outdated_copies=sum(task.exposed for task in tasks),
        causes=list(causes.values()),
    )


def _members(task: Task, chosen: RecordFilter) -> tuple[str, list[Any]]:
    where, values = chosen.where("item.pair")
    items = _ITEMS.get(task.cause, "pair_cause")
    return (
        f"SELECT DISTINCT item.pair FROM {items} AS item WHERE cause = ? AND kind = ? AND detail = ? {where}",
        [task.cause, task.kind, task.detail, *values],
    )


def with_citizens(tx: Transaction, task: Task, chosen: RecordFilter) -> Task:
    """Return a task with the number of citizens among its first records."""
    members, values = _members(task, chosen)
    query = (
        "SELECT COUNT(DISTINCT (SELECT patient_index FROM pair WHERE id = member.pair)), COUNT(*) "
        f"FROM ({members} ORDER BY 1 LIMIT ?) AS member"
    )
    citizens, records = tx.execute(query, (*values, MAX_COUNTED_RECORDS)).fetchone()
    is_lower_bound = records == MAX_COUNTED_RECORDS < task.count
    return structs.replace(task, citizens=citizens, more_citizens=is_lower_bound)


def pair_ids(tx: Transaction, task: Task, chosen: RecordFilter, after: int, limit: int) -> list[int]:
    members, values = _members(task, chosen)
    return [
        row[0]
        for row in tx.execute(f"{members} AND item.pair > ? ORDER BY 1 LIMIT ?", (*values, after, limit))
    ]


def refs(tx: Transaction, task: Task, chosen: RecordFilter) -> list[tuple[int, str | None, str | None, str]]:
    """Return the pair, the Gosuslugi and EMIAS IDs and the variant of errors of each record of a task."""
    members, values = _members(task, chosen)
    variant = "COALESCE((SELECT variant FROM pair_cause WHERE pair_cause.pair = pair.id), '')"
    query = f"SELECT id, g_ref, e_ref, {variant} FROM pair WHERE id IN ({members}) ORDER BY id"
    return list(tx.execute(query, values))


def clinics(tx: Transaction, task: Task) -> list[str]:
    members, values = _members(task, NO_FILTER)
    query = f"SELECT DISTINCT organization FROM record_clinic WHERE pair IN ({members}) ORDER BY 1"
    return [row[0] for row in tx.execute(query, values)]


def patients(tx: Transaction, task: Task) -> list[bytes]:
    """Return the patients of a task in the order in which their records are listed."""
    members, values = _members(task, NO_FILTER)
    rows = tx.execute(f"SELECT patient_index FROM pair WHERE id IN ({members}) ORDER BY id", values)
    return list(dict.fromkeys(row[0] for row in rows if row[0]))


def update(tx: Transaction, id_: str, **columns: object) -> None:
    insert_once(tx, "task", id=id_, owner="")
    assignments = ", ".join(f"{name} = ?" for name in columns)
    tx.execute(f"UPDATE task SET {assignments} WHERE id = ?", (*columns.values(), id_))
