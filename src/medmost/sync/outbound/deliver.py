"""The delivery loop: claim due deliveries, send the requests and commit the results in batches.

Each side has its own loop. Results are committed as they arrive, without waiting for the slowest request that
was claimed with them. While the queue keeps every connection busy, they are committed in larger groups.
"""

import asyncio
from collections.abc import Callable, Sequence
from functools import partial

import structlog

from medmost import failures
from medmost.domain.duplicates import are_different
from medmost.domain.errors import MedmostError, StatementTimeout
from medmost.domain.placeholders import RECORD_FAILED
from medmost.domain.record import Observation, Side
from medmost.domain.states import SendResult
from medmost.domain.traffic.bulkheads import SlotsSnapshot
from medmost.domain.traffic.priorities import Priority, Rotation
from medmost.queue.embedded import Wakeup
from medmost.store.database import Database
from medmost.store.history import events, journal
from medmost.store.records import pairs, refs
from medmost.store.records.outbox import deliveries
from medmost.store.timeouts import TimeoutGuard
from medmost.store.transaction import Transaction
from medmost.sync.drift.schema_check import SchemaCheck
from medmost.sync.outbound.broker_consumer import BrokerFeed, ClaimFilter
from medmost.sync.outbound.claim import EMPTY_CLAIM, Claimed, claim
from medmost.sync.outbound.patient_turns import start_turns
from medmost.sync.outbound.results import apply_results
from medmost.sync.outbound.send import MatchType, OutboundRequest, Outcome, not_sent, send
from medmost.sync.outbound.send_guard import GuardedRequest, SendGuard
from medmost.sync.outbound.send_slots import SendSlots
from medmost.sync.outbound.wrong_slots import reject_wrong_slot
from medmost.sync.pairs.context import Context
from medmost.systems.contract import System, batch_size_of
from medmost.systems.http.limits import request_deadline
from medmost.systems.http.pacing import Caller, calling_as

log = structlog.get_logger()
IDLE_SECONDS = 1.0  # polling interval that finds due deliveries if no wake-up signal arrives
DRAIN_SECONDS = 10.0
"""The time that requests in flight get at shutdown. An unfinished write is read back after the restart."""


