"""Two clinics and a linked patient, for tests of connections."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from medmost.domain.record import BOTH, Side
from medmost.features.daily_work.clinics.connection_service import connect_clinics, disconnect_clinics
from medmost.features.daily_work.clinics.schemas import ConnectClinics, ConnectionChange, DisconnectClinics
from support.console.server import app_of
from support.memory.app import ManualClock, MemoryEnv, memory_env
from support.memory.clinic import ANNA, FIRST, Clinic
from support.memory.patients import document, result, results
from support.memory.systems import MemorySystem

PILOT = "1.2.643.5.1.13.13.12.2.77.1"
LATER = "1.2.643.5.1.13.13.12.2.77.10"
"""Its OID starts with the digits of `PILOT`, but it is not a department."""


class City(Clinic):
    """Adds the actions of two operators."""

    def __init__(self, env: MemoryEnv, clock: ManualClock, folder: Path) -> None:
        super().__init__(env, clock)
        self.app = app_of(env, folder)

    async def propose(self, *clinics: str, kind: str | None = None, actor: str = "olga") -> ConnectionChange:
        return await connect_clinics(self.app, ConnectClinics(list(clinics), kind, actor=actor))

    async def connect(self, *clinics: str, kind: str | None = None) -> None:
        await self.propose(*clinics, kind=kind)
        await self.propose(*clinics, kind=kind, actor="petr")
        await self.sync()

    async def disconnect(self, *clinics: str, kind: str | None = None) -> ConnectionChange:
        return await disconnect_clinics(self.app, DisconnectClinics(list(clinics), kind, actor="olga"))

    def enter(self, name: str, clinic: str | None, patient: str = FIRST, **fields: Any) -> str:
        """Enter or change a result, whose ID is its name."""
        return self.env.emias.put("result", result(patient, name, organization_oid=clinic, **fields), name)

    @property
    def published(self) -> list[str]:
        return [name for name, _ in results(self.env, Side.GOSUSLUGI)]


@asynccontextmanager
async def open_city(folder: Path, **options: Any) -> AsyncIterator[City]:
    clock = ManualClock()
    systems = {side: MemorySystem(side, lambda: datetime.fromtimestamp(clock.at, UTC)) for side in BOTH}
    async with memory_env(folder, clock=clock, systems=systems, **options) as env:
        city = City(env, clock, folder)
        for oid in (PILOT, LATER):
            fields = {"oid": oid, "parent_oid": None, "short_name": f"ГП {oid.rpartition('.')[2]}"}
            env.emias.put("organization", document("organization", Side.EMIAS, **fields))
        await env.synchronize()
        await city.register(FIRST, ANNA | {"clinic_oid": None})
        await city.link(FIRST)
        yield city
