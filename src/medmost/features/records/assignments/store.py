"""Storage for record assignments."""

from collections.abc import Iterable
from typing import NamedTuple

from medmost.store.transaction import Transaction


class AssignmentRow(NamedTuple):
    """The assignment of a record to a user. It expires at the Unix timestamp `until`."""

    pair: int
    person: str
    since: float
    until: float


def list_active(tx: Transaction, now: float) -> list[AssignmentRow]:
    """Return all current assignments. There is no limit, because assignments expire after an hour."""
    query = "SELECT pair, person, since, until FROM assignment WHERE until > ? ORDER BY since, pair"
    return [AssignmentRow(*row) for row in tx.execute(query, (now,))]


def get_for_pair(tx: Transaction, pair: int, now: float) -> AssignmentRow | None:
    """Return the current assignment of a pair, or None if it is unassigned."""
    query = "SELECT pair, person, since, until FROM assignment WHERE pair = ? AND until > ?"
    row = tx.execute(query, (pair, now)).fetchone()
    return AssignmentRow(*row) if row else None


def save(tx: Transaction, assignment: AssignmentRow) -> None:
    """Store an assignment, replacing any previous one for the record, and delete expired assignments."""
    tx.execute("DELETE FROM assignment WHERE until <= ? OR pair = ?", (assignment.since, assignment.pair))
    tx.execute("INSERT INTO assignment (pair, person, since, until) VALUES (?,?,?,?)", assignment)


def end(tx: Transaction, pairs: Iterable[int]) -> None:
    """Delete the assignments of these pairs."""
    tx.executemany("DELETE FROM assignment WHERE pair = ?", [(pair,) for pair in pairs])
