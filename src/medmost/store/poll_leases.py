"""Polling leases. There is one for each system and kind, and the polling processes share them evenly.

Releases up to 0.2.0 use one lease for all lists of a system. During a rolling upgrade, the processes of this
release therefore also hold that lease, under a common name. They do not poll while an older process holds it,
and an older process cannot acquire it while any of them polls.
"""

from __future__ import annotations

import math
from collections.abc import Collection

from medmost.store.clock import StoreClock
from medmost.store.database import Database
from medmost.store.leader import (
    LEASE_SECONDS,
    MAX_LEASE_SECONDS,
    Leader,
    Leaders,
    Leadership,
    count_leases,
    end_lease,
)
from medmost.store.transaction import Transaction

COMMON_HOLDER = "polling by kind"


class KindLeader(Leader):
    """The lease for one list. `system_lease` is the name of the lease that older releases use."""

    def __init__(
        self, clock: StoreClock, holder: str, database: Database, system_lease: str, kind: str
    ) -> None:
        super().__init__(clock, holder, database, f"{system_lease}.{kind}")
        self._system_lease = system_lease

    def _acquire(self, tx: Transaction, now: float, token: int | None) -> int | None:
        if not self._join_system_lease(tx, now):
            return None
        return super()._acquire(tx, now, token)

    def _release(self, tx: Transaction) -> None:
        super()._release(tx)
        if not count_leases(tx, f"{self._system_lease}.", self._clock.now()):
            end_lease(tx, self._system_lease, COMMON_HOLDER)

    def _join_system_lease(self, tx: Transaction, now: float) -> bool:
        """Acquire or extend the common lease. Return False if a process of an older release holds it."""
        name = self._system_lease
        until = now + LEASE_SECONDS
        query = "SELECT holder, until FROM lease WHERE name = ?"
        row = tx.execute(query, (name,)).fetchone()
        if row is None:
            insert = "INSERT INTO lease (name, holder, until, token) VALUES (?,?,?,1) ON CONFLICT DO NOTHING"
            return tx.execute(insert, (name, COMMON_HOLDER, until)).rowcount == 1
        if row[0] == COMMON_HOLDER and until <= row[1] <= now + MAX_LEASE_SECONDS:
            return True
        if self._is_foreign(row, now):
            return False
        locked = tx.execute(f"{query} /*+ FOR UPDATE SKIP LOCKED */", (name,)).fetchone()
        if locked is None:  # another process is extending the lease, or is still writing under it
            return bool(row[0] == COMMON_HOLDER)
        if self._is_foreign(locked, now):
            return False
        update = "UPDATE lease SET holder = ?, until = ?, token = token + 1 WHERE name = ?"
        tx.execute(update, (COMMON_HOLDER, until, name))
        return True

    def _is_foreign(self, row: tuple[str, float], now: float) -> bool:
        return row[0] not in (COMMON_HOLDER, self._holder) and now < row[1] <= now + MAX_LEASE_SECONDS


class PollLeases:
    """This process's share of the polling leases of one system."""

    def __init__(self, leaders: Leaders, system: str, kinds: Collection[str]) -> None:
        self._leaders = leaders
        self._system = system
        self._kinds = kinds

    def _leader(self, kind: str) -> Leader:
        leaders = self._leaders
        return leaders.add(
            KindLeader(leaders.clock, leaders.holder, leaders.database, f"poll.{self._system}", kind)
        )

    def _held(self) -> list[str]:
        return [kind for kind in self._kinds if self._leader(kind).token is not None]

    def _share(self) -> int:
        return math.ceil(len(self._kinds) / self._leaders.polling_process_count)

    async def acquire(self, kind: str) -> Leader | None:
        """Return the lease for a kind, or None if another process holds it or this process has its share."""
        leader = self._leader(kind)
        if leader.token is None and len(self._held()) >= self._share():
            return None
        return leader if await leader.is_leader() else None

    def held_term(self, kind: str) -> Leadership | None:
        """Return the current term of a kind's lease if this process holds it, without acquiring it."""
        leader = self._leader(kind)
        return None if leader.token is None else leader.term()

    async def release_surplus(self, busy: Collection[str]) -> None:
        """Release the leases beyond this process's share, except those of the kinds in `busy`."""
        held = self._held()
        idle = [kind for kind in reversed(held) if kind not in busy]
        for kind in idle[: max(0, len(held) - self._share())]:
            await self._leader(kind).release()
