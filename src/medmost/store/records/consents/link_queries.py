"""Queries that read only the unencrypted columns of links."""

from collections.abc import Sequence
from typing import Final

from medmost.crypto.cipher import Cipher
from medmost.store.transaction import Transaction, query_in

_SCAN_BATCH: Final = 10_000
_NUMBER_HISTORY: Final = (
    "SELECT policy_index FROM link WHERE policy_index IN (?…)",
    "SELECT patient_index FROM number_history WHERE patient_index IN (?…)",
    "SELECT patient_index FROM number_assignment WHERE patient_index IN (?…)",
)
_ACCOUNT_HISTORY: Final = "SELECT account_index FROM link WHERE account_index IN (?…)"


def count_active(tx: Transaction) -> int:
    return int(tx.execute("SELECT COUNT(*) FROM link WHERE state = 'active'").fetchone()[0])


def with_history(tx: Transaction, numbers: Sequence[bytes], accounts: Sequence[bytes]) -> set[bytes]:
    """Return those policy numbers and accounts that have had a link or have a history of holders."""
    found = [query_in(tx, query, (), numbers) for query in _NUMBER_HISTORY]
    found.append(query_in(tx, _ACCOUNT_HISTORY, (), accounts))
    return {index for rows in found for (index,) in rows}


def ids_linked_again(tx: Transaction, cipher: Cipher) -> set[int]:
    """Return the active links whose account or patient also has a revoked link or an erasure."""
    query = (
        "SELECT later.id FROM link AS ended JOIN link AS later ON later.{0} = ended.{0} "
        "WHERE ended.state = 'revoked' AND later.state = 'active'"
    )
    ids = {id_ for column in ("account_index", "policy_index") for (id_,) in tx.execute(query.format(column))}
    query = (
        "SELECT id, policy_index FROM link WHERE id > ? AND state = 'active' "
        "AND created_at > (SELECT MIN(at) FROM erasure) ORDER BY id LIMIT ?"
    )
    after = 0
    while cipher.has_erasures and (batch := tx.execute(query, (after, _SCAN_BATCH)).fetchall()):
        ids.update(id_ for id_, patient in batch if cipher.was_erased(patient))
        after = batch[-1][0]
    return ids
