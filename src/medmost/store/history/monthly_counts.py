"""The totals of each calendar month in Moscow, for the shift report. They contain no personal data.

A count is committed together with its event. Each writer has its own rows, so workers never wait for each
other (see `counters.shard_of`).
"""

from collections.abc import Mapping
from datetime import datetime
from enum import StrEnum
from typing import Final, NamedTuple

from medmost.domain.values.moscow_time import MOSCOW
from medmost.store import settings
from medmost.store.history.counters import shard_of
from medmost.store.transaction import Transaction

RETENTION_MONTHS: Final = 25
"""The number of months that are retained before the current one."""
_SINCE_SETTING: Final = "monthly_counts.since"
_UPSERT: Final = (
    "INSERT INTO monthly_count (month, figure, system, kind, within, shard, count) VALUES (?,?,?,?,?,?,?) "
    "ON CONFLICT (month, figure, system, kind, within, shard) DO UPDATE SET count = "
)


class Figure(StrEnum):
    """A counted quantity. The values are stored."""

    DELIVERED = "delivered"
    NEW_LINKS = "new_links"
    WITHDRAWALS = "withdrawals"
    REGISTERED_DOCUMENTS = "registered_documents"
    REJECTED_DOCUMENTS = "rejected_documents"
    BOOKINGS = "bookings"
    CANCELLATIONS = "cancellations"
    OUTAGES = "outages"
    OUTAGE_SECONDS = "outage_seconds"
    # The remaining figures are samples, which replace the month's previous value.
    LINKED_CITIZENS = "linked_citizens"
    OPEN_TASKS = "open_tasks"
    URGENT_TASKS = "urgent_tasks"
    PEAK_TASKS = "peak_tasks"


class Key(NamedTuple):
    """A counter of one month. For deliveries, `within` is the upper bound of their delay in seconds.

    For documents, `kind` is their edition.
    """

    figure: str
    system: str = ""
    kind: str = ""
    within: float = 0.0


def month_of(at: float, later: int = 0) -> str:
    """Return the month (YYYY-MM) that is `later` months after the one that contains a Unix time."""
    moment = datetime.fromtimestamp(at, MOSCOW)
    year, index = divmod(moment.year * 12 + moment.month - 1 + later, 12)
    return f"{year:04}-{index + 1:02}"


def start_of(month: str) -> float:
    """Return the Unix time at which a month starts. Raise `ValueError` if the text is not YYYY-MM."""
    return datetime.strptime(month, "%Y-%m").replace(tzinfo=MOSCOW).timestamp()


def end_of(month: str) -> float:
    return start_of(month_of(start_of(month), later=1))


def start_counting(tx: Transaction, now: float) -> None:
    """Record the first start of a release that counts. All earlier figures are unknown."""
    if counted_since(tx) is None:
        settings.set_setting(tx, _SINCE_SETTING, str(now))


def counted_since(tx: Transaction) -> float | None:
    since = settings.setting(tx, _SINCE_SETTING)
    return None if since is None else float(since)


def add(tx: Transaction, at: float, counts: Mapping[Key, int], writer: str = "main") -> None:
    """Increment the counters of the month that contains `at`, in one statement.

    Omit `writer` only if a lock already serializes all transactions that change these counters.
    """
    month = month_of(at)
    shard = shard_of(writer)
    if rows := [(month, str(key[0]), *key[1:], shard, n) for key, n in sorted(counts.items()) if n]:
        tx.executemany(f"{_UPSERT}monthly_count.count + excluded.count", rows)


def add_outage(tx: Transaction, system: str, since: float, until: float) -> None:
    """Count an outage that has ended in each month that it touches, with that month's part of its time."""
    since = max(since, counted_since(tx) or since, start_of(month_of(until, -RETENTION_MONTHS)))
    while since < until:
        end = min(until, end_of(month_of(since)))
        add(tx, since, outage_counts(system, end - since))
        since = end


def outage_counts(system: str, seconds: float) -> dict[Key, int]:
    return {Key(Figure.OUTAGES, system): 1, Key(Figure.OUTAGE_SECONDS, system): round(seconds)}


def save_samples(tx: Transaction, month: str, samples: Mapping[Figure, int]) -> None:
    rows = [(month, *Key(figure.value), 0, value) for figure, value in sorted(samples.items())]
    tx.executemany(f"{_UPSERT}excluded.count", rows)


def totals(tx: Transaction, month: str) -> dict[Key, int]:
    """Return the totals of all writers."""
    query = (
        "SELECT figure, system, kind, within, CAST(SUM(count) AS BIGINT) FROM monthly_count WHERE month = ? "
        "GROUP BY figure, system, kind, within"
    )
    return {Key(*key): int(count) for *key, count in tx.execute(query, (month,))}


def purge(tx: Transaction, now: float) -> None:
    tx.execute("DELETE FROM monthly_count WHERE month < ?", (month_of(now, -RETENTION_MONTHS),))