class Deliverer:
    """A worker that processes the due deliveries of one side.

    `in_flight` limits the number of records in flight, and `connections` the number of concurrent requests.
    `on_results` is called with each committed batch of results.
    """

    def __init__(
        self,
        context: Context,
        database: Database,
        system: System,
        wakeup: Wakeup,
        *,
        in_flight: int = 64,
        connections: int | None = None,
        on_results: Callable[[list[Outcome]], None] = lambda _: None,
        feed: BrokerFeed | None = None,
    ) -> None:
        self.context = context
        self.database = database
        self.system = system
        self.wakeup = wakeup
        self.side: Side = system.side
        self.topic = f"deliver.{self.side}"
        document_kinds = [
            name for name, mapping in context.mappings.items() if self.side in mapping.kind.sole_writer_sides
        ]
        self._slots = SendSlots(in_flight, connections, partial(batch_size_of, system), document_kinds)
        self._send_guard = SendGuard(context, database, self.side)
        self._rotation = Rotation()
        self._commit_batch_size = self._slots.slot_count // 2  # enough results to commit without waiting
        self._schema_check = SchemaCheck(system, context.clock.now)
        self._result_topic = f"landed.{self.side}"
        wakeup.forward(self._result_topic, self.topic)
        self._on_results = on_results
        self._feed = feed
        self._feed_running = False  # one-time runs do not start the feed and claim from the database
        self._in_flight: set[asyncio.Task[None]] = set()
        self._results: list[Outcome] = []
        self._has_awaited_result = False  # a result that must not wait for a group
        self._commit_lock = asyncio.Lock()
        self._last_commit_seconds = 0.0
        self._written: set[int] | None = None  # the pairs written since a one-time run first became idle
        self._draining = False
        self._is_one_time_run = False
        self._task_error: BaseException | None = None
        self._taken: list[int] = []  # the pairs that the current claim has selected
        self._single_claims = 0  # the number of claims that take one delivery each, to find a failing one

    async def run(self, stop: asyncio.Event) -> None:
        """Process deliveries until `stop` is set, then wait for the requests in flight."""
        feed_task = None if self._feed is None else asyncio.create_task(self._feed.run(stop))
        self._feed_running = feed_task is not None

        async def deliver() -> None:
            while not stop.is_set():
                self.wakeup.reset(self.topic)
                if not await self._commit_and_dispatch():
                    await self.wakeup.wait(self.topic, IDLE_SECONDS)  # a new result also ends the wait
                if feed_task is not None and feed_task.done() and not stop.is_set():
                    feed_task.result()  # the feed ended before `stop`, which is a bug, so raise its error

        try:
            await TimeoutGuard(self.database, self.context.clock).keep_running(self.topic, deliver, stop)
        finally:
            self._feed_running = False
            if feed_task is not None:
                stop.set()
                await asyncio.wait((feed_task,))
        await self.drain()

    async def _run_once(self) -> bool:
        """Run one iteration of a one-time run. Return False if there was nothing to do."""
        if await self._commit_and_dispatch():
            return True
        if self._may_defer_commit():
            self.wakeup.reset(self._result_topic)
            await self.wakeup.wait(self._result_topic, IDLE_SECONDS)
            return True
        if self._in_flight:
            await asyncio.wait(self._in_flight, timeout=IDLE_SECONDS, return_when=asyncio.FIRST_COMPLETED)
            return True
        return False

    async def _commit_and_dispatch(self) -> bool:
        """Commit the available results, then claim and dispatch as many deliveries as capacity allows.

        Return whether the caller should run another iteration immediately.
        """
        if (error := self._task_error) is not None:
            if isinstance(error, StatementTimeout):  # its delivery is claimed again when the lease expires
                self._task_error = None
            raise error
        # Collect more results for this commit, but wait no longer than the last commit took.
        has_few_results = 0 < len(self._results) < self._commit_batch_size
        if self._in_flight and has_few_results and not self._may_defer_commit():
            await asyncio.wait(self._in_flight, timeout=self._last_commit_seconds)
        capacity = self._capacity()
        claimed = await self._commit(capacity)
        self._slots.enqueue(claimed.requests)
        self._dispatch()
        # Results that arrived during the commit are processed by the next commit. They may also have freed
        # capacity for a claim that was skipped.
        has_work = claimed.more or bool(self._results) or (not capacity and self._capacity() > 0)
        may_have_other_lane = not capacity or len(claimed.due_lanes) > 1
        return has_work and (may_have_other_lane or not self._may_defer_commit())

    def _may_defer_commit(self) -> bool:
        """Return whether the queue keeps the connections busy while more results arrive."""
        is_busy = bool(self._in_flight) and len(self._results) < len(self._slots) - 2 * len(self._in_flight)
        return is_busy and not self._has_awaited_result and self._capacity() > 0

    def _capacity(self) -> int:
        return 0 if self.context.in_maintenance(self.side) else self._slots.claim_capacity()

    def _dispatch(self) -> None:
        """Start the requests that have a free connection, and release those that must not be sent now."""
        now = self.context.clock.now()
        draining = self._draining
        for request in self._slots.start_ready(now) if not draining else ():
            task = asyncio.create_task(self._execute(request))
            self._in_flight.add(task)
            task.add_done_callback(self._on_request_done)
        self._results += map(not_sent, self._slots.release_queued(now, every_kind=draining))

    def _on_request_done(self, task: asyncio.Task[None]) -> None:
        """Clean up after a request. An exception indicates a bug and is raised by the next iteration."""
        self._in_flight.discard(task)
        self._dispatch()
        if not self._may_defer_commit():
            self.wakeup.notify(self._result_topic)
        if not task.cancelled() and task.exception() is not None:
            self._task_error = task.exception()

    async def _execute(self, request: OutboundRequest) -> None:
        caller = Caller(
            is_history=request.priority.is_history,
            is_urgent=request.priority is Priority.URGENT,
            on_wait=lambda waiting: self._slots.set_waiting(request, waiting, self.context.clock.now()),
            was_queued=lambda: self._slots.may_have_been_delayed(request, self.context.clock.now()),
            delivery=GuardedRequest(self._send_guard, request),
        )
        try:
            with calling_as(caller):
                outcome = await send(
                    request,
                    self.system,
                    self._classify_match,
                    self.context.clock.now,
                    schema_check=self._schema_check,
                )
                outcome = await reject_wrong_slot(
                    outcome, self.context.mappings[request.kind], self.system, self._is_foreign
                )
            # Access the list only after the await, because a commit may have replaced it.
            self._results.append(outcome)
            is_routine = outcome.result == SendResult.OK and not self._slots.has_overtaken(request)
            self._has_awaited_result |= not is_routine
            if outcome.result == SendResult.OK and self._written is not None:
                self._written.add(request.pair)
        finally:
            caller.finish()
            self._slots.finish(request, self.context.clock.now())

    async def send_now(self, request: OutboundRequest, until: float) -> Outcome:
        """Send an interactive request immediately, bypassing the send slots.

        The caller that claimed the delivery must process the result. All calls end by `until` (monotonic
        time), so a request that the user is no longer waiting for does not occupy a connection.
        """
        with request_deadline(until):
            outcome = await send(
                request,
                self.system,
                self._classify_match,
                self.context.clock.now,
                schema_check=self._schema_check,
                purpose="interactive",
            )
            return await reject_wrong_slot(
                outcome, self.context.mappings[request.kind], self.system, self._is_foreign
            )

    async def _classify_match(self, request: OutboundRequest, record: Observation) -> MatchType:
        """Classify a record returned by a search as this pair's own, a duplicate or unrelated.

        A record that is bound to another pair never belongs to this pair. Any other record does if it has the
        origin ID of the request or the same natural key. If the kind releases its keys (a canceled visit
        frees its time slot), a match by key also requires that both records are active or both have ended.
        """
        owner_id = await self.database.read(partial(self._owner_pair_id, record=record))
        available = owner_id in (None, request.pair)
        if available and record.origin is not None and record.origin == request.origin:
            return "own"
        mapping = self.context.mappings[request.kind]
        if record.doc is not None and request.doc is not None:
            local_fields, remote_fields = (
                mapping.read(request.side, doc).fields for doc in (request.doc, record.doc)
            )
            if any(
                local_fields[name] != remote_fields[name] for name in mapping.kind.key_fields(local_fields)
            ):
                return "unrelated"  # some systems search by only part of the key
            if not available and are_different(request.kind, request.side.other, local_fields, remote_fields):
                return "unrelated"  # rule: different-records-share-a-key
            if mapping.kind.key_released(local_fields) or mapping.kind.key_released(remote_fields):
                same_status = mapping.kind.key_released(local_fields) == mapping.kind.key_released(
                    remote_fields
                )
                return "own" if same_status and available else "unrelated"
        return "own" if available else "duplicate"

    async def _is_foreign(self, request: OutboundRequest, record: Observation) -> bool:
        return await self.database.read(partial(self._owner_pair_id, record=record)) not in (
            None,
            request.pair,
        )

    def _owner_pair_id(self, tx: Transaction, record: Observation) -> int | None:
        """Return the ID of the pair that owns a record, even if the result of its create is uncommitted."""
        owner_id = refs.pair_id_for(tx, record.kind, record.side, record.ref)
        origin = self.context.cipher.parse_origin_id(record.origin)
        return owner_id if owner_id is not None or origin is None else pairs.still_open(tx, origin[0])

    async def _commit(self, capacity: int) -> Claimed:
        """Commit results and new claims in one transaction, which halves the number of commits."""
        async with self._commit_lock:
            results = self._results
            self._results = []
            self._has_awaited_result = False
            capacity = min(capacity, 1) if self._single_claims else capacity
            claim_filter = self._claim_filter(capacity)
            if not results and claim_filter is None:
                return EMPTY_CLAIM
            started_at = self.context.clock.now()
            active_tokens = self._slots.tokens()
            slots = self._slots.snapshot()
            for outcome in results:
                active_tokens.pop(outcome.request.pair, None)
            turns = self._slots.next_turns(started_at) if capacity else []
            work = partial(
                self._apply_and_claim,
                results=results,
                turns=turns,
                capacity=capacity,
                claim_filter=claim_filter,
                slots=slots,
                active_tokens=active_tokens,
            )
            self._taken = []
            try:
                started, obsolete, due_sides, claimed = await self.database.write(work)
            except StatementTimeout:
                self._results[:0] = results  # the next commit stores them
                raise
            except MedmostError:
                raise
            except Exception as error:
                await self._isolate(results, error)
                return Claimed([], more=True)
            self._slots.turns.update([*obsolete, *self._taken], claimed.turns)
            if claimed.lane is not None:
                self._rotation.record(claimed.lane, claimed.due_lanes)
                due_kinds = {lane.kind for lane in claimed.due_lanes}
                self._slots.set_command_kinds(len(due_kinds) if self._is_one_time_run else None)
            if started and self._feed_running:
                self.wakeup.notify(self.topic)  # the relay must publish them
            # A turn that produced no request leaves its slot free for the next one.
            has_next_turn = bool(
                obsolete or ((turns or claimed.turns) and self._taken and not claimed.requests)
            )
            self._single_claims = max(0, self._single_claims - 1) if self._taken else 0
            self._last_commit_seconds = max(0.0, self.context.clock.now() - started_at)
            acknowledged = (
                await self._feed.acknowledge_claimed()
                if self._feed is not None and claim_filter is not None
                else False
            )
            if results:
                self._on_results(results)
            if self.side.other in due_sides:  # this side has just claimed, so it needs no wake-up
                self.wakeup.notify(f"deliver.{self.side.other}")
            return claimed._replace(more=claimed.more or acknowledged or has_next_turn)

    async def _isolate(self, results: list[Outcome], error: Exception) -> None:
        """Recover from an unexpected exception in a commit, and hold only the delivery that causes it.

        The results are committed without a claim, and the selected deliveries are claimed again one by one.
        """

        async def apply(part: Sequence[Outcome]) -> None:
            due_sides = await self.database.write(lambda tx: apply_results(tx, self.context, part))
            self._on_results(list(part))
            self.wakeup.notify(*(f"deliver.{side}" for side in due_sides))

        async def hold(outcome: Outcome, cause: Exception) -> None:
            request = outcome.request
            await hold_delivery(
                self.context, self.database, self.side, request.pair, cause, token=request.token
            )

        if results:
            await failures.in_halves(results, apply, hold)
        elif len(self._taken) == 1:
            await hold_delivery(self.context, self.database, self.side, self._taken[0], error)
        elif self._taken:
            self._single_claims = len(self._taken)
        else:  # no delivery is involved
            raise error

    def _on_taken(self, pair_ids: list[int]) -> None:
        self._taken = pair_ids

    def _claim_filter(self, capacity: int) -> ClaimFilter | None:
        """Return the filter for the next claim, or None if no claim should be made."""
        if not capacity:
            return None
        return (
            self._feed.next_filter(capacity)
            if self._feed is not None and self._feed_running
            else ClaimFilter()
        )

    def _apply_and_claim(
        self,
        tx: Transaction,
        results: list[Outcome],
        capacity: int,
        *,
        turns: list[int],
        claim_filter: ClaimFilter | None,
        slots: SlotsSnapshot,
        active_tokens: dict[int, int],
    ) -> tuple[bool, set[int], set[Side], Claimed]:
        """Return the result of `start_turns`, the sides with new deliveries, and the claim."""
        started, obsolete = start_turns(tx, self.side.value, turns)
        due_sides = apply_results(tx, self.context, results) if results else set()
        if claim_filter is None:
            return started, obsolete, due_sides, EMPTY_CLAIM
        claimed = claim(
            tx,
            self.context,
            self.side,
            capacity,
            choose=claim_filter.choose,
            slots=slots,
            rotation=self._rotation,
            active_tokens=active_tokens,
            on_taken=self._on_taken,
        )
        return started, obsolete, due_sides, claimed

    async def drain(self) -> None:
        """Release unsent requests, wait for the requests in flight and commit their results.

        A request that takes longer than `DRAIN_SECONDS` is canceled. Its write stays unconfirmed.
        """
        self._draining = True
        self._dispatch()
        if self._in_flight:
            await asyncio.wait(self._in_flight, timeout=DRAIN_SECONDS)
        for task in self._in_flight:
            task.cancel()
        if self._in_flight:
            await asyncio.wait(self._in_flight)
        while self._results:
            await self._commit(0)
        self._draining = False

    async def run_until_idle(self, timeout_seconds: float | None = None) -> bool:
        """Process deliveries until none is due. This is used for one-time runs.

        Postponed deliveries get `timeout_seconds` seconds, counted from the first time that no other work is
        left. Each of them that is written restarts this timeout. Return True if none remains.
        """
        seconds = self.context.wait_timeout if timeout_seconds is None else timeout_seconds
        written: set[int] = set()
        written_count = -1
        deadline = 0.0
        self._is_one_time_run = True
        try:
            while True:
                if await self._run_once():
                    continue
                self._written = written
                if len(written) > written_count:
                    written_count = len(written)
                    deadline = self.context.clock.now() + seconds
                next_due_at = await self.database.read(deliveries.next_wake)
                if next_due_at is None or next_due_at > deadline:
                    return next_due_at is None
                await asyncio.sleep(max(0.01, min(next_due_at - self.context.clock.now(), 1.0)))
        finally:
            self._written = None
            self._is_one_time_run = False
            self._slots.set_command_kinds(None)


async def hold_delivery(
    context: Context, database: Database, side: Side, pair: int, error: Exception, *, token: int | None = None
) -> None:
    """Hold a delivery that has caused an unexpected exception, so that the others continue.

    It is a due delivery or, if `token` is given, the one that is in flight under that token.

    The pair is not loaded, because its content may be the cause of the exception. An unconfirmed write stays
    recorded, so a retry starts with a read-back (rule: look-before-repeat).
    """
    event = "a delivery cannot be processed, holding it as a dead letter"
    failures.report(error, event, RECORD_FAILED, system=side.value, pair=pair)
    await database.write(partial(_hold, context=context, side=side, pair=pair, token=token))


def _hold(tx: Transaction, context: Context, side: Side, pair: int, token: int | None) -> None:
    kind = deliveries.mark_failed(tx, pair, side.value, RECORD_FAILED, token)
    now = context.clock.now()
    if kind is not None:
        events.add_event(tx, now, "dead", system=side.value, kind=kind, code=RECORD_FAILED)
        entry = {"act": "answer", "side": side.value, "code": RECORD_FAILED, "pairs": {str(pair): "dead"}}
        journal.append(tx, context.writer, now, entry, [pair])
