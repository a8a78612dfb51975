"""Deliveries that a safety stop blocks, and the exemptions that operators grant to individual deliveries.

The `let_through` column of an exempted delivery lists the IDs of the stops that it may bypass, and `DELETES`
if the operator approved a deletion. The exemption ends with the delivery, or when the record's values change,
so the next change to the record is blocked again.
"""

from collections.abc import Iterable, Sequence
from typing import Final, Literal, NamedTuple

from medmost.domain.record import Side
from medmost.domain.safety_stops import unseen_change_at
from medmost.store.clock import CLOCK_TOLERANCE_SECONDS
from medmost.store.controls.safety_stops import SafetyStopRow
from medmost.store.transaction import Transaction, query_in

DELETES: Final = "deletes"
Which = Literal["all", "deletes", "others", "creates", "updates"]

_DELETES: Final = (
    "((delivery.side = 'emias' AND pair.e_presence = 'here' AND pair.g_presence = 'gone') OR "
    "(delivery.side = 'gosuslugi' AND pair.g_presence = 'here' AND pair.e_presence = 'gone'))"
)
"""Matches a pending deletion: the record was deleted in the source system and still exists in the target."""
_TARGET_EXISTS: Final = (
    "CASE delivery.side WHEN 'emias' THEN pair.e_presence ELSE pair.g_presence END = 'here'"
)
_SOURCE_EXISTS: Final = (
    "CASE delivery.side WHEN 'emias' THEN pair.g_presence ELSE pair.e_presence END = 'here'"
)
_CREATES: Final = f"({_SOURCE_EXISTS} AND NOT ({_TARGET_EXISTS}))"
_CHANGED: Final = (
    "delivery.changed_at > ? AND delivery.changed_at <= ? "
    f"AND ({_DELETES} OR NOT (delivery.triggers LIKE ? AND {_TARGET_EXISTS}))"
)
"""Matches a delivery whose planned write changed in a period, unless it withdraws an outdated copy."""
_FILTERS: Final[dict[Which, str]] = {
    "all": "",
    "deletes": f" AND {_DELETES}",
    "others": f" AND NOT {_DELETES}",
    "creates": f" AND {_CREATES}",
    "updates": f" AND NOT {_DELETES} AND NOT {_CREATES}",
}


class HeldDelivery(NamedTuple):
    pair: int
    side: str
    first_at: float
    let_through: str


class Listing(NamedTuple):
    """A list that a user saw at the time `as_of`."""

    as_of: float
    now: float

    def changed(self) -> tuple[str, list[object]]:
        """Return the condition that a record has changed since, and its parameters."""
        period = (self.as_of, self.now + CLOCK_TOLERANCE_SECONDS)  # later times predate a clock correction
        return f"({_CHANGED})", [*period, f"%:{DELETES}%"]


class Selection(NamedTuple):
    """The pending deliveries of some kinds. `safety_stop` limits them to those that this stop holds.

    With `unreleased`, the deliveries that are exempt from that stop are omitted. `listing` selects those that
    were queued before a list was made, and `part` divides them by whether their records have changed since.
    The part `unchanged or later` also has the deliveries that were queued later.
    """

    kinds: Sequence[str]
    which: Which = "all"
    safety_stop: SafetyStopRow | None = None
    unreleased: bool = False
    listing: Listing | None = None
    part: Literal["unchanged", "changed", "unchanged or later"] = "unchanged"

    def sql(self) -> tuple[str, list[object]]:
        """Return the FROM and WHERE clauses, and their parameters."""
        query = (
            "FROM delivery JOIN pair ON pair.id = delivery.pair WHERE delivery.state IN ('due', 'waiting') "
            f"AND delivery.kind IN ({','.join('?' * len(self.kinds)) or 'NULL'}){_FILTERS[self.which]}"
        )
        values: list[object] = [*self.kinds]
        if self.listing is not None:
            changed, period = self.listing.changed()
            query += {
                "unchanged": f" AND delivery.first_at <= ? AND NOT {changed}",
                "changed": f" AND delivery.first_at <= ? AND {changed}",
                "unchanged or later": f" AND (delivery.first_at > ? OR NOT {changed})",
            }[self.part]
            values += [self.listing.as_of, *period]
        if self.safety_stop is not None and self.unreleased:
            # The exemption of an update does not cover the deletion that has replaced it.
            query += (
                " AND (delivery.let_through || ' ' NOT LIKE ? "
                f"OR ({_DELETES} AND delivery.let_through NOT LIKE ?))"
            )
            values += [f"% {self.safety_stop.id} %", f"% {DELETES}%"]
        if self.safety_stop is None or not self.safety_stop.change_type:
            return query, values
        if self.safety_stop.holds_until is not None:
            query += " AND delivery.first_at <= ?"
            values.append(self.safety_stop.holds_until)
        clinics = self.safety_stop.held_clinics
        query += " AND delivery.triggers LIKE ?"
        query += f" AND delivery.clinic IN ({','.join('?' * len(clinics))})" if clinics else ""
        return query, [*values, f"%{self.safety_stop.trigger}%", *clinics]


