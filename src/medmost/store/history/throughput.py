"""Throughput and latency of the deliveries to each system, counted in time buckets.

No record data is stored. Each process adds its own counts, so the totals are correct for any number of
processes.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Mapping
from typing import Final

from medmost.store.transaction import Transaction, lock_exclusive

BUCKET_SECONDS: Final = 10
"""The width of a time bucket in seconds."""
COARSE_BUCKET_SECONDS: Final = 600
"""The width of a time bucket in seconds, for data that is older than a day."""
FINE_RETENTION_SECONDS: Final = 86_400.0
RETENTION_SECONDS: Final = 31 * 86_400.0
LATENCY_BOUNDS: Final = (
    0.1,
    0.2,
    0.3,
    0.5,
    0.75,
    1.0,
    1.5,
    2.0,
    3.0,
    5.0,
    10.0,
    20.0,
    60.0,
    300.0,
    900.0,
    3600.0,
    86_400.0,
)
"""The upper bounds of the latency histogram, in seconds. Latencies are rounded up to one of these."""
Counts = Mapping[tuple[int, str, float], int]
"""The number of deliveries by (bucket start, system, latency bound)."""


class Throughput:
    """The counts of this process that have not been stored in the database yet."""

    def __init__(self) -> None:
        self._counts: Counter[tuple[int, str, float]] = Counter()
        self._errors: Counter[str] = Counter()

    def record_write(self, system: str, at: float, seconds: float) -> None:
        """Count a write to `system` that was confirmed at `at`, `seconds` after the change was detected."""
        within = LATENCY_BOUNDS[min(bisect_left(LATENCY_BOUNDS, seconds), len(LATENCY_BOUNDS) - 1)]
        self._counts[int(at) // BUCKET_SECONDS * BUCKET_SECONDS, system, within] += 1

    def failed(self, system: str) -> None:
        """Count a write to `system` or a poll of it that failed."""
        self._errors[system] += 1

    def take_errors(self) -> Mapping[str, int]:
        """Return the number of failures by system and reset it."""
        errors = self._errors
        self._errors = Counter()
        return errors

    def drain(self) -> Counts:
        """Return the accumulated counts and reset them."""
        counts = self._counts
        self._counts = Counter()
        return counts


def add(tx: Transaction, counts: Counts) -> None:
    tx.executemany(
        "INSERT INTO pulse (at, system, within, count) VALUES (?,?,?,?) ON CONFLICT (at, system, within) "
        "DO UPDATE SET count = pulse.count + excluded.count",
        [(*key, count) for key, count in sorted(counts.items())],
    )


def since(tx: Transaction, start: float, step: int) -> list[tuple[int, str, float, int]]:
    """Return (bucket start, system, latency bound, count) for buckets of `step` seconds, oldest first."""
    query = (
        "SELECT at / ? * ? AS began, system, within, CAST(SUM(count) AS BIGINT) FROM pulse WHERE at >= ? "
        "GROUP BY began, system, within ORDER BY began, system, within"
    )
    rows = tx.execute(query, (step, step, int(start))).fetchall()
    return [(int(at), str(system), float(within), int(count)) for at, system, within, count in rows]


def last_write_at(tx: Transaction, system: str) -> float:
    """Return the start of the last bucket with a confirmed write to a system, or 0."""
    row = tx.execute("SELECT at FROM pulse WHERE system = ? ORDER BY at DESC LIMIT 1", (system,)).fetchone()
    return float(row[0]) if row else 0.0


def downsample(tx: Transaction, now: float) -> None:
    """Merge the buckets older than a day into coarse buckets, and delete those older than a month."""
    lock_exclusive(tx)  # concurrent runs would count the same buckets twice
    tx.execute("DELETE FROM pulse WHERE at < ?", (int(now - RETENTION_SECONDS),))
    fine_since = int(now - FINE_RETENTION_SECONDS) // COARSE_BUCKET_SECONDS * COARSE_BUCKET_SECONDS
    coarse_rows = [row for row in since(tx, 0, COARSE_BUCKET_SECONDS) if row[0] < fine_since]
    tx.execute("DELETE FROM pulse WHERE at < ?", (fine_since,))
    add(tx, {(at, system, within): count for at, system, within, count in coarse_rows})
