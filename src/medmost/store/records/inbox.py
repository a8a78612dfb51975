"""Webhooks that were taken already, so that none counts twice."""

from __future__ import annotations

from collections.abc import Sequence

from medmost.store.transaction import Transaction, ask_of


def remember_webhooks(tx: Transaction, side: str, ids: Sequence[str], at: float) -> set[str]:
    """Remembers the ids of webhooks; those that have not been here before."""
    rows = ",".join("(?,?,?)" for _ in ids)
    query = f"INSERT INTO inbox (side, id, at) VALUES {rows} ON CONFLICT DO NOTHING RETURNING id"  # noqa: S608  # only marks
    return {row[0] for row in tx.execute(query, [value for id_ in ids for value in (side, id_, at)])}


def known_webhooks(tx: Transaction, side: str, ids: Sequence[str]) -> set[str]:
    """Which of these webhooks have been here before."""
    return {row[0] for row in ask_of(tx, "SELECT id FROM inbox WHERE side = ? AND id IN (?…)", (side,), ids)}


def last_heard(tx: Transaction, side: str) -> float | None:
    """When the last notice of a change came from there; None for none in the last days."""
    row = tx.execute("SELECT at FROM inbox WHERE side = ? ORDER BY at DESC LIMIT 1", (side,)).fetchone()
    return row[0] if row else None
