"""The polling cursor of each system and kind, and the counters of its current counting period.

The column `again` is 0 for a list that is up to date. It is 1 if the next cycle must start from the
beginning, 2 while a cycle is catching up, and 3 for a position that comes from a restored database.
"""

from typing import Any, NamedTuple

import orjson

from medmost.store import settings
from medmost.store.transaction import Transaction

RESUME_WINDOW_SECONDS = 3600.0
"""Seconds after its start during which an interrupted polling cycle is resumed with its counters."""
MIN_PERIOD_SECONDS = 300.0
"""The shortest counting period of the safety stops. It equals the default polling interval."""


def cursor(tx: Transaction, system: str, kind: str) -> dict[str, Any] | None:
    row = tx.execute("SELECT position FROM cursor WHERE system = ? AND kind = ?", (system, kind)).fetchone()
    return orjson.loads(row[0]) if row and row[0] else None


def move_cursor(tx: Transaction, system: str, kind: str, position: dict[str, Any]) -> None:
    """Store the cursor position. Call this in the transaction that ingests the page."""
    tx.execute(
        "INSERT INTO cursor (system, kind, position, deletes, changes, older) VALUES (?,?,?,0,0,0) "
        "ON CONFLICT (system, kind) DO UPDATE SET position = excluded.position",
        (system, kind, orjson.dumps(position)),
    )


def delete_cursor(tx: Transaction, system: str, kind: str) -> None:
    """Delete the cursor, so that the next polling cycle behaves like the first one."""
    tx.execute("DELETE FROM cursor WHERE system = ? AND kind = ?", (system, kind))


def rewind_all(tx: Transaction) -> None:
    """Make the next polling cycle of every list start from the beginning. Running cycles finish normally."""
    tx.execute("UPDATE cursor SET again = 1")


def rewind_system(tx: Transaction, system: str) -> None:
    """Do the same as `rewind_all` for the lists of one system."""
    tx.execute("UPDATE cursor SET again = 1 WHERE system = ?", (system,))


def rewind_kind(tx: Transaction, kind: str) -> None:
    """Do the same as `rewind_all` for both lists of one kind."""
    tx.execute("UPDATE cursor SET again = 1 WHERE kind = ?", (kind,))


def mark_restored(tx: Transaction) -> None:
    """Forget that any cycle has finished. Retain each position, which was committed with its records."""
    tx.execute(
        "UPDATE cursor SET started_at = NULL, finished_at = NULL, listed_until = NULL, deletes = 0, "
        "changes = 0, older = 0, again = CASE WHEN again = 1 OR position IS NULL THEN again ELSE 3 END"
    )


def is_restored(tx: Transaction, system: str, kind: str) -> bool:
    """Return whether the position is that of a cycle which may have begun before the last recovery."""
    query = "SELECT 1 FROM cursor WHERE system = ? AND kind = ? AND again = 3"
    return tx.execute(query, (system, kind)).fetchone() is not None


def end_restored_cycle(tx: Transaction, system: str, kind: str) -> None:
    """End a cycle that began at a restored position. The list remains unread until the next cycle ends."""
    tx.execute(
        "UPDATE cursor SET started_at = NULL, again = CASE WHEN again = 1 THEN 1 ELSE 2 END "
        "WHERE system = ? AND kind = ?",
        (system, kind),
    )


class CycleCounters(NamedTuple):
    """Counters for one side and kind in a counting period, including webhooks and single reads."""

    deletes: int = 0
    changes: int = 0  # changes to pairs that have been in sync before
    older: int = 0  # versions older than the stored one


def add_to_counters(tx: Transaction, system: str, kind: str, increment: CycleCounters) -> CycleCounters:
    """Add `increment` to the counters and return the new totals."""
    row = tx.execute(
        "INSERT INTO cursor (system, kind, deletes, changes, "
        "older) VALUES (?,?,?,?,?) ON CONFLICT (system, kind) "
        "DO UPDATE SET deletes = cursor.deletes + excluded.deletes, "
        "changes = cursor.changes + excluded.changes, "
        "older = cursor.older + excluded.older RETURNING deletes, changes, older",
        (system, kind, *increment),
    ).fetchone()
    return CycleCounters(*row)


def reset_counters(tx: Transaction, system: str, kind: str) -> None:
    """Reset the counters, and end their period. An empty `system` or `kind` matches all of them."""
    query = "SELECT system, kind FROM cursor WHERE ? IN ('', system) AND ? IN ('', kind)"
    for list_system, list_kind in tx.execute(query, (system, kind)).fetchall():
        settings.delete(tx, _period_setting(list_system, list_kind))
    tx.execute(
        "UPDATE cursor SET deletes = 0, changes = 0, older = 0 WHERE ? IN ('', system) AND ? IN ('', kind)",
        (system, kind),
    )


