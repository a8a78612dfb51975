"""Storage for audits, migration plans and migrations.

Each run is a row in the `run` table, which also holds its compressed report. A row contains counts, codes,
references and masked keys, and never a field value of a record.
"""

import zlib
from typing import Any, Literal

import msgspec
import orjson

from medmost.features.reconciliation.runs.schemas import Progress
from medmost.store.rows import insert_returning_id
from medmost.store.transaction import Transaction

RunType = Literal["audit", "plan", "migration"]
State = Literal["asked", "running", "done", "failed", "lost"]
"""The state of a run.

A run is `lost` if its process terminated before it finished. A lost or failed migration can be resumed from
the point that it reached.
"""
STALLED_AFTER_SECONDS = 900.0
"""The number of seconds without progress after which a run is considered stalled."""
LOST_AFTER_SECONDS = 4 * STALLED_AFTER_SECONDS
"""The number of seconds without progress after which a run is marked as lost."""
SCHEDULE = "schedule"
"""The actor of scheduled runs."""
MAX_REPORTS = 60
"""The number of full reports retained for each type of run. Older summaries remain for the trend."""
_COLUMNS = (
    "id, what, state, actor, wish, asked_at, started_at, beat_at, finished_at, progress, summary, "
    "signed_at, signed_by"
)


class RunRow(msgspec.Struct, frozen=True, kw_only=True):
    """A stored run. Times are Unix timestamps."""

    id: int
    what: RunType
    state: State
    actor: str = ""
    wish: dict[str, Any] = {}
    asked_at: float = 0.0
    started_at: float | None = None
    beat_at: float | None = None
    finished_at: float | None = None
    progress: Progress = msgspec.field(default_factory=Progress)
    summary: dict[str, Any] = {}
    signed_at: float | None = None
    signed_by: str | None = None

    def is_stalled(self, now: float) -> bool:
        """Return whether the run is in progress but has stalled."""
        return (
            self.state == "running"
            and self.beat_at is not None
            and now - self.beat_at >= STALLED_AFTER_SECONDS
        )


def enqueue(tx: Transaction, what: RunType, actor: str, options: dict[str, Any], at: float) -> int:
    """Queue a run and return its ID. A worker claims it with `claim`."""
    json_columns = {"wish": orjson.dumps(options).decode(), "progress": "{}", "summary": "{}"}
    return insert_returning_id(tx, "run", what=what, state="asked", actor=actor, asked_at=at, **json_columns)


def start(tx: Transaction, what: RunType, actor: str, options: dict[str, Any], at: float) -> int:
    """Create a run that starts immediately, and return its ID."""
    id_ = enqueue(tx, what, actor, options, at)
    _start(tx, id_, at)
    return id_


def claim(tx: Transaction, what: RunType, at: float) -> RunRow | None:
    """Claim and start the oldest queued run of this type. Return None if none is queued."""
    query = (
        "SELECT id FROM run WHERE what = ? AND state = 'asked' ORDER BY id LIMIT 1 /*+ FOR "
        "UPDATE SKIP LOCKED */"
    )
    row = tx.execute(query, (what,)).fetchone()
    if row is None:
        return None
    _start(tx, int(row[0]), at)
    return by_id(tx, int(row[0]))


def _start(tx: Transaction, id_: int, at: float) -> None:
    tx.execute("UPDATE run SET state = 'running', started_at = ?, beat_at = ? WHERE id = ?", (at, at, id_))


def resume(tx: Transaction, id_: int, at: float) -> None:
    """Mark an interrupted run as running again, with its original start time."""
    tx.execute("UPDATE run SET state = 'running', beat_at = ?, finished_at = NULL WHERE id = ?", (at, id_))


def save_progress(tx: Transaction, id_: int, progress: Progress, at: float) -> None:
    """Store the progress of a run and update its heartbeat."""
    tx.execute(
        "UPDATE run SET progress = ?, beat_at = ? WHERE id = ?",
        (msgspec.json.encode(progress).decode(), at, id_),
    )


def save_summary(tx: Transaction, id_: int, summary: dict[str, Any]) -> None:
    """Store the summary of a run in progress, so that it is available even if the run is interrupted."""
    tx.execute("UPDATE run SET summary = ? WHERE id = ?", (orjson.dumps(summary).decode(), id_))


