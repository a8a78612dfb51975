"""Deliveries that a safety stop blocks, and the exemptions that operators grant to individual deliveries.

The `let_through` column of an exempted delivery lists the IDs of the stops that it may bypass, and `DELETES`
if the operator approved a deletion. The exemption is deleted with the delivery, so the next change to the
record is blocked again.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, Literal, NamedTuple

from medmost.store.controls.safety_stops import SafetyStopRow
from medmost.store.transaction import Transaction, query_in

DELETES: Final = "deletes"
Which = Literal["all", "deletes", "others"]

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


class Selection(NamedTuple):
    """The pending deliveries of some kinds. `safety_stop` limits them to those that this stop holds."""

    kinds: Sequence[str]
    which: Which = "all"
    safety_stop: SafetyStopRow | None = None

    def sql(self) -> tuple[str, list[str]]:
        """Return the FROM and WHERE clauses, and their parameters."""
        query = (
            "FROM delivery JOIN pair ON pair.id = delivery.pair WHERE delivery.state IN ('due', 'waiting') "
            f"AND delivery.kind IN ({','.join('?' * len(self.kinds)) or 'NULL'}){_FILTERS[self.which]}"
        )
        if self.safety_stop is None or not self.safety_stop.change_type:
            return query, [*self.kinds]
        clinics = self.safety_stop.held_clinics
        query += " AND delivery.triggers LIKE ?"
        query += f" AND delivery.clinic IN ({','.join('?' * len(clinics))})" if clinics else ""
        return query, [*self.kinds, f"%{self.safety_stop.trigger}%", *clinics]


def held_by(safety_stop: SafetyStopRow, kinds: Iterable[str], which: Which = "all") -> Selection:
    """Select the deliveries of `kinds` that a stop blocks."""
    return Selection([kind for kind in kinds if safety_stop.holds(kind)], which, safety_stop)


def count(tx: Transaction, selection: Selection) -> dict[str, int]:
    """Return the number of selected deliveries by kind, omitting kinds that have none."""
    held, values = selection.sql()
    rows = tx.execute(f"SELECT delivery.kind, COUNT(*) {held} GROUP BY delivery.kind", values)
    return {kind: int(number) for kind, number in rows}


def page(tx: Transaction, selection: Selection, after: int, pairs: int) -> list[HeldDelivery]:
    """Return the selected deliveries of the next `pairs` pairs with an ID greater than `after`."""
    held, values = selection.sql()
    query = (
        f"SELECT delivery.pair, delivery.side, delivery.first_at, delivery.let_through {held} "
        f"AND delivery.pair IN (SELECT DISTINCT delivery.pair {held} AND delivery.pair > ? "
        "ORDER BY delivery.pair LIMIT ?) ORDER BY delivery.pair, delivery.side"
    )
    return [HeldDelivery(*row) for row in tx.execute(query, (*values, *values, after, pairs))]


def all_ids(tx: Transaction, selection: Selection, limit: int) -> dict[str, str]:
    """Return the kind of each selected delivery, keyed by its ``pair.side`` ID and ordered by pair."""
    held, values = selection.sql()
    query = f"SELECT delivery.pair, delivery.side, delivery.kind {held} ORDER BY delivery.pair LIMIT ?"
    return {f"{pair}.{side}": kind for pair, side, kind in tx.execute(query, (*values, limit))}


def among(tx: Transaction, selection: Selection, pairs: Sequence[int]) -> dict[str, str]:
    """Return the kind of each selected delivery of `pairs`, keyed by its ``pair.side`` ID."""
    held, values = selection.sql()
    query = f"SELECT delivery.pair, delivery.side, delivery.kind {held} AND delivery.pair IN (?…)"
    return {f"{pair}.{side}": kind for pair, side, kind in query_in(tx, query, values, pairs)}


def let_through(tx: Transaction, safety_stop: SafetyStopRow, ids: Iterable[str], *, deletes: bool) -> int:
    """Exempt the deliveries with these ``pair.side`` IDs from a stop. Return how many were still pending."""
    exemption = f" {safety_stop.id}{' ' + DELETES if deletes else ''}"
    exempted = 0
    for pair, _, side in (id_.partition(".") for id_ in ids):
        updated = tx.execute(
            "UPDATE delivery SET let_through = let_through || ?, state = 'due' "
            "WHERE pair = ? AND side = ? AND state IN ('due', 'waiting')",
            (exemption, int(pair), side),
        )
        exempted += updated.rowcount
    return exempted
