"""Counts of pairs for which `counts` has no stored total.

An exact count reads one page per transaction, so it neither exceeds the statement timeout nor occupies a
connection. Use it before work that reads the same records anyway.
"""

from functools import partial
from typing import Final

from medmost.domain.record import Side
from medmost.domain.states import PairState
from medmost.store.database import Database
from medmost.store.records import pair_queries, pairs
from medmost.store.transaction import Transaction, is_shared

SAMPLE_BLOCKS: Final = 5_000
_MAX_ID: Final = 2**63 - 1


async def count_at_side(database: Database, side: Side, kind: str) -> int:
    """Return the number of records of a kind that are known to exist on a side."""
    if not database.shared:
        return await database.read(partial(_count_in_sqlite, side=side, kind=kind))
    if not await database.read(partial(pair_queries.any_at_side, side=side, kind=kind)):
        return 0
    total = 0
    after = 0
    while after < _MAX_ID:
        count, after = await database.read(partial(_count_page, side=side, kind=kind, after=after))
        total += count
    return total


def _count_in_sqlite(tx: Transaction, side: Side, kind: str) -> int:
    query = f"SELECT COUNT(*) FROM pair WHERE kind = ? AND {side.value[0]}_presence = 'here' AND state"
    other_states = [
        f"'{state}'" for state in pairs.OPEN if state not in (PairState.IN_SYNC, PairState.NO_CONSENT)
    ]
    # Use two queries. The first covers nearly all pairs and needs only an index.
    conditions = ("IN ('level', 'no_consent')", f"IN ({', '.join(other_states)})")
    return sum(int(tx.execute(f"{query} {condition}", (kind,)).fetchone()[0]) for condition in conditions)


def _count_page(tx: Transaction, side: Side, kind: str, after: int) -> tuple[int, int]:
    """Return the count of the next page and its last ID.

    The page ends at the same ID in every state, so a pair that changes its state is still counted once.
    """
    size = pair_queries.PAGE_SIZE
    states = pair_queries.count_open(tx, kind)
    end_query = f"{pairs.state_query('id', 'id > ?', 1)} OFFSET {size - 1}"
    ends = [tx.execute(end_query, (kind, state, after)) for state in states]
    last = min((id_ for rows in ends for (id_,) in rows), default=_MAX_ID)
    # With an upper bound on the ID, PostgreSQL may read that range of all kinds. A limit replaces the bound.
    size_query = f"SELECT COUNT(*) FROM ({pairs.state_query('id', 'id > ?', size)}) AS page WHERE id <= ?"
    sizes = {state: tx.execute(size_query, (kind, state, after, last)) for state in states}
    results = []
    for state, rows in sizes.items():
        page = pairs.state_query(f"{side.value[0]}_presence AS presence", "id > ?", rows.fetchone()[0])
        query = f"SELECT COUNT(*) FROM ({page}) AS page WHERE presence = 'here'"
        results.append(tx.execute(query, (kind, state, after)))
    return sum(rows.fetchone()[0] for rows in results), last


async def count_between(database: Database, kind: str, side: Side, since_ms: int, until_ms: int) -> int:
    """Return the number of a side's records whose modification time is in a range."""
    read_page = partial(_next_range, kind=kind, side=side, until_ms=until_ms, size=pair_queries.PAGE_SIZE)
    total = 0
    while since_ms < until_ms:
        count, since_ms = await database.read(partial(read_page, since_ms=since_ms))
        total += count
    return total


async def end_after(
    database: Database, kind: str, side: Side, *, since_ms: int, until_ms: int, size: int
) -> int:
    """Return the end of the range from `since_ms` that contains `size` stored records, at most `until_ms`.

    Records with the same modification time cannot be separated, so the range includes all of them.
    """
    while size > 0 and since_ms < until_ms:
        read_page = partial(_next_range, kind=kind, side=side, since_ms=since_ms, until_ms=until_ms)
        count, since_ms = await database.read(partial(read_page, size=min(size, pair_queries.PAGE_SIZE)))
        size -= count
    return min(since_ms, until_ms)


def _next_range(
    tx: Transaction, kind: str, side: Side, *, since_ms: int, until_ms: int, size: int
) -> tuple[int, int]:
    """Return the number of records on one page of `end_after`, and the end of their range."""
    column = f"{side.value[0]}_modified"
    page = f"SELECT {column} FROM pair WHERE kind = ? AND {column} >= ? AND {column} < ? ORDER BY 1 LIMIT ?"
    row = tx.execute(f"{page} OFFSET ?", (kind, since_ms, until_ms, 1, size - 1)).fetchone()
    end_ms = until_ms if row is None else int(row[0]) + 1
    # The limit makes PostgreSQL use the index. Only records with the last time can exceed it.
    earlier = tx.execute(f"SELECT COUNT(*) FROM ({page}) AS page", (kind, since_ms, end_ms - 1, size))
    last = tx.execute(f"SELECT COUNT(*) FROM pair WHERE kind = ? AND {column} = ?", (kind, end_ms - 1))
    return earlier.fetchone()[0] + last.fetchone()[0], end_ms


# ---------------------------------------------------------------- estimates
def estimate_in_emias(tx: Transaction, kind: str) -> int:
    """Estimate the number of records of a kind that exist in EMIAS."""
    if not is_shared(tx):
        return _count_in_sqlite(tx, Side.EMIAS, kind)
    if sum(pair_queries.count_open(tx, kind).values()) < pair_queries.PAGE_SIZE:
        return _count_page(tx, Side.EMIAS, kind, 0)[0]
    return _estimate(tx, "kind = ? AND e_presence = 'here' AND state != 'closed'", kind)


def estimate_changed(tx: Transaction, kind: str, since_ms: int, condition: str = "TRUE") -> int:
    """Estimate the number of the clinic's records that have changed since a time and meet a condition."""
    changed = "kind = ? AND e_modified >= ?"
    query = (
        f"SELECT COUNT(*), COUNT(matches) FROM (SELECT CASE WHEN {condition} THEN 1 END AS matches "
        f"FROM pair WHERE {changed} ORDER BY e_modified LIMIT {pair_queries.PAGE_SIZE}) AS page"
    )
    read, matches = map(int, tx.execute(query, (kind, since_ms)).fetchone())
    if read < pair_queries.PAGE_SIZE:
        return matches
    return max(matches, _estimate(tx, f"{changed} AND {condition}", kind, since_ms))


def _estimate(tx: Transaction, condition: str, *values: object) -> int:
    """Extrapolate a count from a fixed sample. The result is exact on SQLite and in a small table.

    Use an estimate only for advice, never for a safety stop, an exit code or a claim of being in sync.
    """
    blocks_query = "SELECT pg_relation_size('pair') / CAST(current_setting('block_size') AS BIGINT)"
    blocks = int(tx.execute(blocks_query).fetchone()[0]) if is_shared(tx) else 0
    share = SAMPLE_BLOCKS / max(blocks, SAMPLE_BLOCKS)
    sample = f"TABLESAMPLE SYSTEM ({100 * share:.8f}) REPEATABLE (0)" if share < 1 else ""
    query = f"SELECT COUNT(*) FROM pair {sample} WHERE {condition}"
    return round(int(tx.execute(query, values).fetchone()[0]) / share)
