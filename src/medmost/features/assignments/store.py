"""Who has which record in hand, so that two people do not work on the same one."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from medmost.store.transaction import Transaction


class Assignment(NamedTuple):
    """A record that somebody works on. It ends by itself at `until` (UTC seconds)."""

    pair: int
    person: str
    since: float
    until: float


def in_force(tx: Transaction, now: float) -> list[Assignment]:
    """Returns all of them: there are as many as people have taken in hand within the hour."""
    query = "SELECT pair, person, since, until FROM assignment WHERE until > ? ORDER BY since, pair"
    return [Assignment(*row) for row in tx.execute(query, (now,))]


def of_pair(tx: Transaction, pair: int, now: float) -> Assignment | None:
    query = "SELECT pair, person, since, until FROM assignment WHERE pair = ? AND until > ?"
    row = tx.execute(query, (pair, now)).fetchone()
    return Assignment(*row) if row else None


def mark(tx: Transaction, now: float) -> tuple[int, float]:
    """Returns two numbers that change as soon as somebody takes a record in hand or lets one go."""
    count, latest = tx.execute(
        "SELECT COUNT(*), MAX(since) FROM assignment WHERE until > ?", (now,)
    ).fetchone()
    return int(count), float(latest or 0)


def save(tx: Transaction, assignment: Assignment) -> None:
    """Writes an assignment in place of the record's former one. Those that have ended are forgotten."""
    tx.execute("DELETE FROM assignment WHERE until <= ? OR pair = ?", (assignment.since, assignment.pair))
    tx.execute("INSERT INTO assignment (pair, person, since, until) VALUES (?,?,?,?)", assignment)


def end(tx: Transaction, pairs: Iterable[int]) -> None:
    tx.executemany("DELETE FROM assignment WHERE pair = ?", [(pair,) for pair in pairs])
