"""The other numbers that each policy had, as recorded by earlier releases, without people or times.

`sync.identity.first_assignments` converts them when a number is next used.
"""

from collections.abc import Iterable

from medmost.store.transaction import Transaction, query_in


def policies_with(tx: Transaction, numbers: Iterable[bytes]) -> set[int]:
    """Return the pair IDs of the policies that had one of these numbers."""
    query = "SELECT pair FROM number_history WHERE patient_index IN (?…)"
    return {pair for (pair,) in query_in(tx, query, (), sorted(set(numbers)))}


def numbers_of(tx: Transaction, pair: int) -> set[bytes]:
    return {row[0] for row in tx.execute("SELECT patient_index FROM number_history WHERE pair = ?", (pair,))}
