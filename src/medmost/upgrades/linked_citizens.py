"""Count the linked citizens once, because releases up to 0.11.0 did not store their number."""

from medmost.store.records.consents import link_counts
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context


def count(tx: Transaction, _context: Context, _after: int) -> int | None:
    return 0 if link_counts.count_next_batch(tx) else None
