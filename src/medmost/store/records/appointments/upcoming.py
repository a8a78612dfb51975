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
from medmost.store.transaction import Transaction, query_in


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


def save_bookings(
    tx: Transaction, kind: str, rows: list[tuple[int, float, bytes | None, float | None]]
) -> None:
    """Store the start, the schedule and the doctor's absence of each pair. An absence retains its time."""
    tx.executemany(
        "INSERT INTO upcoming_appointment (pair, kind, day, schedule_index, absent_since) VALUES (?,?,?,?,?) "
        "ON CONFLICT (pair) DO UPDATE SET schedule_index = excluded.schedule_index, absent_since = CASE WHEN "
        "excluded.absent_since IS NOT NULL "
        "THEN COALESCE(upcoming_appointment.absent_since, excluded.absent_since) END",
        [(pair, kind, int(start // DAY_SECONDS), *rest) for pair, start, *rest in rows],
    )


def in_schedules(tx: Transaction, schedules: Iterable[bytes]) -> list[int]:
    """Return the bookings from Gosuslugi in the schedules with these keys."""
    query = "SELECT pair FROM upcoming_appointment WHERE schedule_index IN (?…)"
    return [pair for (pair,) in query_in(tx, query, (), sorted(schedules))]


def page(tx: Transaction, after: int, limit: int) -> list[int]:
    query = "SELECT pair FROM upcoming_appointment WHERE pair > ? ORDER BY pair LIMIT ?"
    return [pair for (pair,) in tx.execute(query, (after, limit))]


def purge(tx: Transaction, now: float) -> None:
    tx.execute("DELETE FROM upcoming_appointment WHERE day < ?", (int(now // DAY_SECONDS),))
