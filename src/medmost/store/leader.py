"""Leader election for tasks that only one process may run at a time.

Examples are polling a list, housekeeping and refreshing an access token. Each task has a lease with a
fencing token. The lease is renewed in the background, regardless of how long a request takes, and is checked
in every transaction that writes under it. A process that was suspended and resumes after its lease has
expired therefore writes nothing.
"""

import asyncio
from collections.abc import Iterable
from functools import partial
from typing import Protocol

from medmost.sleep import sleep_unless_stopped
from medmost.store.clock import StoreClock
from medmost.store.database import Database
from medmost.store.transaction import Transaction

LEASE_SECONDS = 15.0
"""How long other processes wait before they take over from an unresponsive process."""
RENEW_INTERVAL_SECONDS = LEASE_SECONDS / 3
"""The renewal interval, which is short enough to tolerate two late renewals."""
MAX_LEASE_SECONDS = 300.0
"""An upper bound on the duration of any lease, in seconds.

A lease that appears to last longer was stored before the clock was set back, and its holder may no longer
exist (rule: own-clock-prolongs-nothing).
"""
DELIVERY_LEASE_PREFIX = "deliver."
POLLER_LEASE_PREFIX = "poller."


class Leadership(Protocol):
    """A lease that allows one process at a time to run a task."""

    async def is_leader(self) -> bool:
        """Return whether this process may run the task. Call this before each step."""

    def holds(self, tx: Transaction) -> bool:
        """Return whether this process still holds the lease. Call this in the transaction that writes."""


class SoleProcess:
    """A `Leadership` that is always held, for tasks that no other process runs."""

    async def is_leader(self) -> bool:
        return True

    def holds(self, tx: Transaction) -> bool:  # noqa: ARG002  # required by the protocol
        return True


class Leader:
    """This process's handle on the lease of one task."""

    def __init__(self, clock: StoreClock, holder: str, database: Database, name: str) -> None:
        self._clock = clock
        self._holder = holder
        self._database = database
        self.name = name
        self.token: int | None = None
        self._renewed_at = 0.0

    async def is_leader(self) -> bool:
        """Acquire or renew the lease, and return whether this process holds it.

        The database is queried only if the lease is not held or is due for renewal. If the clock was set
        back, the lease is treated as due for renewal.
        """
        now = self._clock.now()
        if self.token is None or not 0 <= now - self._renewed_at < RENEW_INTERVAL_SECONDS:
            acquire = partial(self._acquire, now=now, token=self.token)
            self.token = await self._database.write(acquire)
            self._renewed_at = now
        return self.token is not None

    def _acquire(self, tx: Transaction, now: float, token: int | None) -> int | None:
        return acquire_lease(tx, self.name, self._holder, now, LEASE_SECONDS, token=token)

    def _release(self, tx: Transaction) -> None:
        end_lease(tx, self.name, self._holder)

    def holds(self, tx: Transaction) -> bool:
        return self.token is not None and holds_lease(tx, self.name, self.token, self._clock.now())

    def term(self) -> Leadership:
        """Return the current term, for work that becomes invalid if another process takes over."""
        return _LeaseTerm(self, self.token)

    @staticmethod
    async def renew_all(leaders: Iterable[Leader], database: Database, now: float) -> None:
        """Renew those of the leases that this process holds, in one transaction."""
        held = {leader: leader.token for leader in leaders if leader.token is not None}
        if held:
            renewed = await database.write(
                lambda tx: {leader: leader._acquire(tx, now, token) for leader, token in held.items()}
            )
            for leader, token in renewed.items():
                if leader.token == held[leader]:  # it was not released in the meantime
                    leader.token = token
                    leader._renewed_at = now

    async def release(self) -> None:
        """Release the lease so that another process can acquire it without waiting for it to expire."""
        if self.token is not None:
            self.token = None
            await self._database.write(self._release)


class _LeaseTerm:
    """One uninterrupted term of a lease, identified by its fencing token.

    A process that loses the lease and acquires it again starts a new term.
    """

    def __init__(self, leader: Leader, token: int | None) -> None:
        self._leader = leader
        self._token = token

    async def is_leader(self) -> bool:
        return await self._leader.is_leader() and self._leader.token == self._token

    def holds(self, tx: Transaction) -> bool:
        return self._leader.token == self._token and self._leader.holds(tx)


