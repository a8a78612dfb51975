"""Holds what every step needs: mappings, the cipher, the clock and the rules of this installation."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Iterable, Sequence
from collections.abc import Mapping as Mapped
from dataclasses import dataclass, field
from datetime import timedelta
from random import Random
from typing import NamedTuple

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.domain import brakes
from medmost.domain.double_entry import shared_fields
from medmost.domain.kinds import ENTERED_TWICE, Kind
from medmost.domain.record import Doc, Fields, Observation, Reading, Side
from medmost.domain.values.maintenance_windows import Window
from medmost.mapping.compiler import KindMapping, Reader
from medmost.store.clock import Clock
from medmost.store.records import pairs
from medmost.store.records.links import patient_index
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.schema_profiles import SchemaWatch
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.adapter.record import own_members

SKEW_WORTH_CORRECTING = 1.0
"""Seconds: one of the two systems tells its time by the second only."""


NO_KEYS = -1
"""The version of the keys of an observation that has no indexes yet."""


class MappedObservation(msgspec.Struct):
    """An observation understood: canonical fields or problems, and the indexes it is found by."""

    observation: Observation
    reading: Reading | None  # None: a tombstone
    key_index: bytes | None = None
    patient_index: bytes | None = None
    moved_from: str | None = None  # the ref whose place this record takes
    moved_to: str | None = None  # the ref that took this record's place
    # a person has looked: this record of a policy is its owner's, though much of it is new
    vouched: bool = False
    asked: bool = False  # the citizen asks for this very record: it needs no link
    correlation: str = ""  # the notice it came by, where each has come by its own
    keys: int = 0  # the version of the keys that the indexes were made with


class Keep(msgspec.Struct, frozen=True):
    """Days for which what is over is kept."""

    journal: float = 1095
    decided: float = 365
    proposals: float = 365
    judged: float = 90
    documents: float = 9132


KEEP = Keep()


class Limits(msgspec.Struct):
    """Holds what people may change while medmost works; `sync/engine/live_settings.py` reads it anew."""

    deletes: brakes.Limit = brakes.DELETES  # how many in one pass need no person
    changes: brakes.Limit = brakes.CHANGES
    windows: Mapped[Side, tuple[Window, ...]] = {}  # when a system is known to be away


def shipped_own_members() -> dict[Side, frozenset[str]]:
    return {side: own_members(shipped(side.value).record) for side in Side}


class PairsBehind:
    """Keeps pairs that are behind as they were saved last.

    Their claim and their answer follow soon, and to read and open a pair again costs more than to merge it.
    Whoever takes one compares its version with the state (`store.pairs.ask`).
    """

    MOST = 1000

    def __init__(self) -> None:
        self._rows: OrderedDict[int, PairRow] = OrderedDict()

    def keep(self, saved: Iterable[PairRow]) -> None:
        for row in saved:
            self._rows.pop(row.pair.id, None)
            if row.behind:
                self._rows[row.pair.id] = row
        while len(self._rows) > self.MOST:
            self._rows.popitem(last=False)

    def take(self, ids: Iterable[int]) -> dict[int, PairRow]:
        """Returns those of these pairs that are here, and forgets them: who takes a pair changes it."""
        return {id_: row for id_ in ids if (row := self._rows.pop(id_, None)) is not None}


class Rereading(NamedTuple):
    """Reads stored records of a kind by its present mapping (`sync.engine.rereading`)."""

    version: str
    """The name of the mapping's version."""
    read: Callable[[Transaction, Sequence[PairRow]], set[int]]
    """Reads those that are still as another version read them. Returns the pairs that have changed."""


