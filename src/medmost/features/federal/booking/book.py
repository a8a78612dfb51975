"""Book and cancel visits in EMIAS while the citizen waits.

The response to the hub becomes the Gosuslugi record. Success is committed after EMIAS confirms the booking
and before the hub is notified. Every process treats a call without a stored outcome as failed, so the hub can
get a timely rejection even if the database is busy or this process dies. If EMIAS ends up in a different
state because it responded late or a request was lost, the merge reconciles it like any other difference.
"""

import asyncio
import time
from collections.abc import Callable, Mapping
from functools import partial
from types import MappingProxyType
from typing import Any, Final, Literal
from uuid import uuid4

import msgspec
import structlog

from medmost.domain import routes
from medmost.domain.appointments.bookable import OBSTACLE_CODES, Clash
from medmost.domain.errors import Refused
from medmost.domain.reasons import is_held
from medmost.domain.record import POLICY, Fields, Side
from medmost.domain.states import Presence, SendResult
from medmost.features.federal.booking.admission import Admission
from medmost.features.federal.booking.citizen_visits import VISIT, CitizenVisits
from medmost.features.federal.booking.connections import Turn
from medmost.features.federal.booking.directory import Directory
from medmost.features.federal.booking.own_visits import OwnVisits, clash_of
from medmost.mapping.drift.lost_values import mapped_paths
from medmost.queue.embedded import Wakeup
from medmost.store import settings
from medmost.store.channels import availability, bookings
from medmost.store.channels.bookings import BookingAction, CallOutcome
from medmost.store.controls import stages as kind_stages
from medmost.store.database import Database
from medmost.store.history import incidents, journal, streaks
from medmost.store.records import pairs, refs
from medmost.store.records.outbox.deliveries import Delivery
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction, lock_keys
from medmost.sync.inbound.ingest import delivery_topics
from medmost.sync.outbound.claim import claim
from medmost.sync.outbound.deliver import Deliverer
from medmost.sync.outbound.results import apply_results
from medmost.sync.outbound.send import OutboundRequest, Outcome
from medmost.sync.pairs.appointments.availability import to_timestamp
from medmost.sync.pairs.consents.authorization import visibility_of
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import identifying_fields
from medmost.sync.pairs.working_set import WorkingSet
from medmost.systems.soap.envelope import IncomingCall

log = structlog.get_logger()
LOST_AFTER_SECONDS: Final = 5.0
"""Seconds after a call's deadline before its process is presumed dead if there is still no outcome."""
COMMIT_TIME_FRACTION: Final = 1 / 16
"""The fraction of the remaining response time that is reserved for storing the outcome."""
MAX_CLINIC_TIME_FRACTION: Final = 3 / 4
"""The most time that a clinic is expected to need, so that a booking with a free connection is still sent."""
OUTCOME_POLL_SECONDS: Final = 0.1
"""Seconds between polls for the outcome of a call that another process is handling."""
NOT_CONFIRMED: Final = "Запись не подтверждена"
BY_PATIENT: Final = "Отменена пациентом"
SLOT_FIELDS: Final = ("schedule_id", "starts_at")
SOURCE_KINDS: Final = (POLICY, "organization", "schedule", "slot")
"""The kinds from which a visit is built. Their records must all be read with the current mappings."""
ReplyCode = Literal[
    "done",
    "slot_taken",
    "time_passed",
    "refused",
    "not_cancelled",
    "later",
    "busy",
    "not_found",
    "same_position",
    "overlap",
]


class BookingReply(msgspec.Struct, frozen=True):
    """The result to report to the hub, and the booking ID that the hub uses."""

    code: ReplyCode
    booking: str = ""
    other_visits: tuple[str, ...] = ()  # the clinic's IDs of the stored visits that may have caused a clash


class _Call(msgspec.Struct, frozen=True, kw_only=True):
    """A booking or cancellation in progress.

    Attributes:
        is_owner: Whether this request started the call, so that this process executes it.
        request: The request that this process must send to EMIAS.
    """

    id: int
    pair: int
    action: BookingAction
    ref: str
    is_owner: bool = False
    request: OutboundRequest | None = None


