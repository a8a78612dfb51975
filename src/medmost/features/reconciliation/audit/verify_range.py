"""Audit of the records of one system whose modification time is in a range.

The counterparts of these records are scattered over the other system's list, and reading each would cost one
request per record. Each listed record is therefore compared with the stored copy of its counterpart, and only
the differences are read from both systems. The counterpart itself is verified by the range that contains it.

If the ranges cover both lists completely, each pair is listed twice. It is then counted with its EMIAS
record, and its Gosuslugi record is compared only if that differs from the stored version.
"""

from collections.abc import Sequence
from functools import partial

from medmost.domain.duplicates import are_different
from medmost.domain.record import BOTH, Fields, Observation, Reading, Side, SideState
from medmost.domain.results.canceled_results import as_copied
from medmost.domain.states import PairState, Presence
from medmost.features.reconciliation.audit.compare import Classifier
from medmost.features.reconciliation.audit.digest import Digester, is_valid_alone
from medmost.features.reconciliation.audit.known_state import one_sided_category
from medmost.features.reconciliation.audit.marked_results import has_signed_wording
from medmost.features.reconciliation.audit.schemas import MISSING_AT, KindCounts
from medmost.features.reconciliation.audit.sql_compare import BATCH, ComparedObject
from medmost.features.reconciliation.runs.slices.store import Slice
from medmost.store.database import Database
from medmost.store.records import pair_queries, pairs, refs
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.rereads.list_ranges import read_range
from medmost.systems.contract import Page, System
from medmost.systems.http.limits import request_purpose

Verdict = str | ComparedObject | None
"""A report category, a difference that needs confirmation, or None for a deleted record that is in sync."""


