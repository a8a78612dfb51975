"""People who enter the same records at both systems in memory, for tests of double entry, shadow and gate."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from medmost.config.settings import Gate
from medmost.domain.record import Side
from medmost.features.double_entry import review
from medmost.features.stages import gate, transitions
from medmost.features.stages.monitor import TrialMonitor
from medmost.features.stages.schemas import Gate as ShownGate
from medmost.store.clock import Clock
from medmost.store.controls import comparisons
from medmost.store.controls.comparisons import Comparison
from support.memory.app import Town, mappings, town

G, E = Side.GOSUSLUGI, Side.EMIAS
DEMO = Gate(profile="demo", people=1, patience=0)


class HandClock(Clock):
    """Stands still until it is moved. Systems in memory stamp by the real clock, so it begins there."""

    def __init__(self) -> None:
        self.ahead = 0.0

    def now(self) -> float:
        return super().now() + self.ahead


class Clerks:
    """`enter` puts a record into one system as its people write it;
    `over` lets the time for second entries pass.
    """

    def __init__(self, here: Town, settings: Gate) -> None:
        self.here, self.settings = here, settings
        self.trials = TrialMonitor(here.engine, settings)

    def doc(self, side: Side, kind: str, **fields: Any) -> dict[str, Any]:
        """By the shipped mapping, whatever the house's own says: people know their system."""
        sample = mappings()[kind].rule.sample
        assert sample is not None
        return mappings()[kind].write(side, fields, sample.gosuslugi if side is G else sample.emias)

    def enter(self, side: Side, kind: str, **fields: Any) -> str:
        return self.here.systems[side].put(kind, self.doc(side, kind, **fields))

    def change(self, side: Side, kind: str, ref: str, **fields: Any) -> None:
        doc = mappings()[kind].write(side, fields, self.here.systems[side].doc(kind, ref))
        own = {"id", "version", "updatedAt", "originId", "редакция", "изменено", "внешнийИд"}
        self.here.systems[side].edit(
            kind, ref, **{name: value for name, value in doc.items() if name not in own}
        )

    async def both(self, kind: str, **fields: Any) -> None:
        for side in (G, E):
            self.enter(side, kind, **fields)
            await self.read()

    async def read(self) -> None:
        await self.here.engine.poll_once()

    async def over(self) -> None:
        clock = self.here.context.clock
        assert isinstance(clock, HandClock)
        clock.ahead += self.here.context.grace + 1
        await self.read()
        await self.trials.look()

    async def found(self, *verdicts: str) -> list[Comparison]:
        wanted = verdicts or review.OPEN_VERDICTS
        kinds = list(self.here.context.mappings)
        return await self.here.database.read(lambda tx: comparisons.page(tx, wanted, kinds, limit=1000))

    async def judge(self, one: Comparison, verdict: str) -> None:
        await self.here.database.write(
            lambda tx: review.record_verdict(tx, self.here.context, one.id, verdict, "clerk")
        )

    async def stage(self, kind: str, stage: str, actor: str = "anna") -> dict[str, Any]:
        work = self.here
        return await work.database.write(
            lambda tx: transitions.ask(tx, work.context, self.settings, kind, stage, actor)
        )

    async def gate(self, kind: str) -> ShownGate:
        return await self.here.database.read(lambda tx: gate.look(tx, self.here.context, self.settings, kind))

    async def audited(self, kind: str, *differing: dict[str, str | None]) -> None:
        """An audit has found these differences, and no others."""
        told = {kind: list(differing)}
        await self.here.database.write(
            lambda tx: gate.record_audit_result(tx, self.here.context, [kind], told)
        )


@asynccontextmanager
async def clerks(folder: Path, settings: Gate = DEMO, **more: Any) -> AsyncIterator[Clerks]:
    """An empty town whose kinds are observed; each goes on trial by `stage`."""
    async with town(folder, stage="observe", clock=HandClock(), **more) as here:
        yield Clerks(here, settings)
