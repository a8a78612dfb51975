"""Collect what the unchanged records of a verification pass show about held fields (rule: guards-end).

The evidence counts only at the end of the pass, because a table may be restored a few rows at a time.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field

from medmost.domain.read_purposes import VERIFY
from medmost.domain.record import FieldKey, Side
from medmost.mapping.drift.classify import MIN_RUN
from medmost.mapping.drift.lost_values import lost_member
from medmost.store.records import missing_values
from medmost.store.transaction import Transaction
from medmost.sync.commit import finish
from medmost.sync.drift.returned_fields import RELEASE_STREAK_THRESHOLD, release_returned_field
from medmost.sync.pairs.context import Context, MappedObservation
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.sync.pairs.working_set import WorkingSet


@dataclass
class _Evidence:
    """A few records that have a field, a few of those that had lost it, and a few that still lack it."""

    with_value: dict[str, MappedObservation] = field(default_factory=dict)
    regained: dict[str, MappedObservation] = field(default_factory=dict)
    still_lost: set[str] = field(default_factory=set)


class ReturnedValues:
    """The evidence about one kind of the clinic."""

    def __init__(self, kind: str) -> None:
        self._kind = kind
        self._fields: defaultdict[str, _Evidence] = defaultdict(_Evidence)

    def add(self, work: WorkingSet, records: list[MappedObservation]) -> None:
        for name in work.context.schema_watch.held.get((Side.EMIAS, self._kind), ()):
            tracked = set(missing_values.refs(work.tx, FieldKey(Side.EMIAS, self._kind, name)))
            for record in records:
                self._add_record(work, name, record, is_tracked=record.observation.ref in tracked)

    def _add_record(
        self, work: WorkingSet, name: str, record: MappedObservation, *, is_tracked: bool
    ) -> None:
        ref = record.observation.ref
        row = work.loaded_pair(self._kind, Side.EMIAS, ref)
        if row is None or record.reading is None:
            return
        evidence = self._fields[name]
        state = row.pair.emias
        stored = work.context.marks(self._kind).without_own_lines(state.current or {}, state.doc)
        value = work.context.stated_fields(record.observation, record.reading).get(name)
        is_invalid = any(problem.field == name for problem in record.reading.errors)
        if is_invalid or lost_member(stored.get(name), value) is not None:
            if len(evidence.still_lost) < MIN_RUN:
                evidence.still_lost.add(ref)
        elif value not in (None, "", []):
            sample = evidence.regained if is_tracked else evidence.with_value
            if len(sample) < RELEASE_STREAK_THRESHOLD:
                sample[ref] = record

    def take(self) -> dict[str, list[MappedObservation]]:
        """Return the sample of each field that hardly any record still lacks, and start again."""
        fields = self._fields
        self._fields = defaultdict(_Evidence)
        return {
            name: [*(evidence.with_value | evidence.regained).values()]
            for name, evidence in fields.items()
            if len(evidence.still_lost) < MIN_RUN and (evidence.with_value or evidence.regained)
        }


def release_returned(
    tx: Transaction, context: Context, kind: str, samples: dict[str, list[MappedObservation]]
) -> set[Side]:
    """End the holds that the samples refute, and return the sides that now have deliveries due."""
    work = UnitOfWork(tx, context, VERIFY.action, purpose=VERIFY)
    for name, records in samples.items():
        release_returned_field(work, FieldKey(Side.EMIAS, kind, name), records)
    finish(work)
    return work.due_sides
