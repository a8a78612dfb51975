"""IDs of received webhooks, used for deduplication."""

from collections.abc import Sequence

from medmost.store.transaction import Transaction, query_in


def store_webhook_ids(tx: Transaction, side: str, ids: Sequence[str], at: float) -> set[str]:
    """Store webhook IDs and return those that are new."""
    placeholders = ",".join("(?,?,?)" for _ in ids)
    query = f"INSERT INTO inbox (side, id, at) VALUES {placeholders} ON CONFLICT DO NOTHING RETURNING id"
    return {row[0] for row in tx.execute(query, [value for id_ in ids for value in (side, id_, at)])}


def known_webhooks(tx: Transaction, side: str, ids: Sequence[str]) -> set[str]:
    """Return the webhook IDs in `ids` that have already been received."""
    return {
        row[0] for row in query_in(tx, "SELECT id FROM inbox WHERE side = ? AND id IN (?…)", (side,), ids)
    }


def last_received_at(tx: Transaction, side: str) -> float | None:
    """Return the time of the latest webhook from `side`, or None if none is retained."""
    row = tx.execute("SELECT at FROM inbox WHERE side = ? ORDER BY at DESC LIMIT 1", (side,)).fetchone()
    return row[0] if row else None
