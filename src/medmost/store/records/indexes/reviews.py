"""An index of the records that await a review or have had one, and the sentences that reveal a test.

The causes and the sentences are stored only as keyed hashes, each together with its clinic.
"""

from collections.abc import Collection, Sequence
from enum import StrEnum, auto
from typing import NamedTuple

from medmost.store.transaction import Transaction, query_in


class ReviewState(StrEnum):
    """The values are stored."""

    OPEN = auto()
    SHOWN = auto()  # it is open, and Gosuslugi displays a copy
    RELEASED = auto()
    WITHHELD = auto()


UNDECIDED = (ReviewState.OPEN, ReviewState.SHOWN)


class Entry(NamedTuple):
    kind: str
    state: ReviewState
    clinic: str
    task: str  # it identifies the clinic and the cause
    awaits_read: int  # 1 if the record waits for an unreadable resource


def save(tx: Transaction, pair: int, entry: Entry | None, now: float) -> None:
    """Store or delete a pair's entry. It retains its start time while it stays in its task."""
    if entry is None:
        tx.execute("DELETE FROM record_review WHERE pair = ?", (pair,))
        return
    tx.execute(
        "INSERT INTO record_review (pair, kind, state, clinic, task, awaits_read, since) "
        "VALUES (?,?,?,?,?,?,?) ON CONFLICT (pair) DO UPDATE SET state = excluded.state, "
        "clinic = excluded.clinic, task = excluded.task, awaits_read = excluded.awaits_read, "
        "since = CASE WHEN record_review.task = excluded.task AND record_review.state = excluded.state "
        "THEN record_review.since ELSE excluded.since END",
        (pair, entry.kind, entry.state.value, *entry[2:], now),
    )


def page(
    tx: Transaction, states: Sequence[ReviewState], task: str, before: int | None, limit: int
) -> list[int]:
    """Return the pairs in these states, the newest first. An empty `task` selects all."""
    where = "state = ? AND pair < ?" + (" AND task = ?" if task else "")
    query = f"SELECT pair FROM record_review WHERE {where} ORDER BY pair DESC LIMIT {limit:d}"
    values = (before or 2**62, task) if task else (before or 2**62,)
    ids = (row[0] for state in states for row in tx.execute(query, (state.value, *values)).fetchall())
    return sorted(ids, reverse=True)[:limit]


def with_copies(tx: Transaction, pairs: Sequence[int]) -> set[int]:
    """Return those of the pairs that await a review while Gosuslugi displays a copy."""
    query = "SELECT pair FROM record_review WHERE state || '' = 'shown' AND pair IN (?…)"
    return {row[0] for row in query_in(tx, query, (), pairs)}


def clinic_of(tx: Transaction, task: str) -> str:
    row = tx.execute("SELECT clinic FROM record_review WHERE task = ? LIMIT 1", (task,)).fetchone()
    return str(row[0]) if row else ""


def awaiting_read(tx: Transaction, kind: str, after: int, limit: int) -> list[int]:
    query = "SELECT pair FROM record_review WHERE awaits_read = 1 AND kind = ? AND pair > ? ORDER BY pair"
    return [row[0] for row in tx.execute(f"{query} LIMIT {limit:d}", (kind, after))]


def revealing_sentences(tx: Transaction, sentences: Collection[str]) -> set[str]:
    """Return those of the sentences that reveal a test, as an operator has confirmed in release 0.12.0."""
    query = "SELECT sentence FROM revealing_sentence WHERE sentence IN (?…)"
    return {row[0] for row in query_in(tx, query, (), sorted(sentences))}
