"""Changes pairs in one transaction, and writes back all that follows.

Everything that one unit of work touches commits together:
side states, merge results, delivery rows, conflicts, the books and one journal entry.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from medmost.domain.record import Pair, Side
from medmost.domain.stages import Stage, bucket_of
from medmost.domain.states import DeliveryState, PairState
from medmost.store.channels import documents
from medmost.store.controls import trials
from medmost.store.controls.trials import Trial
from medmost.store.history import counters, events, journal
from medmost.store.records import conflicts, deliveries, pairs, patients, refs
from medmost.store.records.deliveries import Delivery
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.availability import note_offers
from medmost.sync.pairs.clinics import HELD, note_clinics
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.working_set import WorkingSet


class UnitOfWork(WorkingSet):
    """`late`: what is absorbed may be older than what is known, as a notice that had to wait."""

    def __init__(
        self, tx: Transaction, context: Context, act: str, correlation: str = "", *, late: bool = False
    ) -> None:
        super().__init__(tx, context)
        self.act, self.correlation, self.late = act, correlation, late
        self.dirty: set[int] = set()
        self.owed: set[Side] = set()  # sides for which something has become due
        self.tallies: dict[tuple[Side, str], list[int]] = {}  # deletes, changes, older: what the brakes count
        self.noted: dict[str, object] = {}  # further words for the journal
        # kinds on trial (`sync.double_entry.compare`)
        self.trials: dict[str, tuple[Trial, Stage]] | None = None
        self._journal = journal.ask_head(tx, context.writer)
        self._new_aliases: dict[tuple[str, str, str], tuple[int | None, int | None]] = {}
        self._former: list[tuple[str, bytes, int]] = []
        self._former_patients: list[tuple[bytes, int]] = []
        self._dirty_rows: set[tuple[int, str]] = set()
        self._found: dict[tuple[int, str], conflicts.Found] = {}
        self._decided: list[conflicts.Found] = []
        self._void: set[tuple[int, str]] = set()
        self._books: Counter[tuple[str, str, str]] = Counter()
        self._events: set[tuple[str, str, str, str]] = set()
        self._next_id: int | None = None

    # ------------------------------------------------------------ changing
    def new_pair(self, kind: str) -> PairRow:
        if self._next_id is None:
            self._next_id = pairs.next_id(self.tx)
        row = PairRow(Pair(id=self._next_id, kind=kind))
        self._next_id += 1
        self.rows[row.pair.id] = row
        self.dirty.add(row.pair.id)
        return row

    def bind(
        self, kind: str, side: Side, ref: str, pair: int | None, gone_version: int | None = None
    ) -> None:
        name = (kind, side.value, ref)
        self._aliases[name] = self._new_aliases[name] = (pair, gone_version)

    def index_key(self, row: PairRow, key: bytes | None, live: bool) -> None:
        """Notes a pair's natural key as its records show it now; a former one stays good for finding."""
        kind = row.pair.kind
        if (
            key is not None
            and (kind, key) not in self._keys
            and (row.key_index != key or (live and not row.key_live))
        ):
            self.preload_keys(kind, [key])  # others may hold it
        if row.key_index != key:
            if row.key_index is not None:
                self._keys.get((kind, row.key_index), set()).discard(row.pair.id)
                self._former.append((kind, row.key_index, row.pair.id))
            row.key_index = key
            self.dirty.add(row.pair.id)
        # who holds a live key need not look for others
        if key is not None and (live or (kind, key) in self._keys):
            self._keys.setdefault((kind, key), set()).add(row.pair.id)
        row.key_live = live

    def former_key(self, kind: str, key: bytes, pair: int) -> None:
        """Notes a key that a record of this pair was known by, though the pair never showed it."""
        self._former.append((kind, key, pair))

    def former_patient(self, patient: bytes, pair: int) -> None:
        """Notes the former number of a policy: it goes on leading to its owner."""
        self._former_patients.append((patient, pair))
        self._people.renumbered()

    def people_joined(self) -> None:
        """Notes that two policies have turned out to be one person's."""
        self._people.joined()

    def index_patient(self, row: PairRow, patient: bytes | None) -> None:
        row.patient_index = patient
        row.bucket = bucket_of(self.context.cipher.steady(patient) if patient else str(row.pair.id).encode())

    def note(self, name: str, text: str) -> None:
        """Adds what was met to the journal's entry; several things of one name stand side by side."""
        known = str(self.noted.get(name, "")).split(", ")
        self.noted[name] = ", ".join(filter(None, dict.fromkeys([*known, text])))

    def add_delivery(self, row: PairRow, side: Side) -> None:
        """Makes the delivery row that says "this side is behind"."""
        pair = row.pair
        self.deliveries[pair.id, side.value] = Delivery(
            pair=pair.id,
            side=side.value,
            kind=pair.kind,
            rank=self.context.kind_order(pair.kind),
            state=DeliveryState.DUE,
            token=0,
            attempts=0,
            first_at=self.now,
            not_before=self.now,
            lease_until=None,
            reason="",
            correlation=self.correlation,
        )
        self._dirty_rows.add((pair.id, side.value))

    def put_row(self, row: Delivery) -> None:
        if row.state in (DeliveryState.WAITING, DeliveryState.AWAITING):
            row.lease_until = self.now  # `deliveries.clock_set_back` asks when the wait was stored
        self.deliveries[row.pair, row.side] = row
        self._dirty_rows.add((row.pair, row.side))

    def drop_row(self, pair: int, side: Side) -> None:
        if self.deliveries.pop((pair, side.value), None) is not None:
            self._dirty_rows.add((pair, side.value))

    def conflict(self, found: conflicts.Found) -> None:
        self._found[found.pair, found.field] = found
        self._void.discard((found.pair, found.field))
        self.open_conflicts.setdefault(found.pair, {})[found.field] = (found.g_version, found.e_version)

    def decided(self, found: conflicts.Found) -> None:
        self._decided.append(found)

    def end_conflict(self, pair: int, field: str) -> None:
        self._found.pop((pair, field), None)
        self.open_conflicts.get(pair, {}).pop(field, None)
        self._void.add((pair, field))

    def count(self, system: str, kind: str, account: str, number: int = 1) -> None:
        self._books[system, kind, account] += number

    def count_for_brakes(
        self, side: Side, kind: str, *, delete: bool = False, change: bool = False, older: bool = False
    ) -> None:
        sums = self.tallies.setdefault((side, kind), [0, 0, 0])
        for place, more in enumerate((delete, change, older)):
            sums[place] += more

    def emit_event(self, event: str, system: str = "", kind: str = "", code: str = "") -> None:
        self._events.add((event, system, kind, code))

    def drop_event(self, event: str, system: str = "", kind: str = "", code: str = "") -> None:
        """Takes an event back that was over before this unit of work ended."""
        self._events.discard((event, system, kind, code))

    # ------------------------------------------------------------ putting back
    def commit(self, **entry: object) -> None:
        """Writes all that changed, the books, the events and one journal entry.

        The pairs come last: what a server writes before it has done by the time that they are sealed.
        """
        tx, cipher = self.tx, self.context.cipher
        changed = [self.rows[id_] for id_ in sorted(self.dirty)]
        for row in changed:
            rereading = self.context.rereading.get(row.pair.kind)
            row.read_by = "" if rereading is None else rereading.version
            # no other state ever had it, lost or not
            row.row_version = max(row.row_version + 1, int(self.now * 1e6))
        if self._new_aliases:
            refs.save(tx, [(*name, *value) for name, value in self._new_aliases.items()])
        if self._former:
            refs.add_former_keys(tx, self._former)
        if self._former_patients:
            patients.remember(tx, self._former_patients)
        self._put_back_rows()
        if self._void or self._found or self._decided:
            conflicts.void(tx, sorted(self._void), self.now)
            found = [*self._found.values(), *self._decided]
            for one in found:
                one.patient = self.rows[one.pair].patient_index
            conflicts.record(tx, cipher, found, self.now)
        if self._books:
            counters.add_to_books(tx, [(*name, number) for name, number in self._books.items()])
        for event in sorted(self._events):
            events.add_event(tx, self.now, *event)
            if event[0] == "quarantined" and self.act in ("claim", "answer"):  # of our own writing
                trials.count_never(tx, event[2])
        entry |= self.noted
        if self.dirty or entry:
            self._write_journal(changed, entry)
        now = {id_: (self.rows[id_].key_index, self.rows[id_].key_live) for id_ in self._held}
        if withdrawn := [row.pair.id for row in changed if self._may_not_leave(row)]:
            documents.delete_unsent(tx, withdrawn)
        if self.context.books:
            note_offers(tx, changed)
        note_clinics(tx, self._shown_in_lists(changed))
        pairs.save(
            tx, cipher, changed, [id_ for id_, held in self._held.items() if held[1] and held != now[id_]]
        )
        self.context.behind.keep(changed)

    def _shown_in_lists(self, changed: Iterable[PairRow]) -> list[PairRow]:
        """Returns records that are held, in dispute or given up as undelivered since this unit of work,
        and policies of linked people, by whose clinic consents are found.
        """
        ids = {
            row.pair.id
            for row in changed
            if row.state in HELD
            or self.open_conflicts.get(row.pair.id)
            or (row.pair.kind == "policy" and self.linked(row.patient_index))
        }
        owed = (self.deliveries.get(name) for name in self._dirty_rows)
        ids |= {one.pair for one in owed if one is not None and one.state == DeliveryState.DEAD}
        return [self.rows[id_] for id_ in sorted(ids) if id_ in self.rows]

    def _may_not_leave(self, row: PairRow) -> bool:
        """A withdrawn consent ends the documents of a record that nobody outside has seen yet."""
        return row.state is PairState.NO_CONSENT and bool(self.context.mappings[row.pair.kind].kind.ours)

    def _put_back_rows(self) -> None:
        touched = sorted(self._dirty_rows)  # the same work writes the same rows in the same order
        if gone := [name for name in touched if name not in self.deliveries]:
            deliveries.remove(self.tx, gone)
        if kept := [self.deliveries[name] for name in touched if name in self.deliveries]:
            deliveries.save(self.tx, kept)
            self.owed.update(Side(row.side) for row in kept if row.state == DeliveryState.DUE)

    def _write_journal(self, changed: list[PairRow], entry: dict[str, object]) -> None:
        line = {"act": self.act, **entry}
        if self.correlation:
            line["correlation"] = self.correlation
        if changed:
            line["pairs"] = {
                str(row.pair.id): f"{row.state} g{row.pair.gosuslugi.version} e{row.pair.emias.version}"
                for row in changed
            }
        if self._decided:
            line["decided"] = [f"{one.pair}.{one.field}: {one.decided_by}" for one in self._decided]
        journal.append(
            self.tx, self.context.writer, self.now, line, [row.pair.id for row in changed], self._journal
        )


def set_correlation(work: UnitOfWork, went: Iterable[tuple[int | None, str]]) -> None:
    """Notes what this work goes on with, so that the journal tells a record's whole way by
    one correlation id.

    `went`: pair and correlation id. Where several ways meet in one transaction,
    its entry has them by pair as `ways`.
    """
    ways = {str(pair): correlation for pair, correlation in went if correlation and pair is not None}
    if len(names := set(ways.values())) == 1:
        work.correlation = names.pop()
    elif names:
        work.correlation, work.noted["ways"] = "", ways
