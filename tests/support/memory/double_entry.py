"""Simulated clerks who enter the same records in both systems, for tests of double entry and gates."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any

from medmost.config.settings import GateSettings
from medmost.domain.record import Side
from medmost.features.rollout.double_entry import review
from medmost.features.rollout.stages import gate, transitions
from medmost.features.rollout.stages.monitor import TrialMonitor
from medmost.features.rollout.stages.schemas import Gate as ShownGate
from medmost.store.clock import StoreClock
from medmost.store.controls import comparisons
from medmost.store.controls.comparisons import EntryComparison
from support.memory.app import MemoryEnv, mappings, memory_env

DEMO = GateSettings(profile="demo", people=1, patience=0)


class OffsetClock(StoreClock):
    """The real clock plus an adjustable offset."""

    def __init__(self) -> None:
        self.ahead = 0.0

    def now(self) -> float:
        return super().now() + self.ahead


class Clerks:
    """Users who enter records in both systems and review the mismatches."""

    def __init__(self, env: MemoryEnv, settings: GateSettings) -> None:
        self.env = env
        self.settings = settings
        self.trials = TrialMonitor(env.engine, settings)

    def doc(self, side: Side, kind: str, **fields: Any) -> dict[str, Any]:
        """Build a document with the built-in mapping, because users are not affected by a faulty overlay."""
        sample = mappings()[kind].rule.sample
        assert sample is not None
        return mappings()[kind].write(
            side, fields, sample.gosuslugi if side is Side.GOSUSLUGI else sample.emias
        )

    def enter(self, side: Side, kind: str, **fields: Any) -> str:
        return self.env.systems[side].put(kind, self.doc(side, kind, **fields))

    def change(self, side: Side, kind: str, ref: str, **fields: Any) -> None:
        doc = mappings()[kind].write(side, fields, self.env.systems[side].doc(kind, ref))
        metadata = {"id", "version", "updatedAt", "originId", "редакция", "изменено", "внешнийИд"}
        self.env.systems[side].edit(
            kind, ref, **{name: value for name, value in doc.items() if name not in metadata}
        )

    async def enter_in_both(self, kind: str, **fields: Any) -> None:
        for side in (Side.GOSUSLUGI, Side.EMIAS):
            self.enter(side, kind, **fields)
            await self.read()

    async def read(self) -> None:
        await self.env.engine.poll_once()

    async def expire_grace_period(self) -> None:
        """Advance the clock past the deadline for second entries, and evaluate the pending comparisons."""
        clock = self.env.context.clock
        assert isinstance(clock, OffsetClock)
        clock.ahead += self.env.context.entry_grace_seconds + 1
        await self.read()
        await self.trials.check()

    async def comparisons(self, *verdicts: str) -> list[EntryComparison]:
        wanted = verdicts or review.OPEN_VERDICTS
        kinds = list(self.env.context.mappings)
        return await self.env.database.read(lambda tx: comparisons.page(tx, wanted, kinds, limit=1000))

    async def record_verdict(self, comparison: EntryComparison, verdict: str) -> None:
        await self.env.database.write(
            lambda tx: review.record_verdict(tx, self.env.context, comparison.id, verdict, "clerk")
        )

    async def stage(self, kind: str, stage: str, actor: str = "anna") -> dict[str, Any]:
        env = self.env
        return await self.apply(
            lambda tx: transitions.plan_change(
                tx, env.context, self.settings, kind=kind, stage_name=stage, actor=actor
            ),
            actor,
        )

    async def restart(self, kind: str) -> dict[str, Any]:
        return await self.apply(lambda tx: transitions.plan_restart(tx, kind), "anna")

    async def approve(self, kind: str, actor: str) -> dict[str, Any]:
        plan = partial(transitions.plan_approval, context=self.env.context, gate=self.settings)
        return await self.apply(partial(plan, kind=kind, actor=actor), actor)

    async def apply(self, plan: Callable[..., transitions.StageChange], actor: str) -> dict[str, Any]:
        env = self.env
        return await env.database.write(
            lambda tx: transitions.apply(tx, env.context, self.settings, plan(tx), actor)
        )

    async def gate(self, kind: str) -> ShownGate:
        return await self.env.database.read(
            lambda tx: gate.evaluate(tx, self.env.context, self.settings, kind)
        )

    async def record_audit(self, kind: str, *differing: dict[str, str | None]) -> None:
        """Record an audit that found exactly these differences."""
        findings = {kind: list(differing)}
        await self.env.database.write(
            lambda tx: gate.record_audit_result(tx, self.env.context, [kind], findings)
        )


@asynccontextmanager
async def clerks(folder: Path, settings: GateSettings = DEMO, **options: Any) -> AsyncIterator[Clerks]:
    """Create an empty environment with every kind in the `observe` stage. `Clerks.stage` starts a trial."""
    async with memory_env(folder, stage="observe", clock=OffsetClock(), **options) as env:
        yield Clerks(env, settings)
