"""The number of changes that each clinic has sent per day, and the times of its latest change and result.

The table is a ring buffer with one row per clinic, writer and weekday, so it needs no purging. A row's count
restarts every week, but its times stay.
"""

from collections import defaultdict
from collections.abc import Iterable
from datetime import datetime
from typing import Final, NamedTuple

from medmost.domain.values.moscow_time import MOSCOW
from medmost.store import settings
from medmost.store.history.counters import shard_of
from medmost.store.transaction import Transaction

DAYS: Final = 7
_SINCE_SETTING: Final = "clinic_activity.since"


class Change(NamedTuple):
    clinic: str
    at: float
    is_result: bool


class Totals(NamedTuple):
    today: int = 0
    week: int = 0
    last_change_at: float | None = None
    last_result_at: float | None = None


def _later(column: str) -> str:
    """Return an assignment of the later time. A row from a future day was written with a wrong clock."""
    return (
        f"{column} = CASE WHEN clinic_activity.{column} > excluded.{column} "
        f"AND clinic_activity.day <= excluded.day THEN clinic_activity.{column} ELSE excluded.{column} END"
    )


_UPSERT: Final = (
    "INSERT INTO clinic_activity (organization, shard, weekday, day, changes, last_change_at, "
    "last_result_at) VALUES (?,?,?,?,?,?,?) ON CONFLICT (organization, shard, weekday) DO UPDATE SET "
    "day = excluded.day, changes = excluded.changes + "
    "CASE WHEN clinic_activity.day = excluded.day THEN clinic_activity.changes ELSE 0 END, "
    f"{_later('last_change_at')}, {_later('last_result_at')}"
)


def _day(at: float) -> int:
    return datetime.fromtimestamp(at, MOSCOW).toordinal()


def start_counting(tx: Transaction, now: float) -> None:
    """Record the first start. The silence of a clinic without a counted change is measured from it."""
    if counted_since(tx) is None:
        settings.set_setting(tx, _SINCE_SETTING, str(now))


def counted_since(tx: Transaction) -> float | None:
    since = settings.setting(tx, _SINCE_SETTING)
    return None if since is None else float(since)


def add(tx: Transaction, changes: Iterable[Change], now: float, writer: str) -> None:
    """Count changes in one statement. A change from before the last `DAYS` days only updates the times."""
    today = _day(now)
    groups: defaultdict[tuple[str, int], list[Change]] = defaultdict(list)
    counts: defaultdict[tuple[str, int], int] = defaultdict(int)
    for change in changes:
        day = _day(change.at)
        is_recent = day > today - DAYS
        key = (change.clinic, day if is_recent else today)
        groups[key].append(change)
        counts[key] += is_recent
    shard = shard_of(writer)
    rows = []
    for (clinic, day), group in sorted(groups.items()):
        last_change_at = max(change.at for change in group)
        last_result_at = max((change.at for change in group if change.is_result), default=0.0)
        rows.append((clinic, shard, day % DAYS, day, counts[clinic, day], last_change_at, last_result_at))
    tx.executemany(_UPSERT, rows)


def totals(tx: Transaction, now: float) -> dict[str, Totals]:
    """Return the totals of all writers by clinic. The week includes today."""
    today = _day(now)
    query = (
        "SELECT organization, SUM(CASE WHEN day = ? THEN changes ELSE 0 END), "
        "SUM(CASE WHEN day > ? THEN changes ELSE 0 END), MAX(last_change_at), MAX(last_result_at) "
        "FROM clinic_activity WHERE day <= ? GROUP BY organization"
    )
    rows = tx.execute(query, (today, today - DAYS, today))
    return {
        clinic: Totals(int(day_count), int(week_count), last_change_at or None, last_result_at or None)
        for clinic, day_count, week_count, last_change_at, last_result_at in rows
    }