def end(
    tx: Transaction,
    id_: int,
    state: State,
    *,
    summary: dict[str, Any],
    report: dict[str, Any] | None,
    at: float,
) -> None:
    """Store the result of a run, and purge all but the newest `MAX_REPORTS` reports of its type."""
    compressed = None if report is None else zlib.compress(orjson.dumps(report), 6)
    tx.execute(
        "UPDATE run SET state = ?, summary = ?, report = ?, beat_at = ?, finished_at = ? WHERE id = ?",
        (state, orjson.dumps(summary).decode(), compressed, at, at, id_),
    )
    tx.execute(
        "UPDATE run SET report = NULL WHERE report IS NOT NULL AND what = (SELECT what FROM "
        "run WHERE id = ?) "
        "AND id NOT IN (SELECT id FROM run WHERE report IS NOT NULL AND what = (SELECT what FROM "
        "run WHERE id = ?) "
        "ORDER BY id DESC LIMIT ?)",
        (id_, id_, MAX_REPORTS),
    )


def mark_stalled_lost(tx: Transaction, at: float) -> int:
    """Mark runs as lost after `LOST_AFTER_SECONDS` without progress. Return their number."""
    query = "UPDATE run SET state = 'lost', finished_at = ? WHERE state = 'running' AND beat_at < ?"
    return tx.execute(query, (at, at - LOST_AFTER_SECONDS)).rowcount


def mark_all_lost(tx: Transaction, at: float) -> int:
    """Mark all running runs as lost and return their number.

    Call this at startup if no other process uses the database.
    """
    return tx.execute(
        "UPDATE run SET state = 'lost', finished_at = ? WHERE state = 'running'", (at,)
    ).rowcount


def mark_others_lost(tx: Transaction, what: RunType, but: int | None, at: float) -> int:
    """Mark all running runs of one type as lost, except the run with the ID `but`. Return their number."""
    query = "UPDATE run SET state = 'lost', finished_at = ? WHERE state = 'running' AND what = ? AND id <> ?"
    return tx.execute(query, (at, what, but or 0)).rowcount


def sign(tx: Transaction, id_: int, by: str, at: float) -> None:
    """Record who signed off a run and when."""
    tx.execute("UPDATE run SET signed_at = ?, signed_by = ? WHERE id = ?", (at, by, id_))


# ---------------------------------------------------------------- reading
def by_id(tx: Transaction, id_: int) -> RunRow | None:
    """Return the run with this ID, or None if it does not exist."""
    row = tx.execute(f"SELECT {_COLUMNS} FROM run WHERE id = ?", (id_,)).fetchone()
    return None if row is None else _run_from_row(row)


def newest(tx: Transaction, what: RunType, *, before: int | None = None, limit: int = 50) -> list[RunRow]:
    """Return runs of one type, newest first. If `before` is set, return only runs with a lower ID."""
    query = f"SELECT {_COLUMNS} FROM run WHERE what = ? AND id < ? ORDER BY id DESC LIMIT ?"
    return [_run_from_row(row) for row in tx.execute(query, (what, before or 2**62, limit))]


def between(tx: Transaction, what: RunType, since: float, until: float) -> list[RunRow]:
    """Return the runs that completed in a period, oldest first."""
    query = (
        f"SELECT {_COLUMNS} FROM run WHERE what = ? AND state = 'done' "
        "AND finished_at >= ? AND finished_at < ? ORDER BY id"
    )
    return [_run_from_row(row) for row in tx.execute(query, (what, since, until))]


def report(tx: Transaction, id_: int) -> dict[str, Any] | None:
    """Return the full report of a run, or None if it has no report or the report was purged."""
    row = tx.execute("SELECT report FROM run WHERE id = ?", (id_,)).fetchone()
    return None if row is None or row[0] is None else dict(orjson.loads(zlib.decompress(bytes(row[0]))))


def _run_from_row(row: Any) -> RunRow:
    fields = dict(zip(RunRow.__struct_fields__, row, strict=True))
    for name in ("wish", "progress", "summary"):
        fields[name] = orjson.loads(fields[name])
    return msgspec.convert(fields, RunRow)
