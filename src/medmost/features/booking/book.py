"""Books and cancels at EMIAS while the citizen waits.

What the hub is told becomes the record that Gosuslugi shows: "booked" is written before a "yes" is said, and
only after EMIAS has booked. A call without an outcome means "no", whoever finds it: so the hub can be told no
in time though the state is busy or this process dies. What EMIAS does against it (it answered too late, or a
request was lost) is a difference like any other, and the merge puts it right.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from typing import Any, Final, Literal
from uuid import uuid4

import msgspec
import structlog

from medmost.domain.errors import Refused
from medmost.domain.record import Fields, Side
from medmost.domain.states import Presence
from medmost.features.booking.citizen_visits import VISIT, CitizenVisits
from medmost.features.booking.directory import Directory
from medmost.queue.embedded import Doorbell
from medmost.store import settings
from medmost.store.channels import availability, bookings
from medmost.store.channels.bookings import Act, CallOutcome
from medmost.store.controls import stages as kind_stages
from medmost.store.database import Database
from medmost.store.history import journal
from medmost.store.records import pairs, refs
from medmost.store.records.deliveries import Delivery
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.inbound.ingest import delivery_topics
from medmost.sync.outbound.claim import claim
from medmost.sync.outbound.deliver import Deliverer
from medmost.sync.outbound.results import apply_results
from medmost.sync.outbound.send import Outcome, Request
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import identifying_fields
from medmost.systems.soap.envelope import IncomingCall

log = structlog.get_logger()
G, E = Side.GOSUSLUGI, Side.EMIAS
LOST_AFTER: Final = 5.0
"""Seconds after its time by which a call must have its outcome: its process is gone."""
WRITING: Final = 1 / 16
"""The share of the time for an answer in which its outcome is written down."""
LOOK_AGAIN: Final = 0.1
"""Seconds between two looks at a call that another process answers."""
NOT_CONFIRMED: Final = "Запись не подтверждена"
BY_PATIENT: Final = "Отменена пациентом"
Answer = Literal["done", "slot_taken", "refused", "not_cancelled", "later", "not_found"]


class Reply(msgspec.Struct, frozen=True):
    """What the hub is to be told of a booking, and the number by which it knows it."""

    answer: Answer
    booking: str = ""


class _Call(msgspec.Struct, frozen=True, kw_only=True):
    """A booking or cancellation that is under way.

    `request`: what this process has to send to EMIAS for it. `fresh`: the call has just begun, and this
    process carries it out.
    """

    id: int
    pair: int
    act: Act
    ref: str
    fresh: bool = False
    request: Request | None = None


class Bookings:
    """Answers the calls of the hub that book or cancel.

    `deliverer`: of EMIAS. `basis`: on what legal basis a visit crosses that its patient asks for, for the
    journal. Whoever makes a call sets its `gone` when its time is over, as if the hub had hung up then.
    """

    def __init__(
        self,
        context: Context,
        database: Database,
        directory: Directory,
        deliverer: Deliverer,
        bell: Doorbell,
        basis: str = "",
    ) -> None:
        self._context, self._database, self._directory = context, database, directory
        self._deliverer, self._bell = deliverer, bell
        self._basis, self._told = basis, CitizenVisits(context)
        self._tasks: set[asyncio.Task[None]] = set()
        self._outcomes: dict[int, asyncio.Future[CallOutcome | None]] = {}  # None: it could not be written

    # ------------------------------------------------------------ what the hub asks for
    async def book(self, policy: int, schedule: str, at: int, hub: IncomingCall) -> Reply:
        """Books a time for the holder of a policy (its pair). The same call again gets the same answer."""
        return await self._answer(hub, lambda tx: self._begin_booking(tx, hub, policy, schedule, at))

    async def cancel(self, booking: str, hub: IncomingCall) -> Reply:
        """Cancels a visit by the number that its booking got."""
        return await self._answer(hub, lambda tx: self._begin_cancelling(tx, hub, booking))

    async def sweep(self, *, alone: bool = False) -> int:
        """Says no to calls whose process has died; the hub has heard nothing of them.

        Returns how many there were. `alone`: no other process answers calls, and this one is just starting,
        so that none is under way.
        """

        def end(tx: Transaction) -> int:
            found = bookings.overdue(tx, float("inf") if alone else self._context.clock.now())
            for one in found:
                if bookings.end(tx, one.id, CallOutcome.LOST, self._context.clock.now()):
                    self._take_back(tx, one.pair, one.act)
            return len(found)

        number = await self._database.write(end)
        if number:
            self._bell.ring(*delivery_topics(Side))
        return number

    async def close(self) -> None:
        """Waits for the calls under way."""
        while self._tasks:
            await asyncio.wait(self._tasks)

    # ------------------------------------------------------------ the beginning
    def _comes_too_late(self, hub: IncomingCall) -> bool:
        """Tells whether a call cannot be answered in time any more.

        What has waited half of its time for its turn at a busy state would wait as long to be ended there.
        """
        if hub.past(1 / 2) and not hub.gone.is_set():
            log.warning("a booking is refused: the state is too busy")
        return hub.gone.is_set() or hub.past(1 / 2)

    def _rests(self, tx: Transaction) -> bool:
        """Tells whether nothing may be sent to EMIAS now: then nobody need wait for it."""
        stages = kind_stages.stages(tx)
        # a visit is put together from several records, and all have to be read by the present mappings
        open_now = not stages.read_again and stages.open_kinds([VISIT])
        return not open_now or E.value in settings.paused_systems(tx)

    def _begin_booking(
        self, tx: Transaction, hub: IncomingCall, policy: int, schedule: str, at: int
    ) -> _Call | Reply:
        if self._comes_too_late(hub) or self._rests(tx):
            return Reply("later")
        holder = self._context.stored(tx, [policy]).get(policy)
        shown = self._directory.schedule(tx, schedule)
        person = identifying_fields(holder.pair) if holder is not None else None
        if shown is None or person is None:
            return Reply("not_found")
        fields = self._told.visit(tx, person, shown, at)
        known = self._known(tx, fields)
        if known is not None:
            return known
        if availability.slot_at(tx, schedule, at) is None or at <= self._context.clock.now():
            return Reply("slot_taken")
        ref = str(uuid4())
        self._told.show(tx, ref, fields)
        pair = refs.pair_id_for(tx, VISIT, G.value, ref)
        return Reply("later") if pair is None else self._begin(tx, hub, pair, "book", ref)

    def _begin_cancelling(self, tx: Transaction, hub: IncomingCall, booking: str) -> _Call | Reply:
        if self._comes_too_late(hub) or self._rests(tx):
            return Reply("later")
        pair = refs.pair_id_for(tx, VISIT, G.value, booking)
        row = self._context.stored(tx, [pair]).get(pair) if pair is not None else None
        if row is None or row.pair.gosuslugi.now is None:
            return Reply("not_found")
        if (call := bookings.under_way(tx, row.pair.id)) is not None:
            if call.act != "cancel":
                return Reply("later")
            bookings.join(tx, call.id)
            return _Call(id=call.id, pair=call.pair, act=call.act, ref=booking)
        if row.pair.gosuslugi.now["status"] != "booked":
            return Reply("done" if _stands(row, "cancelled") else "not_cancelled", booking)
        self._told.change(tx, row, status="cancelled", cancel_reason=BY_PATIENT)
        return self._begin(tx, hub, row.pair.id, "cancel", booking)

    def _begin(self, tx: Transaction, hub: IncomingCall, pair: int, act: Act, ref: str) -> _Call:
        """Notes the call and claims its delivery for itself: what leaves is on record before it leaves."""
        now, steady = self._context.clock.now(), time.monotonic()
        came, until = now - (steady - hub.since), now + (hub.until - steady)
        id_ = bookings.begin(tx, pair, act, came, until + LOST_AFTER)
        entry = {"act": f"booking.{act}", "basis": self._basis} if self._basis else {"act": f"booking.{act}"}
        journal.append(tx, self._context.writer, now, entry, [pair])

        def only_this(
            _: Transaction, kinds: Any, __: Any, take: Callable[[list[int]], list[Delivery]]
        ) -> Any:
            return take([pair]) if VISIT in kinds else []

        requests = claim(tx, self._context, E, 1, choose=only_this).requests
        request = requests[0] if requests else None
        return _Call(id=id_, pair=pair, act=act, ref=ref, fresh=True, request=request)

    def _known(self, tx: Transaction, fields: Fields) -> _Call | Reply | None:
        """Finds the live booking of this patient for this hour: the hub repeats what it got no answer to."""
        key = self._context.key_index(self._context.kind(VISIT), fields)
        if key is None:
            return Reply("not_found")
        for row in pairs.by_ids(
            tx, self._context.cipher, pairs.ids_by_keys(tx, VISIT, [key]).get(key, ())
        ).values():
            visit = row.pair.gosuslugi
            if (
                visit.presence != Presence.HERE
                or visit.ref is None
                or (visit.now or {}).get("status") != "booked"
            ):
                continue
            if (call := bookings.under_way(tx, row.pair.id)) is not None:
                if call.act != "book":
                    return Reply("later")
                bookings.join(tx, call.id)
                return _Call(id=call.id, pair=call.pair, act=call.act, ref=visit.ref)
            return Reply("done" if _stands(row, "booked") else "later", visit.ref)
        return None

    # ------------------------------------------------------------ the answer
    async def _answer(self, hub: IncomingCall, begin: Callable[[Transaction], _Call | Reply]) -> Reply:
        """Begins a call and waits for its outcome, whoever carries it out."""
        if self._context.in_maintenance(E):
            return Reply("later")
        begun = await self._database.write(begin)
        if isinstance(begun, Reply):
            return begun
        if begun.fresh:
            self._outcomes[begun.id] = asyncio.get_running_loop().create_future()
            task = asyncio.create_task(self._carry_out(begun, hub.until))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
        outcome = await self._outcome(begun, hub.gone)
        if hub.gone.is_set() or outcome is None:
            await self._leave(begun, CallOutcome.LATE if hub.past(1) else CallOutcome.HUNG_UP)
            return Reply("later")
        if outcome is CallOutcome.DONE:
            return Reply("done", begun.ref)
        if outcome is CallOutcome.TAKEN:
            return Reply("slot_taken")
        if outcome is CallOutcome.REFUSED:
            return Reply("refused" if begun.act == "book" else "not_cancelled")
        return Reply("later")

    async def _outcome(self, call: _Call, gone: asyncio.Event) -> CallOutcome | None:
        """Returns the outcome as soon as there is one; None where the hub is gone before."""
        coming, leaving = self._outcomes.get(call.id), asyncio.create_task(gone.wait())
        try:
            if coming is not None:
                both: set[asyncio.Future[Any]] = {coming, leaving}
                await asyncio.wait(both, return_when=asyncio.FIRST_COMPLETED)
                return coming.result() if coming.done() else None
            while not leaving.done():  # another process carries it out
                outcome = await self._database.read(lambda tx: bookings.outcome_of(tx, call.id))
                if outcome is not None:
                    return outcome
                await asyncio.wait({leaving}, timeout=LOOK_AGAIN)
            return None
        finally:
            leaving.cancel()

    async def _leave(self, call: _Call, why: CallOutcome) -> None:
        """Takes a booking back of which nobody has heard: a hub that is gone says no to its citizen."""

        def leave(tx: Transaction) -> None:
            if not bookings.leave(tx, call.id) and bookings.outcome_of(tx, call.id) is CallOutcome.DONE:
                bookings.change(tx, call.id, why)
                self._take_back(tx, call.pair, call.act)

        await self._database.write(leave)
        self._bell.ring(*delivery_topics(Side))

    async def _carry_out(self, call: _Call, until: float) -> None:
        """Sends the request of a call, and gives the call its outcome in time, whatever EMIAS does.

        EMIAS' answer counts until there is just time enough to write it down. What has not left by then does
        not leave any more, and what is on the wire gives up its place there.
        """
        spare = WRITING * max(0.0, until - time.monotonic())
        sending, sent, outcome = None, None, None
        try:
            if call.request is not None:
                sending = asyncio.create_task(self._deliverer.send_now(call.request, until - spare))
                await asyncio.wait({sending}, timeout=max(0.0, until - spare - time.monotonic()))
                sent = sending.result() if sending.done() else None
            outcome = await self._database.write(lambda tx: self._end(tx, call, sent, until - spare / 2))
        finally:
            self._outcomes.pop(call.id).set_result(outcome)
        self._bell.ring(*delivery_topics(Side))
        if sending is not None and sent is None:  # its answer still settles, and the merge goes on from there
            late = await sending
            await self._database.write(lambda tx: apply_results(tx, self._context, [late]))
            self._bell.ring(*delivery_topics(Side))

    def _end(self, tx: Transaction, call: _Call, sent: Outcome | None, until: float) -> CallOutcome:
        """Writes down what the hub will be told, before it is told. After `until` that is no in any case."""
        if sent is not None:
            apply_results(tx, self._context, [sent])
        row = self._context.stored(tx, [call.pair]).get(call.pair)
        if row is None or not _stands(row, "booked" if call.act == "book" else "cancelled"):
            outcome = _why_not(sent)
        elif time.monotonic() >= until:
            outcome = CallOutcome.LATE
        else:
            outcome = CallOutcome.DONE if bookings.callers(tx, call.id) else CallOutcome.HUNG_UP
        if not bookings.end(tx, call.id, outcome, self._context.clock.now()):
            return bookings.outcome_of(tx, call.id) or outcome
        if outcome is not CallOutcome.DONE:
            self._take_back(tx, call.pair, call.act)
        return outcome

    # ------------------------------------------------------------ what Gosuslugi shows
    def _take_back(self, tx: Transaction, pair: int, act: Act) -> None:
        """Shows at Gosuslugi's side what the citizen knows after a "no": nothing booked, or cancelled."""
        row = self._context.stored(tx, [pair]).get(pair)
        status = None if row is None else (row.pair.gosuslugi.now or {}).get("status")
        if row is not None and act == "book" and status == "booked":
            self._told.change(tx, row, status="rejected", cancel_reason=NOT_CONFIRMED)
        elif row is not None and act == "cancel" and status == "cancelled":
            self._told.change(tx, row, status="booked", cancel_reason=None)


def _stands(row: PairRow, status: str) -> bool:
    """Tells whether EMIAS shows this status, and nothing that was sent there may still change it."""
    state = row.pair.emias
    if row.pair.hold is not None or row.pair.closed or state.sent is not None:
        return False
    return state.presence == Presence.HERE and (state.now or {}).get("status") == status


def _why_not(sent: Outcome | None) -> CallOutcome:
    """Says why a call came to nothing, for the operator and in words for the citizen."""
    if sent is None or not isinstance(sent.error, Refused):
        return CallOutcome.LATE
    return CallOutcome.TAKEN if sent.error.means == "slot_taken" else CallOutcome.REFUSED
