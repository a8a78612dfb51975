"""A console whose visits are in double entry, with one linked citizen and a clerk of her clinic."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from medmost.domain.record import Side
from support.console.server import ConsoleEnv, console_env
from support.memory.app import SkippingClock
from support.memory.double_entry import DEMO, Clerks
from support.memory.visits import ANNA, register_anna

CLINIC = "1.2.643.5.1.13.13.12.2.77.10425"
OTHER_CLINIC = "1.2.643.5.1.13.13.12.2.77.2"
DAY = datetime.now(UTC).date() + timedelta(days=10)


def slot(hour: int) -> dict[str, str]:
    return {"starts_at": f"{DAY}T{hour}:00:00+03:00", "ends_at": f"{DAY}T{hour}:12:00+03:00"}


class FrontDesk(Clerks):
    def __init__(self, server: ConsoleEnv) -> None:
        super().__init__(server.backend, DEMO)
        self.server = server

    @property
    def last_name(self) -> str:
        return str(self.env.emias.doc("policy", self.env.emias.refs("policy")[0])["lastName"])

    async def book(self, side: Side, hour: int = 10, **fields: Any) -> str:
        ref = self.enter(
            side, "visit", **{"policy_number": ANNA, "cancel_reason": None} | slot(hour) | fields
        )
        await self.env.synchronize()
        return ref

    async def edit(self, side: Side, ref: str, **fields: Any) -> None:
        self.change(side, "visit", ref, **fields)
        await self.env.synchronize()

    def skip(self, seconds: float) -> None:
        assert isinstance(self.env.context.clock, SkippingClock)
        self.env.context.clock.skipped_seconds += seconds

    async def expire_grace_period(self) -> None:
        self.skip(self.env.context.entry_grace_seconds + 1)
        await self.read()
        await self.trials.check()

    async def limit(self, user: str, clinic: str) -> None:
        query = "UPDATE account SET organization = ? WHERE name = ?"
        await self.env.database.write(lambda tx: tx.execute(query, (clinic, user)))


@asynccontextmanager
async def front_desk(folder: Path, **options: Any) -> AsyncIterator[FrontDesk]:
    async with console_env(folder, **options) as server:
        desk = FrontDesk(server)
        desk.enter(Side.EMIAS, "organization", oid=CLINIC, short_name="Поликлиника № 2")
        await register_anna(desk.env)
        await desk.stage("visit", "double-entry")
        await desk.limit("clerk", CLINIC)
        yield desk
