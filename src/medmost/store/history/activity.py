"""The number of failed requests and the peak backlog of each system, per minute.

A minute without errors and without a backlog has no row, so an idle deployment writes nothing. Errors from
several processes are added up, and the largest backlog that any process sampled is kept.
"""

from collections.abc import Mapping
from typing import Final

from medmost.domain.record import BOTH
from medmost.domain.states import DeliveryState
from medmost.store.transaction import Transaction

BUCKET_SECONDS: Final = 60
RETENTION_SECONDS: Final = 31 * 86_400.0
_QUEUED_STATES: Final = ", ".join(f"'{state}'" for state in DeliveryState if state != DeliveryState.FAILED)


def queued(tx: Transaction, system: str) -> int:
    """Return the number of deliveries that are waiting to be sent to a system, excluding failed ones."""
    query = f"SELECT COUNT(*) FROM delivery WHERE state IN ({_QUEUED_STATES}) AND side = ?"
    return int(tx.execute(query, (system,)).fetchone()[0])


def backlog(tx: Transaction) -> dict[str, int]:
    """Return the number of queued deliveries for each system that has any."""
    return {side.value: count for side in BOTH if (count := queued(tx, side.value))}


def add(tx: Transaction, at: float, errors: Mapping[str, int], backlogs: Mapping[str, int]) -> None:
    """Add a sample to the minute that contains `at`. Both mappings are keyed by system."""
    minute = int(at) // BUCKET_SECONDS * BUCKET_SECONDS
    tx.executemany(
        "INSERT INTO activity (at, system, errors, backlog) VALUES (?,?,?,?) ON CONFLICT (at, system) "
        "DO UPDATE SET errors = activity.errors + excluded.errors, backlog = "
        "CASE WHEN excluded.backlog > activity.backlog THEN excluded.backlog ELSE activity.backlog END",
        [
            (minute, system, errors.get(system, 0), backlogs.get(system, 0))
            for system in sorted({*errors, *backlogs})
        ],
    )


def since(tx: Transaction, start: float, step: int) -> dict[tuple[int, str], tuple[int, int]]:
    """Return the errors and the peak backlog by (bucket start, system), for buckets of `step` seconds."""
    query = (
        "SELECT at / ? * ? AS began, system, CAST(SUM(errors) AS BIGINT), MAX(backlog) FROM activity "
        "WHERE at >= ? GROUP BY began, system"
    )
    rows = tx.execute(query, (step, step, int(start))).fetchall()
    return {(int(at), str(system)): (int(errors), int(peak)) for at, system, errors, peak in rows}


def purge(tx: Transaction, now: float) -> None:
    """Delete the samples that are older than the longest period of the charts."""
    tx.execute("DELETE FROM activity WHERE at < ?", (int(now - RETENTION_SECONDS),))
