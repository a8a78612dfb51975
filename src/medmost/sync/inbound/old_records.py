"""Keep past slots and records beyond the history horizon out of the database.

Only records without a pair are skipped. A pair is synchronized as usual until housekeeping prunes it.
"""

from __future__ import annotations

from collections.abc import Sequence

from medmost.domain.record import BOTH, Side
from medmost.domain.states import Presence
from medmost.store.records import horizon
from medmost.sync.inbound.erased_patients import is_blocked_by_erasure
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.systems.channels import EXCHANGE_CHANNELS


def skip(work: UnitOfWork, kind: str, page: Sequence[MappedObservation]) -> list[MappedObservation]:
    """Return the records of a preloaded page that are too old to be ingested.

    A record that has returned to within the horizon gets its previous counterpart back, so that it is not
    created a second time. A search would miss the counterpart if the date is part of the key.
    """
    unbound = [record for record in page if record.reading is not None and not _has_pair(work, record)]
    if not unbound:
        return []
    skipped = {id(record) for record in unbound if _is_too_old(work, record)}
    for side in BOTH:
        on_side = [record for record in unbound if record.observation.side is side]
        if count := sum(id(record) in skipped for record in on_side):
            work.count(side, kind, "detected", count)
            work.count(side, kind, "unchanged", count)
            if kind in work.context.horizons:
                horizon.mark_incomplete(work.tx, kind, side)
        # Other channels cannot read a pruned counterpart, so its pair would stay unread forever.
        if not work.context.kind(kind).expires and work.context.kind(kind).channel in EXCHANGE_CHANNELS:
            _restore_pairs(work, kind, side, [record for record in on_side if id(record) not in skipped])
    return [record for record in unbound if id(record) in skipped]


def save_days(work: UnitOfWork, records: Sequence[MappedObservation]) -> None:
    """Store the dates of ingested records, including those whose bodies may not be stored."""
    for kind, limit in work.context.horizons.items():
        days: dict[int, int] = {}
        for record in records:
            observation = record.observation
            if observation.kind != kind or record.reading is None:
                continue
            pair_id = work.alias(kind, observation.side, observation.ref)[0]
            day = limit.day_of(record.reading.fields)
            if pair_id is not None and day is not None:
                days[pair_id] = max(day, days.get(pair_id, day))
        if days:
            horizon.save_days(work.tx, kind, days)


def _has_pair(work: UnitOfWork, record: MappedObservation) -> bool:
    observation = record.observation
    return work.alias(observation.kind, observation.side, observation.ref)[0] is not None


def _is_too_old(work: UnitOfWork, record: MappedObservation) -> bool:
    """Return whether a record without a pair is past its end of life and cannot belong to any pair."""
    kind, side = record.observation.kind, record.observation.side
    assert record.reading is not None
    if record.requested or not work.context.is_past(kind, record.reading.fields, work.now):
        return False
    origin = work.context.cipher.parse_origin_id(record.observation.origin)
    return not (
        (origin is not None and origin[0] in work.rows)
        or work.with_key(kind, record.key_index)
        or work.with_previous_key(kind, record.key_index)
        or any(ref and work.alias(kind, side, ref)[0] for ref in (record.moved_from, record.moved_to))
    )


def _restore_pairs(work: UnitOfWork, kind: str, side: Side, records: Sequence[MappedObservation]) -> None:
    """Pair each record with the counterpart that it had before pruning, and request a read of that record."""
    refs = [ref for record in records for ref in (record.observation.ref, record.moved_from) if ref]
    counterparts = horizon.counterparts(work.tx, kind, side, refs) if refs else {}
    for record in records if counterparts else ():
        ref = record.observation.ref
        pruned_ref = ref if ref in counterparts else record.moved_from or ""
        other_ref = counterparts.get(pruned_ref)
        if (
            other_ref is None
            or work.alias(kind, side, ref) != (None, None)
            or work.alias(kind, side.other, other_ref)[0] is not None
            or is_blocked_by_erasure(work, record)
        ):
            continue
        row = work.new_pair(kind)
        row.pair.side(side).ref = ref
        other = row.pair.side(side.other)
        other.ref, other.presence = other_ref, Presence.HERE  # exists, but has not been read yet
        work.bind(kind, side, ref, row.pair.id)
        work.bind(kind, side.other, other_ref, row.pair.id)
        horizon.delete_counterparts(work.tx, kind, {side: pruned_ref, side.other: other_ref})
        work.context.schema_watch.to_read.add(side.other)
