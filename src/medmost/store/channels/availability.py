"""What can be booked, in plain columns: times, open schedules and organizations. Nothing in them is personal.

So questions of a portal are answered without opening a single slot.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from medmost.store.rows import insertion
from medmost.store.transaction import Transaction, ask_of

DAY, MOSCOW = 86_400, 10_800
"""Seconds: days begin at midnight in Moscow."""


class Offer(NamedTuple):
    """A free time, a schedule that is open to patients, or an organization at work."""

    pair: int
    kind: str
    name: str = ""
    under: str = ""
    at: int = 0
    speciality: str = ""


def save(tx: Transaction, offers: Sequence[Offer], withdrawn: Sequence[int]) -> None:
    """Writes offers, and takes back those of the other pairs."""
    tx.executemany("DELETE FROM offer WHERE pair = ?", [(pair,) for pair in withdrawn])
    tx.executemany(insertion("offer", Offer._fields, "pair"), offers)


def forget_all(tx: Transaction) -> None:
    tx.execute("DELETE FROM offer")


def schedules(tx: Transaction, now: float) -> list[tuple[str, str]]:
    """Returns organization and speciality of every open schedule, each couple once."""
    query = "SELECT DISTINCT under, speciality FROM offer WHERE kind = 'schedule' AND at > ?"
    return [(under, speciality) for under, speciality in tx.execute(query, (int(now),))]


def schedules_of(tx: Transaction, organization: str, now: float) -> list[Offer]:
    """Returns the open schedules of an organization."""
    query = (
        "SELECT pair, kind, name, under, at, speciality FROM offer "
        "WHERE kind = 'schedule' AND under = ? AND at > ? ORDER BY name"
    )
    return [Offer(*row) for row in tx.execute(query, (organization, int(now)))]


def named(tx: Transaction, kind: str, names: Iterable[str]) -> list[Offer]:
    """Returns the schedules or organizations of these names."""
    query = "SELECT pair, kind, name, under, at, speciality FROM offer WHERE kind = ? AND name IN (?…)"
    return [Offer(*row) for row in ask_of(tx, query, (kind,), sorted(set(names)))]


def days(tx: Transaction, schedules: Sequence[str], since: float, until: float) -> dict[str, list[int]]:
    """Returns for each schedule the days with free time, as numbers of days since 1970 in Moscow."""
    query = (
        f"SELECT DISTINCT under, (at + {MOSCOW}) / {DAY} FROM offer "  # noqa: S608  # numbers of ours
        "WHERE kind = 'slot' AND at >= ? AND at < ? AND under IN (?…)"
    )
    found: dict[str, list[int]] = {}
    for under, day in ask_of(tx, query, (int(since), int(until)), schedules):
        found.setdefault(under, []).append(day)
    return {under: sorted(some) for under, some in found.items()}


def times(tx: Transaction, schedule: str, since: float, until: float) -> list[int]:
    """Returns the free times of a schedule, as UTC seconds."""
    query = "SELECT at FROM offer WHERE kind = 'slot' AND under = ? AND at >= ? AND at < ? ORDER BY at"
    return [at for (at,) in tx.execute(query, (schedule, int(since), int(until)))]


def slot_at(tx: Transaction, schedule: str, at: int) -> int | None:
    """Returns the pair of a free time; None where it is not free any more."""
    query = "SELECT pair FROM offer WHERE kind = 'slot' AND under = ? AND at = ?"
    row = tx.execute(query, (schedule, at)).fetchone()
    return None if row is None else int(row[0])
