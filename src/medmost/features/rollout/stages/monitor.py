"""Background supervision of the kinds that are on trial.

The monitor closes overdue comparisons, samples planned writes for review, and rolls a kind back to its trial
stage if medmost makes too many errors.
"""

import structlog

from medmost.config.settings import GateSettings
from medmost.domain.record import Side
from medmost.domain.rollout import double_entry
from medmost.domain.rollout.stages import Stage, trial_of
from medmost.features.rollout.stages import transitions
from medmost.store.controls import comparisons, trials
from medmost.store.controls import stages as kind_stages
from medmost.store.controls.comparisons import ASKED, ComparedValues, EntryComparison
from medmost.store.controls.trials import Trial
from medmost.store.records.outbox import deliveries
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.double_entry import booked_slots
from medmost.sync.double_entry.deadlines import close_due
from medmost.sync.double_entry.expected_write import round_trip
from medmost.sync.engine.engine import Engine
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.planning import plan_pair
from medmost.sync.pairs.working_set import WorkingSet

log = structlog.get_logger()
MIN_EXTRA_POLL_INTERVAL_SECONDS = 60.0
"""The minimum interval between extra polls of the same system and kind, in seconds."""


class TrialMonitor:
    """The trial monitor. It runs in the process that has the `schedule` role."""

    def __init__(self, engine: Engine, gate: GateSettings) -> None:
        self.engine = engine
        self.gate = gate
        self._last_poll_requests: dict[tuple[Side, str], float] = {}

    async def step(self) -> None:
        """Check the trials, and request the polls that their comparisons wait for."""
        for side, kind in await self.check():
            self._request_poll(side, kind)

    async def check(self) -> set[tuple[Side, str]]:
        """Run all checks once.

        Return the (side, kind) combinations that must be polled before the remaining overdue comparisons can
        be closed, or a booked slot can be published.
        """
        context = self.engine.context
        database = self.engine.database
        if not await database.read(trials.all_trials):
            return set()
        unread: set[tuple[Side, str]] = set()
        if await database.read(lambda tx: comparisons.due(tx, context.clock.now(), 1)):
            unread = await database.write(lambda tx: close_due(tx, context))
        if await database.read(booked_slots.any_awaits_poll):
            unread.add((Side.EMIAS, booked_slots.VISIT))
        if await database.read(lambda tx: writes_due_for_sampling(tx, context, self.gate)):
            await database.write(lambda tx: draw_samples(tx, context, self.gate))
        if await database.read(lambda tx: transitions.kinds_to_roll_back(tx, context)):
            rolled_back = await database.write(lambda tx: transitions.roll_back(tx, context, self.gate))
            log.warning("kinds were rolled back to their trial stage", kinds=sorted(rolled_back))
            self.engine.wakeup.notify("notify")
        return unread

    def _request_poll(self, side: Side, kind: str) -> None:
        """Request an immediate poll, unless the system is unreachable or a poll was requested recently."""
        now = self.engine.context.clock.now()
        if (
            self.engine.reachable[side]
            and now - self._last_poll_requests.get((side, kind), 0.0) >= MIN_EXTRA_POLL_INTERVAL_SECONDS
        ):
            self._last_poll_requests[side, kind] = now
            self.engine.poll_now(side, [kind])


# ---------------------------------------------------------------- sampling planned writes for review
def writes_due_for_sampling(
    tx: Transaction, context: Context, gate: GateSettings
) -> dict[str, list[tuple[int, Side]]]:
    """Return the writes (pair ID, side) planned since the last sample, for each kind that is due for one."""
    writes_by_kind: dict[str, list[tuple[int, Side]]] = {}
    stages = kind_stages.stages(tx)
    now = context.clock.now()
    for kind, trial in trials.all_trials(tx).items():
        stage = stages[kind].stage
        interval_elapsed = trial.sampled_at is None or now - trial.sampled_at >= gate.sample_every
        if (
            kind in context.mappings
            and trial_of(kind) == Stage.SHADOW
            and stage.compares
            and interval_elapsed
        ):
            planned = _planned_writes(tx, trial, stage)
            if planned:
                writes_by_kind[kind] = planned
    return writes_by_kind


def _planned_writes(tx: Transaction, trial: Trial, stage: Stage) -> list[tuple[int, Side]]:
    rows = deliveries.of_pairs_read_since(tx, trial.kind, trial.sampled_at or 0.0)
    return [(pair, Side(side)) for pair, side, bucket in rows if not stage.writes(bucket)]


def draw_samples(tx: Transaction, context: Context, gate: GateSettings) -> dict[str, int]:
    """Submit a uniform random sample of the planned writes for review. Return the sample size by kind."""
    sample_sizes: dict[str, int] = {}
    for kind, planned in writes_due_for_sampling(tx, context, gate).items():
        sample_sizes[kind] = _draw_sample(tx, context, trials.all_trials(tx)[kind], planned, gate.sample)
        trials.set_sampled(tx, kind, context.clock.now())
    return sample_sizes


def _draw_sample(
    tx: Transaction, context: Context, trial: Trial, planned: list[tuple[int, Side]], size: int
) -> int:
    chosen = context.random.sample(planned, min(size, len(planned)))
    rows = context.load_pairs(tx, [pair for pair, _ in chosen])
    return sum(_request_review(tx, context, trial, rows[pair], side) for pair, side in chosen if pair in rows)


def _request_review(tx: Transaction, context: Context, trial: Trial, row: PairRow, side: Side) -> bool:
    """Create a comparison that contains a planned write as the target system would return it.

    Return False if the write is no longer planned.
    """
    kind = context.kind(trial.kind)
    state = row.pair.side(side)
    planned = plan_pair(WorkingSet(tx, context), row).merged.writes.get(side)
    if planned is None:
        return False
    now = context.clock.now()
    source = row.pair.side(side.other)
    comparison = EntryComparison(
        kind=kind.name,
        round=trial.round,
        pair=row.pair.id,
        source=side.other,
        verdict=ASKED,
        operation={"put": "update"}.get(planned.op, planned.op),
        opened_at=now,
        due_at=0.0,
        answered=True,
        fields=tuple(double_entry.non_empty(planned.fields, planned.fields, state.current)),
        organization=double_entry.organization(source.current),
        patient_index=row.patient_index,
    )
    expected = (
        {}
        if planned.op == "delete"
        else round_trip(context.mappings[kind.name], comparison, planned.fields, state)
    )
    if expected and kind.sole_writer_sides:  # a document also states the fields that only the clinic has
        rules = context.mappings[kind.name].rule.fields
        expected |= {rule.name: planned.fields.get(rule.name) for rule in rules if not rule.location(side)}
    remote_values = state.current or {}
    comparison = comparisons.save(tx, comparison)
    values = ComparedValues(
        expected={name: expected.get(name) for name in comparison.fields},
        shown={name: remote_values.get(name) for name in comparison.fields},
    )
    comparisons.store_values(tx, context.cipher, comparison, values)
    return True
