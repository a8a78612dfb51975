"""Records when a personal record received its policy number."""

from medmost.domain.patients.attribution import UNKNOWN_START
from medmost.domain.patients.pair_part import Filing
from medmost.domain.record import Side
from medmost.domain.states import Hold, Presence
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.organizations.directory import record_reference
from medmost.sync.pairs.patients.owners import is_owner_unclear
from medmost.sync.pairs.working_set import WorkingSet


def file_record(work: WorkingSet, row: PairRow, record: MappedObservation, *, readable: bool) -> None:
    """Update the pair's filing before a version is stored, if the record is new or has a new number."""
    record_reference(work, record)
    observation = record.observation
    pair = row.pair
    number = record.patient_index
    side = observation.side
    state = pair.side(observation.side)
    if number is None or not work.context.kind(pair.kind).personal or observation.version < state.version:
        return
    if side is Side.GOSUSLUGI and pair.emias.version >= 0:
        return  # the clinic's record takes precedence
    if state.version >= 0 and row.patient_index is not None:
        if number == row.patient_index or not readable:
            return  # an edit of other fields does not change when the record was filed under its number
        if is_owner_unclear(work, row):  # renumbering a card also moves the records that were misfiled on it
            pair.holds.add(Hold.IDENTITY)
        is_next_version = state.current is not None and observation.version == state.version + 1
        was_polled = state.current is not None
    else:
        origin = work.context.cipher.parse_origin_id(observation.origin)
        was_moved = record.moved_from and state.presence != Presence.NEVER and row.patient_index
        if was_moved or (origin is not None and origin[0] == pair.id):
            return  # it continues a record that has a filing
        is_next_version = observation.version == 1 and record.moved_from is None
        # The earlier versions of a pruned record or of an erased patient's record were skipped.
        was_polled = pair.side(side.other).ref is None and not work.context.cipher.was_erased(number)
    earliest, latest = work.change_period(
        side, pair.kind, observation.modified_ms, is_next_version=is_next_version
    )
    is_exact = is_next_version and observation.stamp is not None
    pair.ownership.filing = Filing(side, earliest if was_polled or is_exact else UNKNOWN_START, latest)
