"""A base class for wrappers around a `System`."""

from datetime import datetime
from typing import Any

from medmost.domain.record import Observation, Side
from medmost.systems.contract import Cursor, Health, System


class SystemProxy:
    """A wrapper that delegates to another system all methods that do not read or write records."""

    def __init__(self, system: System) -> None:
        self.side: Side = system.side
        self.system = system

    def position_at(self, at: datetime) -> Cursor:
        return self.system.position_at(at)

    def from_webhook(self, kind: str, record: Any) -> Observation | None:
        return self.system.from_webhook(kind, record)

    async def subscribe(self, url: str, secret: str, collections: list[str]) -> None:
        await self.system.subscribe(url, secret, collections)

    async def probe(self) -> Health:
        return await self.system.probe()

    def health(self) -> Health:
        return self.system.health()

    def set_limit(self, per_minute: int) -> None:
        self.system.set_limit(per_minute)

    async def close(self) -> None:
        await self.system.close()
