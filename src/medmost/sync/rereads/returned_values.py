"""Collect what the unchanged records of a verification pass show about held fields (rule: guards-end).

The evidence counts only at the end of the pass, because a table may be restored a few rows at a time.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from functools import partial

from medmost.domain.reads.pair_part import FieldKey
from medmost.domain.reads.read_purposes import VERIFY
from medmost.domain.record import Side
from medmost.mapping.drift.classify import MIN_RUN
from medmost.mapping.drift.cleared_fields import MIN_CLEARED
from medmost.mapping.drift.lost_values import lost_member
from medmost.store.controls import drift
from medmost.store.controls.drift import DriftRow
from medmost.store.records.indexes import missing_values
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.drift.clinic_evidence import clinic_of_read
from medmost.sync.drift.returned_fields import RELEASE_STREAK_THRESHOLD, release_returned_field
from medmost.sync.inbound.poll import Poller
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.organizations.owning_clinics import owning_clinic
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet
from medmost.sync.rereads.field_samples import pairs_with_field, random_sample


@dataclass
class _Evidence:
    """A few records that have a field, a few of those that had lost it, and a few that still lack it."""

    with_value: dict[str, MappedObservation] = field(default_factory=dict)
    regained: dict[str, MappedObservation] = field(default_factory=dict)
    still_lost: set[str] = field(default_factory=set)
    released: set[str] = field(default_factory=set)  # restricted records saved without it during the hold
    # The unedited records that lack it, by each clinic that the hold does not name.
    elsewhere: defaultdict[str, set[str]] = field(default_factory=lambda: defaultdict(set))

    def sample(self) -> list[MappedObservation]:
        """Return the records with the field, if hardly any others still lack it."""
        is_back = len(self.still_lost) < MIN_RUN and len(self.still_lost | self.released) < MIN_CLEARED
        return [*(self.with_value | self.regained).values()] if is_back else []


class ReturnedValues:
    """The evidence about one kind of the clinic."""

    def __init__(self, kind: str) -> None:
        self._kind = kind
        self._fields: defaultdict[str, _Evidence] = defaultdict(_Evidence)

    def add(self, work: WorkingSet, records: list[MappedObservation]) -> set[str]:
        """Add the evidence of a page, and return the IDs of the records that may extend a hold."""
        for name in work.context.schema_watch.held.get((Side.EMIAS, self._kind), ()):
            tracked = set(missing_values.refs(work.tx, FieldKey(Side.EMIAS, self._kind, name)))
            held_at = max((hold.found_at for hold in self._holds(work.tx, name)), default=work.now)
            held_ms = work.context.system_time_ms(Side.EMIAS, held_at)
            for record in records:
                is_tracked = record.observation.ref in tracked
                is_edited = (record.observation.modified_ms or 0) > held_ms
                self._add_record(work, name, record, is_tracked=is_tracked, is_edited=is_edited)
        return {ref for item in self._fields.values() for refs in item.elsewhere.values() for ref in refs}

    def _holds(self, tx: Transaction, name: str) -> list[DriftRow]:
        wanted = (Side.EMIAS.value, self._kind, name, "breaking")
        return [row for row in drift.active(tx) if (row.system, row.kind, row.field, row.risk) == wanted]

    def _add_record(
        self, work: WorkingSet, name: str, record: MappedObservation, *, is_tracked: bool, is_edited: bool
    ) -> None:
        """Add a record to the evidence about one field.

        If the record lacks the value, it goes into `still_lost`, unless a user's edit may have cleared the
        value. In that case, only a restricted record counts, in `released`. An unedited record of a clinic
        that is no witness also goes into `elsewhere`.

        If a witness's record has the value, it goes into `regained` if its loss was tracked, and otherwise
        into `with_value`. Each collection stops growing at the size that a decision needs.
        """
        ref = record.observation.ref
        row = work.loaded_pair(self._kind, Side.EMIAS, ref)
        if row is None or record.reading is None:
            return
        evidence = self._fields[name]
        clinic = owning_clinic(row.pair)
        scope = work.context.schema_watch.scope(FieldKey(Side.EMIAS, self._kind, name))
        state = row.pair.emias
        stored = work.context.marks(self._kind).without_own_lines(state.current or {}, state.doc)
        value = work.context.stated_fields(record.observation, record.reading).get(name)
        is_invalid = any(problem.field == name for problem in record.reading.errors)
        if is_invalid or lost_member(stored.get(name), value) is not None:
            if not scope.is_witness(clinic) and len(evidence.elsewhere[clinic]) < MIN_RUN:
                evidence.elsewhere[clinic].update(() if is_edited else [ref])
            may_be_cleared = is_edited and not is_invalid
            refs = evidence.released if may_be_cleared else evidence.still_lost
            if len(refs) < MIN_CLEARED and (state.restricted or not may_be_cleared):
                refs.add(ref)
        elif value not in (None, "", []) and scope.is_witness(clinic):
            sample = evidence.regained if is_tracked else evidence.with_value
            is_new_clinic = clinic in scope.held_clinics and clinic not in map(
                clinic_of_read, sample.values()
            )
            if len(sample) < RELEASE_STREAK_THRESHOLD or is_new_clinic:
                sample[ref] = record

    async def further_refs(self, poller: Poller) -> list[str]:
        """Return the records to read before a hold ends, because a pass may cover only the restored ones."""
        refs: set[str] = set()
        for name in [name for name, evidence in self._fields.items() if evidence.sample()]:
            refs.update(await poller.database.read(partial(self._choose, context=poller.context, name=name)))
        return sorted(refs)

    def _choose(self, tx: Transaction, context: Context, name: str) -> list[str]:
        key = FieldKey(Side.EMIAS, self._kind, name)
        stored = [
            row.pair.emias.ref or ""
            for hold in self._holds(tx, name)[:1]
            for clinic in context.schema_watch.scope(key).held_clinics or [""]
            for rows in pairs_with_field(tx, context, key, hold.at, clinic)
            for row in rows
        ]
        return random_sample(context, stored) + random_sample(context, missing_values.refs(tx, key))

    def take(self) -> dict[str, list[MappedObservation]]:
        """Return the sample of each field that hardly any record still lacks, and start again."""
        fields = self._fields
        self._fields = defaultdict(_Evidence)
        return {name: sample for name, evidence in fields.items() if (sample := evidence.sample())}


def release_returned(
    tx: Transaction, context: Context, kind: str, samples: dict[str, list[MappedObservation]]
) -> set[Side]:
    """End the holds that the samples refute, and return the sides that now have deliveries due."""
    work = UnitOfWork(tx, context, VERIFY.action, purpose=VERIFY)
    for name, records in samples.items():
        release_returned_field(work, FieldKey(Side.EMIAS, kind, name), records)
    finish(work)
    return work.due_sides