def held_by(safety_stop: SafetyStopRow, kinds: Iterable[str], which: Which = "all") -> Selection:
    """Select the deliveries of `kinds` that a stop blocks."""
    return Selection([kind for kind in kinds if safety_stop.holds(kind)], which, safety_stop)


def count(tx: Transaction, selection: Selection) -> dict[str, int]:
    """Return the number of selected deliveries by kind, omitting kinds that have none."""
    held, values = selection.sql()
    rows = tx.execute(f"SELECT delivery.kind, COUNT(*) {held} GROUP BY delivery.kind", values)
    return {kind: int(number) for kind, number in rows}


def count_by_target(tx: Transaction, selection: Selection) -> dict[tuple[str, str], int]:
    """Return the number of selected deliveries by target system and kind."""
    held, values = selection.sql()
    query = f"SELECT delivery.side, delivery.kind, COUNT(*) {held} GROUP BY delivery.side, delivery.kind"
    return {(side, kind): int(number) for side, kind, number in tx.execute(query, values)}


def count_by_trigger(tx: Transaction, selection: Selection) -> dict[tuple[str, str], int]:
    """Return the number of selected deliveries by their triggers and kind."""
    held, values = selection.sql()
    query = f"SELECT triggers, delivery.kind, COUNT(*) {held} GROUP BY triggers, delivery.kind"
    return {(triggers, kind): int(number) for triggers, kind, number in tx.execute(query, values)}


def last_queued_at(tx: Transaction, selection: Selection) -> float:
    """Return when the newest of the selected deliveries was queued, or 0 if there is none."""
    held, values = selection.sql()
    return float(tx.execute(f"SELECT MAX(delivery.first_at) {held}", values).fetchone()[0] or 0)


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


def let_all_through(
    tx: Transaction, safety_stop: SafetyStopRow, selection: Selection, *, deletes: bool
) -> int:
    """Exempt the selected deliveries from a stop, and return their number."""
    held, values = selection.sql()
    return tx.execute(
        "UPDATE delivery SET let_through = let_through || ?, state = 'due' "
        f"WHERE (pair, side) IN (SELECT delivery.pair, delivery.side {held})",
        (_exemption(safety_stop, deletes=deletes), *values),
    ).rowcount


def mark_unseen(tx: Transaction, selection: Selection) -> None:
    """Give the selected deliveries the trigger of a change in their source, so that a stop can hold them."""
    held, values = selection.sql()
    tx.execute(
        "UPDATE delivery SET triggers = triggers || CASE side WHEN 'emias' THEN ? ELSE ? END "
        f"WHERE (pair, side) IN (SELECT delivery.pair, delivery.side {held})",
        (f" {unseen_change_at(Side.GOSUSLUGI)}", f" {unseen_change_at(Side.EMIAS)}", *values),
    )


def _exemption(safety_stop: SafetyStopRow, *, deletes: bool) -> str:
    return f" {safety_stop.id}{' ' + DELETES if deletes else ''}"


def let_through(tx: Transaction, safety_stop: SafetyStopRow, ids: Iterable[str], *, deletes: bool) -> int:
    """Exempt the deliveries with these ``pair.side`` IDs from a stop. Return how many were still pending."""
    exemption = _exemption(safety_stop, deletes=deletes)
    exempted = 0
    for pair, _, side in (id_.partition(".") for id_ in ids):
        updated = tx.execute(
            "UPDATE delivery SET let_through = let_through || ?, state = 'due' "
            "WHERE pair = ? AND side = ? AND state IN ('due', 'waiting')",
            (exemption, int(pair), side),
        )
        exempted += updated.rowcount
    return exempted
