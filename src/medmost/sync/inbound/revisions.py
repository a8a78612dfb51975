"""Detect a change that did not get a new version (rule: content-counts).

A timestamp does not cover the rows that a record embeds, and some changes bypass a version number too.
"""

from __future__ import annotations

from medmost.domain.states import Presence
from medmost.domain.summaries import summarize
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.working_set import WorkingSet
from medmost.systems.adapter.record import ADDED


def is_revised(work: WorkingSet, row: PairRow, record: MappedObservation) -> bool:
    """Return whether the stored version has other content now.

    Only a response that was requested after the pair was stored counts, because an earlier one may be older.
    """
    observation = record.observation
    reading = record.reading
    state = row.pair.side(observation.side)
    if observation.version != state.version or state.presence != Presence.HERE or state.sent is not None:
        return False
    if not record.requested_at or record.requested_at < row.observed_at.get(observation.side.value, 0.0):
        return False
    if reading is None or reading.restricted != state.restricted:
        return True
    kind = work.context.declared_kind(observation.kind)
    if state.current is not None:
        changed = {name for name, value in reading.fields.items() if value != state.current.get(name)}
        if kind.patient in changed and is_renumbered(work, row, record):
            changed.remove(kind.patient)
        return bool(changed or reading.problems)
    if (
        kind.patient
        and record.patient_index not in (None, row.patient_index)
        and not is_renumbered(work, row, record)
    ):
        return True
    if state.has_doc:
        return state.doc != observation.doc
    if (stored := state.summary) is None or stored.version != state.version:
        return False
    summary = summarize(kind, state, state.version, reading)
    return (summary.digest, summary.is_cancelled) != (stored.digest, stored.is_cancelled)


def is_renumbered(work: WorkingSet, row: PairRow, record: MappedObservation) -> bool:
    """Return whether a known version shows another number only because its patient's card has changed.

    The policy's own pair decides whose number that is (rule: record-has-owner).
    """
    observation = record.observation
    state = row.pair.side(record.observation.side)
    if not record.requested_at or not work.context.declared_kind(observation.kind).patient:
        return False
    if (
        row.patient_index
        and record.patient_index
        and work.same_patient(row.patient_index, record.patient_index)
    ):
        return True
    if not observation.may_be_revised:  # a reference to another patient would have got a new version
        return True
    stored = state.doc
    doc = observation.doc
    if stored is None or doc is None:
        return doc is not None and ADDED in doc
    return {**stored, ADDED: None} == {**doc, ADDED: None}
