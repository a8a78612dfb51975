"""Retry and report the entries that a list has skipped. Their IDs are unknown, so no task can list them."""

from typing import Final

from medmost.domain.reads.rereads import MAX_WAIT_SECONDS
from medmost.store import settings
from medmost.store.transaction import Transaction
from medmost.systems.contract import Cursor

RETRY_PERIOD_SECONDS: Final = 3600.0
"""How long polling returns to a skipped entry, before it is left to verification passes and audits."""


class SkipRetries:
    """The start positions of one kind's recent polling cycles that skipped an entry."""

    def __init__(self) -> None:
        self._positions: list[tuple[float, Cursor]] = []
        self._retry_at = 0.0

    def take_due(self, now: float) -> Cursor | None:
        """Return the position to poll from again, if a retry is due."""
        if not self._positions or now < self._retry_at:
            return None
        self._retry_at = now + MAX_WAIT_SECONDS
        position = self._positions[0][1]
        self._positions = [entry for entry in self._positions if now - entry[0] < RETRY_PERIOD_SECONDS]
        return position

    def add(self, position: Cursor, now: float) -> None:
        if not self._positions:
            self._retry_at = now + MAX_WAIT_SECONDS
        self._positions.append((now, position))

    def clear(self) -> None:
        self._positions.clear()


def record_skip(tx: Transaction, kind: str, now: float) -> None:
    settings.set_setting(tx, f"verified.{kind}.skipped", str(now))


def has_skipped(tx: Transaction, kind: str, since: float) -> bool:
    skipped_at = settings.setting(tx, f"verified.{kind}.skipped")
    return skipped_at is not None and float(skipped_at) >= since