_Start = Callable[[Transaction, Turn], _Call | BookingReply]


class BookingHandler:
    """The handler for the hub's booking and cancellation requests.

    The caller must set `IncomingCall.gone` when the deadline passes, as if the hub had disconnected.

    Args:
        deliverer: The deliverer for EMIAS.
        connections: The number of concurrent requests that this process may send to EMIAS.
        basis: The legal basis for transferring a visit that the patient requested, for the journal.
    """

    def __init__(
        self,
        context: Context,
        database: Database,
        directory: Directory,
        deliverer: Deliverer,
        wakeup: Wakeup,
        *,
        connections: int = 32,
        basis: str = "",
    ) -> None:
        self._context = context
        self._database = database
        self._directory = directory
        self._deliverer = deliverer
        self._wakeup = wakeup
        self._basis = basis
        self.admission = Admission(connections)
        self._connections = self.admission.connections
        self._visits = CitizenVisits(context)
        self._own_visits = OwnVisits(context, database, directory, deliverer.system)
        self._tasks: set[asyncio.Task[None]] = set()
        self._outcomes: dict[int, asyncio.Future[CallOutcome | None]] = {}  # None if storing failed

    # ------------------------------------------------------------ public interface
    async def book(self, policy: int, schedule: Fields, at: int, hub: IncomingCall) -> BookingReply:
        """Book a slot for a policy holder (`policy` is the pair ID). The operation is idempotent."""
        clinic = str(schedule["organization_oid"])
        name = str(schedule["schedule_id"])
        reread = dict[str, Fields | None]()

        def start(tx: Transaction, turn: Turn) -> _Call | BookingReply:
            return self._start_booking(tx, hub, policy, name, at, may_send=turn.is_granted, reread=reread)

        reply = await self._handle(hub, clinic, start)
        if reply.other_visits:  # the patient may have canceled or moved it by phone since the last poll
            reread |= await self._own_visits.reread(reply.other_visits, hub.until)
            reply = await self._handle(hub, clinic, start) if reread else reply
        is_outage = reply.code == "busy" and not self._connections.is_responding(clinic)
        return BookingReply("later") if is_outage else reply

    async def cancel(self, booking: str, hub: IncomingCall, reason: str = BY_PATIENT) -> BookingReply:
        """Cancel a visit by its booking ID. `reason` is written to EMIAS."""
        return await self._handle(hub, None, lambda tx, _: self._start_cancellation(tx, hub, booking, reason))

    async def sweep(self, *, only_process: bool = False) -> int:
        """Mark calls as lost if their process died before responding to the hub, and return their number.

        Set `only_process` at startup if no other worker is running. Unfinished calls are then treated as
        lost.
        """

        def expire(tx: Transaction) -> int:
            overdue = bookings.overdue(tx, float("inf") if only_process else self._context.clock.now())
            for call in overdue:
                if bookings.end(
                    tx, call.id, CallOutcome.LOST, self._context.clock.now(), self._context.writer
                ):
                    self._roll_back(tx, call.pair, call.act)
            return len(overdue)

        count = await self._database.write(expire)
        if count:
            self._wakeup.notify(*delivery_topics(Side))
        return count

    async def close(self) -> None:
        """Wait for the calls in progress to finish."""
        while self._tasks:
            await asyncio.wait(self._tasks)

    # ------------------------------------------------------------ starting a call
    def _last_start(self, hub: IncomingCall, turn: Turn, waited_seconds: float) -> float:
        """Return the time after which a call can no longer be completed before its deadline.

        The wait for a connection and the clinic's response take a part of the time. If a call waits half of
        the rest for a busy database, storing its outcome would take as long again.
        """
        seconds = hub.until - hub.since - waited_seconds
        clinic_seconds = min(
            MAX_CLINIC_TIME_FRACTION * seconds, self._connections.expected_seconds(turn.clinic)
        )
        return hub.since + waited_seconds + (seconds - clinic_seconds) / 2

    def _is_suspended(self, tx: Transaction) -> bool:
        """Return whether writes to EMIAS are suspended, so that the call can fail immediately."""
        paused = settings.defer_paused_systems(tx)
        stages = kind_stages.stages(tx)
        writable = stages.read_again.isdisjoint(SOURCE_KINDS) and stages.open_kinds([VISIT])
        return not writable or Side.EMIAS.value in paused()

    def _may_answer(self, tx: Transaction, visit: PairRow) -> bool:
        return visibility_of(WorkingSet(tx, self._context), visit, requested=True).may_answer_requests

    def _start_booking(
        self,
        tx: Transaction,
        hub: IncomingCall,
        policy: int,
        schedule: str,
        at: int,
        *,
        may_send: bool = True,
        reread: Mapping[str, Fields | None] = MappingProxyType({}),
    ) -> _Call | BookingReply:
        """Start a booking. Unless `may_send` is set, only find an existing one or a reason to reject it."""
        policy_row = self._context.load_pairs(tx, [policy]).get(policy)
        schedule_fields = self._directory.schedule(tx, schedule)
        person = identifying_fields(policy_row.pair) if policy_row is not None else None
        if schedule_fields is None or policy_row is None or person is None:
            return BookingReply("not_found")
        if not self._directory.may_serve(tx, policy_row):
            return BookingReply("later")
        slot = availability.slot_at(tx, schedule, at)
        fields = self._visits.visit(tx, person, schedule_fields, at, slot)
        existing = self._find_existing(tx, fields)
        if existing is not None:
            return existing
        if rejection := self._rejection(tx, person, schedule_fields, at):
            return BookingReply(rejection)
        if slot is None:
            return BookingReply("slot_taken")
        stored = self._own_visits.stored(tx, policy_row, fields, reread)
        if stored.clash is not None:
            return BookingReply(stored.clash.value, other_visits=stored.settled)
        if not may_send:
            return BookingReply("busy")
        ref = str(uuid4())
        self._visits.show(tx, ref, fields)
        pair = refs.pair_id_for(tx, VISIT, Side.GOSUSLUGI.value, ref)
        if pair is None:
            return BookingReply("later")
        call = self._start_call(tx, hub, pair, "book", ref)
        if call.request is not None:
            call.request.before_create = partial(self._own_visits.check_clinic, fields, stored)
        return call

    def _rejection(self, tx: Transaction, person: Fields, schedule: Fields, at: int) -> ReplyCode | None:
        """Return why a schedule does not offer this time to a patient, or None if it does."""
        if not self._directory.may_book(tx, person, schedule):
            return "not_found"
        if at <= self._context.clock.now():
            return "time_passed"
        return "not_found" if self._directory.obstacle(tx, schedule, at) else None

    def _start_cancellation(
        self, tx: Transaction, hub: IncomingCall, booking: str, reason: str
    ) -> _Call | BookingReply:
        pair = refs.pair_id_for(tx, VISIT, Side.GOSUSLUGI.value, booking)
        row = self._context.load_pairs(tx, [pair]).get(pair) if pair is not None else None
        if row is None or row.pair.gosuslugi.current is None:
            return BookingReply("not_found")
        if not self._may_answer(tx, row):
            return BookingReply("later")
        if (call := bookings.call_in_progress(tx, row.pair.id)) is not None:
            if call.act != "cancel":
                return BookingReply("later")
            bookings.join(tx, call.id)
            return _Call(id=call.id, pair=call.pair, action=call.act, ref=booking)
        if row.pair.gosuslugi.current["status"] != "booked":
            return BookingReply(
                "done" if _has_confirmed_status(row, "cancelled") else "not_cancelled", booking
            )
        self._visits.change(tx, row, status="cancelled", cancel_reason=reason)
        return self._start_call(tx, hub, row.pair.id, "cancel", booking)

    def _start_call(
        self, tx: Transaction, hub: IncomingCall, pair: int, action: BookingAction, ref: str
    ) -> _Call:
        """Record the call and claim its delivery, so that the request is committed before it is sent."""
        now = self._context.clock.now()
        monotonic_now = time.monotonic()
        received_at = now - (monotonic_now - hub.since)
        deadline = now + (hub.until - monotonic_now)
        id_ = bookings.start_call(tx, pair, action, received_at, deadline + LOST_AFTER_SECONDS)
        entry = (
            {"act": f"booking.{action}", "basis": self._basis}
            if self._basis
            else {"act": f"booking.{action}"}
        )
        journal.append(tx, self._context.writer, now, entry, [pair])

        def choose_this_pair(
            _: Transaction, kinds: Any, __: Any, take: Callable[[list[int]], list[Delivery]]
        ) -> Any:
            return take([pair]) if VISIT in kinds else []

        requests = claim(tx, self._context, Side.EMIAS, 1, choose=choose_this_pair).requests
        request = requests[0] if requests else None
        return _Call(id=id_, pair=pair, action=action, ref=ref, is_owner=True, request=request)

    def _find_existing(self, tx: Transaction, fields: Fields) -> _Call | BookingReply | None:
        """Find the patient's booking for this slot.

        The hub retries after a lost response, and a citizen can book the slot to which a visit was moved.
        """
        key = self._context.key_index(self._context.kind(VISIT), fields)
        if key is None:
            return BookingReply("not_found")
        lock_keys(tx, [key])  # another process may be storing this visit, which has no row to lock yet
        for row in pairs.by_ids(
            tx, self._context.cipher, pairs.ids_by_keys(tx, VISIT, [key]).get(key, ())
        ).values():
            visit = row.pair.gosuslugi
            if (
                visit.presence != Presence.HERE
                or visit.ref is None
                or (visit.current or {}).get("status") != "booked"
            ):
                continue
            if (call := bookings.call_in_progress(tx, row.pair.id)) is not None:
                if call.act != "book":
                    return BookingReply("later")
                bookings.join(tx, call.id)
                return _Call(id=call.id, pair=call.pair, action=call.act, ref=visit.ref)
            is_booked = _has_confirmed_status(row, "booked") and self._may_answer(tx, row)
            is_confirmed = is_booked and self._visits.confirm_again(tx, row)
            return BookingReply("done" if is_confirmed else "later", visit.ref)
        return None

    # ------------------------------------------------------------ completing a call
    async def _handle(self, hub: IncomingCall, clinic: str | None, start: _Start) -> BookingReply:
        """Start or join a call and wait for its outcome, regardless of which process executes it."""
        if self._context.in_maintenance(Side.EMIAS):
            return BookingReply("later")
        call, turn = await self._start_in_turn(hub, clinic, start)
        if isinstance(call, BookingReply):
            return call
        if call.is_owner:
            self._outcomes[call.id] = asyncio.get_running_loop().create_future()
            task = asyncio.create_task(self._execute(call, turn, hub.until))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
        outcome = await self._wait_for_outcome(call, hub.gone)
        if hub.gone.is_set() or outcome is None:
            await self._abandon(call, CallOutcome.LATE if hub.past(1) else CallOutcome.HUNG_UP)
            return BookingReply("later")
        if outcome is CallOutcome.DONE:
            return BookingReply("done", call.ref)
        if outcome is CallOutcome.TAKEN:
            return BookingReply("slot_taken")
        if outcome.value in Clash:
            return BookingReply(Clash(outcome.value).value)
        if outcome is CallOutcome.REFUSED:
            return BookingReply("refused" if call.action == "book" else "not_cancelled")
        return BookingReply("later")

    async def _start_in_turn(
        self, hub: IncomingCall, clinic: str | None, start: _Start
    ) -> tuple[_Call | BookingReply, Turn]:
        """Wait for a connection, and then for the database. Only a call with a request retains the former."""
        queued_at = time.monotonic()
        turn = await self._connections.take(clinic, (1 - COMMIT_TIME_FRACTION) * (hub.until - queued_at))
        last_start = self._last_start(hub, turn, time.monotonic() - queued_at)

        def start_in_time(tx: Transaction) -> _Call | BookingReply:
            if hub.gone.is_set():
                return BookingReply("later")
            if time.monotonic() >= last_start:
                log.warning("booking request rejected because the database is too busy")
                return BookingReply("later")
            return BookingReply("later") if self._is_suspended(tx) else start(tx, turn)

        call = None
        try:
            call = await self.admission.start_call(
                hub,
                lambda: self._database.write(start_in_time),
                lambda result: result not in (BookingReply("later"), BookingReply("busy")),
            )
            return call, turn
        finally:
            if not isinstance(call, _Call) or call.request is None:
                self._connections.release(turn)

    async def _wait_for_outcome(self, call: _Call, gone: asyncio.Event) -> CallOutcome | None:
        """Wait for a call's outcome. Return None if the hub disconnects first."""
        future = self._outcomes.get(call.id)
        disconnected = asyncio.create_task(gone.wait())
        try:
            if future is not None:
                pending: set[asyncio.Future[Any]] = {future, disconnected}
                await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
                return future.result() if future.done() else None
            while not disconnected.done():  # another process is executing the call
                outcome = await self._database.read(lambda tx: bookings.outcome_of(tx, call.id))
                if outcome is not None:
                    return outcome
                await asyncio.wait({disconnected}, timeout=OUTCOME_POLL_SECONDS)
            return None
        finally:
            disconnected.cancel()

    async def _abandon(self, call: _Call, outcome: CallOutcome) -> None:
        """Stop waiting for a call, and roll it back if it succeeded but no caller received the result.

        A hub that has disconnected reports a failure to the citizen.
        """

        def remove_caller(tx: Transaction) -> None:
            if not bookings.leave(tx, call.id) and bookings.outcome_of(tx, call.id) is CallOutcome.DONE:
                bookings.change(tx, call.id, outcome, self._context.writer)
                self._roll_back(tx, call.pair, call.action)

        await self._database.write(remove_caller)
        self._wakeup.notify(*delivery_topics(Side))

    async def _execute(self, call: _Call, turn: Turn, until: float) -> None:
        """Send a call's request to EMIAS and store an outcome before the deadline, whatever EMIAS does.

        A response is accepted as long as there is enough time left to store it. After that, a request that
        has not been sent is dropped, and a request in flight releases its send slot.
        """
        reserve_seconds = COMMIT_TIME_FRACTION * max(0.0, until - time.monotonic())
        send_task = None
        result = None
        outcome = None
        try:
            if call.request is not None:
                calls = self._deliverer.send_now(call.request, until - reserve_seconds)
                send_task = asyncio.create_task(self._connections.send(turn, calls, _has_responded))
                await asyncio.wait({send_task}, timeout=max(0.0, until - reserve_seconds - time.monotonic()))
                result = send_task.result() if send_task.done() else None
            outcome, due_sides = await self._database.write(
                lambda tx: self._store_outcome(tx, call, result, until - reserve_seconds / 2)
            )
        finally:
            self._outcomes.pop(call.id).set_result(outcome)
        self._wakeup.notify(*delivery_topics(due_sides))
        if send_task is not None and result is None:  # apply the late response for the merge to reconcile
            late_result = await send_task
            await self._database.write(lambda tx: apply_results(tx, self._context, [late_result]))
            self._wakeup.notify(*delivery_topics(Side))

    def _store_outcome(
        self, tx: Transaction, call: _Call, result: Outcome | None, until: float
    ) -> tuple[CallOutcome, set[Side]]:
        """Store the outcome before it is reported to the hub. After `until`, a call cannot succeed.

        Also return the sides that may have due deliveries. A confirmed call usually leaves none.
        """
        due_sides = set() if result is None else apply_results(tx, self._context, [result])
        row = self._context.load_pairs(tx, [call.pair]).get(call.pair)
        if row is None:  # the patient was erased during the call, which does not undo it in EMIAS
            is_confirmed = result is not None and result.result is SendResult.OK
        else:
            is_confirmed = _has_confirmed_status(row, "booked" if call.action == "book" else "cancelled")
        if not is_confirmed:
            outcome = _failure_outcome(result)
        elif time.monotonic() >= until:
            outcome = CallOutcome.LATE
        else:
            outcome = CallOutcome.DONE if bookings.callers(tx, call.id) else CallOutcome.HUNG_UP
        if not bookings.end(tx, call.id, outcome, self._context.clock.now(), self._context.writer):
            return bookings.outcome_of(tx, call.id) or outcome, set(Side)
        if outcome is not CallOutcome.DONE:
            self._roll_back(tx, call.pair, call.action)
            due_sides = set(Side)
        is_too_late = self._is_finished(row) if call.action == "cancel" else self._is_slot_removed(result)
        if call.request is not None and not is_too_late:
            self._count_call(tx, outcome, result, row)
        return outcome, due_sides

    def _is_finished(self, row: PairRow | None) -> bool:
        """Return whether it is too late to cancel a visit, so that EMIAS is right to reject the request."""
        visit = None if row is None else row.pair.emias.current
        if visit is None or visit["status"] in ("arrived", "fulfilled", "noshow"):
            return True
        return to_timestamp(str(visit["starts_at"])) <= self._context.clock.now()

    def _is_slot_removed(self, result: Outcome | None) -> bool:
        """Return whether EMIAS does not know a booking's schedule or time, rather than another reference."""
        error = None if result is None else result.error
        if not isinstance(error, Refused) or error.means != "unknown_parent":
            return False
        rules = (rule for rule in self._context.mappings[VISIT].rule.fields if rule.name in SLOT_FIELDS)
        return any(error.field in mapped_paths(rule, Side.EMIAS) for rule in rules)

    def _count_call(
        self, tx: Transaction, outcome: CallOutcome, result: Outcome | None, row: PairRow | None
    ) -> None:
        """Count a success, or a call that EMIAS has failed or rejected. An outage has its own alert."""
        now = self._context.clock.now()
        has_failed = outcome in (CallOutcome.LATE, CallOutcome.REFUSED) and not _was_overtaken(result)
        if outcome is CallOutcome.DONE:
            streaks.add_result(tx, routes.BOOKINGS, now, None)
        elif has_failed and Side.EMIAS not in incidents.unavailable_systems(tx):
            code = result.error.code if result is not None and result.error is not None else "MM-SYS-LOST"
            if result is not None and isinstance(result.error, Refused):
                log.warning(
                    "the clinic's system rejected a booking request",
                    code=result.error.said,
                    field=result.error.field,
                )
            if outcome is CallOutcome.LATE:
                streaks.add_result(tx, routes.BOOKINGS, now, code)
            elif row is not None and row.patient_index is not None:
                policy = min(pairs.ids_of_patient(tx, row.patient_index, (POLICY,)), default=row.pair.id)
                streaks.add_rejection(tx, routes.BOOKINGS, now, code, policy)

    # ------------------------------------------------------------ the Gosuslugi record
    def _roll_back(self, tx: Transaction, pair: int, action: BookingAction) -> None:
        """Revert the Gosuslugi record after a failed call to match what the citizen was told."""
        row = self._context.load_pairs(tx, [pair]).get(pair)
        status = None if row is None else (row.pair.gosuslugi.current or {}).get("status")
        if row is not None and action == "book" and status == "booked":
            self._visits.change(tx, row, status="rejected", cancel_reason=NOT_CONFIRMED)
        elif row is not None and action == "cancel" and status == "cancelled":
            self._visits.change(tx, row, status="booked", cancel_reason=None)


def _has_confirmed_status(row: PairRow, status: str) -> bool:
    """Return whether the visit has this status in EMIAS and no pending write can still change it."""
    state = row.pair.emias
    if is_held(row.pair) or row.pair.closed or state.sent is not None:
        return False
    return state.presence == Presence.HERE and (state.current or {}).get("status") == status


def _has_responded(result: Outcome) -> bool:
    return result.result not in (SendResult.WAIT, SendResult.LATE)


def _was_overtaken(result: Outcome | None) -> bool:
    """Return whether a call failed because the clinic had already entered or changed the visit."""
    if result is None:
        return False
    if isinstance(result.error, Refused):
        return result.error.means == "duplicate"
    return result.result in (SendResult.SEEN, SendResult.DUPLICATE_KEY)


def _failure_outcome(result: Outcome | None) -> CallOutcome:
    """Return the outcome of a failed call, which is used in statistics and in the citizen's message."""
    if result is None or not isinstance(result.error, Refused):
        return CallOutcome.LATE
    if clash := clash_of(result.error):
        return CallOutcome(clash.value)
    is_unavailable = result.error.means == "slot_taken" or result.error.said in OBSTACLE_CODES
    return CallOutcome.TAKEN if is_unavailable else CallOutcome.REFUSED
