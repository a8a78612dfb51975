"""Check a claimed write again after the rate limit or a queue has delayed it (rule: checked-after-waiting).

The check only reads. A write that fails it returns to the outbox, and the next claim decides how the delivery
continues. It must therefore pass every write that a claim would prepare.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from functools import partial

from medmost.domain.errors import MedmostError
from medmost.domain.record import Side
from medmost.domain.states import DeliveryState, Hold
from medmost.store import settings
from medmost.store.controls import stages as kind_stages
from medmost.store.controls.stages import Stages
from medmost.store.database import Database
from medmost.store.records.deliveries import Delivery
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.drift.held_fields import must_wait
from medmost.sync.outbound.requests import wait_for_policy
from medmost.sync.outbound.send import OutboundRequest
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.planning import plan_pair
from medmost.sync.pairs.working_set import WorkingSet


class SendGuard:
    """The checks for one side. Simultaneous checks, such as those of a batch, share one read."""

    def __init__(self, context: Context, database: Database, side: Side) -> None:
        self._context = context
        self._database = database
        self._side = side
        self._requests: list[OutboundRequest] = []
        self._next_read: asyncio.Task[set[int]] | None = None

    async def allows(self, request: OutboundRequest) -> bool:
        """Return whether the write may still be sent, according to a read that starts after this call."""
        self._requests.append(request)
        if self._next_read is None:
            self._next_read = asyncio.create_task(self._read())
        return request.pair in await asyncio.shield(self._next_read)

    async def _read(self) -> set[int]:
        work = partial(_allowed_pairs, context=self._context, side=self._side, requests=self._requests)
        self._requests = []
        self._next_read = None
        try:
            return await self._database.read(work)
        except MedmostError:  # the database is unavailable, so the consent is unknown
            return set()


def _allowed_pairs(
    tx: Transaction, context: Context, side: Side, requests: Sequence[OutboundRequest]
) -> set[int]:
    if context.in_maintenance(side) or side.value in settings.paused_systems(tx):
        return set()
    stages = kind_stages.stages(tx)
    work = WorkingSet(tx, context)
    work.load(request.pair for request in requests)
    return {request.pair for request in requests if _is_allowed(work, stages, request)}


def _is_allowed(work: WorkingSet, stages: Stages, request: OutboundRequest) -> bool:
    row = work.rows.get(request.pair)
    delivery = work.delivery(request.pair, request.side)
    if row is None or delivery is None:
        return False
    is_claimed = (delivery.token, delivery.state) == (request.token, DeliveryState.IN_FLIGHT)
    return (
        is_claimed and _controls_allow(stages, row, delivery, request) and _record_allows(work, row, request)
    )


def _controls_allow(stages: Stages, row: PairRow, delivery: Delivery, request: OutboundRequest) -> bool:
    """Return whether the stage, the pauses and the safety stops allow a delivery."""
    kind = delivery.kind
    stop_ids = stages.stopped_kinds([kind]).get(kind, ())
    is_exempted = bool(stop_ids) and set(map(str, stop_ids)) <= set(delivery.let_through.split())
    is_open = is_exempted or kind in stages.open_kinds([kind])
    is_stopped = any(stop.holds_delivery(delivery) for stop in stages.stops)
    if request.passes_trial:
        is_permitted = is_open or kind in stages.trial_kinds([kind])
    else:
        is_permitted = is_open and stages[kind].stage.writes(row.bucket)
    return is_permitted and not is_stopped


def _record_allows(work: WorkingSet, row: PairRow, request: OutboundRequest) -> bool:
    """Return whether the link and the holds allow a write. They never stop a retraction."""
    pair = row.pair
    sent = pair.side(request.side).sent
    if sent is None:  # it was erased after a withdrawal, or polling has made it unnecessary
        return False
    if sent.for_retraction and request.op != "create":
        return True
    plan = plan_pair(work, row)
    if pair.notice and plan.retracts:
        return True
    is_withheld = Hold.QUARANTINED in pair.holds if plan.visibility is None else plan.visibility.is_withheld
    if is_withheld or wait_for_policy(work, row, request.side, plan) is not None:
        return False
    if request.unconfirmed:  # a create is resent unchanged
        return True
    is_suspected_copy = request.op == "create" and request.side is Side.GOSUSLUGI and bool(pair.suspicion)
    return not is_suspected_copy and not must_wait(work.context, pair.kind, request.side, sent)
