"""What the systems keep in the state database, or ask of it: tokens, the time, and which records it holds."""

from __future__ import annotations

from collections.abc import Mapping

from medmost.crypto.cipher import Cipher
from medmost.domain.record import Side
from medmost.store import settings
from medmost.store.clock import Clock
from medmost.store.database import Database
from medmost.store.leader import Leader, Leaders
from medmost.store.records import refs
from medmost.store.transaction import Transaction


class StateClock(Clock):
    """The time of the state database (`Database.now`)."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def now(self) -> float:
        return self._database.now()


async def held_records(database: Database, side: Side, kind: str, versions: Mapping[str, int]) -> set[str]:
    """Returns refs whose record the state holds in the very version given, with nothing left to do."""
    return await database.read(lambda tx: refs.held(tx, kind, side.value, versions, unlinked=True))


class TokenStore:
    """Tokens in the state database, sealed; of several processes one renews them."""

    def __init__(self, database: Database, cipher: Cipher, leaders: Leaders | None = None) -> None:
        self._database, self._cipher = database, cipher
        self._leaders = leaders if database.shared else None

    def turn(self, name: str) -> Leader | None:
        return None if self._leaders is None else self._leaders.leader_for(name)

    async def load(self, name: str) -> bytes | None:
        return await self._database.read(lambda tx: settings.credential(tx, self._cipher, name))

    async def save(self, name: str, secret: bytes | None) -> None:
        turn = self.turn(name)

        def keep(tx: Transaction) -> None:
            # else another process has stored a newer one: ours stays in memory
            if turn is None or turn.holds(tx):
                settings.set_credential(tx, self._cipher, name, secret)

        await self._database.write(keep)
