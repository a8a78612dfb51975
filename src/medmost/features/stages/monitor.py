"""Kinds on trial are looked after: overdue entries closed, samples drawn, a kind that errs sent back."""

from __future__ import annotations

import asyncio

import structlog

from medmost.config.settings import Gate
from medmost.domain import double_entry
from medmost.domain.merge import merge
from medmost.domain.record import Side
from medmost.domain.stages import Stage, trial_of
from medmost.features.stages import transitions
from medmost.store.controls import comparisons, trials
from medmost.store.controls import stages as kind_stages
from medmost.store.controls.comparisons import ASKED, Comparison, Values
from medmost.store.controls.trials import Trial
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.double_entry.deadlines import close_due
from medmost.sync.double_entry.expected_write import round_trip
from medmost.sync.engine.engine import Engine
from medmost.sync.pairs.context import Context

log = structlog.get_logger()
LOOKS_EVERY = 2.0
ASKS_AGAIN = 60.0
"""Seconds until a system is asked once more to show what was entered there."""


class Trials:
    """One per installation: in the process that keeps house."""

    def __init__(self, engine: Engine, gate: Gate) -> None:
        self.engine, self.gate = engine, gate
        self._hurried: dict[tuple[Side, str], float] = {}

    async def run(self, stop: asyncio.Event) -> None:
        while not stop.is_set():
            for side, kind in await self.look():
                self._hurry(side, kind)
            await self.engine.bell.wait("trials", LOOKS_EVERY)

    async def look(self) -> set[tuple[Side, str]]:
        """Everything once. Returns what has to be read before the rest can be closed."""
        context, database = self.engine.context, self.engine.database
        if not await database.read(trials.all_trials):
            return set()
        unread: set[tuple[Side, str]] = set()
        if await database.read(lambda tx: comparisons.due(tx, context.clock.now(), 1)):
            unread = await database.write(lambda tx: close_due(tx, context))
        if await database.read(lambda tx: due(tx, context, self.gate)):
            await database.write(lambda tx: draw(tx, context, self.gate))
        if await database.read(lambda tx: transitions.must_return(tx, context, self.gate)):
            gone = await database.write(lambda tx: transitions.go_back(tx, context, self.gate))
            log.warning("kinds went back to their trial", kinds=sorted(gone))
            self.engine.bell.ring("notify")
        return unread

    def _hurry(self, side: Side, kind: str) -> None:
        """A system that is away, or has just been asked, is left alone."""
        now = self.engine.context.clock.now()
        if self.engine.reachable[side] and now - self._hurried.get((side, kind), 0.0) >= ASKS_AGAIN:
            self._hurried[side, kind] = now
            self.engine.poll_now(side, [kind])


# ---------------------------------------------------------------- planned writes that people look at
def due(tx: Transaction, context: Context, gate: Gate) -> dict[str, list[tuple[int, Side]]]:
    """Planned writes (pair, side) since the last draw, of the kinds for which another draw is due."""
    found: dict[str, list[tuple[int, Side]]] = {}
    stages, now = kind_stages.stages(tx), context.clock.now()
    for kind, trial in trials.all_trials(tx).items():
        stage = stages[kind].stage
        rested = trial.sampled_at is None or now - trial.sampled_at >= gate.sample_every
        if kind in context.mappings and trial_of(kind) == Stage.SHADOW and stage.compares and rested:
            planned = _planned(tx, trial, stage)
            if planned:
                found[kind] = planned
    return found


def _planned(tx: Transaction, trial: Trial, stage: Stage) -> list[tuple[int, Side]]:
    since = trial.sampled_at or 0.0
    query = (
        "SELECT delivery.pair, delivery.side, pair.bucket FROM delivery JOIN pair ON pair.id = delivery.pair "
        "WHERE delivery.kind = ? AND (pair.g_seen_at > ? OR pair.e_seen_at > ?)"
    )
    rows = tx.execute(query, (trial.kind, since, since)).fetchall()
    return [(pair, Side(side)) for pair, side, bucket in rows if not stage.writes(bucket)]


def draw(tx: Transaction, context: Context, gate: Gate) -> dict[str, int]:
    """Asks a person about some of them, each as likely as the others: kind -> how many."""
    drawn: dict[str, int] = {}
    for kind, planned in due(tx, context, gate).items():
        drawn[kind] = _draw(tx, context, trials.all_trials(tx)[kind], planned, gate.sample)
        trials.set_sampled(tx, kind, context.clock.now())
    return drawn


def _draw(tx: Transaction, context: Context, trial: Trial, planned: list[tuple[int, Side]], size: int) -> int:
    chosen = context.random.sample(planned, min(size, len(planned)))
    rows = context.stored(tx, [pair for pair, _ in chosen])
    return sum(_ask(tx, context, trial, rows[pair], side) for pair, side in chosen if pair in rows)


def _ask(tx: Transaction, context: Context, trial: Trial, row: PairRow, side: Side) -> bool:
    """One planned write, as the other system would show it. False where nothing is planned any more."""
    kind, state = context.kind(trial.kind), row.pair.side(side)
    planned = merge(row.pair, kind).writes.get(side)
    if planned is None:
        return False
    now = context.clock.now()
    seen, source = row.seen.get(side.other.value), row.pair.side(side.other)
    one = Comparison(
        kind=kind.name, round=trial.round, pair=row.pair.id, source=side.other, verdict=ASKED,
        operation={"put": "update"}.get(planned.op, planned.op), opened_at=now, due_at=0.0, answered=True,
        fields=tuple(double_entry.non_empty(planned.fields, planned.fields, state.now)),
        organization=double_entry.organization(source.now), patient_index=row.patient_index,
        lag=max(0.0, seen - source.stamp.timestamp()) if seen and source.stamp else None,
    )  # fmt: skip
    expected = (
        {} if planned.op == "delete" else round_trip(context.mappings[kind.name], one, planned.fields, state)
    )
    shown = state.now or {}
    one = comparisons.save(tx, one)
    values = Values(
        expected={name: expected.get(name) for name in one.fields},
        shown={name: shown.get(name) for name in one.fields},
    )
    comparisons.seal(tx, context.cipher, one, values)
    return True
