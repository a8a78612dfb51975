"""Loads the pairs that a unit of work touches, with their deliveries and conflicts.

All that a page can touch is loaded in a few queries, whose answers are waited for together.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from medmost.domain.record import BOTH, Fields, Side
from medmost.domain.states import DeliveryState
from medmost.store.records import conflicts, cursors, deliveries, links, pairs, patients
from medmost.store.records import refs as record_refs
from medmost.store.records.deliveries import Delivery
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Asked, Transaction
from medmost.sync.pairs.context import Context, MappedObservation

UNMET: Final[record_refs.Place] = (None, None)


class WorkingSet:
    """Only looks; what changes the rows is `sync.pairs.unit_of_work`."""

    def __init__(self, tx: Transaction, context: Context) -> None:
        self.tx, self.context = tx, context
        self.now = context.clock.now()
        self.rows: dict[int, PairRow] = {}
        self.read_anew: set[int] = set()  # pairs that a changed mapping reads otherwise than they were stored
        self.deliveries: dict[tuple[int, str], Delivery] = {}
        self.open_conflicts: dict[int, dict[str, tuple[int, int]]] = {}
        self.shown: dict[int, dict[Side, Fields | None]] = {}
        """What both sides of a visit showed when it was loaded (`sync.records.visit_hours`)."""
        self._aliases: dict[tuple[str, str, str], tuple[int | None, int | None]] = {}
        self._keys: dict[tuple[str, bytes], set[int]] = {}
        # who showed a key formerly, or sent it; a key that is missing here has not been looked up
        self._once: dict[tuple[str, bytes], int | None] = {}
        self._people = People(tx)
        # natural keys as they were when the pairs were loaded
        self._held: dict[int, tuple[bytes | None, bool]] = {}
        self._began: dict[tuple[Side, str], float] = {}

    # ------------------------------------------------------------ laying out
    def preload(self, kind: str, seen: Iterable[MappedObservation]) -> None:
        """Loads in a few queries everything that these observations can touch."""
        items = list(seen)
        refs = {
            side: dict.fromkeys(s.observation.ref for s in items if s.observation.side is side)
            for side in BOTH
        }
        fresh = {
            side: [ref for ref in refs[side] if (kind, side.value, ref) not in self._aliases] for side in BOTH
        }
        asked = {side: record_refs.ask(self.tx, kind, side.value, fresh[side]) for side in BOTH}
        ids = {marked[0] for s in items if (marked := self.context.cipher.marked(s.observation.origin))}
        for side, answer in asked.items():
            found = answer()
            self._aliases.update({(kind, side.value, ref): found.get(ref, UNMET) for ref in fresh[side]})
            ids |= {
                pair for ref in refs[side] if (pair := self._aliases[kind, side.value, ref][0]) is not None
            }
        self.load(ids)
        self.preload_keys(kind, [s.key_index for s in items if s.key_index and not self._holds_key(kind, s)])
        self._people.meet({s.patient_index for s in items if s.patient_index})

    def _holds_key(self, kind: str, seen: MappedObservation) -> bool:
        """Tells whether the pair of this record holds the key that it shows: then no other does."""
        row = self.rows.get(self._aliases[kind, seen.observation.side.value, seen.observation.ref][0] or 0)
        return row is not None and row.key_live and row.key_index == seen.key_index

    def preload_keys(self, kind: str, keys: list[bytes]) -> None:
        """Loads every pair that shows one of these natural keys, or did once."""
        fresh = [key for key in dict.fromkeys(keys) if (kind, key) not in self._once]
        if not fresh:
            return
        shown, former = pairs.ask_keys(self.tx, kind, fresh), record_refs.ask_former(self.tx, kind, fresh)
        found, once = shown(), former()
        for key in fresh:
            self._keys.setdefault((kind, key), set()).update(found.get(key, ()))
        self._once.update({(kind, key): once.get(key) for key in fresh})
        self.load({id_ for ids in found.values() for id_ in ids} | set(once.values()))

    def load(self, ids: Iterable[int]) -> None:
        fresh = {id_ for id_ in ids if id_ not in self.rows}
        if not fresh:
            return
        rows = pairs.ask(self.tx, self.context.cipher, fresh, self.context.behind.take(fresh))
        owed, open_ones = deliveries.ask(self.tx, fresh), conflicts.ask_open(self.tx, fresh)
        linked = self._people.of_pairs(fresh)
        self.rows.update(rows())
        self.deliveries.update(owed())
        self.open_conflicts.update(open_ones())
        arrived = [self.rows[id_] for id_ in fresh if id_ in self.rows]
        self.read_anew |= self.context.read_again(self.tx, arrived)
        self._held.update({row.pair.id: (row.key_index, row.key_live) for row in arrived})
        for row in arrived:
            if self.context.mappings[row.pair.kind].kind.releases_key:
                self.shown[row.pair.id] = {side: row.pair.side(side).now for side in BOTH}
            if row.key_index and (row.pair.kind, row.key_index) in self._keys:
                self._keys[row.pair.kind, row.key_index].add(row.pair.id)
        self._people.meet({row.patient_index for row in arrived if row.patient_index}, linked())

    # ------------------------------------------------------------ asking
    def linked(self, patient: bytes | None) -> bool:
        return self._people.linked(patient)

    def group(self, patient: bytes) -> frozenset[bytes]:
        """Returns all policy numbers that lead to the person whom this one leads to, former ones too."""
        return self._people.group(patient)

    def same_patient(self, one: bytes | None, other: bytes | None) -> bool:
        """Tells whether both numbers lead to one person.

        A number that may be two people's leads to nobody else.
        """
        return one is not None and other is not None and (one == other or other in self._people.group(one))

    def laid_out(self, kind: str, side: Side, ref: str) -> PairRow | None:
        """Returns the pair of a record, where it has been loaded."""
        return self.rows.get(self._aliases.get((kind, side.value, ref), UNMET)[0] or 0)

    def is_unmet(self, kind: str, side: Side, ref: str, key: bytes) -> bool:
        """Tells whether no pair has, or had, this id or this natural key.

        Only what `preload` has laid out can be unmet.
        """
        name = (kind, key)
        return (
            self._aliases.get((kind, side, ref)) == UNMET
            and self._once.get(name, 0) is None
            and not self._keys[name]
        )

    def alias(self, kind: str, side: Side, ref: str) -> tuple[int | None, int | None]:
        name = (kind, side.value, ref)
        if name not in self._aliases:
            self._aliases[name] = record_refs.find(self.tx, kind, side.value, [ref]).get(ref, UNMET)
        pair = self._aliases[name][0]
        # of a page only what brings something new has been loaded
        if pair is not None and pair not in self.rows:
            self.load([pair])
        return self._aliases[name]

    def holder(self, kind: str, side: Side, ref: str) -> tuple[int | None, int | None]:
        """Returns where a record belongs, as `alias` does, unless it ended with its pair.

        Nobody holds such a record: only the version of its tombstone is known.

        A system may give the id to a record again, and that is a new life of a new pair
        (rule: ended-pair-stays-closed).
        """
        place = self.alias(kind, side, ref)
        row = self.rows.get(place[0]) if place[0] is not None else None
        if row is None or not row.pair.closed or row.pair.side(side).ref != ref:
            return place
        return None, row.pair.side(side).version

    def with_key(self, kind: str, key: bytes | None) -> list[PairRow]:
        """Returns the open pairs that show this natural key now.

        While one of them holds the key it may be the only one returned: no other can live under it then.
        """
        if key is None:
            return []
        if not self._keys.get((kind, key)):
            self.preload_keys(kind, [key])
        rows = [self.rows[id_] for id_ in sorted(self._keys[kind, key]) if id_ in self.rows]
        return [row for row in rows if not row.pair.closed and row.key_index == key]

    def with_former_key(self, kind: str, key: bytes | None) -> PairRow | None:
        """Returns the open pair that showed this natural key once, or sent a create with it."""
        if key is None:
            return None
        if (kind, key) not in self._once:
            self.preload_keys(kind, [key])
        row = self.rows.get(self._once[kind, key] or 0)
        return None if row is None or row.pair.closed else row

    def delivery(self, pair: int, side: Side) -> Delivery | None:
        return self.deliveries.get((pair, side))  # a side is its name: `.value` would cost more than the look

    def key_was(self, pair: int) -> bytes | None:
        """Returns the natural key under which a pair was loaded."""
        return self._held[pair][0]

    def flying(self, pair: int, side: Side) -> bool:
        row = self.delivery(pair, side)
        return row is not None and row.state in (DeliveryState.IN_FLIGHT, DeliveryState.AWAITING)

    def pass_began(self, side: Side, kind: str) -> float:
        if (side, kind) not in self._began:
            self._began[side, kind] = cursors.pass_began(self.tx, side.value, kind)
        return self._began[side, kind]


# ---------------------------------------------------------------- whose records may cross
class People:
    """Knows whose records may cross.

    Patients are blind indexes of policy numbers; several may lead to one person.
    """

    def __init__(self, tx: Transaction) -> None:
        self._tx = tx
        self._linked: dict[bytes, bool] = {}
        self._groups: dict[bytes, frozenset[bytes]] = {}
        self._former: bool | None = None
        self._asked = patients.ask_any_former(tx)

    def of_pairs(self, pairs: Iterable[int]) -> Asked[set[bytes]]:
        """Asks which patients of these pairs have a link in force; `meet` takes the answer."""
        return links.ask_of_pairs(self._tx, pairs)

    def meet(self, known: set[bytes], active: set[bytes] | None = None) -> None:
        """Learns in one go which of these patients are linked.

        `active`: those of them that are by this very number.
        """
        fresh = known - self._linked.keys()
        if active is None or self._any_former():
            wanted = {number for patient in fresh for number in self.group(patient)}
            active = links.active(self._tx, wanted) if wanted else set()
        self._linked.update({patient: not active.isdisjoint(self.group(patient)) for patient in fresh})

    def linked(self, patient: bytes | None) -> bool:
        if patient is None:
            return False
        if patient not in self._linked:
            self.meet({patient})
        return self._linked[patient]

    def group(self, patient: bytes) -> frozenset[bytes]:
        """Returns all policy numbers that lead to the person whom this one leads to, former ones too."""
        if not self._any_former():
            return frozenset((patient,))
        if patient not in self._groups:
            self._groups[patient] = patients.group(self._tx, patient)
        return self._groups[patient]

    def renumbered(self) -> None:
        """Forgets which numbers belong together: a policy's number has changed in this transaction."""
        self._former = True
        self._groups.clear()

    def joined(self) -> None:
        """Forgets who is linked, too: two policies have turned out to be one person's."""
        self.renumbered()
        self._linked.clear()

    def _any_former(self) -> bool:
        if self._former is None:
            self._former = self._asked()
        return self._former
