"""Precomputed counts of pairs, conflicts and documents by kind and state.

Triggers maintain the counts in `tally`. On SQLite, `change_pairs` does this for saved pairs instead, because
a trigger costs almost as much as inserting a row. For deliveries, see
`store.records.outbox.deliveries.pending`.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Literal

from medmost.store.transaction import Transaction

CountedTable = Literal["pair", "conflict", "document"]


def by_kind(tx: Transaction, what: CountedTable) -> dict[str, dict[str, int]]:
    """Return the counts, keyed by kind and then by state."""
    totals: dict[str, dict[str, int]] = {}
    # With a parameter, a generic plan would have to include the view's count of all deliveries. PostgreSQL
    # rejects that plan in a large database and plans every execution again.
    query = f"SELECT kind, state, number FROM tally WHERE what = '{what}' AND number > 0"
    for kind, state, number in tx.execute(query):
        totals.setdefault(kind, {})[state] = int(number)
    return totals


def count(
    tx: Transaction, what: CountedTable, states: Sequence[str], kinds: Sequence[str] | None = None
) -> int:
    """Return the number of rows in any of `states`, optionally restricted to `kinds`."""
    return sum(
        number
        for kind, by_state in by_kind(tx, what).items()
        if kinds is None or kind in kinds
        for state, number in by_state.items()
        if state in states
    )


def change_pairs(tx: Transaction, changes: Counter[tuple[str, object]]) -> None:
    """Add deltas, keyed by kind and state, to the pair counts in SQLite. Deltas may be negative."""
    tx.executemany(
        "INSERT INTO tally VALUES ('pair', ?, ?, ?) "
        "ON CONFLICT (what, kind, state) DO UPDATE SET number = number + excluded.number",
        [(kind, state, number) for (kind, state), number in changes.items() if number],
    )


COMPACT = (
    "WITH gone AS (DELETE FROM tally_change WHERE ctid = ANY(ARRAY(SELECT ctid FROM tally_change "
    "FOR UPDATE SKIP LOCKED)) RETURNING what, kind, state, number) "
    "INSERT INTO tally_change SELECT what, kind, state, SUM(number) FROM gone GROUP BY what, kind, state"
)
"""Aggregates the rows that PostgreSQL appends for each state change. It never waits for a lock."""
