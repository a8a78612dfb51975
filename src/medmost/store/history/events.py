"""The queue of events from which notifications are created."""

from collections.abc import Iterable

from medmost.store.history import incidents
from medmost.store.rows import insert
from medmost.store.transaction import Transaction


def add_event(
    tx: Transaction, at: float, event: str, *, system: str = "", kind: str = "", code: str = ""
) -> None:
    """Queue an event for notification and record it in the incident history."""
    insert(tx, "event", at=at, event=event, system=system, kind=kind, code=code)
    incidents.record_event(tx, at, event, system=system, kind=kind, code=code)


def events_after(
    tx: Transaction, after: int, limit: int = 500
) -> list[tuple[int, float, str, str, str, str]]:
    query = "SELECT id, at, event, system, kind, code FROM event WHERE id > ? ORDER BY id LIMIT ?"
    return tx.execute(query, (after, limit)).fetchall()


def delete_events(tx: Transaction, ids: Iterable[int]) -> None:
    """Delete the events that have been processed.

    They are deleted by ID and not by range, because an event with a lower ID may have been committed since
    they were read.
    """
    tx.executemany("DELETE FROM event WHERE id = ?", [(id_,) for id_ in ids])
