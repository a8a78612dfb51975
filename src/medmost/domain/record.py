"""Words of the whole house: the two sides, what was seen of a record,
and the pair that ties two records together.
"""

from __future__ import annotations

from datetime import datetime
from typing import Any, Literal

import msgspec

from medmost.domain.brakes import FieldFlip
from medmost.domain.states import Hold, Presence, Word

Doc = dict[str, Any]
"""A record in a system's own wire form, with the fields we do not map."""
Fields = dict[str, Any]
"""Canonical values by canonical name:
str, int, bool, None or lists of flat dicts of those; comparable with ==.
"""


class Side(Word):
    GOSUSLUGI = "gosuslugi"
    EMIAS = "emias"

    @property
    def other(self) -> Side:
        return Side.EMIAS if self is Side.GOSUSLUGI else Side.GOSUSLUGI


BOTH = (Side.GOSUSLUGI, Side.EMIAS)
SYSTEM_NAMES: dict[str, tuple[str, str]] = {
    Side.GOSUSLUGI: ("Госуслуги", "Gosuslugi"),
    Side.EMIAS: ("ЕМИАС", "EMIAS"),
}
"""What people call the two systems, in Russian and in English."""


class Observation(msgspec.Struct, frozen=True, kw_only=True):
    """One version of one record, as a system told it. `doc` is None for a tombstone."""

    side: Side
    kind: str
    ref: str
    version: int
    doc: Doc | None
    origin: str | None = None  # our own mark in a record that we created
    stamp: datetime | None = None  # the system's own change stamp: for owner `latest` only, never for order
    author: str = ""  # who made this version, where the system names somebody
    # the state holds this version already, so its details were not asked for: `doc` lacks them
    known: bool = False
    # read after a write whose answer did not hold the record: it may lack the write, and hold others' changes
    read_back: bool = False

    @property
    def gone(self) -> bool:
        return self.doc is None


class Problem(msgspec.Struct, frozen=True):
    """Why a field does not fit its mapping. Never holds the value, only its class."""

    field: str
    reason: str  # stable: missing, format, unknown_code, type, range
    value_class: str  # e.g. "text of 12 letters", "missing", "number"
    allowed: str = ""


class Reading(msgspec.Struct, frozen=True, gc=False):
    """A wire document understood: canonical fields, or the problems that keep it from being understood."""

    fields: Fields
    problems: tuple[Problem, ...] = ()


class Sent(msgspec.Struct, kw_only=True):
    """What we sent a side and have no answer for: durable before the request leaves
    (rule: recorded-before-sent)."""

    op: Literal["create", "put", "delete"]
    fields: Fields  # the values carried, canonical, as they should appear at the target
    source: Fields  # the same fields as the other side showed them
    doc: Doc | None  # the wire body, repeated exactly for an unresolved create
    expected: int
    ref: str | None
    key: str  # idempotency key
    origin: str | None
    before: Fields = {}  # the same fields as the target showed them when this was worked out
    until: float = 0.0  # UTC seconds: by then the request has arrived or never will
    tries: int = 0


class Edit(msgspec.Struct, frozen=True):
    """The version in which a field first showed its present value: when it was made, and by whom.

    `by` is empty where the system names nobody.
    """

    at: datetime
    by: str = ""


_pack, _unpack = msgspec.msgpack.Encoder().encode, msgspec.msgpack.Decoder().decode


def packed(doc: Doc | None) -> msgspec.Raw:
    """Packs a record as `SideState.packed_doc` holds it."""
    return msgspec.Raw(_pack(doc))


_NO_DOC = packed(None)


class SideState(msgspec.Struct, kw_only=True, rename={"packed_doc": "doc"}):
    """What one system says of this pair now, and what it said when the two were last level, per field.

    The record in its system's own form stays packed until somebody asks for `doc`:
    most steps need only `now`.
    """

    ref: str | None = None
    version: int = -1
    presence: Presence = Presence.NEVER
    packed_doc: msgspec.Raw = _NO_DOC
    now: Fields | None = None
    stamp: datetime | None = None
    origin: str | None = None
    settled: Fields | None = None
    sent: Sent | None = None
    incarnation: int = 0
    late: dict[str, list[Any]] = msgspec.field(default_factory=dict)
    problems: tuple[Problem, ...] = ()
    # fields that had a value and were not shown for a while: it is being read again
    unshown: tuple[str, ...] = ()
    # fields that our own write had and its answer did not show: nobody has emptied them
    unkept: tuple[str, ...] = ()
    author: str = ""  # who made the present version, where the system names somebody
    # the last edit of each field that has changed since it was level, where it was seen to change
    edits: dict[str, Edit] = {}
    # in the database only: `settled` is left out there, because it is the same as `now`
    settled_as_now: bool = False

    @property
    def doc(self) -> Doc | None:
        """Returns the record as its system shows it, unpacked at each call; None where it is not kept."""
        doc: Doc | None = _unpack(self.packed_doc)
        return doc

    @doc.setter
    def doc(self, doc: Doc | None) -> None:
        self.packed_doc = packed(doc)

    @property
    def has_doc(self) -> bool:
        return self.packed_doc != _NO_DOC

    @property
    def is_unread(self) -> bool:
        """Tells whether the record is there and its fields are not known: not read yet, unfit or not kept."""
        return self.now is None and self.presence == Presence.HERE


class Wanted(msgspec.Struct):
    """A person's decision, carried until no side in `todo` lacks it (rule: decision-for-seen-versions)."""

    value: Any
    todo: list[Side]


class Pair(msgspec.Struct, kw_only=True):
    """The two records of one object. Ids are surrogates; natural keys only find a pair."""

    id: int
    kind: str
    gosuslugi: SideState = msgspec.field(default_factory=SideState)
    emias: SideState = msgspec.field(default_factory=SideState)
    unsure: list[str] = msgspec.field(default_factory=list)
    wanted: dict[str, Wanted] = msgspec.field(default_factory=dict)
    # values a field was carried to of late
    turns: dict[str, list[FieldFlip]] = msgspec.field(default_factory=dict)
    hold: Hold | None = None
    refused: str | None = None
    may_follow: int | None = None  # a linked policy whose person this one may be: somebody is asked
    asked: bool = False  # the citizen asked for this very record: it crosses without a link
    # rows of a history that left for Gosuslugi (`history.row_name`) -> by which channel
    row_channels: dict[str, str] = msgspec.field(default_factory=dict)
    closed: bool = False
    undo_until: float = 0.0  # a person's decision can be taken back: nothing is sent before

    def side(self, side: Side) -> SideState:
        return self.gosuslugi if side is Side.GOSUSLUGI else self.emias

    def put(self, side: Side, state: SideState) -> None:
        if side is Side.GOSUSLUGI:
            self.gosuslugi = state
        else:
            self.emias = state