@dataclass(frozen=True)
class Context:
    mappings: dict[str, KindMapping]  # people change it while everything runs
    cipher: Cipher
    clock: Clock = field(default_factory=Clock)
    random: Random = field(default_factory=Random)  # jitter and names of what happens; a simulation seeds it
    writer: str = "main"  # names this process's chain in the journal
    deadline: float = 20.0  # seconds a single write may take; a lease outlives it
    lease: float = 25.0
    limits: Limits = field(default_factory=Limits)
    keep: Keep = KEEP
    # Shapes learned, and the fields held because one has changed.
    watch: SchemaWatch = field(default_factory=SchemaWatch)
    grace: float = 4 * 3600.0  # seconds that people have to enter a record at the second side (double entry)
    set_aside: frozenset[str] = frozenset()  # `visit.booked_by`: fields that double entry does not compare
    # Members that a system itself writes: they come and go.
    own_members: Mapped[Side, frozenset[str]] = field(default_factory=shipped_own_members)
    books: bool = False  # patients book through medmost: what is free is noted (`sync.pairs.offers`)
    # seconds a system's clock is ahead of ours, as measured
    skews: dict[Side, float] = field(default_factory=dict)
    # kinds whose stored records are still being read by a changed mapping
    rereading: dict[str, Rereading] = field(default_factory=dict)
    behind: PairsBehind = field(default_factory=PairsBehind)

    @property
    def patience(self) -> float:
        """Returns how many seconds a single pass gives to deliveries that wait.

        A request whose answer was lost, with a killed process perhaps, is decided when its lease is over.
        """
        return max(60.0, self.lease)

    def in_maintenance(self, side: Side) -> bool:
        """Tells whether this system is in a maintenance window.

        Then nothing is sent, and nobody is alarmed.
        """
        return any(window.holds(self.clock.now()) for window in self.limits.windows.get(side, ()))

    def jitter(self) -> float:
        """Returns a uniform number in [0, 1): jitter, never a secret."""
        return self.random.random()

    def new_correlation_id(self) -> str:
        """Returns a new name that ties together in the journal all that comes of a pass or command."""
        return f"{self.random.getrandbits(48):012x}"

    def kind(self, name: str) -> Kind:
        """Returns the kind as it is at work: a field that is held is carried nowhere."""
        kind = self.mappings[name].kind
        return self.watch.carried(kind) if self.watch.held else kind

    def compared(self, kind: str) -> list[str]:
        """Returns the fields that two entries of one record must agree in."""
        return [name for name in shared_fields(self.kind(kind)) if f"{kind}.{name}" not in self.set_aside]

    def stored(self, tx: Transaction, ids: Iterable[int]) -> dict[int, PairRow]:
        """Returns pairs as the present mappings read them, also those whose turn to be read has not come."""
        rows = pairs.by_ids(tx, self.cipher, ids)
        self.read_again(tx, rows.values())
        return rows

    def read_again(self, tx: Transaction, rows: Iterable[PairRow]) -> set[int]:
        """Reads those rows whose mapping has changed since. Returns the pairs that it reads otherwise."""
        changed: set[int] = set()
        if self.rereading:
            rows = list(rows)
            for kind, rereading in self.rereading.items():
                changed |= rereading.read(tx, [row for row in rows if row.pair.kind == kind])
        return changed

    def kind_order(self, name: str) -> int:
        """Parents go before their children."""
        return list(self.mappings).index(name)

    def key_index(self, kind: Kind, fields: Fields) -> bytes | None:
        key = kind.key_of(fields)
        return None if key is None else self.cipher.blind(f"key {kind.name}", key)

    def is_person(self, kind: Kind) -> bool:
        """Tells whether a record of this kind is a person's own, from which the others take their patient."""
        return kind.name == "policy"

    def patient_field(self, kind: Kind) -> str | None:
        """Returns the field that says whose a record is; a policy is its own patient."""
        return kind.patient or ("policy_number" if self.is_person(kind) else None)

    def patient_index(self, kind: Kind, fields: Fields) -> bytes | None:
        """Returns the patient a record belongs to."""
        name = self.patient_field(kind)
        number = fields.get(name) if name else None
        return patient_index(self.cipher, str(number)) if number else None

    def understand(self, observation: Observation) -> MappedObservation:
        """Maps the wire document; what does not fit keeps its place with the reasons."""
        return self.understand_page([observation])[0]

    def understand_page(
        self, page: Sequence[Observation], *, indexed: bool = True
    ) -> list[MappedObservation]:
        """Does the same for records of one kind at one system: their reader is asked for once.

        `indexed`: False for records of which only the form counts; `renew_indexes` makes what they lack.
        """
        if not page:
            return []
        mapping = self.mappings[page[0].kind]
        read = mapping.reader(page[0].side)
        return [self._understood(one, mapping.kind, read, indexed) for one in page]

    def renew_indexes(self, seen: Iterable[MappedObservation]) -> None:
        """Makes those indexes anew that were made before the keys of the state were changed."""
        for one in seen:
            if one.keys != self.cipher.version and one.reading is not None:
                kind, fields = self.mappings[one.observation.kind].kind, one.reading.fields
                one.key_index, one.patient_index = (
                    self.key_index(kind, fields),
                    self.patient_index(kind, fields),
                )
                one.keys = self.cipher.version

    def _understood(
        self, observation: Observation, kind: Kind, read: Reader, indexed: bool
    ) -> MappedObservation:
        doc, keys = observation.doc, self.cipher.version if indexed else NO_KEYS
        if doc is None:
            return MappedObservation(observation, None)
        reading = read(doc)
        return MappedObservation(
            self._on_our_clock(observation, kind),
            reading,
            self.key_index(kind, reading.fields) if indexed else None,
            self.patient_index(kind, reading.fields) if indexed else None,
            _ref(doc, kind.moved_from),
            _ref(doc, kind.moved_to),
            keys=keys,
        )

    def moved_from(self, observation: Observation) -> str | None:
        """Returns the ref of the record whose place this one has taken."""
        doc = observation.doc
        return None if doc is None else _ref(doc, self.mappings[observation.kind].kind.moved_from)

    def _on_our_clock(self, observation: Observation, kind: Kind) -> Observation:
        """Corrects a time of change by the skew of its system: owner `latest` compares two clocks."""
        skew = self.skews.get(observation.side, 0.0)
        if observation.stamp is None or abs(skew) < SKEW_WORTH_CORRECTING:
            return observation
        if not kind.judges_by_time and kind.name not in ENTERED_TWICE:
            return observation
        return msgspec.structs.replace(observation, stamp=observation.stamp - timedelta(seconds=skew))


def _ref(doc: Doc, member: str | None) -> str | None:
    ref = doc.get(member) if member else None
    return ref if isinstance(ref, str) and ref else None


def letter(side: Side) -> str:
    return "G" if side is Side.GOSUSLUGI else "E"
