"""Record when each range of modification times was last audited, and where each rotation continues."""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final

from medmost.domain.record import Side
from medmost.features.reconciliation.audit.schemas import VerifiedSlice
from medmost.store import settings
from medmost.store.transaction import Transaction

FIRST_RECENT_MS: Final = 24 * 3600 * 1000
"""The period that counts as recent if a list has never been audited."""


def mark_verified(tx: Transaction, kind: str, side: Side, *, since_ms: int, until_ms: int, at: float) -> None:
    """Record that a range was audited, replacing the parts of earlier ranges that it overlaps."""
    overlapping = "FROM audit_coverage WHERE kind = ? AND side = ? AND until_ms > ? AND since_ms < ?"
    values = (kind, side.value, since_ms, until_ms)
    rows = tx.execute(f"SELECT since_ms, until_ms, verified_at {overlapping}", values).fetchall()
    tx.execute(f"DELETE {overlapping}", values)
    kept = [(start, since_ms, time) for start, _, time in rows if start < since_ms]
    kept += [(until_ms, end, time) for _, end, time in rows if end > until_ms]
    tx.executemany(
        "INSERT INTO audit_coverage (kind, side, since_ms, until_ms, verified_at) VALUES (?,?,?,?,?) "
        "ON CONFLICT DO NOTHING",
        [(kind, side.value, *entry) for entry in (*kept, (since_ms, until_ms, at))],
    )


def ranges(tx: Transaction, kind: str, side: Side) -> list[tuple[int, int, float | None]]:
    """Return the ranges of a list in order, each with the time of its audit, or None if it has had none."""
    query = (
        "SELECT since_ms, until_ms, verified_at FROM audit_coverage WHERE kind = ? AND side = ? ORDER BY 1"
    )
    result: list[tuple[int, int, float | None]] = []
    reached = 0
    for since_ms, until_ms, verified_at in tx.execute(query, (kind, side.value)):
        if reached < since_ms:
            result.append((reached, since_ms, None))
        result.append((since_ms, until_ms, verified_at))
        reached = until_ms
    return result


def verified_slices(tx: Transaction, kinds: Sequence[str]) -> list[VerifiedSlice]:
    return [_slice(kind, side, *entry) for kind in kinds for side in Side for entry in ranges(tx, kind, side)]


def _slice(kind: str, side: Side, since_ms: int, until_ms: int, verified_at: float | None) -> VerifiedSlice:
    return VerifiedSlice(
        kind=kind,
        system=side.value,
        since=iso_time(since_ms / 1000) if since_ms else None,
        until=iso_time(until_ms / 1000),
        verified_at=None if verified_at is None else iso_time(verified_at),
    )


def iso_time(timestamp: float) -> str:
    return datetime.fromtimestamp(timestamp, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def recent_since(tx: Transaction, kind: str, side: Side, now_ms: int) -> int:
    """Return the modification time from which no audit has covered a list."""
    query = "SELECT MAX(until_ms) FROM audit_coverage WHERE kind = ? AND side = ?"
    covered_until = tx.execute(query, (kind, side.value)).fetchone()[0]
    return now_ms - FIRST_RECENT_MS if covered_until is None else min(int(covered_until), now_ms - 1)


def rotation_start(tx: Transaction, kind: str, side: Side) -> int:
    """Return the modification time at which the next rotating share of a list starts."""
    return int(settings.setting(tx, f"audit.rotation.{side.value}.{kind}") or 0)


def set_rotation_start(tx: Transaction, kind: str, side: Side, time_ms: int) -> None:
    settings.set_setting(tx, f"audit.rotation.{side.value}.{kind}", str(time_ms))
