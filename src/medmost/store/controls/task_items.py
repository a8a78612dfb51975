"""The effects of other work on the waits, owners and notes of tasks (`features.daily_work.tasks.store`)."""

from collections.abc import Sequence
from typing import Final

from medmost.store.transaction import Transaction, query_in

ACCEPTED: Final = 1e15
"""The end of the wait of an item that an operator has accepted permanently."""


def end_waits(tx: Transaction, pairs: Sequence[int]) -> None:
    """End all waits of records on which a user has decided, so that their next step is open work."""
    query_in(tx, "DELETE FROM task_wait WHERE until < ? AND pair IN (?…)", (ACCEPTED,), pairs)


def follow_suspension(
    tx: Transaction, pair: int, previous: str, current: str, *, suspended_at: float | None, now: float
) -> None:
    """Retain the owner and the notes of a link that stays suspended for another reason."""
    where = "WHERE pair = ? AND cause = 'link' AND detail = ?"
    for table in ("task_owner", "task_note_item"):
        tx.execute(f"DELETE FROM {table} {where}", (pair, str(current)))
        tx.execute(
            f"UPDATE {table} SET detail = ?, started = ? {where} AND started >= ?",
            (str(current), now, pair, str(previous), suspended_at or 0),
        )
