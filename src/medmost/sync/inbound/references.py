"""Keep the last known values of a referenced record that cannot be read (rule: rereads-need-evidence).

A clinic's API may stop returning a doctor who has left, although the visits with that doctor are unchanged.
"""

from msgspec.structs import replace

from medmost.domain.kinds import Kind
from medmost.domain.placeholders import HELD, is_unreadable
from medmost.domain.record import Doc, Fields, Observation
from medmost.domain.summaries import digest_of
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.working_set import WorkingSet
from medmost.systems.adapter.paths import path_reader
from medmost.systems.adapter.record import ADDED, unreadable_references, with_reference


def keep_references(work: WorkingSet, record: MappedObservation) -> None:
    """Complete a record from its stored document if it still refers to the same IDs."""
    observation = record.observation
    if observation.doc is None or not unreadable_references(observation.doc):
        return
    row = _stored_pair(work, observation)
    if row is None or (stored := row.pair.side(observation.side).doc) is None:
        return
    context = work.context
    mapping = context.mappings[observation.kind]
    doc = observation.doc
    for name, values in _stored_references(doc, stored).items():
        completed = with_reference(doc, name, values)
        before = mapping.read(observation.side, doc).fields
        after = mapping.read(observation.side, completed).fields
        if not _needs_current_value(mapping.kind, before, after):
            doc = completed
    if doc is not observation.doc:
        record.observation = replace(observation, doc=doc)
        remapped = context.map_observation(record.observation)
        record.reading = remapped.reading
        record.key_index = remapped.key_index
        record.patient_index = remapped.patient_index
        record.key_version = remapped.key_version


def unverified_pair(work: WorkingSet, record: MappedObservation) -> PairRow | None:
    """Return the pair of an unreadable record, unless the read shows a change or a new restriction."""
    observation = record.observation
    if not is_unreadable(observation.doc) or (row := _stored_pair(work, observation)) is None:
        return None
    state = row.pair.side(observation.side)
    is_newly_restricted = record.reading is not None and record.reading.strictness > state.strictness
    is_changed = observation.version > max(state.version, 0) or _has_other_members(observation.doc, state.doc)
    return None if is_changed or is_newly_restricted else row


def _has_other_members(doc: Doc | None, stored: Doc | None) -> bool:
    """Return whether a record of which only a reference is unreadable differs from the stored one."""
    if doc is None or stored is None or not unreadable_references(doc):
        return False
    ignored = dict.fromkeys((ADDED, HELD))
    return doc | ignored != stored | ignored


def with_stored_references(doc: Doc, stored: Doc) -> Doc:
    """Return a document in which every unreadable reference to the same ID has its stored values."""
    for name, values in _stored_references(doc, stored).items():
        doc = with_reference(doc, name, values)
    return doc


def _stored_references(doc: Doc, stored: Doc) -> Doc:
    return {
        name: stored[ADDED][name]
        for name, id_path in unreadable_references(doc).items()
        if name in stored.get(ADDED, {}) and path_reader(id_path)(stored) == path_reader(id_path)(doc)
    }


def _stored_pair(work: WorkingSet, observation: Observation) -> PairRow | None:
    pair_id, _ = work.alias(observation.kind, observation.side, observation.ref)
    row = work.rows.get(pair_id or 0)
    return row if row is not None and row.pair.side(observation.side).ref == observation.ref else None


def _needs_current_value(kind: Kind, before: Fields, after: Fields) -> bool:
    """Return whether a reference provides the patient or a clinical value. Neither is ever assumed."""
    if kind.patient and before.get(kind.patient) != after.get(kind.patient):
        return True
    has_findings = kind.personal and not kind.is_appointment
    return has_findings and digest_of(kind, before) != digest_of(kind, after)
