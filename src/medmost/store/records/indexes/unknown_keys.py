"""The records whose natural key is unknown, because it is unreadable or the record was skipped.

Any create could duplicate such a record, so creates in its list are preceded by a search until it is
corrected or deleted (rule: look-before-repeat).
"""

from collections.abc import Iterable

from medmost.domain.record import Observation
from medmost.store.transaction import Transaction, query_in


def add(tx: Transaction, records: Iterable[Observation]) -> None:
    tx.executemany(
        "INSERT INTO unknown_key (system, kind, ref, version) VALUES (?,?,?,?) "
        "ON CONFLICT (system, kind, ref) DO UPDATE SET version = excluded.version "
        "WHERE unknown_key.version < excluded.version",
        sorted((record.side.value, record.kind, record.ref, record.version) for record in records),
    )


def remove(tx: Transaction, records: Iterable[Observation]) -> None:
    """Remove records that were deleted or have a readable key, unless that key is from an older version."""
    lists: dict[tuple[str, str], dict[str, Observation]] = {}
    for record in records:
        lists.setdefault((record.side.value, record.kind), {})[record.ref] = record
    query = "SELECT ref, version FROM unknown_key WHERE system = ? AND kind = ? AND ref IN (?…)"
    for key, by_ref in sorted(lists.items()):
        stored = query_in(tx, query, key, sorted(by_ref))
        resolved = [ref for ref, version in stored if by_ref[ref].gone or by_ref[ref].version >= version]
        query_in(tx, "DELETE FROM unknown_key WHERE system = ? AND kind = ? AND ref IN (?…)", key, resolved)


def refs(tx: Transaction, system: str, kind: str, limit: int = 1) -> list[str]:
    """Return the IDs of up to `limit` such records in one list."""
    query = "SELECT ref FROM unknown_key WHERE system = ? AND kind = ? ORDER BY ref LIMIT ?"
    return [ref for (ref,) in tx.execute(query, (system, kind, limit))]


def exist(tx: Transaction, system: str) -> bool:
    return tx.execute("SELECT 1 FROM unknown_key WHERE system = ? LIMIT 1", (system,)).fetchone() is not None
