"""The stored form of everything in a pair but its two sides. It is flat, whereas `Pair` has parts."""

from datetime import datetime
from operator import attrgetter
from typing import Literal

import msgspec

from medmost.domain.appointments.pair_part import Decline, Move
from medmost.domain.organizations.pair_part import HiddenCause
from medmost.domain.pair import Pair, PendingDecision, Rejection
from medmost.domain.patients.pair_part import ErasedCopy, Filing
from medmost.domain.reads.pair_part import Retained, Suspicion
from medmost.domain.record import Fields, Side
from medmost.domain.requests.pair_part import Applicant
from medmost.domain.results.doubts import Review
from medmost.domain.results.pair_part import CardCheck, Correction, ErasedSet, Shown
from medmost.domain.safety_stops import FieldFlip
from medmost.domain.states import Hold

_STORED_NAMES = {
    "review_fields": "unsure",
    "pending_decisions": "wanted",
    "rejection": "refused",
    "recent_flips": "turns",
    "requested": "asked",
}
"""The keys under which the fields of `Decisions` are stored. Changing one requires a migration."""


class Decisions(msgspec.Struct, rename=_STORED_NAMES, omit_defaults=True):
    """The state of a pair that is not specific to either side."""

    review_fields: list[str] = []
    pending_decisions: dict[str, PendingDecision] = {}
    hold: Hold | None = None
    rejection: str | None = None
    recent_flips: dict[str, list[FieldFlip]] = {}
    may_follow: int | None = None
    erased_copy: ErasedCopy | None = None
    requested: bool = False
    row_channels: dict[str, str] = {}
    has_replaced_cancellation: bool = False
    omits_applicant: bool = False
    has_unnamed_applicant: bool = False
    undo_until: float = 0.0
    read_by: str = ""
    disputed: bool = False
    holds: list[Hold] | None = None  # None if `hold`, which is all that earlier releases store, is complete
    filing: Filing | None = None
    owner_unclear: bool = False
    misplaced: bool = False
    disowned: bool = False
    superseded: bool = False
    retraction: Literal["failed", "confirmed"] | None = None
    declined: Decline | None = None
    note: str | None = None
    failures: dict[str, str] = {}
    suspicion: Suspicion | None = None
    replaced: tuple[bytes, ...] = ()
    written_at: float = 0.0
    unread_fields: tuple[str, ...] = ()
    has_unseen_note: bool = False
    has_unserved_file: bool = False
    retries_since: float = 0.0
    unsent_deletion: bool = False
    correction: Correction | None = None
    shown: Shown | None = None
    notice: Fields | None = None
    has_notice: bool = False
    is_new_booking: bool = False
    retained: tuple[Retained, ...] = ()
    is_settled: bool = False
    awaits_clinic: bool = False
    review: Review | None = None
    is_released: bool = False
    is_listed: bool = False
    kept_for: bytes = b""
    keeps_copy: bool = False
    hidden_cause: HiddenCause | None = None
    was_held_back: bool = False
    was_moved_in: bool = False
    doctor_changed_at: float = 0.0
    had_copy: bool = False
    remapped_sides: tuple[Side, ...] = ()
    counted_in: dict[str, float] = {}
    lost_booking_until: float = 0.0
    outdated_since: dict[str, float] = {}
    former_copy_of: int | None = None
    move: Move | None = None
    card_check: CardCheck | None = None
    erased_set: ErasedSet | None = None
    waiting_since: float = 0.0
    corrected_at: datetime | None = None

    @property
    def applicant(self) -> Applicant:
        if not self.omits_applicant:
            return Applicant.NAMED
        return Applicant.OMITTED_UNVERIFIED if self.has_unnamed_applicant else Applicant.OMITTED


_NO_DECISIONS = Decisions()
_PARTS = {
    field.name: field.type
    for field in msgspec.structs.fields(Pair)
    if field.name not in ("gosuslugi", "emias") and isinstance(field.type, msgspec.StructMeta)
}
_STORED_ELSEWHERE = ("id", "kind", "gosuslugi", "emias", "closed")
_CONVERTED = ("holds", "rejection", "applicant")
_OWN = [name for name in Pair.__struct_fields__ if name not in (*_PARTS, *_STORED_ELSEWHERE, *_CONVERTED)]
_PATHS = {name: name for name in _OWN} | {
    name: f"{part}.{name}"
    for part, type_ in _PARTS.items()
    for name in type_.__struct_fields__
    if name not in _CONVERTED
}
"""The place in `Pair` of each field that is stored as it is. One that `Decisions` lacks fails every save."""
_values_of = attrgetter(*_PATHS.values())
_PART_VALUES = {name: attrgetter(*part.__struct_fields__) for name, part in _PARTS.items()}
_pack = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Decisions).decode


def pack(pair: Pair, read_by: str) -> bytes | None:
    """Serialize the decisions of a pair. Return None if it has none, as most pairs in sync do."""
    decisions = Decisions(
        hold=pair.hold,
        holds=sorted(pair.holds) if pair.hold else None,
        rejection=None if pair.rejection is None else str(pair.rejection),
        read_by=read_by,
        omits_applicant=pair.request.applicant is not Applicant.NAMED,
        has_unnamed_applicant=pair.request.applicant is Applicant.OMITTED_UNVERIFIED,
        **dict(zip(_PATHS, _values_of(pair), strict=True)),
    )
    return None if decisions == _NO_DECISIONS else _pack(decisions)


def unpack_into(pair: Pair, body: bytes | None) -> str:
    """Give a pair its stored decisions, and return the `read_by` that was stored with them."""
    # msgspec omits a number only if it is the default object itself, so take even the defaults from here.
    decisions = _decode(body) if body else Decisions()
    pair.holds = set(filter(None, [decisions.hold]) if decisions.holds is None else decisions.holds)
    pair.rejection = None if decisions.rejection is None else Rejection.parse(decisions.rejection)
    for name in _OWN:
        setattr(pair, name, getattr(decisions, name))
    for name, part in _PARTS.items():
        setattr(pair, name, part(*_PART_VALUES[name](decisions)))
    return decisions.read_by
