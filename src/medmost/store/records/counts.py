"""How many pairs and conflicts stand how; deliveries are counted when somebody asks (`store.deliveries`).

The database keeps the sums in `tally`, by triggers. For pairs that are saved in a file `change_pairs` does
it, because a trigger costs nearly as much there as a new row.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Literal

from medmost.store.transaction import Transaction

What = Literal["pair", "conflict"]


def by_kind(tx: Transaction, what: What) -> dict[str, dict[str, int]]:
    """Kind -> state -> how many."""
    found: dict[str, dict[str, int]] = {}
    query = "SELECT kind, state, number FROM tally WHERE what = ? AND number > 0"
    for kind, state, number in tx.execute(query, (what,)):
        found.setdefault(kind, {})[state] = int(number)
    return found


def count(tx: Transaction, what: What, states: Sequence[str], kinds: Sequence[str] | None = None) -> int:
    """In one of these states; `kinds`: of these only."""
    return sum(
        number
        for kind, standing in by_kind(tx, what).items()
        if kinds is None or kind in kinds
        for state, number in standing.items()
        if state in states
    )


def change_pairs(tx: Transaction, changes: Counter[tuple[str, object]]) -> None:
    """Adds these numbers to the sums of pairs in a file, by kind and state; less than 0 takes some away."""
    tx.executemany(
        "INSERT INTO tally VALUES ('pair', ?, ?, ?) "
        "ON CONFLICT (what, kind, state) DO UPDATE SET number = number + excluded.number",
        [(kind, state, number) for (kind, state), number in changes.items() if number],
    )


def compact(tx: Transaction) -> None:
    """Sums up the rows of +1 and -1 that PostgreSQL appends per change of state."""
    tx.execute(
        "WITH gone AS (DELETE FROM tally_change RETURNING what, kind, state, number) "
        "INSERT INTO tally_change SELECT what, kind, state, SUM(number) FROM gone GROUP BY what, kind, state"
    )
