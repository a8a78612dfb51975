"""The index of pairs by cause (see `sync.pairs.indexes.causes`)."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from medmost.domain.record import Side
from medmost.domain.states import PairState
from medmost.store.filters import RecordFilter
from medmost.store.transaction import Transaction, query_in

STATES: Final = frozenset(
    {PairState.AMBIGUOUS, PairState.QUARANTINED, PairState.REFUSED, PairState.INVALID, PairState.FOREIGN}
)
"""Every pair in one of these states has a row, unless its channel never sends it."""


class PairCause(NamedTuple):
    """The most urgent reason why a pair needs an operator. It contains no values.

    Attributes:
        detail: `SIDE FIELD REASON` for an invalid value, `SIDE CODE` for a rejection, or a `Loss`.
        variant: A keyed digest that invalid records share if all their errors are the same.
        exposed: 1 if Gosuslugi still displays a copy that must be withdrawn.
        outdated: 1 if it displays such a copy, or one that is missing a held change.
    """

    pair: int
    kind: str
    state: str
    cause: str
    detail: str
    variant: str
    exposed: int
    since: float | None
    outdated: int = 0


def save(tx: Transaction, rows: Sequence[PairCause]) -> None:
    """Insert or update rows. An unchanged cause retains its start time."""
    tx.executemany(
        f"INSERT INTO pair_cause ({', '.join(PairCause._fields)}) VALUES (?,?,?,?,?,?,?,?,?) "
        "ON CONFLICT (pair) DO UPDATE SET state = excluded.state, cause = excluded.cause, "
        "detail = excluded.detail, variant = excluded.variant, exposed = excluded.exposed, "
        "outdated = excluded.outdated, since = CASE WHEN excluded.since IS NULL "
        "OR (pair_cause.cause = excluded.cause AND pair_cause.detail = excluded.detail) "
        "THEN pair_cause.since ELSE excluded.since END",
        rows,
    )


def delete(tx: Transaction, ids: Sequence[int]) -> None:
    query_in(tx, "DELETE FROM pair_cause WHERE pair IN (?…)", (), ids)


def of_pairs(tx: Transaction, ids: Sequence[int]) -> dict[int, PairCause]:
    query = f"SELECT {', '.join(PairCause._fields)} FROM pair_cause WHERE pair IN (?…)"
    return {row[0]: PairCause(*row) for row in query_in(tx, query, (), ids)}


def count_by_state(tx: Transaction, kind: str) -> dict[str, int]:
    """Return the number of a kind's listed pairs in each of `STATES`."""
    query = "SELECT COUNT(*) FROM pair_cause WHERE state = ? AND kind = ?"
    return {state: tx.execute(query, (state.value, kind)).fetchone()[0] for state in sorted(STATES)}


def page(
    tx: Transaction,
    kinds: Sequence[str],
    states: Sequence[str],
    chosen: RecordFilter,
    *,
    after: int,
    limit: int,
) -> list[int]:
    """Return the next pair IDs in some of `STATES`. Each subquery reads at most one page of the index."""
    where, values = chosen.where("pair")
    part = (
        f"SELECT pair FROM pair_cause WHERE state = ? AND kind = ? AND pair > ? {where} ORDER BY pair LIMIT ?"
    )
    parts = [(str(state), kind, after, *values, limit) for kind in kinds for state in states]
    query = " UNION ALL ".join(f"SELECT * FROM ({part}) AS part{index}" for index in range(len(parts)))
    return sorted(row[0] for row in tx.execute(query, [value for row in parts for value in row]))[:limit]


def invalid_with_detail(tx: Transaction, kind: str, detail: str, *, after: int, limit: int) -> list[int]:
    """Return the next IDs of the invalid pairs with one error."""
    query = (
        "SELECT pair FROM pair_cause WHERE cause IN ('invalid', 'correction_held') "
        "AND kind = ? AND detail = ? AND pair > ? ORDER BY pair LIMIT ?"
    )
    return [row[0] for row in tx.execute(query, (kind, detail, after, limit))]


def with_cause(tx: Transaction, kind: str, cause: str, limit: int) -> dict[int, str]:
    """Return the details of the first pairs with one cause, by pair ID."""
    query = "SELECT pair, detail FROM pair_cause WHERE cause = ? AND kind = ? ORDER BY pair LIMIT ?"
    return dict(tx.execute(query, (str(cause), kind, limit)).fetchall())


def invalid_variants(tx: Transaction, kinds: Sequence[str], limit: int) -> list[tuple[str, str, int]]:
    """Return the kind, variant and size of the largest groups of invalid pairs."""
    query = (
        f"SELECT kind, variant, COUNT(*) FROM pair_cause WHERE kind IN ({','.join('?' * len(kinds))}) "
        "AND state = 'invalid' GROUP BY variant, kind ORDER BY 3 DESC, MIN(pair) LIMIT ?"
    )
    return list(tx.execute(query, (*kinds, limit)))


def invalid_refs(tx: Transaction, kind: str, variant: str, limit: int) -> dict[int, dict[Side, str | None]]:
    """Return the remote IDs of the oldest invalid pairs of a variant, by pair ID."""
    query = (
        "SELECT id, g_ref, e_ref FROM pair WHERE id IN (SELECT pair FROM pair_cause "
        "WHERE variant = ? AND kind = ? AND state = 'invalid' ORDER BY pair LIMIT ?) ORDER BY id"
    )
    return {
        row[0]: {Side.GOSUSLUGI: row[1], Side.EMIAS: row[2]}
        for row in tx.execute(query, (variant, kind, limit))
    }
