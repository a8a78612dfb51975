"""The changes that polls have found in a system since its last webhook, which all processes share."""

from collections.abc import Collection
from typing import Final

import msgspec

from medmost.domain.record import BOTH
from medmost.store import settings
from medmost.store.retention import DAY
from medmost.store.transaction import Transaction

MIN_ROUNDS: Final = 3
MIN_CHANGES: Final = 10
"""Webhooks count as lost after this many unannounced changes, in at least `MIN_ROUNDS` polling intervals."""
MAX_CHANGES_PER_POLL: Final = 5
"""A poll counts for no more than this, so that a bulk edit and two lost webhooks cause no warning."""
QUIET_SECONDS: Final = DAY
"""The count starts again after this time without an unannounced change."""
ANNOUNCED_SECONDS: Final = 31 * DAY
"""How long after a kind's last webhook the system is assumed to announce that kind."""


class Unannounced(msgspec.Struct, frozen=True):
    """The unannounced changes of one system.

    Attributes:
        rounds: The number of polling intervals in which they were made. The intervals do not overlap.
        round_ended_at: The end of the latest of those intervals.
    """

    since: float
    last_at: float
    round_ended_at: float
    rounds: int = 1
    changes: int = 0

    def is_current(self, now: float) -> bool:
        return abs(now - self.last_at) < QUIET_SECONDS


def record_webhooks(tx: Transaction, system: str, kinds: Collection[str], now: float) -> None:
    """End the count of a system, and record that it announces `kinds`. Most calls write nothing."""
    names = sorted(_announced_name(system, kind) for kind in kinds)
    stored = settings.by_names(tx, [_count_name(system), *names])
    if _count_name(system) in stored:
        settings.delete(tx, _count_name(system))
    for name in names:
        if name not in stored or abs(now - float(stored[name])) > DAY:
            settings.set_setting(tx, name, str(now))


def announced_kinds(tx: Transaction, system: str, kinds: Collection[str], now: float) -> set[str]:
    """Return those of `kinds` for which the system has recently sent a webhook."""
    by_name = {_announced_name(system, kind): kind for kind in kinds}
    stored = settings.by_names(tx, list(by_name))
    return {by_name[name] for name, at in stored.items() if now - float(at) < ANNOUNCED_SECONDS}


def add_changes(tx: Transaction, system: str, changes: int, *, start: float, end: float) -> None:
    """Count the changes that a poll has found for the interval from `start` to `end`."""
    stored = _decode(settings.lock(tx, _count_name(system)), end)
    count = stored or Unannounced(since=end, last_at=end, round_ended_at=end)
    if stored is not None and start >= stored.round_ended_at:
        count = msgspec.structs.replace(count, rounds=count.rounds + 1, round_ended_at=end)
    count = msgspec.structs.replace(count, last_at=end, changes=count.changes + changes)
    settings.set_setting(tx, _count_name(system), msgspec.json.encode(count).decode())


def lost_since(tx: Transaction, now: float) -> dict[str, float]:
    """Return the systems whose webhooks are lost, and when a poll first found an unannounced change."""
    stored = settings.by_names(tx, [_count_name(side) for side in BOTH])
    return {
        side.value: count.since
        for side in BOTH
        if (count := _decode(stored.get(_count_name(side)), now))
        and count.rounds >= MIN_ROUNDS
        and count.changes >= MIN_CHANGES
    }


def _decode(value: str | None, now: float) -> Unannounced | None:
    count = msgspec.json.decode(value, type=Unannounced) if value else None
    return count if count is not None and count.is_current(now) else None


def _count_name(system: str) -> str:
    return f"webhooks.unannounced.{system}"


def _announced_name(system: str, kind: str) -> str:
    return f"webhooks.announced.{system}.{kind}"