_WHILE_STOPPED = (
    "CASE WHEN EXISTS (SELECT 1 FROM brake WHERE released_at IS NULL AND brake.system = cursor.system "
    "AND brake.kind = cursor.kind AND suspect = '{0}' AND holds_until IS NULL) THEN cursor.{0} ELSE 0 END"
)
"""A counter continues while its stop is active, so that the clinics which are not held share one limit."""


def start_cycle(tx: Transaction, system: str, kind: str, at: float) -> None:
    """Start a polling cycle, and a new counting period if the current one has lasted long enough.

    A cycle that resumes after an error or a crash retains its counters, and so does one that starts early.
    Otherwise, a mass deletion could arrive in parts that each stay below the limit. After
    `RESUME_WINDOW_SECONDS` seconds, a resumed cycle counts as a new one.
    """
    rewind_query = "UPDATE cursor SET again = 2, position = NULL WHERE system = ? AND kind = ? AND again = 1"
    tx.execute(rewind_query, (system, kind))
    query = "SELECT started_at, finished_at FROM cursor WHERE system = ? AND kind = ?"
    started_at, finished_at = tx.execute(query, (system, kind)).fetchone() or (None, None)
    if (
        started_at is not None
        and (finished_at is None or finished_at < started_at)
        and at - RESUME_WINDOW_SECONDS <= started_at <= at
    ):
        return
    tx.execute(
        "INSERT INTO cursor (system, kind, started_at, deletes, changes, older) VALUES (?,?,?,0,0,0) "
        "ON CONFLICT (system, kind) DO UPDATE SET started_at = excluded.started_at",
        (system, kind, at),
    )
    period = settings.setting(tx, _period_setting(system, kind))
    is_early = period is not None and 0 <= at - float(period) < MIN_PERIOD_SECONDS
    if started_at is None or not is_early:
        _start_period(tx, system, kind, at)


def _start_period(tx: Transaction, system: str, kind: str, at: float) -> None:
    settings.set_setting(tx, _period_setting(system, kind), str(at))
    tx.execute(
        f"UPDATE cursor SET older = 0, deletes = {_WHILE_STOPPED.format('deletes')}, "
        f"changes = {_WHILE_STOPPED.format('changes')} WHERE system = ? AND kind = ?",
        (system, kind),
    )


def _period_setting(system: str, kind: str) -> str:
    return f"stop.period.{system}.{kind}"


def period_started_at(tx: Transaction, system: str, kind: str) -> float:
    """Return the start of the counting period. After a reset, the rest of the polling cycle is one."""
    period = settings.setting(tx, _period_setting(system, kind))
    return cycle_started_at(tx, system, kind) if period is None else float(period)


def finish_cycle(tx: Transaction, system: str, kind: str, at: float) -> bool:
    """Record the end of a polling cycle. Return True if no earlier cycle of this list has completed."""
    query = "SELECT finished_at FROM cursor WHERE system = ? AND kind = ?"
    is_first = (tx.execute(query, (system, kind)).fetchone() or (None,))[0] is None
    tx.execute(
        "UPDATE cursor SET finished_at = ?, listed_until = started_at, "
        "again = CASE WHEN again = 1 THEN 1 ELSE 0 END "
        "WHERE system = ? AND kind = ?",
        (at, system, kind),
    )
    return is_first


def kinds_read_since(tx: Transaction, system: str, since: float) -> set[str]:
    """Return the kinds whose list was read to its end after `since` and is not being read from scratch."""
    query = "SELECT kind FROM cursor WHERE system = ? AND again = 0 AND started_at >= ? AND finished_at >= ?"
    return {kind for (kind,) in tx.execute(query, (system, since, since))}


def cycle_started_at(tx: Transaction, system: str, kind: str) -> float:
    """Return the start time of the latest polling cycle, or 0 if there has been none."""
    row = tx.execute("SELECT started_at FROM cursor WHERE system = ? AND kind = ?", (system, kind)).fetchone()
    return float(row[0]) if row and row[0] is not None else 0.0


def listed_until(tx: Transaction, system: str, kind: str) -> float | None:
    """Return the start of the last complete polling cycle, or None while the list is read from scratch."""
    query = "SELECT listed_until FROM cursor WHERE system = ? AND kind = ? AND again = 0"
    row = tx.execute(query, (system, kind)).fetchone()
    return row[0] if row else None


def cycle_finish_times(tx: Transaction) -> dict[tuple[str, str], float | None]:
    return {
        (system, kind): at for system, kind, at in tx.execute("SELECT system, kind, finished_at FROM cursor")
    }


def any_exist(tx: Transaction) -> bool:
    return tx.execute("SELECT 1 FROM cursor LIMIT 1").fetchone() is not None