class RangeVerifier:
    """A checker for one slice. It adds its counts and candidates to `classifier`."""

    def __init__(
        self,
        context: Context,
        database: Database,
        system: System,
        classifier: Classifier,
        part: Slice,
        *,
        covers_all: bool = False,
    ) -> None:
        """Initialize the checker. `covers_all` specifies that the audit reads both lists completely."""
        self._context = context
        self._database = database
        self._system = system
        self._classifier = classifier
        self._part = part
        self._side = Side(part.side)
        self._kind = context.kind(part.kind)
        self._digester = classifier.digesters[part.kind] = Digester(self._kind)
        self._counts = classifier.report.kinds[part.kind] = KindCounts()
        self._restricted: set[str] = set()  # the restricted records of the current page
        self._covers_all = covers_all and all(map(self._kind.is_remote, BOTH))
        self.recounted: set[str] = set()  # the records whose pair another slice also counts

    async def verify(self, overlap_seconds: float) -> None:
        """Read the range, and check its records and the stored records that it no longer contains."""
        part = self._part
        assert part.until_ms is not None
        query = partial(
            pair_queries.stored_refs,
            kind=part.kind,
            side=self._side,
            since_ms=part.since_ms,
            until_ms=part.until_ms,
        )
        with request_purpose("audit"):
            stored_refs = partial(self._database.read, query)
            missing = await read_range(
                self._system, part, overlap_seconds, stored_refs=stored_refs, on_page=self._check
            )
        for start in range(0, len(missing), BATCH):
            await self._add(
                await self._database.read(partial(self._vanished, missing[start : start + BATCH]))
            )

    async def _check(self, page: Page, _unlisted: set[str]) -> None:
        self._counts.skipped += page.skipped
        if records := list(page.observations):
            self._restricted.clear()
            verdicts = await self._database.read(partial(self._check_page, records))
            await self._classifier.copies[self._part.kind].collect(records, self._restricted)
            await self._classifier.confirm_copies()
            await self._add(verdicts)
        self._counts.increment(self._part.side, sum(not record.gone for record in records))

    async def _add(self, verdicts: Sequence[Verdict]) -> None:
        for verdict in verdicts:
            if isinstance(verdict, str):
                self._counts.increment(verdict)
        if mismatches := [verdict for verdict in verdicts if isinstance(verdict, ComparedObject)]:
            await self._classifier.classify_batch(self._kind, self._counts, mismatches)

    def _load(self, record_refs: Sequence[str], tx: Transaction) -> dict[str, PairRow]:
        """Return the open pair of each record that is the current record of one."""
        ids = refs.pair_ids(tx, self._kind.name, self._side.value, record_refs)
        rows = self._context.load_pairs(tx, ids.values()).values()
        return {ref: row for row in rows if (ref := row.pair.side(self._side).ref) and not row.pair.closed}

    def _vanished(self, record_refs: Sequence[str], tx: Transaction) -> list[Verdict]:
        """Return the differences for stored records that the system did not list."""
        return [self._tracked(self._check_absent(row), row) for row in self._load(record_refs, tx).values()]

    def _is_counted_elsewhere(self, row: PairRow) -> bool:
        """Return whether a slice of the other system counts this pair."""
        return self._covers_all and self._side is Side.GOSUSLUGI and row.pair.emias.presence == Presence.HERE

    def _tracked(self, verdict: Verdict, row: PairRow) -> Verdict:
        """Return the verdict, and record it if it counts a pair for the second time."""
        if verdict not in (None, "expired") and self._is_counted_elsewhere(row):
            self.recounted.add(row.pair.gosuslugi.ref or "")
        return verdict

    def _check_page(self, page: Sequence[Observation], tx: Transaction) -> list[Verdict]:
        rows = self._load([record.ref for record in page], tx)
        verdicts: list[Verdict] = []
        unmatched: list[Observation] = []
        read = self._context.mappings[self._kind.name].reader(self._side)
        for record in page:
            row = rows.get(record.ref)
            if row is not None and row.state == PairState.NO_CONSENT:
                verdicts.append(None if record.gone else "no_consent")
                if record.doc and row.pair.gosuslugi.origin and read(record.doc).restricted:
                    self._restricted.add(record.ref)
            elif record.doc is None:
                verdicts.append(None if row is None else self._tracked(self._check_absent(row), row))
            elif row is None:
                verdicts += ["no_consent"] if record.known else []
                unmatched += [] if record.known else [record]
            else:
                reading = read((row.pair.side(self._side).doc or {}) if record.known else record.doc)
                verdicts.append(self._tracked(self._check_paired(record, reading, row), row))
                if reading.restricted:
                    self._restricted.add(record.ref)
        records = self._context.map_page(unmatched)
        self._restricted |= {
            item.observation.ref for item in records if item.reading and item.reading.restricted
        }
        return verdicts + self._check_unpaired(tx, records)

    def _check_paired(self, record: Observation, reading: Reading, row: PairRow) -> Verdict:
        """Compare a listed record with the stored copy of its counterpart."""
        other = row.pair.side(self._side.other)
        reading = self._context.stored_form(row.pair, self._side, reading)
        if self._context.is_past(record.kind, reading.fields, self._context.clock.now()):
            return "expired"
        if self._is_counted_elsewhere(row) and _is_stored(record, reading, row.pair.side(self._side)):
            return None
        if reading.problems or self._has_invalid_counterpart(row):
            return self._difference("invalid", record, row)
        if other.presence != Presence.HERE:
            if is_valid_alone(self._kind, self._side, reading.fields):
                return one_sided_category(self._kind, self._side)
            return self._difference(MISSING_AT[self._side.other], record, row)
        records = {self._side: reading.fields, self._side.other: other.current or {}}
        copy = records[Side.GOSUSLUGI]
        source = records[Side.EMIAS]
        if copy == as_copied(self._kind, source) or has_signed_wording(
            self._kind, row, {self._side: reading.fields}
        ):
            return "level"
        fields = self._digester.differing(copy, source, row.pair)
        return self._difference("differing", record, row, fields) if fields else "level"

    def _has_invalid_counterpart(self, row: PairRow) -> bool:
        other = row.pair.side(self._side.other)
        if row.state != PairState.INVALID or other.presence != Presence.HERE or other.doc is None:
            return False
        return bool(self._context.mappings[self._kind.name].read(self._side.other, other.doc).problems)

    def _check_absent(self, row: PairRow) -> Verdict:
        """Return the difference for a record that is deleted or missing, if its counterpart still exists."""
        other = row.pair.side(self._side.other)
        if other.presence != Presence.HERE or (
            other.current and self._context.is_past(self._kind.name, other.current, self._context.clock.now())
        ):
            return None
        record_refs = {self._side: None, self._side.other: other.ref}
        return ComparedObject(
            MISSING_AT[self._side], record_refs, {self._side: None, self._side.other: other.version}
        )

    def _check_unpaired(self, tx: Transaction, records: Sequence[MappedObservation]) -> list[Verdict]:
        """Classify listed records that are not the current record of any pair."""
        if not records:
            return []
        cipher = self._context.cipher
        kind = self._kind
        now = self._context.clock.now()
        self._context.refresh_indexes(records)
        linked = links.linked(tx, {record.patient_index for record in records if record.patient_index})
        holders = pairs.ids_by_keys(
            tx, kind.name, [record.key_index for record in records if record.key_index]
        )
        verdicts: list[Verdict] = []
        for record in records:
            reading = record.reading
            patient = record.patient_index
            observation = record.observation
            assert reading is not None
            if (
                patient is not None
                and patient not in linked
                and (kind.personal or cipher.was_erased(patient))
            ):
                verdicts.append("no_consent")
            elif self._context.is_past(kind.name, reading.fields, now):
                verdicts.append("expired")
            elif reading.problems:
                verdicts.append(self._difference("invalid", observation, None))
            elif not kind.key_released(reading.fields) and (
                duplicates := self._key_holders(tx, holders.get(record.key_index or b"", []), reading.fields)
            ):
                first, *others = sorted([observation.ref, *duplicates])
                record_refs = {self._side: first, self._side.other: None}
                verdicts.append(ComparedObject("duplicate", record_refs, {}, (), tuple(others)))
            elif is_valid_alone(kind, self._side, reading.fields):
                verdicts.append(one_sided_category(kind, self._side))
            else:
                verdicts.append(self._difference(MISSING_AT[self._side.other], observation, None))
        return verdicts

    def _key_holders(self, tx: Transaction, pair_ids: Sequence[int], fields: Fields) -> list[str]:
        """Return the IDs of these pairs' records on this side that a record with `fields` duplicates."""
        states = [row.pair.side(self._side) for row in self._context.load_pairs(tx, pair_ids).values()]
        return [
            state.ref
            for state in states
            if state.ref and state.presence == Presence.HERE and not self._kind.key_released(state.current)
            if not are_different(self._kind.name, self._side, state.current, fields)
        ]

    def _difference(
        self, what: str, record: Observation, row: PairRow | None, fields: Sequence[str] = ()
    ) -> ComparedObject:
        record_refs: dict[Side, str | None] = dict.fromkeys(BOTH) | {self._side: record.ref}
        versions: dict[Side, int | None] = dict.fromkeys(BOTH) | {self._side: record.version}
        if row is not None and (other := row.pair.side(self._side.other)).presence == Presence.HERE:
            record_refs[self._side.other] = other.ref
            versions[self._side.other] = other.version
        return ComparedObject(what, record_refs, versions, tuple(fields))


def _is_stored(record: Observation, reading: Reading, state: SideState) -> bool:
    """Return whether a listed record has the content that medmost has stored for it."""
    has_same_fields = reading.fields == state.current and not reading.problems
    return record.known or has_same_fields or record.doc == state.doc
