"""The pair that links the two records of one object."""

import re
from typing import Any, Literal

import msgspec

from medmost.domain.appointments.pair_part import BookingPart, Decline
from medmost.domain.organizations.pair_part import FirstCopyPart
from medmost.domain.patients.pair_part import OwnershipPart
from medmost.domain.reads.pair_part import DriftPart, ReadsPart
from medmost.domain.record import POLICY, Side, SideState
from medmost.domain.requests.pair_part import RequestPart
from medmost.domain.results.pair_part import ResultPart
from medmost.domain.safety_stops import SafetyStopPart
from medmost.domain.states import Hold

_GOSUSLUGI = Side.GOSUSLUGI  # `Pair.side` runs about 70 times per copy, and an enum's attribute is slow


class PendingDecision(msgspec.Struct, rename={"pending_sides": "todo"}, omit_defaults=True):
    """A decided value that has not reached `pending_sides` yet (rule: decision-for-seen-versions).

    If `reopens` is set, the value returns to one system, and the field is then a conflict again.
    """

    value: Any
    pending_sides: list[Side]
    reopens: bool = False


def bare_code(code: str) -> str:
    """Return the first word of a system's error code, because any further text may quote the record."""
    return re.split(r"[\s:]", code)[0]


class Rejection(msgspec.Struct, frozen=True):
    """A write that a system has finally rejected. It is stored and reported as "system code: detail"."""

    system: str
    code: str
    detail: str = ""  # the system's own text, which may quote the record

    @classmethod
    def parse(cls, text: str) -> Rejection:
        head, __, detail = text.partition(": ")
        system, __, code = head.partition(" ")
        return cls(system, code, detail)

    def __str__(self) -> str:
        head = f"{self.system} {self.code}" if self.code else self.system
        return f"{head}: {self.detail}" if self.detail else head


class DeliveryPart(msgspec.Struct):
    """The times and errors of a pair's pending deliveries."""

    # The last error response to each side's pending delivery. It may quote the record.
    failures: dict[str, str] = {}
    undo_until: float = 0.0  # no write is sent before this time, so that a decision can be undone
    retries_since: float = 0.0  # the start of the retry period of a delivery that was queued as history
    # When each side became outdated, while its delivery is suspended until the source has been read again.
    outdated_since: dict[str, float] = {}
    waiting_since: float = 0.0  # when Gosuslugi became outdated, if a document's wait restarts the delivery


class Pair(msgspec.Struct, kw_only=True):
    """The two records that represent one object.

    `id` is a surrogate key. Natural keys are used only to look up a pair. A fact that concerns one subject
    belongs in that subject's part. The parts are mutable, and `msgspec.structs.replace` does not copy them.
    """

    id: int
    kind: str
    gosuslugi: SideState = msgspec.field(default_factory=SideState)
    emias: SideState = msgspec.field(default_factory=SideState)
    review_fields: list[str] = msgspec.field(default_factory=list)
    pending_decisions: dict[str, PendingDecision] = msgspec.field(default_factory=dict)
    holds: set[Hold] = msgspec.field(default_factory=set)  # ending one leaves the others in force
    rejection: Rejection | None = None
    superseded: bool = False  # the copy is or was outdated, and its correction cannot be delivered yet
    # `failed` if a system rejected a retraction, and `confirmed` after an operator has had it made by hand.
    retraction: Literal["failed", "confirmed"] | None = None
    requested: bool = False  # the citizen requested this record, so it is synchronized without a link
    closed: bool = False

    booking: BookingPart = msgspec.field(default_factory=BookingPart)
    result: ResultPart = msgspec.field(default_factory=ResultPart)
    request: RequestPart = msgspec.field(default_factory=RequestPart)
    ownership: OwnershipPart = msgspec.field(default_factory=OwnershipPart)
    first_copy: FirstCopyPart = msgspec.field(default_factory=FirstCopyPart)
    reads: ReadsPart = msgspec.field(default_factory=ReadsPart)
    drift: DriftPart = msgspec.field(default_factory=DriftPart)
    delivery: DeliveryPart = msgspec.field(default_factory=DeliveryPart)
    stops: SafetyStopPart = msgspec.field(default_factory=SafetyStopPart)

    @property
    def is_policy(self) -> bool:
        return self.kind == POLICY

    @property
    def hold(self) -> Hold | None:
        """The most urgent hold, or None."""
        holds = self.holds | {Hold.IDENTITY} if self.ownership.owner_unclear else self.holds
        return next(hold for hold in Hold if hold in holds) if holds else None

    @property
    def current_decline(self) -> Decline | None:
        """The clinic's rejection of the request that the portal still makes, or None."""
        declined = self.booking.declined
        portal = self.gosuslugi
        return (
            declined
            if declined and (declined.ref, declined.version) == (portal.ref, portal.version)
            else None
        )

    def is_rejected_by(self, side: Side) -> bool:
        return self.rejection is not None and self.rejection.system == side

    def side(self, side: Side) -> SideState:
        return self.gosuslugi if side is _GOSUSLUGI else self.emias

    def put(self, side: Side, state: SideState) -> None:
        if side is Side.GOSUSLUGI:
            self.gosuslugi = state
        else:
            self.emias = state
