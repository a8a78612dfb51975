"""Check a claimed write again after the rate limit or a queue has delayed it (rule: checked-after-waiting).

The check only reads. A write that fails it returns to the outbox, and the next claim decides how the delivery
continues. It must therefore pass every write that a claim would prepare.

A delivery whose requests take long also renews its lease here (rule: one-request-at-a-time).
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import partial

from medmost.domain.decisions import source_has_changed
from medmost.domain.errors import MedmostError
from medmost.domain.pair import Pair
from medmost.domain.record import Sent, Side
from medmost.domain.states import DeliveryState, Hold
from medmost.store import settings
from medmost.store.controls import stages as kind_stages
from medmost.store.controls.stages import Stages
from medmost.store.database import Database
from medmost.store.records.outbox.deliveries import Delivery
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.drift.held_fields import must_wait
from medmost.sync.outbound.deferrals import wait_for_policy
from medmost.sync.outbound.send import OutboundRequest
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.organizations.first_copies import awaits_clinic
from medmost.sync.pairs.planning import plan_pair
from medmost.sync.pairs.unit_of_work import UnitOfWork, listed_requests
from medmost.sync.pairs.working_set import WorkingSet


class _SharedCheck:
    """A transaction that simultaneous callers, such as those of a batch, share."""

    def __init__(self, check: Callable[[list[OutboundRequest]], Awaitable[set[int]]]) -> None:
        self._check = check
        self._requests: list[OutboundRequest] = []
        self._next: asyncio.Task[set[int]] | None = None
        self._turn = asyncio.Lock()  # callers that arrive during one transaction share the next

    async def passes(self, request: OutboundRequest) -> bool:
        """Return the result of a transaction that starts after this call."""
        self._requests.append(request)
        if self._next is None:
            self._next = asyncio.create_task(self._run())
        return request.pair in await asyncio.shield(self._next)

    async def _run(self) -> set[int]:
        async with self._turn:
            requests = self._requests
            self._requests = []
            self._next = None
            try:
                return await self._check(requests)
            except MedmostError:  # the database is unavailable, so the consent and the lease are unknown
                return set()


class SendGuard:
    """The checks for one side."""

    def __init__(self, context: Context, database: Database, side: Side) -> None:
        self._context = context
        self._permissions = _SharedCheck(
            lambda requests: database.read(
                partial(_allowed_pairs, context=context, side=side, requests=requests)
            )
        )
        self._renewals = _SharedCheck(
            lambda requests: database.write(lambda tx: _renew_leases(tx, context, requests))
        )

    async def allows(self, request: OutboundRequest) -> bool:
        """Return whether the write may still be sent."""
        return await self._permissions.passes(request)

    async def renew_lease(self, request: OutboundRequest) -> float:
        """Extend a lease that has less than two timeouts left (see `ClaimedDelivery.renew_lease`)."""
        context = self._context
        now = context.clock.now()
        is_due = 0 < request.lease_until <= now + context.deadline
        if is_due:
            is_renewed = await self._renewals.passes(request)
            request.lease_until = now + context.lease - context.deadline if is_renewed else 0.0
        seconds_to_start = request.lease_until - context.clock.now()
        return seconds_to_start + context.deadline if seconds_to_start > 0 else 0.0


@dataclass(frozen=True, slots=True)
class GuardedRequest:
    """The `ClaimedDelivery` of one request."""

    guard: SendGuard
    request: OutboundRequest

    async def is_allowed(self) -> bool:
        return await self.guard.allows(self.request)

    async def renew_lease(self) -> float:
        return await self.guard.renew_lease(self.request)


def _renew_leases(tx: Transaction, context: Context, requests: Sequence[OutboundRequest]) -> set[int]:
    """Extend the leases that are still held, and return their pairs.

    The deadline of the recorded write moves too. Otherwise, a read-back could discard it before it lands.
    """
    work = UnitOfWork(tx, context, "claim")
    work.load([request.pair for request in requests])
    renewed = set()
    for request in requests:
        delivery = work.delivery(request.pair, request.side)
        if delivery is None or (delivery.token, delivery.state) != (request.token, DeliveryState.IN_FLIGHT):
            continue
        delivery.lease_until = work.now + context.lease
        work.save_delivery(delivery)
        sent = work.rows[request.pair].pair.side(request.side).sent
        if sent is not None and not request.read_only:
            sent.until = delivery.lease_until
            work.dirty.add(request.pair)
        renewed.add(request.pair)
    if renewed:
        listed = listed_requests(work, dict.fromkeys(renewed, "claimed"))
        finish(work, side=requests[0].side.value, claimed=len(renewed), **listed)
    return renewed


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
    if pair.booking.notice and plan.retracts:
        return True
    is_withheld = Hold.QUARANTINED in pair.holds if plan.visibility is None else plan.visibility.is_withheld
    if is_withheld or wait_for_policy(work, row, request.side, plan) is not None:
        return False
    if request.side is Side.GOSUSLUGI and awaits_clinic(work, row):
        return False
    if request.unconfirmed:  # a create is resent unchanged
        return True
    if work.now - request.claimed_at > work.context.deadline and _is_outdated(pair, request, sent):
        return False
    is_suspected_copy = (
        request.op == "create" and request.side is Side.GOSUSLUGI and bool(pair.reads.suspicion)
    )
    return not is_suspected_copy and not must_wait(work, pair, request.side, sent)


def _is_outdated(pair: Pair, request: OutboundRequest, sent: Sent) -> bool:
    """Return whether a write must be planned again. A renewed lease would let it get older without limit."""
    if request.op == "delete" or sent.for_retraction:
        return False
    has_found_record = request.op == "create" and pair.side(request.side).ref != request.previous_ref
    return has_found_record or source_has_changed(pair, request.side.other, sent)
