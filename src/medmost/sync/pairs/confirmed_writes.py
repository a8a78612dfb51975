"""Count the writes that a transaction confirms, for the monthly report.

A write counts once, when it stops being unconfirmed. The evidence can be its response, a read-back, a poll
or a webhook.
"""

from bisect import bisect_left
from collections import Counter
from dataclasses import dataclass
from typing import Final

from medmost.domain.horizon import DAY_SECONDS
from medmost.domain.kinds import Kind
from medmost.domain.pair import Pair
from medmost.domain.record import Sent, Side, SideState
from medmost.domain.routes import RouteName
from medmost.domain.states import Presence
from medmost.domain.summaries import CANCELLED, STATUS
from medmost.store.history.monthly_counts import Figure, Key
from medmost.store.history.throughput import LATENCY_BOUNDS
from medmost.sync.pairs.context import Context

DELAY_BOUNDS: Final = (*LATENCY_BOUNDS, *(days * DAY_SECONDS for days in (3.0, 7.0, 31.0, 366.0)))


@dataclass(slots=True)
class _Write:
    pair: Pair
    sent: Sent
    field_count: int  # confirming a field removes it from `sent`
    cancels: bool
    queued_at: float
    has_succeeded: bool = False

    def was_applied(self, target: SideState) -> bool:
        """Return whether the write has ended because the target has applied it."""
        sent = self.sent
        if self.has_succeeded:
            return True
        if target.sent is not None:
            return False
        if sent.op == "delete":
            return target.presence != Presence.HERE
        if sent.op == "create" and sent.origin and target.presence == Presence.HERE:
            return target.origin == sent.origin or len(sent.fields) < self.field_count
        return len(sent.fields) < self.field_count


class ConfirmedWrites:
    """The writes that were unconfirmed when one transaction loaded their pairs."""

    def __init__(self) -> None:
        self._writes: dict[tuple[int, Side], _Write] = {}
        self.entered = Counter[Key]()
        """The citizens' requests that staff have entered at the clinic in medmost's place."""

    def watch(self, pair: Pair, side: Side, sent: Sent, queued_at: float) -> None:
        cancels = sent.op == "delete" or sent.fields.get(STATUS) == CANCELLED
        self._writes[pair.id, side] = _Write(pair, sent, len(sent.fields), cancels, queued_at)

    def report_success(self, pair: int, side: Side) -> None:
        """Record that the system has responded to a write with success."""
        if write := self._writes.get((pair, side)):
            write.has_succeeded = True

    def take_counts(self, context: Context, now: float) -> Counter[Key]:
        """Return the counts of the writes that have been confirmed since the last call."""
        counts, self.entered = self.entered, Counter()
        for (id_, side), write in list(self._writes.items()):
            if not write.was_applied(write.pair.side(side)):
                continue
            del self._writes[id_, side]
            kind = write.pair.kind
            index = min(bisect_left(DELAY_BOUNDS, now - write.queued_at), len(DELAY_BOUNDS) - 1)
            counts[Key(Figure.DELIVERED, side.value, kind, DELAY_BOUNDS[index])] += 1
            if side is Side.EMIAS and (figure := _booking_figure(context.declared_kind(kind), write)):
                counts[Key(figure)] += 1
        return counts


def has_counted_bookings(kind: Kind) -> bool:
    """Return whether the engine counts a kind's bookings and cancellations."""
    # A call from КУ ФЭР can still be rolled back after its write, so `store.channels.bookings` counts it.
    return kind.is_appointment and kind.channel != RouteName.FER


def _booking_figure(kind: Kind, write: _Write) -> Figure | None:
    if not has_counted_bookings(kind):
        return None
    if write.sent.op == "create":
        return None if write.cancels else Figure.BOOKINGS
    return Figure.CANCELLATIONS if write.cancels else None
