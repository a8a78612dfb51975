"""The queue of slices."""

from collections.abc import Iterable, Sequence
from typing import Any, Final, Literal

import msgspec
import orjson

from medmost.store.leader import LEASE_SECONDS, MAX_LEASE_SECONDS
from medmost.store.transaction import Transaction

Task = Literal["poll", "read", "verify", "compare", "documents"]
"""The work that a slice stands for.

- `poll`: read a list from its stored cursor, for a migration.
- `read`: read a range of a list that has never been read, for a migration.
- `verify`: audit a range of a list.
- `compare`: audit entire kinds. `kind` contains their names, separated by spaces.
- `documents`: audit the document registry of a kind.
"""
_COLUMNS: Final = "id, run, task, kind, side, since_ms, until_ms, state, token, position, result, finished_at"
_CLAIMABLE: Final = "(state = 'due' OR (state = 'running' AND (lease_until < ? OR lease_until > ?)))"
"""A lease that ends too far ahead was taken before the clock was set back."""


class Slice(msgspec.Struct, kw_only=True):
    """A stored or planned slice. See the `run_slice` table for the fields."""

    id: int = 0
    run: int = 0
    task: Task
    kind: str
    side: str = ""
    since_ms: int = 0
    until_ms: int | None = None
    state: Literal["due", "running", "done", "failed"] = "due"
    token: int = 0
    position: dict[str, Any] | None = None
    result: dict[str, Any] = {}
    finished_at: float | None = None


class Selection(msgspec.Struct, frozen=True):
    """An SQL condition on slices, with its parameters."""

    where: str
    values: Sequence[Any] = ()


def of_run(run: int) -> Selection:
    return Selection("run = ?", (run,))


def of_list(kind: str, side: str) -> Selection:
    """Select the migration slices of one list, whichever migration created them."""
    return Selection("task IN ('poll', 'read') AND kind = ? AND side = ?", (kind, side))


def of_audit(run: int) -> Selection:
    """Select the audit slices of a run, which may be a migration."""
    return Selection("run = ? AND task NOT IN ('poll', 'read')", (run,))


OF_ACTIVE_RUNS: Final = Selection(
    "EXISTS (SELECT 1 FROM run WHERE run.id = run_slice.run AND run.state = 'running')"
)
OF_ENDED_AUDITS: Final = Selection(f"task NOT IN ('poll', 'read') AND NOT {OF_ACTIVE_RUNS.where}")


def add(tx: Transaction, run: int, slices: Iterable[Slice]) -> None:
    tx.executemany(
        "INSERT INTO run_slice (run, task, kind, side, since_ms, until_ms, state, token, lease_until, "
        "result) VALUES (?,?,?,?,?,?,'due',0,0,'{}')",
        [(run, item.task, item.kind, item.side, item.since_ms, item.until_ms) for item in slices],
    )


def adopt(tx: Transaction, run: int, selection: Selection) -> int:
    """Move the slices of an interrupted run to `run`, retry those that failed, and return their number."""
    query = (
        "UPDATE run_slice SET run = ?, state = CASE WHEN state = 'failed' THEN 'due' ELSE state END "
        f"WHERE {selection.where}"
    )
    return tx.execute(query, (run, *selection.values)).rowcount


def end_leases(tx: Transaction, selection: Selection) -> None:
    """Make the running slices available immediately, instead of after their leases expire."""
    tx.execute(
        f"UPDATE run_slice SET state = 'due' WHERE state = 'running' AND {selection.where}", selection.values
    )


def delete(tx: Transaction, selection: Selection) -> None:
    tx.execute(f"DELETE FROM run_slice WHERE {selection.where}", selection.values)


def select(tx: Transaction, selection: Selection, after: int = 0, limit: int = 2**31) -> list[Slice]:
    query = f"SELECT {_COLUMNS} FROM run_slice WHERE {selection.where} AND id > ? ORDER BY id LIMIT ?"
    return [_from_row(row) for row in tx.execute(query, (*selection.values, after, limit))]


def count_by_state(tx: Transaction, selection: Selection) -> dict[str, int]:
    query = f"SELECT state, COUNT(*) FROM run_slice WHERE {selection.where} GROUP BY state"
    return dict(tx.execute(query, selection.values).fetchall())


def first_failed(tx: Transaction, selection: Selection) -> Slice | None:
    failed = Selection(f"{selection.where} AND state = 'failed'", selection.values)
    return next(iter(select(tx, failed, limit=1)), None)


def claim(tx: Transaction, selection: Selection, now: float) -> Slice | None:
    """Lease the oldest slice that is due or whose worker has stopped. Return None if there is none."""
    query = (
        f"SELECT {_COLUMNS} FROM run_slice WHERE {_CLAIMABLE} AND {selection.where} "
        "ORDER BY id LIMIT 1 /*+ FOR UPDATE SKIP LOCKED */"
    )
    row = tx.execute(query, (now, now + MAX_LEASE_SECONDS, *selection.values)).fetchone()
    if row is None:
        return None
    claimed = _from_row(row)
    claimed.state, claimed.token = "running", claimed.token + 1
    tx.execute(
        "UPDATE run_slice SET state = 'running', token = ?, lease_until = ? WHERE id = ?",
        (claimed.token, now + LEASE_SECONDS, claimed.id),
    )
    return claimed


def renew(tx: Transaction, claimed: Slice, until: float) -> bool:
    """Move the end of a lease. Return False if another worker has taken the slice."""
    query = "UPDATE run_slice SET lease_until = ? WHERE id = ? AND token = ?"
    return tx.execute(query, (until, claimed.id, claimed.token)).rowcount == 1


def save(tx: Transaction, claimed: Slice) -> bool:
    """Store the progress or result of a leased slice. Return False if another worker has taken it."""
    position = None if claimed.position is None else orjson.dumps(claimed.position).decode()
    values = (claimed.until_ms, claimed.state, position, orjson.dumps(claimed.result).decode())
    query = (
        "UPDATE run_slice SET until_ms = ?, state = ?, position = ?, result = ?, finished_at = ? "
        "WHERE id = ? AND token = ?"
    )
    return tx.execute(query, (*values, claimed.finished_at, claimed.id, claimed.token)).rowcount == 1


def _from_row(row: Sequence[Any]) -> Slice:
    fields = dict(zip(Slice.__struct_fields__, row, strict=True))
    fields["position"] = fields["position"] and orjson.loads(fields["position"])
    fields["result"] = orjson.loads(fields["result"])
    return msgspec.convert(fields, Slice)
