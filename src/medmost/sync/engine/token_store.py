"""The state database services that system adapters use: token storage, the time and known record versions."""

from collections.abc import Mapping

from medmost.crypto.cipher import Cipher
from medmost.domain.record import Side
from medmost.store import settings
from medmost.store.clock import StoreClock
from medmost.store.database import Database
from medmost.store.leader import Leader, Leaders
from medmost.store.records import refs
from medmost.store.transaction import Transaction


class StateClock(StoreClock):
    """A clock that returns the time of the state database (`Database.now`)."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def now(self) -> float:
        return self._database.now()


async def up_to_date_refs(database: Database, side: Side, kind: str, versions: Mapping[str, int]) -> set[str]:
    """Return the refs that are stored with exactly the given version and need no further processing."""
    return await database.read(lambda tx: refs.unchanged_refs(tx, kind, side.value, versions, unlinked=True))


class TokenStore:
    """Encrypted token storage in the state database. If it is shared, only the leader renews a token."""

    def __init__(self, database: Database, cipher: Cipher, leaders: Leaders | None = None) -> None:
        self._database = database
        self._cipher = cipher
        self._leaders = leaders if database.shared else None

    def renewal_lease(self, name: str) -> Leader | None:
        """Return the leader lease for renewing a token, or None if no coordination is needed."""
        return None if self._leaders is None else self._leaders.leader_for(name)

    async def load(self, name: str) -> bytes | None:
        return await self._database.read(lambda tx: settings.credential(tx, self._cipher, name))

    async def save(self, name: str, secret: bytes | None) -> None:
        leader = self.renewal_lease(name)

        def store(tx: Transaction) -> None:
            # If the lease was lost, another process has stored a newer token, so this token stays in memory
            # only.
            if leader is None or leader.holds(tx):
                settings.set_credential(tx, self._cipher, name, secret)

        await self._database.write(store)
