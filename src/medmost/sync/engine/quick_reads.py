"""Schedule the quick reads of the clinic's lists between their polling cycles (`poll.quick`).

A round reads the lists one after another, policies first. Each read continues from the previous one or from
the last complete cycle, so no change is read before the earlier ones of its list. The positions are only in
memory, and all times are monotonic (rule: own-clock-prolongs-nothing).
"""

import asyncio
import math
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from enum import StrEnum
from functools import partial
from typing import Final, NamedTuple

import structlog

from medmost.domain.record import POLICY, Side
from medmost.domain.rollout.stages import Stage
from medmost.domain.traffic.spare_capacity import PAUSE_SECONDS
from medmost.sleep import sleep_unless_stopped
from medmost.store import settings
from medmost.store.controls import stages as kind_stages
from medmost.store.leader import Leaders, Leadership
from medmost.store.poll_leases import PollLeases
from medmost.store.records.reads import cursors
from medmost.store.transaction import Transaction
from medmost.sync.inbound.poll import Poller, PollResult
from medmost.sync.inbound.quick_read import QuickRead
from medmost.systems.contract import CoarseTimeFilter, ListsRecentChanges

log = structlog.get_logger()
OVERLAP_SECONDS: Final = 10.0
MAX_CATCH_UP_SECONDS: Final = 300.0
"""A list that is further behind than this and one interval waits for its next cycle."""


class QuickOutcome(StrEnum):
    """The result of a list's turn in a round."""

    DONE = "done"
    FAILED = "failed"
    NO_CAPACITY = "no_capacity"
    SKIPPED = "skipped"
    COARSE_FILTER = "coarse_filter"


class QuickPlan(NamedTuple):
    """The interval between rounds, the kinds to read, and a callback for each outcome."""

    seconds: float = 0.0
    kinds: Sequence[str] = ()
    on_outcome: Callable[[str, QuickOutcome], None] = lambda _, __: None


@dataclass
class _List:
    cycle_started_at: float | None = None  # the stored start of the last complete cycle, which identifies it
    read_until: float = -math.inf
    paused_until: float = -math.inf
    has_coarse_filter: bool = False
    has_changes: bool = False  # the last read has found any
    running_cycles: int = 0
    read: asyncio.Task[PollResult] | None = None


class QuickReads:
    """The quick reads of this process. It reads only the lists whose polling leases it holds."""

    def __init__(
        self, poller: Poller, leaders: Leaders, plan: QuickPlan, is_reachable: Callable[[], bool]
    ) -> None:
        self._poller = poller
        self._context = poller.context
        self._side = poller.side
        self._leases = PollLeases(leaders, poller.side.value, poller.context.mappings)
        self._plan = plan
        self._is_reachable = is_reachable
        kinds = sorted(plan.kinds, key=lambda kind: kind != POLICY) if plan.seconds else []
        self._lists = {kind: _List() for kind in kinds}

    @property
    def is_enabled(self) -> bool:
        return bool(self._lists)

    async def run(self, stop: asyncio.Event) -> None:
        """Start a round in every interval, or after the previous round if that takes longer."""
        source = self._poller.system
        assert isinstance(source, ListsRecentChanges)
        while not stop.is_set():
            next_round = _now() + self._plan.seconds
            await self._run_round(source)
            await sleep_unless_stopped(stop, max(0.0, next_round - _now()))

    @asynccontextmanager
    async def excluded(self, side: Side, kind: str) -> AsyncIterator[None]:
        """Cancel a list's quick read, and start none during the block, which runs a polling cycle."""
        state = self._lists[kind] if side is self._side and kind in self._lists else _List()
        state.running_cycles += 1
        try:
            if state.read is not None:
                state.read.cancel()
                await asyncio.wait((state.read,))
            yield
        finally:
            state.running_cycles -= 1

    async def _run_round(self, source: ListsRecentChanges) -> None:
        """Give each list a turn. A patient's records wait for the policies, because a number can move."""
        terms = {kind: term for kind in self._lists if (term := self._leases.held_term(kind)) is not None}
        if not terms:
            return
        stages = await self._poller.database.read(kind_stages.stages)
        has_changes = any(self._lists[kind].has_changes for kind in terms)
        obstacle = None if source.has_spare_capacity(has_changes=has_changes) else QuickOutcome.NO_CAPACITY
        for kind, term in terms.items():
            if stages[kind].stage == Stage.STOPPED:
                continue
            outcome = obstacle or await self._take_turn(source, kind, term)
            self._plan.on_outcome(kind, outcome)
            lacks_policies = kind == POLICY and outcome is not QuickOutcome.DONE
            if outcome is QuickOutcome.NO_CAPACITY:
                obstacle = outcome
            elif lacks_policies:
                obstacle = QuickOutcome.SKIPPED

    async def _take_turn(self, source: ListsRecentChanges, kind: str, term: Leadership) -> QuickOutcome:
        state = self._lists[kind]
        cycle_started_at = await self._poller.database.read(partial(self._cycle_to_continue, kind=kind))
        is_available = self._is_reachable() and not self._context.in_maintenance(self._side)
        if cycle_started_at is None or state.running_cycles or not is_available:
            return QuickOutcome.SKIPPED
        if cycle_started_at != state.cycle_started_at:
            cycle_age = max(0.0, self._context.clock.now() - cycle_started_at)
            state.cycle_started_at = cycle_started_at
            state.read_until = max(state.read_until, _now() - cycle_age)
            state.has_changes = False
            state.has_coarse_filter = False  # one record with a wrong time must not end the quick reads
        if state.has_coarse_filter:
            return QuickOutcome.COARSE_FILTER
        is_too_far_behind = _now() - state.read_until > MAX_CATCH_UP_SECONDS + self._plan.seconds
        if is_too_far_behind or _now() < state.paused_until:
            return QuickOutcome.SKIPPED
        return await self._read(source, kind, term)

    def _cycle_to_continue(self, tx: Transaction, kind: str) -> float | None:
        """Return the start of the list's last cycle, or None if it is unfinished or a system is paused."""
        started_at = cursors.listed_until(tx, self._side.value, kind)
        is_complete = started_at == cursors.cycle_started_at(tx, self._side.value, kind)
        return started_at if is_complete and not settings.paused_systems(tx) else None

    async def _read(self, source: ListsRecentChanges, kind: str, term: Leadership) -> QuickOutcome:
        state = self._lists[kind]
        started_at = _now()
        quick_read = QuickRead(self._poller, source, started_at - state.read_until + OVERLAP_SECONDS)
        task = state.read = asyncio.create_task(quick_read.poll_once(kind, leadership=term))
        try:
            await asyncio.wait((task,))
        finally:
            state.read = None
            task.cancel()
        if task.cancelled() or task.result().lease_lost:
            return QuickOutcome.SKIPPED
        state.has_changes = task.result().new > 0
        if (error := task.result().error) is None:
            state.read_until = started_at
            return QuickOutcome.DONE
        if isinstance(error, CoarseTimeFilter):
            state.has_coarse_filter = True
            return QuickOutcome.COARSE_FILTER
        if error.code == "MM-SYS-BUSY":
            return QuickOutcome.NO_CAPACITY
        log.info("quick read failed, pausing for a minute", kind=kind, code=error.code)
        state.paused_until = _now() + PAUSE_SECONDS
        return QuickOutcome.FAILED


def _now() -> float:
    return asyncio.get_running_loop().time()
