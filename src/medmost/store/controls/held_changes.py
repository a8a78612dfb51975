"""Deliveries that a safety stop blocks, and the exemptions that operators grant to individual deliveries.

The `let_through` column of an exempted delivery lists the IDs of the stops that it may bypass, and `DELETES`
if the operator approved a deletion. The exemption is deleted with the delivery, so the next change to the
record is blocked again.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, Literal, NamedTuple

from medmost.store.controls.brakes import BrakeRow
from medmost.store.transaction import Transaction, query_in

DELETES: Final = "deletes"
Which = Literal["all", "deletes", "others"]

_HELD: Final = (
    "FROM delivery JOIN pair ON pair.id = delivery.pair "
    "WHERE delivery.state IN ('due', 'waiting') AND delivery.kind IN (?…)"
)
_DELETES: Final = (
    "((delivery.side = 'emias' AND pair.e_presence = 'here' AND pair.g_presence = 'gone') OR "
    "(delivery.side = 'gosuslugi' AND pair.g_presence = 'here' AND pair.e_presence = 'gone'))"
)
"""Matches a pending deletion: the record was deleted in the source system and still exists in the target."""
_FILTERS: Final[dict[Which, str]] = {
    "all": "",
    "deletes": f" AND {_DELETES}",
    "others": f" AND NOT {_DELETES}",
}


class HeldDelivery(NamedTuple):
    pair: int
    side: str
    first_at: float
    let_through: str


def kinds_of(brake: BrakeRow, kinds: Iterable[str]) -> list[str]:
    """Return the elements of `kinds` that the stop blocks."""
    return [kind for kind in kinds if brake.holds(kind)]


def count(tx: Transaction, kinds: Sequence[str], which: Which = "all") -> dict[str, int]:
    """Return the number of blocked deliveries by kind, omitting kinds that have none."""
    query = f"SELECT delivery.kind, COUNT(*) {_HELD}{_FILTERS[which]} GROUP BY delivery.kind"
    return {kind: int(number) for kind, number in query_in(tx, query, (), kinds)}


def page(tx: Transaction, kinds: Sequence[str], which: Which, after: int, pairs: int) -> list[HeldDelivery]:
    """Return the blocked deliveries of the next `pairs` pairs with an ID greater than `after`."""
    if not kinds:
        return []
    placeholders = ",".join("?" * len(kinds))
    held = _HELD.replace("(?…)", f"({placeholders})") + _FILTERS[which]
    query = (
        f"SELECT delivery.pair, delivery.side, delivery.first_at, delivery.let_through {held} "
        f"AND delivery.pair IN (SELECT DISTINCT delivery.pair {held} AND delivery.pair > ? "
        "ORDER BY delivery.pair LIMIT ?) ORDER BY delivery.pair, delivery.side"
    )
    return [HeldDelivery(*row) for row in tx.execute(query, (*kinds, *kinds, after, pairs))]


def all_ids(tx: Transaction, kinds: Sequence[str], which: Which, limit: int) -> dict[str, str]:
    """Return the kind of each blocked delivery, keyed by its ``pair.side`` ID and ordered by pair."""
    query = (
        f"SELECT delivery.pair, delivery.side, delivery.kind {_HELD}{_FILTERS[which]} ORDER BY delivery.pair"
    )
    rows = query_in(tx, f"{query} LIMIT {int(limit)}", (), kinds)
    return {f"{pair}.{side}": kind for pair, side, kind in rows}


def among(
    tx: Transaction, kinds: Sequence[str], pairs: Sequence[int], which: Which = "all"
) -> dict[str, str]:
    """Return the kind of each blocked delivery of `pairs`, keyed by its ``pair.side`` ID."""
    query = (
        "SELECT delivery.pair, delivery.side, delivery.kind FROM delivery "
        "JOIN pair ON pair.id = delivery.pair "
        f"WHERE delivery.state IN ('due', 'waiting') AND delivery.pair IN (?…){_FILTERS[which]}"
    )
    rows = query_in(tx, query, (), pairs)
    return {f"{pair}.{side}": kind for pair, side, kind in rows if kind in kinds}


def let_through(tx: Transaction, brake: BrakeRow, ids: Iterable[str], *, deletes: bool) -> int:
    """Exempt the deliveries with these ``pair.side`` IDs from a stop. Return how many were still pending."""
    exemption, exempted = f" {brake.id}{' ' + DELETES if deletes else ''}", 0
    for pair, _, side in (id_.partition(".") for id_ in ids):
        updated = tx.execute(
            "UPDATE delivery SET let_through = let_through || ?, state = 'due' "
            "WHERE pair = ? AND side = ? AND state IN ('due', 'waiting')",
            (exemption, int(pair), side),
        )
        exempted += updated.rowcount
    return exempted
