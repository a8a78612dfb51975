"""Decide whether a record waits for its clinic to be connected (rule: connected-clinics-only)."""

from collections.abc import Callable

from medmost.domain.pair import Pair
from medmost.domain.reasons import is_recalled
from medmost.domain.states import Presence
from medmost.domain.summaries import is_cancelled
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.indexes.clinics import clinic_of_listed
from medmost.sync.pairs.organizations.owning_clinics import owning_clinic
from medmost.sync.pairs.working_set import WorkingSet


def is_disconnected(work: WorkingSet, row: PairRow) -> bool:
    """Return whether a record belongs to a clinic that is not connected for its kind."""
    pair = row.pair
    if not work.context.declared_kind(pair.kind).belongs_to_clinic:
        return False
    connections = work.connections[pair.kind]
    return connections.has_disconnected and not connections.is_connected(
        owning_clinic(pair) or clinic_of_listed(work.context, row)
    )


def awaits_clinic(work: WorkingSet, row: PairRow) -> bool:
    """Return whether a record's copy would be the first one, and must wait.

    It waits until its clinic is connected. A recalled record waits until the clinic issues it again.
    """
    pair = row.pair
    if pair.emias.presence != Presence.HERE or has_had_copy(pair):
        return False
    is_citizens_booking = work.context.cipher.parse_origin_id(pair.emias.origin) is not None
    if is_citizens_booking:
        return False
    must_wait = is_disconnected(work, row) or is_recalled(pair)
    return must_wait and not replaces_copied_record(work, row)


def note_connection(work: WorkingSet, row: PairRow) -> None:
    """Update the `NO_FIRST_COPY` reasons. The clinic of a record is unknown until its body is read."""
    pair = row.pair
    source = pair.emias
    is_read = source.current is not None or bool(source.problems)
    pair.first_copy.awaits_clinic = is_read and awaits_clinic(work, row)
    if pair.first_copy.awaits_clinic:
        kind = work.context.declared_kind(pair.kind)
        pair.first_copy.was_held_back |= not kind.is_appointment and not is_cancelled(kind, source)
    elif has_had_copy(pair):
        pair.first_copy.was_held_back = False


def has_had_copy(pair: Pair) -> bool:
    return pair.gosuslugi.presence != Presence.NEVER or pair.first_copy.had_copy


def replaces_copied_record(
    work: WorkingSet, row: PairRow, was_copied: Callable[[Pair], bool] = has_had_copy
) -> bool:
    """Return whether the clinic has entered a record again whose copy the same patient had."""
    kind = row.pair.kind
    deleted = work.closed_with_key(kind, row.key_index)
    return any(
        was_copied(other.pair) and work.same_patient(other.patient_index, row.patient_index)
        for other in (*work.with_key(kind, row.key_index), *filter(None, [deleted]))
    )
