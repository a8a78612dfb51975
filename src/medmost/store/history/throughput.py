"""How many records were carried to each system, and how long each took:
counts per step of time, nothing of a record.

Whoever delivers adds its own counts, so the sums hold for any number of processes.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Mapping
from typing import Final

from medmost.store.transaction import Transaction, alone

STEP: Final = 10
"""Seconds counted together."""
COARSE: Final = 600
"""Seconds counted together once a day has passed."""
FINE_FOR: Final = 86_400.0
KEPT_FOR: Final = 31 * 86_400.0
LIMITS: Final = (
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
"""Seconds that a delivery may have taken, rounded up to one of these."""
Counts = Mapping[tuple[int, str, float], int]
"""(start of a step, system, seconds rounded up) -> deliveries."""


class Throughput:
    """Counts of this process that are not in the database yet."""

    def __init__(self) -> None:
        self._counts: Counter[tuple[int, str, float]] = Counter()

    def carried(self, system: str, at: float, seconds: float) -> None:
        """A write to `system` settled at `at`, `seconds` after its change was noticed."""
        within = LIMITS[min(bisect_left(LIMITS, seconds), len(LIMITS) - 1)]
        self._counts[int(at) // STEP * STEP, system, within] += 1

    def take(self) -> Counts:
        """What has gathered; counting begins anew."""
        taken, self._counts = self._counts, Counter()
        return taken


def add(tx: Transaction, counts: Counts) -> None:
    tx.executemany(
        "INSERT INTO pulse (at, system, within, count) VALUES (?,?,?,?) ON CONFLICT (at, system, within) "
        "DO UPDATE SET count = pulse.count + excluded.count",
        [(*place, number) for place, number in sorted(counts.items())],
    )


def since(tx: Transaction, begin: float, step: int) -> list[tuple[int, str, float, int]]:
    """(start of a step of `step` seconds, system, seconds rounded up, deliveries), oldest first."""
    query = (
        "SELECT at / ? * ? AS began, system, within, CAST(SUM(count) AS BIGINT) FROM pulse WHERE at >= ? "
        "GROUP BY began, system, within ORDER BY began, system, within"
    )
    rows = tx.execute(query, (step, step, int(begin))).fetchall()
    return [(int(at), str(system), float(within), int(count)) for at, system, within, count in rows]


def downsample(tx: Transaction, now: float) -> None:
    """Steps older than a day are counted together, those older than a month forgotten."""
    alone(tx)  # two at once would count the same steps twice
    tx.execute("DELETE FROM pulse WHERE at < ?", (int(now - KEPT_FOR),))
    fine = int(now - FINE_FOR) // COARSE * COARSE
    old = [row for row in since(tx, 0, COARSE) if row[0] < fine]
    tx.execute("DELETE FROM pulse WHERE at < ?", (fine,))
    add(tx, {(at, system, within): count for at, system, within, count in old})
