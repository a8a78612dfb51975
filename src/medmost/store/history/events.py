"""Events that notices are made of."""

from __future__ import annotations

from collections.abc import Iterable

from medmost.store.history import incidents
from medmost.store.rows import insert
from medmost.store.transaction import Transaction


def add_event(
    tx: Transaction, at: float, event: str, system: str = "", kind: str = "", code: str = ""
) -> None:
    """Notes an event for the notifications, and in the history of troubles."""
    insert(tx, "event", at=at, event=event, system=system, kind=kind, code=code)
    incidents.note(tx, at, event, system, kind, code)


def events_after(
    tx: Transaction, after: int, limit: int = 500
) -> list[tuple[int, float, str, str, str, str]]:
    query = "SELECT id, at, event, system, kind, code FROM event WHERE id > ? ORDER BY id LIMIT ?"
    return tx.execute(query, (after, limit)).fetchall()


def forget_events(tx: Transaction, ids: Iterable[int]) -> None:
    """Exactly those that were told: one with a lower id may have been committed since."""
    tx.executemany("DELETE FROM event WHERE id = ?", [(id_,) for id_ in ids])
