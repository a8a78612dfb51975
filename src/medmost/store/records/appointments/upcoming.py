"""The index of upcoming appointments that have, or have had, a record in both systems.

It is not encrypted, so it has only the day. An entry stays until that day has passed, even if its record is
taken for deleted.
"""

from collections.abc import Iterable
from typing import NamedTuple

from medmost.domain.horizon import DAY_SECONDS
from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.reads.rereads import latest_start
from medmost.domain.states import Presence
from medmost.store.transaction import Transaction


class Upcoming(NamedTuple):
    """The clinic's IDs: existing records with their modification times, and deleted records."""

    modified_ms: dict[str, int]
    deleted: list[str]


def index(tx: Transaction, kind: Kind, pairs: Iterable[Pair], now: float) -> None:
    """Add the upcoming appointments among these pairs. Past visits cost no statement."""
    values = [
        (pair.id, kind.name, int(start // DAY_SECONDS))
        for pair in pairs
        if pair.emias.presence == pair.gosuslugi.presence == Presence.HERE
        and (start := latest_start(kind, pair)) > now
    ]
    if values:
        query = "INSERT INTO upcoming_appointment (pair, kind, day) VALUES (?,?,?) "
        tx.executemany(query + "ON CONFLICT (pair) DO UPDATE SET day = excluded.day", values)


def of_kind(tx: Transaction, kind: str, now: float) -> Upcoming:
    query = (
        "SELECT e_ref, e_presence, e_modified FROM upcoming_appointment "
        "JOIN pair ON pair.id = upcoming_appointment.pair "
        "WHERE upcoming_appointment.kind = ? AND day >= ? AND e_ref IS NOT NULL"
    )
    rows = tx.execute(query, (kind, int(now // DAY_SECONDS))).fetchall()
    existing = {ref: modified_ms or 0 for ref, presence, modified_ms in rows if presence == Presence.HERE}
    return Upcoming(existing, sorted({ref for ref, _, _ in rows} - existing.keys()))


def purge(tx: Transaction, now: float) -> None:
    tx.execute("DELETE FROM upcoming_appointment WHERE day < ?", (int(now // DAY_SECONDS),))
