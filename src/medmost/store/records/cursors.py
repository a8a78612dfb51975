"""How far each list was read, and what a pass has counted so far."""

from __future__ import annotations

from typing import Any, NamedTuple

import orjson

from medmost.store.transaction import Transaction

GOES_ON = 3600.0
"""Seconds for which a pass that was cut off is the same pass as the one that goes on from its cursor."""


def cursor(tx: Transaction, system: str, kind: str) -> dict[str, Any] | None:
    row = tx.execute("SELECT position FROM cursor WHERE system = ? AND kind = ?", (system, kind)).fetchone()
    return orjson.loads(row[0]) if row and row[0] else None


def move_cursor(tx: Transaction, system: str, kind: str, position: dict[str, Any]) -> None:
    """The cursor moves only with its page."""
    tx.execute(
        "INSERT INTO cursor (system, kind, position, deletes, changes, older) VALUES (?,?,?,0,0,0) "
        "ON CONFLICT (system, kind) DO UPDATE SET position = excluded.position",
        (system, kind, orjson.dumps(position)),
    )


def forget_cursor(tx: Transaction, system: str, kind: str) -> None:
    """The list is read from its beginning next time, as if it never was."""
    tx.execute("DELETE FROM cursor WHERE system = ? AND kind = ?", (system, kind))


def read_again(tx: Transaction) -> None:
    """Every list is read from its beginning by its next pass. A pass under way goes on to its end."""
    tx.execute("UPDATE cursor SET again = 1")


class Tally(NamedTuple):
    """What one side showed of one kind since its pass under way began, webhooks and single reads included."""

    deletes: int = 0
    changes: int = 0  # of pairs that were level once
    older: int = 0  # versions before the one we know


def tally(tx: Transaction, system: str, kind: str, more: Tally) -> Tally:
    """Adds `more` and returns the sums."""
    row = tx.execute(
        "INSERT INTO cursor (system, kind, deletes, changes, "
        "older) VALUES (?,?,?,?,?) ON CONFLICT (system, kind) "
        "DO UPDATE SET deletes = cursor.deletes + excluded.deletes, "
        "changes = cursor.changes + excluded.changes, "
        "older = cursor.older + excluded.older RETURNING deletes, changes, older",
        (system, kind, *more),
    ).fetchone()
    return Tally(*row)


def forget_tally(tx: Transaction, system: str, kind: str) -> None:
    """Counting begins anew; nothing in place of a system or kind means all of them."""
    tx.execute(
        "UPDATE cursor SET deletes = 0, changes = 0, older = 0 WHERE ? IN ('', system) AND ? IN ('', kind)",
        (system, kind),
    )


def begin_pass(tx: Transaction, system: str, kind: str, at: float) -> None:
    """A new pass counts from nothing.

    One that goes on where the last was cut off, by a fault or a kill, counts on. Else many small pieces of
    one mass delete would each stay below the limit. After `GOES_ON` it is another pass.
    """
    again = "UPDATE cursor SET again = 0, position = NULL WHERE system = ? AND kind = ? AND again = 1"
    tx.execute(again, (system, kind))
    query = "SELECT started_at, finished_at FROM cursor WHERE system = ? AND kind = ?"
    began, ended = tx.execute(query, (system, kind)).fetchone() or (None, None)
    if began is not None and (ended is None or ended < began) and at - GOES_ON <= began <= at:
        return
    tx.execute(
        "INSERT INTO cursor (system, kind, started_at, deletes, changes, older) VALUES (?,?,?,0,0,0) "
        "ON CONFLICT (system, kind) "
        "DO UPDATE SET started_at = excluded.started_at, deletes = 0, changes = 0, older = 0",
        (system, kind, at),
    )


def end_pass(tx: Transaction, system: str, kind: str, at: float) -> bool:
    """Whether it is the first that came to its end: this side is known from now on."""
    query = "SELECT finished_at FROM cursor WHERE system = ? AND kind = ?"
    first = (tx.execute(query, (system, kind)).fetchone() or (None,))[0] is None
    tx.execute("UPDATE cursor SET finished_at = ? WHERE system = ? AND kind = ?", (at, system, kind))
    return first


def pass_began(tx: Transaction, system: str, kind: str) -> float:
    """When the last pass began; 0 where there was none."""
    row = tx.execute("SELECT started_at FROM cursor WHERE system = ? AND kind = ?", (system, kind)).fetchone()
    return float(row[0]) if row and row[0] is not None else 0.0


def passes(tx: Transaction) -> dict[tuple[str, str], float | None]:
    return {
        (system, kind): at for system, kind, at in tx.execute("SELECT system, kind, finished_at FROM cursor")
    }
