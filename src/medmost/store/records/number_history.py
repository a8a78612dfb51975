"""The numbers that each policy has or had in either system, apart from the one that indexes its pair.

Unlike `former_patient`, the history does not say whose number it is: it includes typos, changes that have not
been delivered, and numbers that have passed to another patient. It is used to detect such reuse.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from medmost.store.transaction import Transaction, lock_exclusive, query_in


def add(tx: Transaction, rows: Collection[tuple[bytes, int]]) -> None:
    """Store (blind index of a number, policy pair ID) rows."""
    if rows:
        lock_exclusive(tx)  # a concurrent arrival of the same number must see these rows
        query = "INSERT INTO number_history (patient_index, pair) VALUES (?,?) ON CONFLICT DO NOTHING"
        tx.executemany(query, sorted(rows))


def policies_by_number(tx: Transaction, numbers: Iterable[bytes]) -> dict[bytes, list[int]]:
    """Return the pair IDs of the policies that have each number in their history. Omit all other numbers."""
    wanted = sorted(set(numbers))
    if not wanted or tx.execute("SELECT 1 FROM number_history LIMIT 1").fetchone() is None:
        return {}
    query = "SELECT patient_index, pair FROM number_history WHERE patient_index IN (?…)"
    policies: dict[bytes, list[int]] = {}
    for number, pair in sorted((row[0], row[1]) for row in query_in(tx, query, (), wanted)):
        policies.setdefault(number, []).append(pair)
    return policies
