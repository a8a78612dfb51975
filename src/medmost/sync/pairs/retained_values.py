"""Note in a pair which lost values it retains, and end those notes. The caller replans the pair."""

from medmost.domain.pair import Pair
from medmost.domain.reads.pair_part import FieldKey, Retained
from medmost.domain.record import Side
from medmost.domain.states import Missing
from medmost.mapping.drift.lost_values import lost_member
from medmost.store.records.indexes import missing_values
from medmost.store.records.indexes.missing_values import MissingValue
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.unit_of_work import UnitOfWork


def retain(work: UnitOfWork, pair: Pair, key: FieldKey, value: MissingValue) -> None:
    """Store a missing value. The hold of a field needs no note, because it applies to every record."""
    release(work, pair, key.side, key.field)
    missing_values.save(work.tx, key, value)
    if value.status != Missing.HELD:
        pair.drift.retained += (Retained(key.side, key.field, Missing(value.status)),)


def release(work: UnitOfWork, pair: Pair, side: Side, field: str) -> None:
    missing_values.delete(work.tx, pair.id, side, field)
    pair.drift.retained = tuple(
        note for note in pair.drift.retained if (note.side, note.field) != (side, field)
    )


def release_explained(work: UnitOfWork, pair: Pair, record: MappedObservation) -> bool:
    """End the notes of the values that a read contains again or may now clear. Return whether any ended."""
    observation = record.observation
    notes = pair.drift.retained
    state = pair.side(observation.side)
    if not notes or record.reading is None or observation.version < state.version:
        return False
    fields = work.context.stated_fields(observation, record.original or record.reading)
    for note in (note for note in notes if note.side is observation.side):
        value = fields.get(note.field)
        if note.status is Missing.CLEARED:
            work.count_change(pair.id, note.side)
        elif value is None or lost_member((state.current or {}).get(note.field), value) is not None:
            continue
        release(work, pair, note.side, note.field)
    return pair.drift.retained != notes