class Leaders:
    """All leases that this process may hold, renewed in the background."""

    def __init__(self, clock: StoreClock, holder: str, database: Database) -> None:
        self.clock = clock
        self.holder = holder
        self.database = database
        self._leaders: dict[str, Leader] = {}
        self.delivery_process_count = 1
        """The number of processes that send deliveries. They divide each system's rate limit among them."""
        self.polling_process_count = 1
        """The number of processes that poll. They divide the lists of each system among them."""

    def leader_for(self, name: str) -> Leader:
        return self.add(Leader(self.clock, self.holder, self.database, name))

    def add(self, leader: Leader) -> Leader:
        """Register a lease for renewal. If its name is already registered, return the existing lease."""
        return self._leaders.setdefault(leader.name, leader)

    async def run_until(self, stop: asyncio.Event, *, delivers: bool, polls: bool = False) -> None:
        """Renew the held leases until `stop` is set."""
        roles = {DELIVERY_LEASE_PREFIX: delivers, POLLER_LEASE_PREFIX: polls}
        prefixes = [prefix for prefix, active in roles.items() if active and self.database.shared]
        presence = [self.leader_for(f"{prefix}{self.holder}") for prefix in prefixes]
        while not stop.is_set():
            await Leader.renew_all(self._leaders.values(), self.database, self.clock.now())
            for lease in presence:
                await lease.is_leader()
            if self.database.shared:
                counts = await self.database.read(self._count_processes)
                self.delivery_process_count, self.polling_process_count = counts
            await sleep_unless_stopped(stop, RENEW_INTERVAL_SECONDS)

    def _count_processes(self, tx: Transaction) -> list[int]:
        prefixes = DELIVERY_LEASE_PREFIX, POLLER_LEASE_PREFIX
        return [max(1, count_leases(tx, prefix, self.clock.now())) for prefix in prefixes]

    async def release(self) -> None:
        """Release all leases so that other processes can take over immediately."""
        for leader in tuple(self._leaders.values()):
            await leader.release()


# ---------------------------------------------------------------- lease queries
def acquire_lease(
    tx: Transaction, name: str, holder: str, now: float, seconds: float, *, token: int | None = None
) -> int | None:
    """Acquire or renew a lease for `seconds` from `now`, and return its fencing token.

    Return None if another process holds the lease or is still writing under it.

    To renew a lease, pass its current `token`. A caller whose lease has expired, or that merely has the same
    name as the previous holder, receives a new token. This invalidates all work started under the previous
    token.
    """
    query = "SELECT holder, until, token FROM lease WHERE name = ?"
    row = tx.execute(query, (name,)).fetchone()
    if row is None:
        insert = "INSERT INTO lease (name, holder, until, token) VALUES (?,?,?,1) ON CONFLICT DO NOTHING"
        return 1 if tx.execute(insert, (name, holder, now + seconds)).rowcount == 1 else None
    if _is_held_by_other(row, holder, now):
        return None  # no row lock, so that the holder can renew at any time
    row = tx.execute(f"{query} /*+ FOR UPDATE SKIP LOCKED */", (name,)).fetchone()
    if row is None or _is_held_by_other(row, holder, now):
        return None
    _, until, current_token = row
    new_token: int = current_token if token == current_token and until > now else current_token + 1
    tx.execute(
        "UPDATE lease SET holder = ?, until = ?, token = ? WHERE name = ?",
        (holder, now + seconds, new_token, name),
    )
    return new_token


def _is_held_by_other(row: tuple[str, float, int], holder: str, now: float) -> bool:
    return row[0] != holder and now < row[1] <= now + MAX_LEASE_SECONDS


def holds_lease(tx: Transaction, name: str, token: int, now: float) -> bool:
    """Return whether the lease is still valid for `token`.

    Call this in a transaction that writes under the lease. No other process can acquire the lease until the
    transaction ends.
    """
    query = "SELECT 1 FROM lease WHERE name = ? AND token = ? AND until > ? /*+ FOR SHARE */"
    return tx.execute(query, (name, token, now)).fetchone() is not None


def end_lease(tx: Transaction, name: str, holder: str) -> None:
    """Expire the lease immediately so that another process can acquire it."""
    tx.execute("UPDATE lease SET until = 0 WHERE name = ? AND holder = ?", (name, holder))


def count_leases(tx: Transaction, beginning: str, now: float) -> int:
    """Return the number of held leases whose names start with the prefix `beginning`."""
    query = "SELECT COUNT(*) FROM lease WHERE substr(name, 1, ?) = ? AND until > ? AND until <= ?"
    return int(tx.execute(query, (len(beginning), beginning, now, now + MAX_LEASE_SECONDS)).fetchone()[0])
