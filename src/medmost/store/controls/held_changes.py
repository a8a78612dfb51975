"""What a safety stop holds: deliveries of its kinds, and which of them people let through all the same.

A delivery that is let through names the stops that it may pass, and `DELETES` where a person has agreed to a
deletion. The word goes with the delivery: the next change of the record waits again.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, Literal, NamedTuple

from medmost.store.controls.brakes import Brake
from medmost.store.transaction import Transaction, ask_of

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
"""One system has the record no more, the other one still has it."""
_ONLY: Final[dict[Which, str]] = {"all": "", "deletes": f" AND {_DELETES}", "others": f" AND NOT {_DELETES}"}


class HeldDelivery(NamedTuple):
    pair: int
    side: str
    first_at: float
    let_through: str


def kinds_of(brake: Brake, kinds: Iterable[str]) -> list[str]:
    """Returns those of `kinds` that a stop holds."""
    return [kind for kind in kinds if brake.holds(kind)]


def count(tx: Transaction, kinds: Sequence[str], which: Which = "all") -> dict[str, int]:
    """Returns how many deliveries of each kind wait; a kind that has none is left out."""
    query = f"SELECT delivery.kind, COUNT(*) {_HELD}{_ONLY[which]} GROUP BY delivery.kind"
    return {kind: int(number) for kind, number in ask_of(tx, query, (), kinds)}


def page(tx: Transaction, kinds: Sequence[str], which: Which, after: int, pairs: int) -> list[HeldDelivery]:
    """Returns what waits for the next `pairs` records behind the id `after`."""
    if not kinds:
        return []
    marks = ",".join("?" * len(kinds))
    held = _HELD.replace("(?…)", f"({marks})") + _ONLY[which]
    query = (
        f"SELECT delivery.pair, delivery.side, delivery.first_at, delivery.let_through {held} "
        f"AND delivery.pair IN (SELECT DISTINCT delivery.pair {held} AND delivery.pair > ? "
        "ORDER BY delivery.pair LIMIT ?) ORDER BY delivery.pair, delivery.side"
    )
    return [HeldDelivery(*row) for row in tx.execute(query, (*kinds, *kinds, after, pairs))]


def all_ids(tx: Transaction, kinds: Sequence[str], which: Which, limit: int) -> dict[str, str]:
    """Returns `pair.side` -> kind of what waits, by record."""
    query = f"SELECT delivery.pair, delivery.side, delivery.kind {_HELD}{_ONLY[which]} ORDER BY delivery.pair"
    rows = ask_of(tx, f"{query} LIMIT {int(limit)}", (), kinds)
    return {f"{pair}.{side}": kind for pair, side, kind in rows}


def among(
    tx: Transaction, kinds: Sequence[str], pairs: Sequence[int], which: Which = "all"
) -> dict[str, str]:
    """Returns `pair.side` -> kind of what waits for these records."""
    query = (
        "SELECT delivery.pair, delivery.side, delivery.kind FROM delivery "  # noqa: S608  # constants
        "JOIN pair ON pair.id = delivery.pair "
        f"WHERE delivery.state IN ('due', 'waiting') AND delivery.pair IN (?…){_ONLY[which]}"
    )
    rows = ask_of(tx, query, (), pairs)
    return {f"{pair}.{side}": kind for pair, side, kind in rows if kind in kinds}


def let_through(tx: Transaction, brake: Brake, ids: Iterable[str], *, deletes: bool) -> int:
    """Lets these deliveries (`pair.side`) pass a stop. Returns how many still waited for it."""
    word, passed = f" {brake.id}{' ' + DELETES if deletes else ''}", 0
    for pair, _, side in (id_.partition(".") for id_ in ids):
        changed = tx.execute(
            "UPDATE delivery SET let_through = let_through || ?, state = 'due' "
            "WHERE pair = ? AND side = ? AND state IN ('due', 'waiting')",
            (word, int(pair), side),
        )
        passed += changed.rowcount
    return passed
